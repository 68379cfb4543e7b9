//! A mix of typical and failing jobs.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use super::jobs::Jobs;
use super::pace::Pace;
use super::tally::Tally;
use crate::node::NodeClient;

/// The number of submitting threads.
pub(super) const SUBMITTERS: u64 = 3;
/// The pause after each job.
const PAUSE: Duration = Duration::from_millis(120);
/// The maximum length of a name.
const NAME_CHARS: usize = 200;
/// The length of an upload, which makes it about 5 KiB.
const UPLOAD_LINES: usize = 100;

type Kind = fn(&Submitter<'_>) -> Result<()>;

/// The kinds of jobs and their weights.
const KINDS: &[(Kind, u64)] = &[
    (|s| s.short(), 8),
    (|s| s.attached(), 2),
    (|s| s.array(), 2),
    (|s| s.failing(), 2),
    (|s| s.too_long(), 1),
    (|s| s.canceled(), 2),
    (|s| s.canceled_in_part(), 1),
    (|s| s.loud(), 1),
    (|s| s.long_name(), 1),
    (|s| s.graph(), 1),
    (|s| s.with_files(), 2),
];

/// Submits jobs until the time is over.
pub(super) fn submit(
    node_client: &NodeClient,
    number: u64,
    jobs: &Jobs,
    tally: &Tally,
    pace: &Pace,
) {
    let submitter = Submitter { node_client, number, jobs, tally };
    let mut rng = Rng(number + 1);
    while !pace.is_stopped() {
        if let Err(error) = (rng.kind())(&submitter) {
            tally.record_error(&error);
        }
        pace.pause(PAUSE);
    }
}

struct Submitter<'a> {
    node_client: &'a NodeClient,
    number: u64,
    jobs: &'a Jobs,
    tally: &'a Tally,
}

impl Submitter<'_> {
    fn short(&self) -> Result<()> {
        self.detach(&["--", "/bin/true"]).map(drop)
    }

    fn attached(&self) -> Result<()> {
        self.node_client.ask(&["run", "--", "echo", "hello"]).map(drop)
    }

    /// Waits for the array, since an ever-growing queue is a different test.
    fn array(&self) -> Result<()> {
        let run = self.detach(&["--array", "1-50", "--", "sh", "-c", "echo $WINDLASS_INDEX"])?;
        self.node_client.ask(&["wait", &run]).map(drop)
    }

    fn failing(&self) -> Result<()> {
        self.detach(&["--retries", "2", "--", "sh", "-c", "exit 3"]).map(drop)
    }

    fn too_long(&self) -> Result<()> {
        self.detach(&["--timeout", "1s", "--grace", "1s", "--", "sleep", "30"]).map(drop)
    }

    fn canceled(&self) -> Result<()> {
        let run = self.detach(&["--grace", "1s", "--", "sleep", "30"])?;
        self.node_client.ask(&["cancel", &run]).map(drop)
    }

    fn canceled_in_part(&self) -> Result<()> {
        let run = self.detach(&["--array", "1-40%2", "--grace", "1s", "--", "sleep", "0.1"])?;
        self.node_client.ask(&["cancel", &format!("{run}/main[5-40]")]).map(drop)
    }

    fn loud(&self) -> Result<()> {
        self.detach(&["--", "sh", "-c", "yes 0123456789abcdef | head -c 2000000"]).map(drop)
    }

    fn long_name(&self) -> Result<()> {
        self.detach(&["--name", &"n".repeat(NAME_CHARS), "--", "/bin/true"]).map(drop)
    }

    fn graph(&self) -> Result<()> {
        self.detach(&["graph"]).map(drop)
    }

    /// Uploads a file that the node has not seen, and fetches an artifact that is made from it.
    fn with_files(&self) -> Result<()> {
        let content = format!("{:?}\n", Instant::now()).repeat(UPLOAD_LINES);
        let sent = self.jobs.write(&format!("upload-{}", self.number), content.as_bytes())?;
        let (upload, get) = (format!("{sent}=in"), format!("out={sent}.out"));
        let command = ["sh", "-c", "cat in in > out"];
        self.node_client
            .ask(&[&["run", "--upload", &upload, "--get", &get, "--"], &command[..]].concat())?;
        let fetched =
            std::fs::read_to_string(format!("{sent}.out")).context("reading an artifact")?;
        self.tally.record_artifact(fetched == content.repeat(2));
        Ok(())
    }

    /// Submits a job and records it as acknowledged; returns the run number.
    fn detach(&self, args: &[&str]) -> Result<String> {
        let run = self.node_client.ask(&[&["run", "--detach"], args].concat())?;
        let run = run.trim().to_owned();
        let number = run.parse().with_context(|| format!("reading the run number `{run}`"))?;
        self.tally.acknowledge(number);
        Ok(run)
    }
}

/// A simple random number generator.
struct Rng(u64);

impl Rng {
    fn kind(&mut self) -> Kind {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let all: u64 = KINDS.iter().map(|(_, often)| often).sum();
        let mut drawn = (self.0 >> 33) % all;
        for (kind, often) in KINDS {
            match drawn.checked_sub(*often) {
                Some(rest) => drawn = rest,
                None => return *kind,
            }
        }
        KINDS[0].0
    }
}
