//! `windlass exec`: runs a command inside of a running task.

use std::ffi::OsString;

use clap_complete::ArgValueCandidates;
use client::exec::Command;
use client::terminal::{self, SHELL};
use client::{Client, Target};

use crate::complete;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass exec 812                      a shell
  windlass exec 'train/main[3]' -- cat progress.txt
  windlass exec last -- tar cf - logs > logs.tar

The command has the user, the directory, the variables, the limits and the
container of the task, and ends with it. The exit code is the command's, or
125 if it could not be run. Each use is in the audit log, and a token needs
`--allow-exec` for it.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run or an element, of which exactly one is running
    #[arg(add = ArgValueCandidates::new(complete::runs))]
    id: Option<String>,
    /// The command and its arguments (default: a shell)
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<OsString>,
    /// As in `docker exec -it`, and without effect: it always has your input, and a terminal if you have one
    #[arg(short = 'i', hide = true)]
    _interactive: bool,
    /// The same
    #[arg(short = 't', hide = true)]
    _terminal: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Some(id) = args.id else {
        return Err(Failure::usage("name a running task").hint(
            "`windlass exec last` opens a shell in it; `windlass run -- COMMAND` runs a command",
        ));
    };
    let words = if args.command.is_empty() { SHELL.map(Into::into).into() } else { args.command };
    let client = Client::connect(&target).await?;
    let command = Command { id, words, actor: user::actor(), has_terminal: terminal::is_there() };
    command.run(&client, out::data).await
}
