//! `windlass wait`: waits until runs, or parts of them, have ended.

use client::retry::Retry;
use client::{Client, Target};
use json::{EndedOf, Ends};
use model::{Purpose, Selector};
use proto::api::{ListRunsRequest, RunEnd, WaitEvent, WaitRequest, wait_event::Kind};
use proto::released_texts;
use tonic::{Code, Status};

use crate::commands::queue_reporter::QueueReporter;
use crate::commands::synonyms::UnsupportedFollow;
use crate::failure::Failure;
use crate::show::out;
use crate::show::progress::Progress;

/// Ids that one request may name.
const IDS_MAX: usize = 100;
/// Runs listed at a time.
const PAGE_RUNS: u32 = 1_000;

const EXIT_CODES: &str = "\
Exit codes: for one ID, the same as `windlass run`; for several, 0 if all
succeeded, and otherwise that of the first one, in the given order, that did
not. 125 means that Windlass itself failed, and 2 incorrect usage.";

const EXAMPLES: &str = "\
Examples:
  windlass wait last && echo done
  id=$(windlass run -d -- make); …; windlass wait $id
  windlass wait 812/main[3-5] 813
  windlass wait --all               until nothing is queued or running";

#[derive(clap::Args, Debug)]
#[command(after_help = EXIT_CODES, after_long_help = format!("{EXIT_CODES}\n\n{EXAMPLES}"))]
pub(crate) struct Args {
    /// Runs (`812`, `last`) or parts of them (`812/main[3-5]`)
    #[arg(value_name = "ID", required_unless_present = "all", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    ids: Vec<String>,
    /// Wait for all unfinished runs
    #[arg(long, conflicts_with = "ids")]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    _follow: UnsupportedFollow,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    for id in &args.ids {
        Selector::parse(id).map_err(|error| Failure::usage(error.to_string()))?;
    }
    let mut client = Client::connect(&target).await?;
    let mut ids = if args.all { unfinished(&mut client).await? } else { Vec::new() };
    for id in &args.ids {
        ids.push(client.resolve_id(id, Purpose::Depend).await?);
    }
    let mut ends = Vec::new();
    for some in ids.chunks(IDS_MAX) {
        ends.extend(wait(&mut client, some).await?);
    }
    if args.json {
        let ended = (ids.iter().zip(&ends))
            .map(|(id, end)| EndedOf { id: id.clone(), end: end.into() })
            .collect();
        out::json(&Ends { ended })?;
    } else {
        for (id, end) in ids.iter().zip(&ends) {
            out::line(format!("{id}: {}{}", end.summary, others(id, end)))?;
        }
    }
    Ok(ends.iter().map(exit_code).find(|code| *code != 0).unwrap_or(0))
}

/// The summary is that of the first failure, which would hide that other elements have run.
fn others(id: &str, end: &RunEnd) -> String {
    let counts = end.run.as_ref().map_or(&[][..], |run| &run.counts);
    if id.contains('/') || counts.len() < 2 || !released_texts::ended_before_start(end) {
        return String::new();
    }
    let counts = Vec::from_iter(counts.iter().map(|of| format!("{} {}", of.count, of.state)));
    format!(" (in all: {})", counts.join(", "))
}

pub(crate) fn exit_code(end: &RunEnd) -> u8 {
    u8::try_from(end.exit_code).unwrap_or(crate::failure::exit::WINDLASS_ERROR)
}

/// The numbers of all runs that have not ended, the oldest first.
async fn unfinished(client: &mut Client) -> Result<Vec<String>, Failure> {
    let mut runs = Vec::new();
    let mut before = 0;
    loop {
        let request = ListRunsRequest { limit: PAGE_RUNS, before, ..Default::default() };
        let page = client.rpc.list_runs(request).await;
        let page = page.map_err(|status| client.failure("list runs", &status))?.into_inner();
        runs.extend(page.runs.iter().map(|run| run.run));
        before = page.next_before;
        if before == 0 {
            break;
        }
    }
    runs.sort_unstable();
    Ok(runs.iter().map(u64::to_string).collect())
}

/// Waits without a time limit, across restarts of the node.
async fn wait(client: &mut Client, ids: &[String]) -> Result<Vec<RunEnd>, Failure> {
    let what = format!("wait for `{}`", ids.join(" "));
    client.discover_other_nodes();
    let mut backoff = Retry::new();
    let mut progress = Progress::new();
    let mut queue_reporter = QueueReporter::new();
    loop {
        // With several ids there would be too many messages.
        if let [id] = ids {
            queue_reporter.begin(client, id);
        }
        let mut ends = Vec::new();
        let waited = attempt(client, ids, &mut ends, &mut progress, &mut backoff);
        let lost = queue_reporter.notify_during(waited).await;
        progress.clear();
        match lost {
            Ok(()) => return Ok(ends),
            Err(status) => backoff.wait(client, &what, &status).await?,
        }
    }
}

async fn attempt(
    client: &mut Client,
    ids: &[String],
    ends: &mut Vec<RunEnd>,
    progress: &mut Progress,
    backoff: &mut Retry,
) -> Result<(), Status> {
    let mut events = client.rpc.wait(WaitRequest { ids: ids.to_vec() }).await?.into_inner();
    backoff.follow_run();
    while ends.len() < ids.len() {
        let event = events.message().await?;
        let Some(WaitEvent { kind }) = event else {
            return Err(Status::new(Code::Unavailable, "the node ended the call"));
        };
        backoff.reset();
        match kind {
            Some(Kind::Progress(at)) => progress.update("ended", at.ended, at.total),
            Some(Kind::Ended(end)) => ends.push(end),
            None => {}
        }
    }
    Ok(())
}
