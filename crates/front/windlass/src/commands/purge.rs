//! `windlass purge`: deletes runs that have ended.

use client::{Client, Target};
use json::Purged;
use proto::api::{PurgeRequest, PurgeResponse, RunFilter};

use crate::commands::filter::FilterArgs;
use crate::failure::Failure;
use crate::show::{ask, out};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass purge --older-than 30d --dry-run
  windlass purge --name nightly --state succeeded -y

Only finished runs are deleted. Their output can no longer be shown; its files
are deleted when they are the oldest, see `up --output-disk`. Runs are deleted
in small steps, which continue even if you interrupt this command. A named child
stays until the task that submitted it has ended.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Not supported; an id is answered with a hint
    #[arg(value_name = "ID", hide = true)]
    ids: Vec<String>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Only runs that ended at least TIME ago: `2h`, `30d`
    #[arg(long, value_name = "TIME", value_parser = model::text::parse_duration_ms, help_heading = "Which runs")]
    older_than: Option<u64>,
    /// All finished runs
    #[arg(long, help_heading = "Which runs")]
    all: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Only count the runs that would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(mut args: Args, target: Target) -> Result<u8, Failure> {
    if let Some(id) = args.ids.first() {
        return Err(Failure::usage(format!("`purge` does not take ids such as `{id}`")).hint(
            "select finished runs by `--name NAME`, `--state failed`, `--label KEY=VALUE` or `--older-than 30d`",
        ));
    }

    let has_filter = !args.filter.is_empty() || args.older_than.is_some();
    if !has_filter && !args.all {
        return Err(Failure::usage("no runs are selected")
            .hint("select some, as with `--older-than 30d`, or all with `--all`"));
    }
    if has_filter && args.all {
        return Err(Failure::usage("`--all` cannot be combined with other filters"));
    }

    let asks = !args.yes && !args.dry_run;
    if asks && !ask::is_possible() {
        return Err(Failure::usage("cannot ask for confirmation without a terminal")
            .hint("use `-y` to purge, or `--dry-run` to count"));
    }

    let mut client = Client::connect(&target).await?;
    args.filter.resolve(&client).await?;
    let mut filter = args.filter.filter();
    filter.ended_before_ms =
        args.older_than.map_or(0, |age| system::now_ms().saturating_sub(age).max(1));

    let preview = if asks || args.dry_run {
        Some(purge(&mut client, &filter, &args.reason, true).await?)
    } else {
        None
    };
    let purged = match preview {
        Some(preview) if args.dry_run => preview,
        Some(preview) if !is_confirmed(&preview)? => return Ok(1),
        _ => purge(&mut client, &filter, &args.reason, false).await?,
    };

    if args.json {
        out::json(&Purged::new(&purged, args.dry_run))?;
    } else {
        let went = if args.dry_run { "would go" } else { "went" };
        out::line(format!("{} {went}", words(&purged)))?;
    }
    match purged.kept {
        0 => {}
        1 => out::note("1 run stays: it is a named child of a task that has not ended"),
        kept => out::note(format!(
            "{kept} runs stay: they are named children of tasks that have not ended"
        )),
    }
    Ok(0)
}

async fn purge(
    client: &mut Client,
    filter: &RunFilter,
    reason: &str,
    dry_run: bool,
) -> Result<PurgeResponse, Failure> {
    let actor = user::actor();
    let filter = Some(filter.clone());
    let request = PurgeRequest { filter, dry_run, reason: reason.to_owned(), actor };
    let answer = client.rpc.purge(request).await;
    Ok(answer.map_err(|status| client.failure("purge", &status))?.into_inner())
}

fn is_confirmed(preview: &PurgeResponse) -> Result<bool, Failure> {
    ask::confirm(&format!("{} will be deleted. Continue?", words(preview)))
}

fn words(purged: &PurgeResponse) -> String {
    let PurgeResponse { runs, elements, bytes, .. } = purged;
    let s = |count: &u64| if *count == 1 { "" } else { "s" };
    let size = model::text::size(*bytes);
    format!("{runs} run{} with {elements} element{}, about {size}", s(runs), s(elements))
}
