//! `windlass rerun`: repeats runs that have ended, or parts of them, as a new run.

use client::backoff::Backoff;
use client::{Client, Target};
use json::Submitted;
use model::selector::{Selector, TaskSelector};
use proto::api::RerunRequest;
use uuid::Uuid;

use crate::commands::filter;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass rerun 812                the whole run
  windlass rerun --failed 812       elements that did not succeed
  windlass rerun --state lost 812   elements that were lost with their node
  windlass rerun 812/main[3,7-9]    some elements of an array
  windlass rerun --from crunch 812  a task, and all that depends on it
  windlass wait $(windlass rerun --failed last)

The command prints the number of the new run, which refers to the old one and
takes over the results of elements that are not repeated. The old run does not
change. In a graph, all that depends on a repeated element is repeated too, and
so is `finally`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A finished run (`812`, `last`) or parts of it (`812/main[3-5]`)
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Repeat only elements that did not succeed
    #[arg(long)]
    failed: bool,
    /// Repeat TASK and all that depends on it
    #[arg(long, value_name = "TASK")]
    from: Option<String>,
    /// Repeat only elements in these states: `failed,timed_out`
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',', value_parser = filter::state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states), conflicts_with = "failed")]
    states: Vec<String>,
    /// Repeat only once, even if called again with the same KEY
    #[arg(long, value_name = "KEY", hide_short_help = true)]
    idempotency_key: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let selector = client::check_id(&args.id)?;
    let id = match &args.from {
        None => args.id.clone(),
        Some(_) if selector.task.is_some() => {
            let message = format!("`{}` names a task already, and `--from` another", args.id);
            return Err(Failure::usage(message).hint("name only the run"));
        }
        Some(task) => {
            Selector { task: Some(TaskSelector::Name(task.clone())), ..selector }.to_string()
        }
    };
    let mut client = Client::connect(&target).await?;
    // Resolve `last` now: after the first attempt it would refer to the new run.
    let id = client.resolve_id(&id).await?;
    let key = args.idempotency_key.unwrap_or_else(|| format!("cli-{}", Uuid::new_v4()));
    let request = RerunRequest {
        id,
        failed: args.failed,
        states: args.states,
        idempotency_key: key,
        actor: user::actor(),
    };
    let what = format!("repeat `{}`", args.id);
    let mut backoff = Backoff::new();
    let answer = loop {
        match client.rpc.rerun(request.clone()).await {
            Ok(answer) => break answer.into_inner(),
            // Retrying is safe because of the idempotency key.
            Err(status) => backoff.wait(&mut client, &what, &status).await?,
        }
    };
    answer.warnings.iter().for_each(out::note);
    if args.json {
        out::json(&Submitted::from(&answer))?;
    } else {
        out::line(answer.run.to_string())?;
    }
    Ok(0)
}
