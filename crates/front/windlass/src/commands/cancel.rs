//! `windlass cancel`: cancels runs or parts of them.

use client::{Client, Target};
use proto::api::{CancelRequest, Canceled};

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cancel 812
  windlass cancel 812/main[3,7-9] --reason 'wrong input'

Running elements get SIGTERM and, after their grace period, SIGKILL, each with
all its child processes. `windlass wait ID` waits until they have ended.
The `finally` tasks of a run still run after that, unless you use `--force`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Runs (`812`, `last`) or parts of them (`812/main[3-5]`)
    #[arg(value_name = "ID", required = true, add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    ids: Vec<String>,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Also cancel the `finally` tasks of a run
    #[arg(long)]
    force: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { ids, reason, force, json } = args;
    let change = Change::new("cancel", ids)?;
    let mut client = Client::connect(&target).await?;

    let (ids, keep_going) = change.ids();
    let request = CancelRequest { ids, keep_going, force, reason, actor: user::actor() };
    let answer = client.rpc.cancel(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::Cancellation::from(&answer))?;
    } else {
        many::print(answer.canceled.iter().map(line))?;
    }
    Ok(exit)
}

fn line(one: &Canceled) -> String {
    let parts = [
        (one.stopping, "being stopped"),
        (one.ended, "canceled before they started"),
        (one.already_ended, "had ended before"),
    ];
    let parts: Vec<_> = parts
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| match count {
            1 => format!("1 {}", what.replace("they", "it")),
            _ => format!("{count} {what}"),
        })
        .collect();
    let text = if parts.is_empty() { "nothing was selected".to_owned() } else { parts.join(", ") };
    format!("{}: {text}", one.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nonzero_counts_are_mentioned() {
        let one = |ended, stopping, already_ended| {
            line(&Canceled { id: "7".into(), ended, stopping, already_ended })
        };
        assert_eq!(one(0, 1, 0), "7: 1 being stopped");
        assert_eq!(
            one(3, 1, 2),
            "7: 1 being stopped, 3 canceled before they started, 2 had ended before"
        );
        assert_eq!(one(1, 0, 0), "7: 1 canceled before it started");
        assert_eq!(one(0, 0, 0), "7: nothing was selected");
    }
}
