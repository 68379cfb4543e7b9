//! `windlass signal`: sends a signal to running tasks.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::SignalElementsRequest;

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass signal 812 USR1
  windlass signal '812/train[3]' HUP --to main

The signal is sent at most once, to the elements that are running. The command
returns once the request is stored. `windlass cancel` ends a task.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Runs, tasks or elements: `812`, `812/train`, `812/train[3-7]`
    #[arg(value_name = "ID", required = true, add = ArgValueCandidates::new(complete::runs))]
    ids: Vec<String>,
    /// Name or number of the signal: `USR1`, `SIGHUP`, `10`
    #[arg(value_name = "SIGNAL", value_parser = model::job::parse_signal)]
    signal: u8,
    /// Send to `all` processes (default), the `main` process, or the `steps` of `srun`
    #[arg(long, value_name = "WHO", value_parser = target)]
    to: Option<model::SignalTarget>,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn target(text: &str) -> Result<model::SignalTarget, String> {
    text.parse().map_err(|()| "it is `all`, `main` or `steps`".to_owned())
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { ids, signal, to, reason, json } = args;
    let change = Change::new("signal", ids)?;
    let mut client = Client::connect(&target).await?;

    let (id, ids) = change.id_or_ids();
    let to = proto::job::SignalTarget::from(to.unwrap_or_default()).into();
    let request =
        SignalElementsRequest { id, ids, signal: signal.into(), to, reason, actor: user::actor() };
    let answer = client.rpc.signal_elements(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::Signaled::from(&answer))?;
    } else if change.is_list() {
        many::print(answer.runs.iter().map(|one| line(one.run, one.signaled)))?;
    } else {
        out::line(line(answer.run, answer.signaled))?;
    }
    Ok(exit)
}

fn line(run: u64, elements: u64) -> String {
    format!("run {run}: {elements} signaled")
}
