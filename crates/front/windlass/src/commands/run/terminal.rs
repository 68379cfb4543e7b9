//! `run -it`: the task has the caller's terminal.

use client::Client;
use client::terminal::{self, Session};
use model::JobSpec;

use super::follow;
use crate::commands::queue_reporter::QueueReporter;
use crate::commands::wait::exit_code;
use crate::failure::Failure;
use crate::show::out;

#[derive(clap::Args, Debug)]
pub(super) struct TerminalArgs {
    /// Give the task your terminal: `-it -- bash`
    ///
    /// Without a command it is a shell. The task runs at most once, and ends with your terminal. What it prints is not
    /// stored.
    #[arg(short = 't', long, conflicts_with_all = ["detach", "json", "raw", "timing", "file", "words", "stdin", "idempotency_key"])]
    terminal: bool,
    /// The same, as in `docker run -it`
    #[arg(short = 'i', hide = true)]
    interactive: bool,
}

impl TerminalArgs {
    pub(super) fn is_set(&self) -> bool {
        self.terminal
    }

    pub(super) fn check(&self) -> Result<(), Failure> {
        if self.interactive && !self.terminal {
            Err(Failure::usage("-i: needs `-t`")
                .hint("`-it` gives a terminal, and `--stdin` passes a pipe or a file on"))
        } else {
            Ok(())
        }
    }
}

pub(super) fn require() -> Result<(), Failure> {
    if !terminal::is_there() {
        return Err(Failure::usage("-it: standard input and output must be a terminal")
            .hint("leave it out; `--stdin` passes a pipe or a file on"));
    }
    Ok(())
}

/// Returns the exit code, and the run unless a signal has ended this first.
pub(super) async fn run(
    client: &mut Client,
    job: JobSpec,
    key: String,
) -> Result<(u8, Option<u64>), Failure> {
    client.discover_other_nodes();
    let mut session = Session::submit(client, &job, key).await?;
    let mut reporter = QueueReporter::new();
    let run = session.submitted().run;
    session.submitted().warnings.iter().for_each(out::note);

    reporter.begin(client, &run.to_string());
    let node = reporter.notify_during(session.started(client)).await?;
    drop(reporter);

    if let Some(node) = node {
        out::note(format!("run {run} on {}", crate::show::table::printable(&node)));
        match session.pass(client).await {
            Ok(Some(signal)) => return Ok((128 | signal as u8, None)),
            Ok(None) => {}
            // The end of the run says why, if the cluster can still be asked.
            Err(failure) if failure.exit != client::failure::exit::UNREACHABLE => {
                eprintln!();
                out::note(format!(
                    "the terminal of run {run} is closed; `windlass why {run}` says why"
                ));
            }
            Err(failure) => return Err(failure.hint(format!("run {run} ends without it"))),
        }
    }

    let end = client.end_of(run).await?;
    if !follow::is_self_explanatory(&end) {
        out::note(format!("run {run} {}", end.summary));
    }
    Ok((exit_code(&end), Some(run)))
}
