//! `windlass approve`: lets a task start that waits for a person.

use client::{Client, Target};
use proto::api::ApproveRequest;

use super::many::{self, Change};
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
    /// Tasks (`812/deploy`), or runs in which only one task waits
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
    let change = Change::new("approve", ids)?;
    let mut client = Client::connect(&target).await?;

    let (id, ids) = change.id_or_ids();
    let request = ApproveRequest { id, ids, reason, actor: user::actor() };
    let answer = client.rpc.approve(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::Approved::from(&answer))?;
    } else if change.is_list() {
        many::print(answer.tasks.iter().map(|one| line(one.run, &one.task)))?;
    } else {
        out::line(line(answer.run, &answer.task))?;
    }
    Ok(exit)
}

fn line(run: u64, task: &str) -> String {
    format!("{run}/{task}: approved")
}
