//! `windlass results`: the items and results of the elements of a run, side by side.

mod print;

use client::{Client, Target};
use json::sheet::{NoSuchColumn, Row, Sheet};
use model::{Purpose, TaskState};
use proto::api::{GetRunRequest, ListElementsRequest};

use super::filter;
use crate::failure::Failure;
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass results last --sort val_loss -n 5
  windlass results 812/train --state succeeded --csv > train.csv
  windlass results last --json | jq '.results[].result'

An element writes its result to the file $WINDLASS_RESULT. If that or its item
is a JSON object, each field has a column. See `windlass help sweeps`.";

/// The most that a node returns at once.
const PAGE: u32 = 10_000;
/// The most columns for the fields of items, and for those of results.
const FIELDS_MAX: u16 = 500;
/// The most memory that the rows may take before their fields are read.
const BYTES_MAX: usize = 1 << 30;

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run (`812`, `last`, a job's name) or parts of it (`812/train[3-5]`)
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Sort by COLUMN, smallest first; rows without it come last
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Put the largest first
    #[arg(short, long, requires = "sort")]
    reverse: bool,
    /// Show only the first N rows
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Show only elements in these states: `succeeded`
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',', value_parser = filter::state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states))]
    states: Vec<String>,
    /// Print CSV
    ///
    /// Text that a spreadsheet would take for a formula gets a `'` in front.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    client::check_id(&args.id)?;
    let mut client = Client::connect(&target).await?;
    let mut sheet = Sheet::new(fetch(&mut client, &args).await?, FIELDS_MAX);
    if let Some(column) = &args.sort {
        sheet.sort(column, args.reverse).map_err(|NoSuchColumn| no_such_column(&sheet, column))?;
    }
    sheet.rows.truncate(args.limit.map_or(usize::MAX, |limit| limit as usize));
    if args.json {
        return print::json(&sheet.rows).map(|()| 0);
    }
    if args.csv { print::csv(&sheet) } else { print::table(&sheet) }?;
    if sheet.has_more_fields {
        out::note("there are too many different fields for a table; `--json` has them all");
    } else if !sheet.has_results && sheet.rows.iter().any(|row| row.state == TaskState::Succeeded) {
        out::note(if is_hidden(&mut client, &args.id).await {
            "only the owner of this run sees its results"
        } else {
            "no element has a result; one writes it to the file `$WINDLASS_RESULT`, as JSON for columns"
        });
    }
    Ok(0)
}

/// Whether the run is a colleague's, whose details the caller may not see.
async fn is_hidden(client: &mut Client, id: &str) -> bool {
    let Ok(id) = client.resolve_id(id, Purpose::Look).await else { return false };
    let answer = client.rpc.get_run(GetRunRequest { id, limit: 1, ..Default::default() }).await;
    answer.is_ok_and(|answer| answer.into_inner().run.is_some_and(|run| run.details_hidden))
}

fn no_such_column(sheet: &Sheet, column: &str) -> Failure {
    let columns = sheet.columns().join(", ");
    let hint = if column.starts_with('-') {
        "`--sort COLUMN --reverse` puts the largest first".to_owned()
    } else if sheet.has_results {
        format!("there are {columns}")
    } else {
        format!("no element has a result yet; there are {columns}")
    };
    Failure::usage(format!("--sort: there is no column `{column}`")).hint(hint)
}

async fn fetch(client: &mut Client, args: &Args) -> Result<Vec<Row>, Failure> {
    // `last` could be another run for the next page.
    let id = client.resolve_id(&args.id, Purpose::Look).await?;
    // Sorting needs all rows, whatever the limit.
    let wanted = if args.sort.is_some() { u32::MAX } else { args.limit.unwrap_or(u32::MAX) };

    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut after = String::new();
    loop {
        let request = ListElementsRequest {
            id: id.clone(),
            limit: wanted.min(PAGE),
            states: args.states.clone(),
            after,
        };
        let page = client.rpc.list_elements(request).await;
        let failure =
            |status| client.failure(&format!("show the results of `{}`", args.id), &status);
        let page = page.map_err(failure)?.into_inner();

        rows.extend(page.elements.into_iter().map(Row::from).inspect(|row| bytes += row.bytes()));
        if bytes > BYTES_MAX {
            return Err(Failure::new(format!("the results of `{}` have more than 1 GiB", args.id))
                .hint("ask for a part at a time: `windlass results 'ID/TASK[1-100000]'`"));
        }
        if page.next.is_empty() || rows.len() >= wanted as usize {
            return Ok(rows);
        }
        after = page.next;
    }
}
