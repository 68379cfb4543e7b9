//! `windlass node drain`: takes a node out of service, and waits until it runs no tasks and, if possible, has handed
//! over its vote and its data.

use std::time::{Duration, Instant};

use client::retry::Retry;
use client::{Client, StartTime, Target};
use model::text;
use proto::api::{DrainGpuRequest, DrainNodeRequest, GetNodeRequest, NodeStatus, PlanDrainRequest};

use super::remaining::RemainingTasks;
use super::unforwarded;
use crate::failure::Failure;
use crate::show::out;
use crate::show::progress::Progress;
use crate::show::table::printable;
use crate::user;

/// The default deadline of a drain that begins at once.
const DEADLINE_MS: u64 = 3_600_000;
/// How often the node is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for another control node to take over the vote or leadership.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for output that is being forwarded.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(30);

const EXAMPLES: &str = "\
Examples:
  windlass node drain alpha --reason 'new kernel'
  windlass node drain alpha --deadline 10m
  windlass node drain alpha --deadline 0s -d
  windlass node drain alpha --at 2d --reason 'new kernel'
  windlass node drain alpha --gpu 2 --reason 'its fan is broken'

Nothing more is placed on the node. A control node first hands over its vote and
the leadership, if others can take them. Tasks that have not started yet return
to the queue at once. Running tasks may continue until the deadline; then they
get SIGTERM and, after their grace period, SIGKILL, and also return to the
queue. This does not count as a failure, but after 5 drains or losses an element
ends as lost, and tasks submitted with `--on-lost fail` or `--at-most-once` do
not run again.

The node stays drained, even after a restart, until `windlass node resume`. This
command waits until the node is empty and a control node has copies of its
output, files and history, and lists what is left. If you interrupt it, the
drain continues. A second drain replaces the deadline and the reason.

With `--at`, the drain begins at that time, and stops what still runs then. Until
then the node takes only tasks that end before: by their timeout, or without one
by twice their last run time.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name or id of the node
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    name: String,
    /// Stop tasks after TIME (default: 1h, and 0s with `--at`)
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    deadline: Option<u64>,
    /// Let running tasks continue as long as they take
    #[arg(long, conflicts_with = "deadline")]
    no_deadline: bool,
    /// Begin at TIME: `2026-12-24T18:00` in UTC, or `2h` from now
    #[arg(long, value_name = "TIME", value_parser = crate::commands::run::after::not_before)]
    at: Option<StartTime>,
    /// Drain only the GPU with the number N; its tasks continue
    #[arg(long, value_name = "N", conflicts_with_all = ["at", "deadline", "no_deadline"])]
    gpu: Option<u32>,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Do not wait until the node is empty
    #[arg(short, long)]
    detach: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    if let Some(gpu) = args.gpu {
        let (id, reason, actor) = (args.name, args.reason, user::actor());
        let request = DrainGpuRequest { id, gpu, resume: false, reason, actor };
        return super::gpu::change(&mut client, request, args.json).await;
    }
    if let Some(at) = args.at {
        return plan(&mut client, args, at).await;
    }

    let what = format!("drain `{}`", args.name);
    let request = DrainNodeRequest {
        id: args.name,
        wait_ms: (!args.no_deadline).then_some(args.deadline.unwrap_or(DEADLINE_MS)),
        reason: args.reason,
        actor: user::actor(),
    };
    let answer = client.rpc.drain_node(request).await;
    let mut node = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    out::note(started_message(&node, system::now_ms()));
    if !args.detach {
        node = wait(&mut client, &node.id).await?;
        unforwarded::warn(&node, 1);
    }
    if let Some(drain) = node.drain.as_ref().filter(|drain| !drain.keeps_data.is_empty()) {
        let name = printable(&node.name);
        let why = printable(&drain.keeps_data);
        out::note(format!("files, history and output that only {name} has stay there: {why}"));
    }
    if args.json {
        out::json(&json::Node::from(&node))?;
    } else if remaining(&node) == 0 && !node.drain.as_ref().is_some_and(|drain| drain.gives_data) {
        out::line(format!("{} is drained", printable(&node.name)))?;
    }
    Ok(0)
}

/// Plans the drain for a later time.
async fn plan(client: &mut Client, args: Args, at: StartTime) -> Result<u8, Failure> {
    let what = format!("plan a drain of `{}`", args.name);
    let request = PlanDrainRequest {
        id: args.name,
        at_ms: at.not_before_ms,
        delay_ms: at.delay_ms,
        wait_ms: (!args.no_deadline).then_some(args.deadline.unwrap_or(0)),
        reason: args.reason,
        actor: user::actor(),
    };
    let answer = client.rpc.plan_drain(request).await;
    let node = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    if args.json {
        out::json(&json::Node::from(&node))?;
        return Ok(0);
    }

    let name = printable(&node.name);
    // A drain that was only moments away has begun by now.
    let Some(drain) = &node.planned_drain else {
        out::line(started_message(&node, system::now_ms()))?;
        return Ok(0);
    };
    let at = model::instant::rfc3339_seconds(drain.at_ms);
    let left = text::duration_ms(drain.at_ms.saturating_sub(system::now_ms()));
    out::line(format!("{name} will be drained at {at}, in {left}"))?;
    out::note(
        "until then it takes only tasks that end before, by their timeout or their last run times",
    );
    Ok(0)
}

