//! `windlass hold`: keeps the waiting elements of runs from starting.

use client::{Client, Target};
use proto::api::{HeldRun, HoldRunsRequest};

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass hold 812
  windlass hold nightly --reason 'the file server is down'

Elements that are already running continue. The others wait until
`windlass release ID`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Runs: `812`, `last`, or a job's name for its latest run
    #[arg(value_name = "ID", required = true, add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    ids: Vec<String>,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { ids, reason, json } = args;
    let change = Change::new("hold", ids)?;
    let mut client = Client::connect(&target).await?;

    let (ids, keep_going) = change.ids();
    let request = HoldRunsRequest { ids, keep_going, reason, actor: user::actor() };
    let answer = client.rpc.hold_runs(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::HeldRuns::from(&answer))?;
    } else {
        many::print(answer.held.iter().map(line))?;
    }
    Ok(exit)
}

fn line(held: &HeldRun) -> String {
    let mut line = format!("{}: held", held.run);
    for (count, what) in [(held.waiting, "waiting"), (held.running, "still running")] {
        if count > 0 {
            line.push_str(&format!(", {count} {what}"));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nonzero_counts_are_mentioned() {
        let line = |waiting, running| line(&HeldRun { run: 7, waiting, running });
        assert_eq!(line(3, 1), "7: held, 3 waiting, 1 still running");
        assert_eq!(line(3, 0), "7: held, 3 waiting");
        assert_eq!(line(0, 2), "7: held, 2 still running");
    }
}
