//! `windlass timeout`: changes how long the attempts of runs may take.

use client::{Client, Target};
use model::text;
use proto::api::SetTimeoutRequest;

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass timeout 48h 812
  windlass timeout none train

The change applies to all tasks of the run, also to attempts that are running.
Owners can lower the timeout. Only operators can raise it, even above a quota.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// How long an attempt may run from its start, or `none`
    #[arg(value_name = "TIME", value_parser = time)]
    timeout_ms: u64,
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
    let Args { timeout_ms, ids, reason, json } = args;
    let change = Change::new("change the timeout of", ids)?;
    let mut client = Client::connect(&target).await?;

    let (ids, keep_going) = change.ids();
    let request = SetTimeoutRequest { ids, keep_going, timeout_ms, reason, actor: user::actor() };
    let answer = client.rpc.set_timeout(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    for warning in &answer.warnings {
        out::note(format!("warning: {warning}"));
    }
    if json {
        out::json(&json::TimeoutSet::from(&answer))?;
    } else {
        let time = if timeout_ms == 0 { "none".to_owned() } else { text::duration_ms(timeout_ms) };
        many::print(answer.runs.iter().map(|run| format!("{run}: the timeout is {time}")))?;
    }
    Ok(exit)
}

fn time(text: &str) -> Result<u64, String> {
    match text {
        "none" | "unlimited" => Ok(0),
        _ => match text::parse_duration_ms(text) {
            Ok(0) => {
                Err("give a time above 0, or `none`; `windlass cancel` ends a run now".to_owned())
            }
            parsed => parsed.map_err(|invalid| format!("{invalid}; or give `none`")),
        },
    }
}
