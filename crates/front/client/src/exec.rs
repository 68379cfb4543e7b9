//! A command inside of a running task, with the input and the output of this process.

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::ffi::OsStringExt;

use proto::api::{ExecRequest, ExecStart, exec_request};
use proto::job::{ExecCommand, ExecInput, exec_output::Kind};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::Client;
use crate::failure::Failure;
use crate::terminal::{self, RawMode};

/// What to run, and where.
#[derive(Debug)]
pub struct Command {
    /// A selector with exactly one running element.
    pub id: String,
    /// The program and its arguments.
    pub words: Vec<OsString>,
    /// Who asks for it.
    pub actor: String,
    /// Whether it gets the caller's terminal.
    pub has_terminal: bool,
}

impl Command {
    /// Runs it, and returns its exit code.
    pub async fn run(
        self,
        client: &Client,
        write_stdout: impl Fn(Vec<u8>) -> Result<(), Failure>,
    ) -> Result<u8, Failure> {
        let Command { id, words, actor, has_terminal } = self;
        let command = ExecCommand {
            words: words.into_iter().map(OsString::into_vec).collect(),
            terminal: has_terminal.then(terminal::size),
            term: std::env::var("TERM").unwrap_or_default(),
            ..ExecCommand::default()
        };

        let what = format!("run a command in `{id}`");
        let (requests, sent) = mpsc::channel(4);
        let start = ExecStart { id, command: Some(command), actor };
        let _ = requests.try_send(ExecRequest { kind: Some(exec_request::Kind::Start(start)) });
        let called = client.exec().exec(ReceiverStream::new(sent)).await;
        let mut outputs = called.map_err(|status| client.failure(&what, &status))?.into_inner();

        let watch = |kind| signal(kind).map_err(terminal::unusable);
        let mut resized = watch(SignalKind::window_change())?;
        let mut terminated = watch(SignalKind::terminate())?;
        let _raw = has_terminal.then(RawMode::enter).transpose()?;
        let for_stdin = requests.clone();
        terminal::read_stdin(move |piece| for_stdin.blocking_send(input(piece)).is_ok());

        loop {
            let output = tokio::select! {
                output = outputs.message() => output.map_err(|status| client.failure(&what, &status))?,
                _ = terminated.recv() => return Ok(143),
                _ = resized.recv(), if has_terminal => {
                    let _ = requests.try_send(input(terminal::resized()));
                    continue;
                }
            };

            match output.and_then(|output| output.kind) {
                Some(Kind::Stdout(bytes)) => write_stdout(bytes)?,
                Some(Kind::Stderr(bytes)) => _ = io::stderr().write_all(&bytes),
                Some(Kind::ExitCode(code)) => return Ok(code as u8),
                Some(Kind::Error(why)) => {
                    return Err(Failure::new(format!("cannot {what}: {}", why.escape_debug())));
                }
                Some(Kind::Ticket(_) | Kind::Opened(_)) | None => {
                    return Err(Failure::new(
                        "the command was interrupted: its task was killed, or a node has stopped",
                    ));
                }
            }
        }
    }
}

fn input(input: ExecInput) -> ExecRequest {
    ExecRequest { kind: Some(exec_request::Kind::Input(input)) }
}
