//! `windlass artifact`: lists and downloads the files that tasks have left.

use std::path::PathBuf;

use client::{Client, Target};
use model::text::size;
use proto::api::ElementArtifacts;

use crate::failure::Failure;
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
    /// Download the artifacts of a run, replacing files of the same name
    ///
    /// With several tasks, each gets a directory named after the task. With several elements of an array, each gets a
    /// directory named after its index.
    Get {
        /// A run, or some of its elements
        #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
        id: String,
        /// Write the artifacts to DIR
        #[arg(long, value_name = "DIR", default_value = ".")]
        to: PathBuf,
    },
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let (Command::Ls { id, .. } | Command::Get { id, .. }) = &args.command;
    client::check_id(id)?;
    let mut client = Client::connect(&target).await?;
    let listed =
        transfer::list(&mut client, id, matches!(args.command, Command::Ls { .. })).await?;
    let none = format!("`{id}` has produced no artifacts so far");
    match &args.command {
        Command::Ls { json: true, .. } => out::json(&json::Artifacts::from(&listed))?,
        Command::Ls { .. } if listed.elements.is_empty() => out::note(none),
        Command::Ls { .. } => out::data(table(&listed.elements))?,
        Command::Get { .. } if listed.elements.is_empty() => {
            return Err(Failure::new(none)
                .hint("a task names them with `run --get`, or `artifacts:` in its job file"));
        }
        Command::Get { to, .. } => get(&mut client, &listed.elements, to).await?,
    }
    Ok(0)
}

async fn get(
    client: &mut Client,
    elements: &[ElementArtifacts],
    to: &std::path::Path,
) -> Result<(), Failure> {
    let has_several_tasks = elements.iter().any(|element| element.task != elements[0].task);
    let mut files = 0;
    let mut bytes = 0;
    for element in elements {
        let mut dir = to.to_owned();
        if has_several_tasks {
            // The task's name comes from the node, and must not lead out of the directory.
            dir.extend(model::job::normal_path(&element.task));
        }
        if elements.len() > 1
            && let Some(index) = element.index
        {
            dir.push(index.to_string());
        }

        let (new_files, new_bytes) =
            transfer::download(client, element, move |tree| Ok(vec![(dir, tree)])).await?;
        files += new_files;
        bytes += new_bytes;
    }

    let plural = if files == 1 { "" } else { "s" };
    out::line(format!("{files} file{plural}, {}, written to `{}`", size(bytes), to.display()))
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
