//! `windlass approve`: lets a task start that waits for a person.

use client::{Client, Target};
use proto::api::ApproveRequest;

use super::other_owners;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass approve 812/deploy
  windlass approve release --reason 'the change is reviewed'

`windlass cancel 812/deploy` rejects the task instead.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A task (`812/deploy`), or a run in which only one task waits
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    client::check_id(&args.id)?;
    let mut client = Client::connect(&target).await?;
    let what = format!("approve `{}`", args.id);
    let request = ApproveRequest { id: args.id, reason: args.reason, actor: user::actor() };
    let answer = client.rpc.approve(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    other_owners::note(&answer.other_owners);
    if args.json {
        out::json(&json::Approved::from(&answer))?;
    } else {
        out::line(format!("{}/{}: approved", answer.run, answer.task))?;
    }
    Ok(0)
}
