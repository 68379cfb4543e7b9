//! `windlass node rm`: removes a node from the cluster.

use client::{Client, Target};
use model::NodeState;
use proto::api::{GetNodeRequest, NodeStatus, RemoveNodeRequest, RemoveNodeResponse};

use crate::failure::Failure;
use crate::show::table::printable;
use crate::show::{ask, out};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass node rm alpha
  windlass node rm alpha --force --reason 'its disk is broken'

A node cannot be removed while it is connected, its lease has not expired, or
tasks are placed there, or if it has the only copy of some output. Drain and
stop it first. `--force` gives up that output.

With `--force`, a connected node that is only a worker is cut off at once:
nothing that it reports counts any more. The command waits until its lease has
expired, and then removes it. Its tasks start elsewhere, and never run twice.
Long tasks prolong that wait (see `windlass cluster outlast`), so drain it first.

A removed node no longer belongs to the cluster: its certificates are not
accepted, and its vote goes to another control node. To come back, it needs an
empty data directory and a join token. The command names the registered jobs
that are pinned to the node, and so cannot succeed any more.

With `--force` for a node that is not connected, you confirm that its machine is
off. Long tasks and those with `--on-lost wait` then start elsewhere too, and
for a control node no lease is awaited. If the machine is still running, its
tasks run twice.";

/// A removal that takes longer waits for a lease.
const QUIET_WAIT: std::time::Duration = std::time::Duration::from_secs(3);

const WAITING: &str = "waiting until the node's lease has expired; long tasks prolong that, unless you switch its machine off and run `windlass cluster confirm-off NODE`";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(in crate::commands) struct Args {
    /// Name or id of the node
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    name: String,
    /// Disconnect a worker, or confirm its machine is off
    ///
    /// In both cases its tasks start elsewhere.
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(in crate::commands) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { name, force, yes, reason, json } = args;
    let asks = force && !yes;
    if asks && !ask::is_possible() {
        return Err(Failure::usage("cannot ask for confirmation without a terminal").hint(
            "use `-y` to disconnect the node or, if it is not connected, to confirm that its machine is off",
        ));
    }

    let mut client = Client::connect(&target).await?;
    let what = format!("remove `{name}`");
    if asks {
        let answer = client.rpc.get_node(GetNodeRequest { id: name.clone() }).await;
        let node = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
        if !ask::confirm(&question(&node))? {
            return Ok(1);
        }
    }

    let request = RemoveNodeRequest { id: name, force, reason, actor: user::actor() };
    let say_why = async {
        tokio::time::sleep(QUIET_WAIT).await;
        if force {
            out::note(WAITING);
        }
        std::future::pending().await
    };
    let answer = tokio::select! {
        answer = client.rpc.remove_node(request) => answer,
        never = say_why => never,
    };
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();

    if let Some(warning) = orphans(&answer) {
        out::note(warning);
    }
    if json {
        out::json(&json::Removed::from(&answer))?;
        return Ok(0);
    }

    let name = printable(&answer.node.unwrap_or_default().name);
    out::line(match answer.returned {
        0 => format!("{name} is removed"),
        1 => format!("{name} is removed; 1 attempt is released"),
        count => format!("{name} is removed; {count} attempts are released"),
    })?;
    Ok(0)
}

/// The warning about the jobs that are pinned to the removed node, if there are any.
fn orphans(answer: &RemoveNodeResponse) -> Option<String> {
    let mut names = printable(&answer.orphaned_jobs.join(", "));
    let unnamed = answer.orphaned_jobs_total.saturating_sub(answer.orphaned_jobs.len() as u64);
    if unnamed > 0 {
        names = format!("{names} and {unnamed} more");
    }
    let subject = match answer.orphaned_jobs_total {
        0 => return None,
        1 => "1 job is".to_owned(),
        count => format!("{count} jobs are"),
    };
    Some(format!(
        "warning: {subject} pinned to the removed node: {names}; unless a node of that name joins again, apply each with another node, or remove it with `windlass job rm`"
    ))
}

fn question(node: &NodeStatus) -> String {
    let name = printable(&node.name);
    if node.state != NodeState::Disconnected {
        return format!(
            "{name} is connected ({}). Disconnect it, and remove it when its lease has expired?",
            node.state
        );
    }
    let placed = match node.running + node.waiting {
        0 => "Nothing is placed there".to_owned(),
        1 => "What is placed there (1 attempt) starts elsewhere".to_owned(),
        count => format!("What is placed there ({count} attempts) starts elsewhere"),
    };
    format!(
        "Are you sure that the machine of {name} ({}) is off? {placed}, and runs twice if it is not.",
        node.state
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_names_the_consequences() {
        let node = |running, waiting| NodeStatus {
            name: "alpha".into(),
            state: "disconnected".into(),
            running,
            waiting,
            ..Default::default()
        };
        assert_eq!(
            question(&node(2, 1)),
            "Are you sure that the machine of alpha (disconnected) is off? What is placed there (3 attempts) starts elsewhere, and runs twice if it is not."
        );
        assert!(question(&node(1, 0)).contains("(1 attempt)"));
        let lives = NodeStatus { state: "ready".into(), ..node(1, 0) };
        assert!(question(&lives).starts_with("alpha is connected (ready). Disconnect it"));
    }
}
