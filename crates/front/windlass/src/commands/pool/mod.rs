//! `windlass pool`: machines that are started and ended with the work that waits.

mod add;
mod list;

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::RemovePoolRequest;

use crate::complete;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass pool add demo --provider local --max 3 --cpus 2 --memory 1GiB
  windlass pool ls
  windlass pool rm demo

`windlass help pools` explains pools and their providers.";

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true, after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Add a pool, or change its settings
    Add(Box<add::Args>),
    /// List pools with their machines (the default)
    Ls(ListArgs),
    /// Remove a pool; drain and terminate its machines
    Rm(RemoveArgs),
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct RemoveArgs {
    /// Name of the pool
    #[arg(add = ArgValueCandidates::new(complete::pools))]
    name: String,
    /// Forget the pool at once, without stopping its machines
    ///
    /// This is for a provider that no longer works. The machines may go on costing money.
    #[arg(long)]
    force: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Add(args) => add::execute(*args, &target).await,
        Command::Ls(args) => list::execute(args.json, &target).await,
        Command::Rm(args) => remove(args, &target).await,
    }
    .map(|()| 0)
}

async fn remove(args: RemoveArgs, target: &Target) -> Result<(), Failure> {
    let RemoveArgs { name, force, reason, json } = args;
    let client = Client::connect(target).await?;
    let what = format!("remove the pool `{name}`");
    let request = RemovePoolRequest { name: name.clone(), force, reason, actor: user::actor() };
    let pool = client.pools().remove_pool(request).await;
    let pool = pool.map_err(|status| client.failure(&what, &status))?.into_inner();

    let ids: Vec<_> = pool.machines.iter().map(|machine| machine.id.as_str()).collect();
    if force && !ids.is_empty() {
        out::note(format!("stop these machines yourself, and `node rm` them: {}", ids.join(", ")));
    }

    if json {
        out::json(&json::Pool::from(&pool))
    } else if force || ids.is_empty() {
        out::line(format!("{name} is removed"))
    } else {
        out::line(format!("{name} is removed once its machines have ended their tasks"))
    }
}
