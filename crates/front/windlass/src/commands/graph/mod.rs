//! `windlass graph`: the tasks of a run with their dependencies, and the runs below it.

mod diagram;
mod tree;

use client::{Client, Target};
use json::{Graph, GraphTask, Run};
use proto::api::GetGraphRequest;

use crate::failure::Failure;
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass graph last
  windlass graph 812 --format mermaid
  windlass graph 812 --format dot | dot -Tsvg > 812.svg

In the tree, a task with several parents stands below the one that comes last,
and names the others. A child stands below the task that has submitted it.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run: `812`, `last`, or a job's name for its latest run
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Print a `tree` (default), `mermaid`, `dot` or `json`
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    #[arg(hide_default_value = true, hide_possible_values = true)]
    format: Format,
    /// Print JSON
    #[arg(long, conflicts_with = "format")]
    json: bool,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, Default)]
enum Format {
    #[default]
    Tree,
    Mermaid,
    Dot,
    Json,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    client::check_id(&args.id)?;
    let mut client = Client::connect(&target).await?;
    let what = format!("show the graph of `{}`", args.id);
    let answer = client.rpc.get_graph(GetGraphRequest { id: args.id }).await;
    let graph = Graph::from(answer.map_err(|status| client.failure(&what, &status))?.get_ref());
    match if args.json { Format::Json } else { args.format } {
        Format::Tree => out::data(tree::text(&graph))?,
        Format::Mermaid => out::data(diagram::mermaid(&graph))?,
        Format::Dot => out::data(diagram::dot(&graph))?,
        Format::Json => out::json(&graph)?,
    }
    Ok(0)
}

/// `run 812 (nightly)`
fn run_label(run: u64, name: Option<&str>) -> String {
    name.map_or_else(|| format!("run {run}"), |name| format!("run {run} ({name})"))
}

fn label_of(run: &Run) -> String {
    run_label(run.run, run.name.as_deref())
}

/// `crunch ×500`
fn task_label(task: &GraphTask) -> String {
    match task.elements {
        1 => task.name.clone(),
        elements => format!("{} ×{elements}", task.name),
    }
}

#[cfg(test)]
mod tests;
