//! `windlass simulate`: what would become of a workload with other machines or other policies.

mod nodes;
mod policies;
mod print;
mod trace;

use std::path::PathBuf;

use client::{Client, Target};
use model::text;
use proto::api::{GetWorkloadRequest, ListQuotasRequest, ListSharesRequest};
use simulator::{Past, Policies, Report, Workload};

use super::filter;
use crate::failure::Failure;
use crate::show::out;
use nodes::Nodes;

/// The most elements of history that are simulated.
const ELEMENTS_MAX: usize = 20_000_000;

const EXAMPLES: &str = "\
Examples:
  windlass simulate --history 7d --add-nodes 2x16
  windlass simulate --history 7d --weight ann=2 --quota bob:cpus=32
  windlass simulate --trace KTH.swf --nodes 1x100 --backfill arrival --json

It runs the planner of this program on this machine, and changes nothing. With
`--history` the nodes and policies are those of the cluster, unless flags say
otherwise. See `windlass help what-if`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES, group = clap::ArgGroup::new("workload").required(true))]
pub(crate) struct Args {
    /// Simulate a trace in the Standard Workload Format (`-`: stdin)
    #[arg(long, value_name = "FILE", group = "workload")]
    trace: Option<PathBuf>,
    /// Simulate the runs submitted since TIME: `7d`, `2026-11-20`
    #[arg(long, value_name = "TIME", group = "workload", value_parser = filter::when)]
    history: Option<u64>,
    /// Use these nodes instead: `4x16` is four with 16 CPUs (can be repeated)
    ///
    /// `4x16,memory=64GiB,gpu=2` gives them more than CPUs, and `4xalpha` copies the node `alpha`.
    #[arg(long, value_name = "NxCPUS", value_parser = Nodes::parse)]
    nodes: Vec<Nodes>,
    /// Add nodes, written as for `--nodes` (can be repeated)
    #[arg(long, value_name = "NxCPUS", value_parser = Nodes::parse)]
    add_nodes: Vec<Nodes>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    policies: policies::PolicyArgs,
}

/// A workload as it really was.
#[derive(Default)]
struct Recorded {
    workload: Workload,
    policies: Policies,
    /// What cannot be used of it.
    skipped: u64,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Recorded { mut workload, mut policies, skipped } = match &args.trace {
        Some(path) => trace::read(path, &args.nodes, &args.add_nodes)?,
        None => history(&Client::connect(&target).await?, args.history.unwrap_or_default()).await?,
    };
    let real = Report::real(&workload);
    workload.nodes = nodes::changed(&workload.nodes, &args.nodes, &args.add_nodes)?;
    let gone = workload.nodes.iter().filter(|node| node.stay.is_some()).count();
    if gone > 0 {
        out::note(format!(
            "{gone} node(s) were removed or accept no work; each is simulated for the time in which it had work, with its peak load as capacity"
        ));
    }
    args.policies.apply(&mut policies, &mut workload)?;
    let report = simulator::simulate(&workload, &policies);
    if report.never_ran > 0 {
        out::note(format!(
            "{} job(s) would never run: no node or quota allows them, or a job that they need",
            report.never_ran
        ));
    }
    if args.json {
        out::json(&print::json(&report, real.as_ref(), skipped))
    } else {
        out::data(print::page(&workload, &report, real.as_ref()))
    }
    .map(|()| 0)
}

async fn history(client: &Client, since_ms: u64) -> Result<Recorded, Failure> {
    let failed = |status: tonic::Status| client.failure("read the history", &status);
    let mut recorded = Recorded::default();
    let mut from_run = 0;
    let mut elements = 0;
    let mut past = Past::default();
    loop {
        let page = client.sharing().get_workload(GetWorkloadRequest { since_ms, from_run }).await;
        let page = page.map_err(failed)?.into_inner();

        let tasks = page.runs.iter().flat_map(|run| &run.tasks);
        elements += tasks.map(|task| task.ran_ms.len()).sum::<usize>();
        if elements > ELEMENTS_MAX {
            return Err(Failure::new("more than 20,000,000 elements have run in that time")
                .hint("give a shorter period"));
        }

        from_run = page.next_run;
        recorded.skipped += page.damaged;
        past.add(page).map_err(|error| Failure::new(error.to_string()))?;
        if from_run == 0 {
            break;
        }
    }

    recorded.workload = past.finish();
    if recorded.workload.jobs.is_empty() {
        let ago = text::duration_ms(system::now_ms().saturating_sub(since_ms));
        return Err(Failure::new(format!(
            "nothing that was submitted in the last {ago} has run to its end"
        ))
        .hint("give a longer period; `windlass history` shows the finished runs"));
    }
    if recorded.skipped > 0 {
        out::note(format!("{} record(s) of history are damaged, and left out", recorded.skipped));
    }

    let shares =
        client.sharing().list_shares(ListSharesRequest {}).await.map_err(failed)?.into_inner();
    let quotas =
        client.sharing().list_quotas(ListQuotasRequest {}).await.map_err(failed)?.into_inner();
    Ok(Recorded { policies: policies::of_cluster(shares, quotas), ..recorded })
}
