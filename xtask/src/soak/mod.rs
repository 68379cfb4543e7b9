//! Soak test: runs a node under mixed load on a small disk for a long time, with repeated kills and restarts.
//!
//! It ends with a verdict: memory levels off, no file grows without limit, and every acknowledged run has ended or was
//! purged. Ordinary tests find immediate errors; this one finds those that accumulate.
//!
//! ```text
//!  submitters ──┐                      ┌── sampler: every 5 s, kernel statistics and metrics
//!  schedules ───┤                      │
//!  readers ─────┼──> node on its disk <┤
//!  slow reader ─┘                      └── damage: kill -9 and restart, sometimes the supervisor
//! ```
//!
//! The daemon is killed only in the first and the last sixth of the time, because each restart would hide a leak.

mod curve;
mod damage;
mod disk;
mod jobs;
mod line;
mod options;
mod pace;
mod readers;
mod samples;
mod tally;
mod verdict;
mod work;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use crate::metrics::Metrics;
use crate::node::Node;
use crate::programs::Programs;
use crate::workspace;
use damage::Damage;
use disk::Disk;
use jobs::Jobs;
use options::Options;
use pace::Pace;
use samples::Samples;
use tally::Tally;

/// The time between two samples.
const SAMPLE: Duration = Duration::from_secs(5);
/// How long the remaining runs may take to end.
const DRAIN_MAX: Duration = Duration::from_secs(300);

/// Runs the soak test and prints curves and a verdict.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let options = Options::parse(args)?;
    let programs = Programs::without_load(options.binary.as_deref())?;
    let place = workspace::target_directory()?.join(format!("soak-{}", std::process::id()));
    let disk = Disk::make(&place, options.disk_mib)?;
    println!("{} minutes on {}", options.minutes, disk.what());
    let up = options::limits(&programs.windlass, options.disk_mib)?;
    println!("windlass up {}", up.join(" "));
    let up: Vec<&str> = up.iter().map(String::as_str).collect();
    let mut node = Node::start(&programs, disk.directory(), &up)?;
    node.allow_slow_starts(options.slow);
    let jobs = Jobs::apply(&node.node_client(), &place.join("jobs"))?;

    let tally = Tally::default();
    let mut samples = Samples::default();
    let soaked = soak(&mut node, &options, &jobs, &tally, &mut samples);
    println!("\n{}", samples.table());
    println!("{}", curve::all(&samples));
    println!("{tally}");
    // Errors from here on are part of the verdict.
    let mut verdict = verdict::of(&samples, options.minutes);
    let duration = format!("{} minutes", options.minutes);
    verdict.check("the soak", soaked.map(|()| duration));
    verdict.check("the daemon", tally.check_deaths());
    verdict.check("the artifacts", tally.check_artifacts());
    verdict.check("the schedules", jobs.remove(&node.node_client()));
    verdict.check("what was acknowledged", all_ended(&node, &tally));
    verdict.check("the node", node.stop().map(|()| "ends as a person would end it".to_owned()));
    drop(node);
    disk.remove()?;
    print!("{verdict}");
    Ok(if verdict.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Submits, reads, injects disruptions and takes samples until the time is over.
fn soak(
    node: &mut Node,
    options: &Options,
    jobs: &Jobs,
    tally: &Tally,
    samples: &mut Samples,
) -> Result<()> {
    let pace = Pace::new(options.slow);
    let node_client = node.node_client();
    let start = Instant::now();
    let length = Duration::from_secs(options.minutes * 60);
    std::thread::scope(|scope| {
        // Stops the threads, however this function returns.
        let _end = pace.stop_on_drop();
        for number in 0..work::SUBMITTERS {
            let (node_client, pace) = (node_client.clone(), &pace);
            scope.spawn(move || work::submit(&node_client, number, jobs, tally, pace));
        }
        for read in readers::READERS {
            let (node_client, pace) = (node_client.clone(), &pace);
            scope.spawn(move || read(&node_client, tally, pace));
        }
        let mut damage = Damage::new(length);
        while start.elapsed() < length {
            let next = Instant::now() + SAMPLE;
            damage.step(node, start.elapsed(), tally)?;
            samples.take(node, start.elapsed(), tally)?;
            eprint!("\r{}", samples.last_line());
            std::thread::sleep(next.saturating_duration_since(Instant::now()));
        }
        eprintln!();
        Ok(())
    })
}

/// Whether every acknowledged run has ended and is still listed, or was purged.
fn all_ended(node: &Node, tally: &Tally) -> Result<String> {
    let start = Instant::now();
    while Metrics::of(node)?.get("runs") != Some(0.0) {
        if start.elapsed() > DRAIN_MAX {
            bail!("runs are left after {DRAIN_MAX:?}:\n{}", node.ask(&["ps"])?);
        }
        std::thread::sleep(SAMPLE);
    }
    let found = tally.look_up(&node.node_client())?;
    Ok(format!("{found}, and nothing is left to do"))
}
