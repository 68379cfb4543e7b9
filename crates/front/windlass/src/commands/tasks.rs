//! `windlass tasks`: lists elements across runs, by state and node.

use client::{Client, Target};
use model::TaskState;
use proto::api::{ElementStatus, FindElementsRequest, ListElementsResponse};

use crate::commands::filter::state;
use crate::commands::status::attempt_took;
use crate::commands::synonyms::UnsupportedFollow;
use crate::failure::Failure;
use crate::show::table::{Align, Table};
use crate::show::{item, out, time};

const EXAMPLES: &str = "\
Examples:
  windlass tasks                       what has not ended, latest run first
  windlass tasks --state running --on alpha
  windlass tasks --state failed,lost -n 200
  windlass tasks --all --json | jq -r '.elements[].id'";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Include elements that have ended
    #[arg(short, long)]
    all: bool,
    /// Only elements in these states: `running,failed`
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',', value_parser = state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states))]
    states: Vec<String>,
    /// Only elements that are placed on NODE, or have ended there
    #[arg(long, value_name = "NODE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    on: Option<String>,
    /// Only elements of your own runs
    #[arg(long)]
    me: bool,
    /// Show at most N elements
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// Continue a previous list from the CURSOR that it printed
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    _follow: UnsupportedFollow,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let found = find(&mut client, &args).await?;
    if args.json {
        out::json(&json::ElementList::from(&found))?;
        return Ok(0);
    }
    out::data(table(&found.elements, system::now_ms()))?;
    if !found.next.is_empty() {
        out::note(format!("there may be more: add `--cursor {}`", found.next));
    } else if found.elements.is_empty() && !args.all && !args.me && args.states.is_empty() {
        out::note("nothing is queued or running; `--all` shows what has ended");
    }
    Ok(0)
}

/// Fetches up to `limit` elements. Pages may be short or empty and followed by others.
async fn find(client: &mut Client, args: &Args) -> Result<ListElementsResponse, Failure> {
    let owner = super::whoami::owner_if(args.me, client).await?;
    let next = args.cursor.clone().unwrap_or_default();
    let mut found = ListElementsResponse { elements: Vec::new(), next };
    loop {
        let request = FindElementsRequest {
            states: args.states.clone(),
            all: args.all,
            node: args.on.clone().unwrap_or_default(),
            limit: args.limit - found.elements.len() as u32,
            after: found.next,
            owner: owner.clone(),
        };
        let page = client.rpc.find_elements(request).await;
        let page = page.map_err(|status| client.failure("list tasks", &status))?.into_inner();
        found.elements.extend(page.elements);
        found.next = page.next;
        if found.next.is_empty() || found.elements.len() >= args.limit as usize {
            return Ok(found);
        }
    }
}

fn table(elements: &[ElementStatus], now_ms: u64) -> String {
    let mut table = Table::new(&[
        ("ELEMENT", Align::Left),
        ("STATE", Align::Left),
        ("NODE", Align::Left),
        ("ATTEMPTS", Align::Right),
        ("AGE", Align::Right),
        ("TOOK", Align::Right),
        ("RESULT", Align::Left),
    ])
    .with_state_column(1);

    for element in elements {
        // An element that waits for its retry has no current attempt.
        let last = element.attempts.last();
        let current = if element.state == TaskState::Queued { None } else { last };
        let because = element.because.as_ref().map(|because| &because.reason);
        let result = because.or(last.map(|last| &last.summary)).filter(|text| !text.is_empty());

        let cells = [
            Some(element.id.clone()),
            Some(element.state.clone()),
            current.map(|last| last.node.clone()),
            Some(element.attempts.len().to_string()),
            current.map(|last| time::ago(now_ms, last.placed_ms)),
            current.map(|last| attempt_took(last, now_ms)),
            result.cloned(),
        ];
        table.row(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())).to_vec());
    }

    table.insert_owners(2, elements.iter().map(|element| &element.owner));
    table.insert_column(2, "ITEM", elements.iter().map(item::cell).collect());
    table.render()
}
