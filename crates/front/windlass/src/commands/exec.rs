//! `windlass exec`: runs a command inside of a running task.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::ffi::OsStringExt;

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use crossterm::terminal;
use proto::api::{ExecRequest, ExecStart, exec_request};
use proto::job::{ExecCommand, ExecInput, TerminalSize, exec_input, exec_output::Kind};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::complete;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass exec 812 -- sh                a shell, if this is a terminal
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
    /// The command and its arguments
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<OsString>,
}

/// Passes keys on as they are typed, until it is dropped.
struct RawMode;

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = terminal::disable_raw_mode();
    }
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Some(id) = args.id.filter(|_| !args.command.is_empty()) else {
        return Err(Failure::usage("name a running task, and a command after `--`").hint(
            "`windlass exec last -- sh` enters a task; `windlass run -- COMMAND` runs a command",
        ));
    };
    let client = Client::connect(&target).await?;
    run(&client, id, args.command).await
}

/// Runs a command in the element `id`, with the input and the output of this process.
pub(crate) async fn run(client: &Client, id: String, words: Vec<OsString>) -> Result<u8, Failure> {
    let failed = |error: io::Error| Failure::new(format!("cannot use the terminal: {error}"));
    let is_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
    let command = ExecCommand {
        words: words.into_iter().map(OsString::into_vec).collect(),
        terminal: is_terminal.then(size),
        term: std::env::var("TERM").unwrap_or_default(),
    };
    let (what, (requests, sent)) = (format!("run a command in `{id}`"), mpsc::channel(4));
    let start = ExecStart { id, command: Some(command), actor: user::actor() };
    let _ = requests.try_send(ExecRequest { kind: Some(exec_request::Kind::Start(start)) });
    let called = client.exec().exec(ReceiverStream::new(sent)).await;
    let mut outputs = called.map_err(|status| client.failure(&what, &status))?.into_inner();
    let watch = |kind| signal(kind).map_err(failed);
    let (mut resized, mut terminated) =
        (watch(SignalKind::window_change())?, watch(SignalKind::terminate())?);
    let _raw = is_terminal
        .then(|| terminal::enable_raw_mode().map(|()| RawMode))
        .transpose()
        .map_err(failed)?;
    let for_stdin = requests.clone();
    std::thread::spawn(move || send_stdin(&for_stdin));
    loop {
        let output = tokio::select! {
            output = outputs.message() => output.map_err(|status| client.failure(&what, &status))?,
            _ = terminated.recv() => return Ok(143),
            _ = resized.recv(), if is_terminal => {
                let _ = requests.try_send(input(exec_input::Kind::Resize(size())));
                continue;
            }
        };
        match output.and_then(|output| output.kind) {
            Some(Kind::Stdout(bytes)) => out::data(bytes)?,
            Some(Kind::Stderr(bytes)) => _ = io::stderr().write_all(&bytes),
            Some(Kind::ExitCode(code)) => return Ok(code as u8),
            Some(Kind::Error(why)) => {
                return Err(Failure::new(format!("cannot {what}: {}", why.escape_debug())));
            }
            Some(Kind::Ticket(_)) | None => {
                return Err(Failure::new(
                    "the command was cut off: its task was killed, or a node has stopped",
                ));
            }
        }
    }
}

fn size() -> TerminalSize {
    let (columns, rows) = terminal::size().unwrap_or((80, 24));
    TerminalSize { rows: rows.into(), columns: columns.into() }
}

fn input(kind: exec_input::Kind) -> ExecRequest {
    ExecRequest { kind: Some(exec_request::Kind::Input(ExecInput { kind: Some(kind) })) }
}

fn send_stdin(requests: &mpsc::Sender<ExecRequest>) {
    let mut buffer = vec![0; 32 << 10];
    loop {
        let length = io::stdin().read(&mut buffer).unwrap_or(0);
        if requests
            .blocking_send(input(exec_input::Kind::Stdin(buffer[..length].to_vec())))
            .is_err()
            || length == 0
        {
            return;
        }
    }
}
