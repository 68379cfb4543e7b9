//! `windlass cluster snapshot`: saves, checks and restores snapshots of the cluster.

mod restore;
mod save;
mod summary;

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use client::Target;
use node::cluster_snapshot::{Fault, check};
use summary::{warn_of_missing_files, words};

use crate::failure::{Failure, chain};
use crate::show::out;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Save a snapshot of the running cluster to a file
    Save(save::Args),
    /// Verify a snapshot and show what it contains
    Check(CheckArgs),
    /// Create a data directory from a snapshot
    Restore(restore::Args),
}

const EXAMPLES: &str = "\
Examples:
  windlass cluster snapshot check cluster.snap
  windlass cluster snapshot check --json cluster.snap

This works without a node. If the file is damaged or truncated, the command says
so and exits with 1.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct CheckArgs {
    /// File with the snapshot
    file: PathBuf,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    match args.command {
        Command::Save(args) => save::execute(args, target).await,
        Command::Check(args) => execute_check(&args),
        Command::Restore(args) => restore::execute(args).await,
    }
}

fn execute_check(args: &CheckArgs) -> Result<u8, Failure> {
    let checked = open(&args.file).and_then(check);
    let checked = checked.map_err(|fault| unusable(&args.file, &fault))?;
    if args.json {
        out::json(&summary::as_json(&checked))?
    } else {
        out::data(words(&checked))?
    }
    warn_of_missing_files(&checked);
    Ok(0)
}

fn open(file: &Path) -> Result<BufReader<File>, Fault> {
    Ok(BufReader::with_capacity(1 << 20, File::open(file)?))
}

fn unusable(file: &Path, fault: &Fault) -> Failure {
    Failure::new(format!("`{}`: {}", file.display(), chain(fault)))
}
