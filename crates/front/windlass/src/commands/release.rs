//! `windlass release`: lets held runs continue.

use client::{Client, Target};
use proto::api::{ReleaseRunsRequest, ReleasedRun};

use super::other_owners;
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
    for id in &args.ids {
        client::check_id(id)?;
    }
    let mut client = Client::connect(&target).await?;
    let what = format!("release `{}`", args.ids.join(" "));
    let actor = user::actor();
    let request = ReleaseRunsRequest { ids: args.ids, reason: args.reason, actor };
    let answer = client.rpc.release_runs(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    other_owners::note(&answer.other_owners);
    if args.json {
        out::json(&json::ReleasedRuns::from(&answer))?;
        return Ok(0);
    }
    for ReleasedRun { run, was_held } in answer.released {
        out::line(if was_held {
            format!("{run}: released")
        } else {
            format!("{run}: was not held")
        })?;
    }
    Ok(0)
}
