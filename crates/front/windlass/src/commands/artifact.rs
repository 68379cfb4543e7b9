//! `windlass artifact`: lists and downloads the files that tasks have left.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use client::{Client, Target};
use model::text::size;
use proto::api::ElementArtifacts;

use crate::failure::Failure;
use crate::fetch::{self, Download, InPlace};
use crate::show::out;
use crate::show::table::{Align, Table};
use crate::transfer;

const EXAMPLES: &str = "\
Examples:
  windlass artifact ls last
  windlass artifact get 812/train --to results
  windlass artifact get '812[37]'

`windlass help files` describes how a task names its artifacts.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List the artifacts of a run
    Ls {
        /// A run, or some of its elements
        #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
        id: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Download the artifacts of a run
    ///
    /// A local file is replaced, unless it was written after the run was submitted, or the element has not succeeded.
    /// The artifact is then written beside it, as `NAME.run-N`.
    /// It exits with 1 after the download if an element that should have artifacts is unfinished or has not succeeded.
    ///
    /// With several tasks, each gets a directory named after the task. With several elements of an array, each gets a
    /// directory named after its index, except with `--each-file` or a placeholder in the name of each artifact.
    /// Without `--to` and `--by-index`, a `--get PATH=HERE` that the run was given on this machine applies.
    Get {
        /// A run, or some of its elements
        #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
        id: String,
        /// Write the artifacts to DIR instead of the current directory
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
        /// Give each element of an array a directory in any case
        #[arg(long)]
        by_index: bool,
        /// Fetch only from the elements that have succeeded, and do not fail because of the others
        #[arg(long)]
        succeeded: bool,
    },
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let (Command::Ls { id, .. } | Command::Get { id, .. }) = &args.command;
    client::check_id(id)?;
    let mut client = Client::connect(&target).await?;
    // These come first, so that an element which succeeds meanwhile is in one of the lists.
    let unsuccessful = match &args.command {
        Command::Get { succeeded: true, .. } => Some(fetch::unsuccessful(&mut client, id).await?),
        _ => None,
    };
    let listed =
        transfer::list(&mut client, id, matches!(args.command, Command::Ls { .. })).await?;
    let is_any_gone = listed.elements.iter().any(|element| element.is_gone);
    let none = format!("`{id}` has produced no artifacts so far");
    let has_only_failures = !listed.elements.iter().any(fetch::has_files)
        && listed.elements.iter().any(|element| element.is_unsuccessful);
    match &args.command {
        Command::Ls { json: true, .. } => out::json(&json::Artifacts::from(&listed))?,
        Command::Ls { .. } if !listed.elements.iter().any(fetch::has_files) => out::note(none),
        Command::Ls { .. } => out::data(table(&listed.elements))?,
        Command::Get { .. } if listed.elements.is_empty() => {
            return Err(Failure::new(none)
                .hint("a task names them with `run --get`, or `artifacts:` in its job file"));
        }
        Command::Get { .. } if has_only_failures => {
            return Err(
                Failure::new(none).hint(format!("`windlass why {id}` says what has failed"))
            );
        }
        Command::Get { to, by_index, succeeded, .. } => {
            get(&mut client, id, listed.elements, to.as_deref(), *by_index, unsuccessful).await?;
            if listed.incomplete > 0 && !*succeeded {
                return Err(incomplete(id, listed.incomplete));
            }
        }
    }

    if is_any_gone {
        return Err(Failure::new(files::Error::Missing.to_string()).hint(
            "`windlass rerun ID` makes them again, and `windlass keep ID` protects the files of a run",
        ));
    }
    Ok(0)
}

fn incomplete(id: &str, count: u64) -> Failure {
    let elements = if count == 1 { "element is" } else { "elements are" };
    Failure::new(format!(
        "the files of `{id}` are incomplete: {count} {elements} unfinished or without success"
    ))
    .hint(format!("`windlass artifact get '{id}' --succeeded` fetches only those of the others"))
}

/// With `unsuccessful`, only the elements that have succeeded are fetched, and the places of those are checked.
async fn get(
    client: &mut Client,
    id: &str,
    mut elements: Vec<ElementArtifacts>,
    to: Option<&Path>,
    by_index: bool,
    unsuccessful: Option<Vec<ElementArtifacts>>,
) -> Result<(), Failure> {
    let download = Arc::new(Download::here(client, id).await?);
    let is_as_asked = to.is_none() && !by_index;
    let renames = download.renames() && is_as_asked;
    let listed = elements.len();
    let latest_placed_ms = elements.iter().map(|element| element.placed_ms).max().unwrap_or(0);
    let to = to.unwrap_or(Path::new("."));
    // The layout must be the same when more elements have finished. A job that this version cannot read has only the list.
    let has_several_tasks = download.has_several_tasks(client::check_id(id)?)
        || elements.iter().any(|element| element.task != elements[0].task);
    let has_several = download.has_several_elements();
    let mut left_out = Vec::new();
    if let Some(unsuccessful) = unsuccessful {
        elements.retain(|element| !element.is_unsuccessful);
        left_out = unsuccessful;
    }
    for element in elements.iter_mut().chain(&mut left_out) {
        element.is_in_place &= renames || (has_several && !by_index);
    }
    let is_any_dropped = InPlace::drop_unsuccessful(&mut elements);

    let shared = download.clone();
    let top = to.to_owned();
    let place = move |element: &ElementArtifacts, tree: files::Tree| {
        if renames {
            return shared.place(element, &tree);
        }
        shared.note_unwritten(element, &tree);
        let mut dir = top.clone();
        if has_several_tasks {
            // The task's name comes from the node, and must not lead out of the directory.
            dir.extend(model::job::normal_path(&element.task));
        }
        if !element.is_in_place && (has_several || by_index) {
            dir.extend(element.index.map(|index| index.to_string()));
        }
        let tree = shared.without_leftovers(element, &dir, tree)?;
        let tree = shared.admit(element, &dir, tree)?;
        Ok(vec![(dir, tree)])
    };
    for element in &left_out {
        // An element whose paths are invalid has no place that could hold an older file.
        let _ = place(element, files::Tree::default());
    }
    let (files, bytes) = transfer::download_all(client, &elements, place).await?;
    if is_as_asked {
        download.note_fetched(listed, latest_placed_ms);
    }
    download.finish(id, false)?;

    let whither =
        if renames { "where `--get` said".to_owned() } else { format!("to `{}`", to.display()) };
    out::line(format!("{}, {}, written {whither}", fetch::count_files(files), size(bytes)))?;
    if is_any_dropped {
        return Err(Failure::new(format!("not all files of `{id}` were fetched"))
            .hint("`--by-index` also fetches those of the elements that have not succeeded"));
    }
    Ok(())
}

fn table(elements: &[ElementArtifacts]) -> String {
    let mut table =
        Table::new(&[("ELEMENT", Align::Left), ("SIZE", Align::Right), ("PATH", Align::Left)]);
    for element in elements {
        if element.is_gone {
            table.row(vec![element.id.clone(), "-".to_owned(), "(no longer stored)".to_owned()]);
        }
        for file in &element.files {
            let path = if file.link.is_empty() {
                file.path.clone()
            } else {
                format!("{} -> {}", file.path, file.link)
            };
            table.row(vec![element.id.clone(), size(file.bytes), path]);
        }
    }
    table.render()
}
