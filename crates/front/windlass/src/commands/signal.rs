//! `windlass signal`: sends a signal to running tasks.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::SignalElementsRequest;

use super::other_owners;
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
    /// A run, a task or elements: `812`, `812/train`, `812/train[3-7]`
    #[arg(value_name = "ID", add = ArgValueCandidates::new(complete::runs))]
    id: String,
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
    let Args { id, signal, to, reason, json } = args;
    client::check_id(&id)?;
    let mut client = Client::connect(&target).await?;
    let what = format!("signal `{id}`");
    let to = proto::job::SignalTarget::from(to.unwrap_or_default());
    let request = SignalElementsRequest {
        id,
        signal: signal.into(),
        to: to.into(),
        reason,
        actor: user::actor(),
    };
    let answer = client.rpc.signal_elements(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    other_owners::note(&answer.other_owners);
    if json {
        out::json(&json::Signaled::from(&answer))?
    } else {
        out::line(format!("run {}: {} signaled", answer.run, answer.signaled))?
    }
    Ok(0)
}