/// Waits until nothing is left on the node, across restarts of the node that responds.
async fn wait(client: &mut Client, id: &str) -> Result<NodeStatus, Failure> {
    let what = format!("wait until nothing is left on `{id}`");
    client.discover_other_nodes();

    let mut backoff = Retry::new();
    let mut progress = Progress::new();
    let mut remaining_tasks = RemainingTasks::default();
    let mut remaining_max = 0;
    let mut has_noted_deadline = false;
    let mut has_noted_data = false;
    let mut handover_since = None::<Instant>;
    let mut empty_since = None::<Instant>;

    loop {
        let node = match client.rpc.get_node(GetNodeRequest { id: id.to_owned() }).await {
            Ok(answer) => answer.into_inner(),
            Err(status) => {
                progress.clear();
                backoff.wait(client, &what, &status).await?;
                continue;
            }
        };
        backoff.reset();

        let Some(drain) = &node.drain else {
            let message = format!("node {} takes work again", printable(&node.name));
            return Err(Failure::new(message).hint("somebody resumed the node in the meantime"));
        };
        let remaining = remaining(&node);

        if drain.gives_vote && handover_since.is_none() {
            out::note("left: its vote, until another control node takes it over");
        }
        let is_handover_late = drain.gives_vote
            && handover_since.get_or_insert_with(Instant::now).elapsed() > HANDOVER_TIMEOUT;
        if remaining == 0 && drain.gives_data && !has_noted_data {
            has_noted_data = true;
            progress.clear();
            out::note("left: its output and other data, until a control node has copies");
        }

        let awaits_vote = drain.gives_vote && !is_handover_late;
        let awaits_output = remaining == 0
            && unforwarded::is_under_way(&node)
            && empty_since.get_or_insert_with(Instant::now).elapsed() < FORWARDING_TIMEOUT;
        if remaining == 0 && !awaits_output && !drain.gives_data && !awaits_vote {
            progress.clear();
            if is_handover_late {
                let name = printable(&node.name);
                let seconds = HANDOVER_TIMEOUT.as_secs();
                out::note(format!(
                    "{name} still votes: no other node took over its vote within {seconds} s"
                ));
            }
            return Ok(node);
        }

        if drain.stops && !has_noted_deadline {
            has_noted_deadline = true;
            out::note("the deadline has expired: the remaining tasks are being stopped");
        }
        remaining_tasks.print_new(&node);
        remaining_max = remaining_max.max(remaining);
        progress.update("have left", remaining_max - remaining, remaining_max);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The number of attempts placed on the node.
fn remaining(node: &NodeStatus) -> u64 {
    node.running + node.waiting
}

/// What happens to the tasks now that the drain has started.
fn started_message(node: &NodeStatus, now_ms: u64) -> String {
    let name = printable(&node.name);
    let until = match node.drain.as_ref().and_then(|drain| drain.until_ms) {
        _ if remaining(node) == 0 => "it has no tasks left".to_owned(),
        None => "its tasks may continue as long as they take".to_owned(),
        Some(until_ms) if until_ms <= now_ms => "its tasks are being stopped".to_owned(),
        Some(until_ms) => {
            format!("its tasks may continue for {}", text::duration_ms(until_ms - now_ms))
        }
    };
    format!("node {name} takes no new work; {until}")
}

#[cfg(test)]
mod tests {
    use proto::api::Drain;

    use super::*;

    fn node(elements: u64, until_ms: Option<u64>) -> NodeStatus {
        NodeStatus {
            name: "alpha".into(),
            running: elements,
            drain: Some(Drain { until_ms, ..Default::default() }),
            ..Default::default()
        }
    }

    #[test]
    fn the_message_says_what_happens_to_tasks() {
        let message = |elements, until_ms| started_message(&node(elements, until_ms), 1_000);
        let takes = "node alpha takes no new work";
        assert_eq!(message(0, Some(9)), format!("{takes}; it has no tasks left"));
        let goes_on = "its tasks may continue";
        assert_eq!(message(1, None), format!("{takes}; {goes_on} as long as they take"));
        assert_eq!(message(1, Some(61_000)), format!("{takes}; {goes_on} for 1m 0s"));
        assert_eq!(message(1, Some(1_000)), format!("{takes}; its tasks are being stopped"));
    }
}
