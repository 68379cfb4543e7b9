//! `windlass lock`: limits on how many attempts in the cluster use something at once.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::job::limits::LOCK_SIZE_MAX;
use proto::api::{ListLocksRequest, LockStatus, SetLockRequest};

use crate::complete;
use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass run --lock db -- ./migrate
  windlass lock set api 3
  windlass run --array 1-100 --lock api -- ./fetch
  windlass lock ls

A lock has the size 1 unless it is set. In a job file: `locks: [db, api=2]`.";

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
    /// Set how many units of a lock can be held
    Set(SetArgs),
    /// List locks with their holders (the default)
    Ls(ListArgs),
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct SetArgs {
    /// Name of the lock
    #[arg(add = ArgValueCandidates::new(complete::locks))]
    name: String,
    /// How many units can be held at once
    #[arg(value_parser = clap::value_parser!(u64).range(1..=LOCK_SIZE_MAX))]
    size: u64,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target).await?;
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Set(args) => set(&client, args).await,
        Command::Ls(args) => list(&client, args.json).await,
    }
    .map(|()| 0)
}

async fn set(
    client: &Client,
    SetArgs { name, size, reason, json }: SetArgs,
) -> Result<(), Failure> {
    let what = format!("set the lock `{name}`");
    let lock =
        client.jobs().set_lock(SetLockRequest { name, size, reason, actor: user::actor() }).await;
    let lock = lock.map_err(|status| client.failure(&what, &status))?.into_inner();
    if json {
        out::json(&json::Lock::from(&lock))
    } else {
        out::line(format!("{}: size {}, {} held", lock.name, lock.size, lock.held))
    }
}

async fn list(client: &Client, json: bool) -> Result<(), Failure> {
    let answer = client.jobs().list_locks(ListLocksRequest {}).await;
    let answer = answer.map_err(|status| client.failure("list locks", &status))?.into_inner();
    if json {
        return out::json(&json::Locks::from(&answer));
    }
    let left = Align::Left;
    let right = Align::Right;
    let mut table = Table::new(&[
        ("NAME", left),
        ("SIZE", right),
        ("HELD", right),
        ("WAITING", right),
        ("HELD BY", left),
    ]);
    for LockStatus { name, size, held, holders, waiting } in answer.locks {
        let holders: Vec<_> = holders.iter().map(u64::to_string).collect();
        table.row(vec![
            name,
            size.to_string(),
            held.to_string(),
            waiting.to_string(),
            holders.join(", "),
        ]);
    }
    out::data(table.render())
}
