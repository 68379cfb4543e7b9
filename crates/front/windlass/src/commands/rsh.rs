//! `windlass rsh`: lets a member of a gang start a command in another, where a program would use ssh.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::unix::ffi::OsStringExt;

use client::{Target, terminal};
use gang_exec::{Caller, Output, Streams};
use model::Gang;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::failure::Failure;
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass run --gang 2 --first-only -- windlass rsh 1 hostname

As with ssh, the words are joined and given to `/bin/sh`. Open MPI's `mpirun`
calls this by itself. See `windlass help gangs`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// The rank of the member: `1` or `member-1`
    #[arg(value_parser = rank)]
    member: u32,
    /// The command
    #[arg(
        value_name = "COMMAND",
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    command: Vec<OsString>,
}

fn rank(text: &str) -> Result<u32, String> {
    let rank = text.strip_prefix(Gang::HOST_PREFIX).unwrap_or(text).parse();
    rank.map_err(|_| {
        "name a member by its rank, as `1` or `member-1`; leave out the hosts of `mpirun`"
            .to_owned()
    })
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let variables = [Gang::TOKEN_VARIABLE, "WINDLASS_RUN", "WINDLASS_TASK"].map(std::env::var);
    let [Ok(token), Ok(_), Ok(_)] = variables else {
        if std::env::var_os(task_variables::slurm::ALLOCATION).is_some() {
            let rank = args.member;
            return Err(Failure::usage(
                "`rsh` does not work in a job of `sbatch`, `salloc` or `srun`",
            )
            .hint(format!(
                "use `srun --overlap -N1 -n1 -r {rank} COMMAND`, with `--pty` for a shell"
            )));
        }
        return Err(Failure::usage("this is not a member of a gang")
            .hint("`windlass run --gang N` starts one; `windlass exec` enters any running task"));
    };
    let caller = Caller::new(target, Some(token), &[args.member])
        .map_err(|error| Failure::new(format!("cannot start a process: {error}")))?;

    let script = args.command.join(OsStr::new(" ")).into_vec();
    let shell = |script: Vec<u8>| vec![b"/bin/sh".to_vec(), b"-c".to_vec(), script];
    if !terminal::is_there() {
        return run_with_pipes(&caller, args.member, shell(script)).await;
    }

    // The shell sets the variable, because a keeper may run outside of the member's container.
    let export = match std::env::var("TERM") {
        Ok(term) => format!("export TERM={}; ", model::words::single_quoted(&term)),
        Err(_) => String::new(),
    };
    let words = shell([export.into_bytes(), script].concat());
    caller.run_at_terminal(args.member, words, Vec::new()).await
}

/// Runs the command with the input and the output of this process, through any outage.
async fn run_with_pipes(caller: &Caller, rank: u32, words: Vec<Vec<u8>>) -> Result<u8, Failure> {
    let mut terminated = signal(SignalKind::terminate()).map_err(terminal::unusable)?;
    let (to_command, input) = mpsc::channel(1);
    terminal::read_stdin(move |piece| {
        piece.kind.is_some_and(|input| to_command.blocking_send(input).is_ok())
    });

    let (output, mut from_command) = mpsc::channel(1);
    let run = async { Ok::<_, Failure>(caller.run(rank, words, Streams { input, output }).await) };
    let print = async {
        while let Some(output) = from_command.recv().await {
            match output {
                Output::Reached => {}
                Output::Stdout(bytes) => out::data(bytes)?,
                Output::Stderr(bytes) => _ = io::stderr().write_all(&bytes),
            }
        }
        Ok::<(), Failure>(())
    };

    let both = async { tokio::try_join!(print, run) };
    tokio::select! {
        ended = both => ended?.1.map_err(Failure::new),
        _ = terminated.recv() => Ok(143),
    }
}
