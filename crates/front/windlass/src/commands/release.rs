//! `windlass release`: lets held runs continue.

use client::{Client, Target};
use proto::api::{ReleaseRunsRequest, ReleasedRun};

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass release 812
  windlass release nightly --reason 'the file server is back'";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Runs: `812`, `last`, or a job's name for its latest run
    #[arg(value_name = "ID", required = true, add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    ids: Vec<String>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { ids, reason, json } = args;
    let change = Change::new("release", ids)?;
    let mut client = Client::connect(&target).await?;

    let (ids, keep_going) = change.ids();
    let request = ReleaseRunsRequest { ids, keep_going, reason, actor: user::actor() };
    let answer = client.rpc.release_runs(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::ReleasedRuns::from(&answer))?;
    } else {
        many::print(answer.released.iter().map(line))?;
    }
    Ok(exit)
}

fn line(released: &ReleasedRun) -> String {
    let what = if released.was_held { "released" } else { "was not held" };
    format!("{}: {what}", released.run)
}
