//! A job that its caller waits for, with its output or at a terminal: that of `salloc`, or of `srun` outside of a job.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Read, Write};

use client::Client;
use client::failure::Failure;
use client::retry::Retry;
use client::stdout::{PrintedAttempts, Stdout};
use client::terminal::Session;
use model::job::limits::STDIN_BYTES_MAX;
use model::{JobSpec, OnLost, TaskState};
use proto::api::upload_request::Part;
use proto::api::{LogsRequest, OutputChunk, UploadRequest, WhyRequest};
use tonic::Status;

use crate::command::{Context, call, failed, report};
use crate::{scancel, step};

/// How long a job at a terminal may wait before that is mentioned.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(1);
/// The exit code if the caller has not got all output unchanged, as in `windlass run`.
const INCOMPLETE: u8 = 125;

/// The flags about the wait for its room.
#[derive(clap::Args, Debug, Default)]
pub(crate) struct Waiting {
    /// Give up unless it has room within this time (default: 1)
    #[arg(short = 'I', long, value_name = "SECONDS", num_args = 0..=1, require_equals = true, default_missing_value = "1")]
    pub(crate) immediate: Option<u32>,
    /// Say nothing about the job but errors
    #[arg(short = 'Q', long)]
    quiet: bool,
}

/// How the caller attends it.
pub(crate) enum Streams {
    Terminal,
    /// `None` if nobody has said whether it gets standard input.
    Pipes {
        has_stdin: Option<bool>,
    },
}

/// Turns `-K1` into `-K=1`. The parser takes the value of such a flag only after a sign.
pub(crate) fn with_equals(word: &OsString) -> OsString {
    match word.to_str().and_then(|word| word.split_at_checked(2)) {
        Some((flag @ ("-K" | "-I"), value)) if value.parse::<u32>().is_ok() => {
            format!("{flag}={value}").into()
        }
        _ => word.clone(),
    }
}

/// Submits the job, attends it, and returns its exit code. It is canceled if the caller leaves.
pub(crate) async fn run(
    client: &mut Client,
    context: &Context,
    mut job: JobSpec,
    streams: Streams,
    waiting: &Waiting,
) -> Result<u8, Failure> {
    let name = job.origin.clone();
    let task = &mut job.tasks[0];
    // The job is never repeated, since its caller has already seen the output.
    task.on_lost = OnLost::Fail;
    task.at_most_once = true;
    task.pending_timeout_ms =
        waiting.immediate.map_or(0, |seconds| u64::from(seconds.max(1)) * 1_000);

    let say = |text: String| {
        if !waiting.quiet {
            eprintln!("{name}: {}", text.replace(char::is_control, "?"));
        }
    };
    let granted = |run| {
        if name == "salloc" {
            say(format!("Granted job allocation {run}"));
        }
    };

    let mut has_left_stdin = false;
    let mut printed = Printed::default();
    let (run, signal) = match streams {
        Streams::Terminal => at_terminal(client, &job, &say, &granted).await?,
        Streams::Pipes { has_stdin } => {
            if has_stdin != Some(false) {
                let input = read_stdin(has_stdin.is_some())?;
                has_left_stdin = input.is_none();
                task.process.stdin = upload(client, input.unwrap_or_default()).await?;
            }
            with_pipes(client, context, &job, &granted, &mut printed).await?
        }
    };
    if let Some(signal) = signal {
        return Ok(128 | signal as u8);
    }

    let end = client.end_of(run).await?;
    let is_abnormal = end.run.is_some_and(|run| {
        !matches!(run.state.parse(), Ok(TaskState::Succeeded | TaskState::Failed))
    });
    if is_abnormal {
        eprintln!("{name}: error: job {run}: {}", end.summary.replace(char::is_control, "?"));
    }
    if name == "salloc" {
        say(format!("Relinquishing job allocation {run}"));
    }
    if has_left_stdin && client::stdin::has_unclaimed_data() {
        return Err(Failure::new(format!("job {run} has run without its input, which came late"))
            .hint("`srun --input all` waits for it, and `< /dev/null` leaves it out"));
    }
    if let Some(why) = printed.loss() {
        let failure = Failure::new(format!("the output of job {run} is incomplete: {why}"))
            .hint("`--output FILE` keeps output of any size");
        report(&name, &failure);
        return Ok(INCOMPLETE);
    }
    if let Err(failure) = check_masks(client, run, &printed.attempts).await {
        report(&name, &failure);
        if end.exit_code == 0 {
            return Ok(INCOMPLETE);
        }
    }
    Ok(end.exit_code.try_into().unwrap_or(1))
}

/// Fails if a secret was masked in stdout and that is data.
async fn check_masks(
    client: &mut Client,
    run: u64,
    printed: &PrintedAttempts,
) -> Result<(), Failure> {
    if Stdout::current() == Stdout::Log || !printed.is_doubtful() {
        return Ok(());
    }
    if printed.differences(client, run).await?.is_masked {
        let message =
            format!("an exported credential was replaced by `***` in the stdout of job {run}");
        return Err(Failure::new(message)
            .hint("`srun --output FILE` writes it unchanged; for a log, add `2>&1`"));
    }
    Ok(())
}

/// Returns the run, and the signal that has interrupted the session, if any.
async fn at_terminal(
    client: &mut Client,
    job: &JobSpec,
    say: &impl Fn(String),
    granted: &impl Fn(u64),
) -> Result<(u64, Option<i32>), Failure> {
    super::check(job)?;
    let key = format!("slurm-{}", uuid::Uuid::new_v4());
    client.discover_other_nodes();
    let mut session = Session::submit(client, job, key).await.map_err(super::with_flags)?;
    let run = session.submitted().run;
    let mut rpc = client.rpc.clone();

    let explain = async {
        tokio::time::sleep(PATIENCE).await;
        let groups =
            rpc.why(WhyRequest { id: run.to_string() }).await.map(|why| why.into_inner().groups);
        let reason =
            groups.ok().and_then(|groups| groups.into_iter().next()?.reasons.into_iter().next());
        say(format!(
            "job {run} queued and waiting for resources: {}",
            reason.unwrap_or_default().text
        ));
        std::future::pending().await
    };
    let node = tokio::select! {
        node = session.started(client) => node?,
        never = explain => never,
    };
    if node.is_none() {
        return Ok((run, None));
    }

    granted(run);
    Ok((run, session.pass(client).await?))
}

async fn with_pipes(
    client: &mut Client,
    context: &Context,
    job: &JobSpec,
    granted: &impl Fn(u64),
    printed: &mut Printed,
) -> Result<(u64, Option<i32>), Failure> {
    let mut signals = step::catch_signals().map_err(failed("handle signals"))?;
    let run = super::submit(client, job).await?;
    let mut other = client.clone();
    granted(run);
    let cancel = async {
        let signal = signals.recv().await.unwrap_or(0);
        scancel::cancel(&mut other, &[run.to_string()], &context.actor()).await?;
        Ok((run, Some(signal.cast_signed())))
    };
    tokio::select! {
        followed = follow(client, run, printed) => followed.map(|()| (run, None)),
        canceled = cancel => canceled,
    }
}

/// All of standard input. It is not read from a terminal, nor from a silent pipe of the caller that no pipeline feeds.
fn read_stdin(is_asked_for: bool) -> Result<Option<Vec<u8>>, Failure> {
    let stdin = io::stdin();
    if stdin.is_terminal() {
        return Ok(None);
    }

    if client::stdin::stays_silent() {
        let is_meant =
            is_asked_for || !client::stdin::is_inherited() || client::stdin::awaits_data();
        if is_meant {
            eprintln!(
                "srun: the job starts when standard input has ended; `--input none` gives it none"
            );
        } else if !client::stdin::has_unclaimed_data() {
            return Ok(None);
        }
    }

    let mut bytes = Vec::new();
    stdin
        .take(STDIN_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(failed("read standard input"))?;
    if bytes.len() as u64 > STDIN_BYTES_MAX {
        Err(Failure::new("standard input is larger than 4 MiB").hint("let the command read a file"))
    } else {
        Ok(Some(bytes))
    }
}

async fn upload(client: &mut Client, bytes: Vec<u8>) -> Result<Option<[u8; 32]>, Failure> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let pieces = bytes.chunks(256 << 10).map(|piece| Part::Data(piece.to_vec()));
    let parts = [Part::Kind(proto::job::items::Kind::File.into())].into_iter().chain(pieces);
    let parts: Vec<_> = parts.map(|part| UploadRequest { part: Some(part) }).collect();
    let upload =
        async |client: &mut Client| client.rpc.upload(tokio_stream::iter(parts.clone())).await;
    Ok(call(client, "upload standard input", upload).await?.into_inner().blob.try_into().ok())
}

/// Prints the output of a run until it has ended, each byte once.
async fn follow(client: &mut Client, run: u64, printed: &mut Printed) -> Result<(), Failure> {
    client.discover_other_nodes();
    let mut backoff = Retry::new();

    loop {
        let followed = async {
            let request = LogsRequest { id: run.to_string(), follow: true, ..Default::default() };
            let mut chunks = client.rpc.logs(request).await?.into_inner();
            backoff.stream_opened();
            backoff.follow_run();
            while let Some(chunk) = chunks.message().await? {
                printed.print(&chunk);
            }
            Ok::<_, Status>(())
        };
        match followed.await {
            Ok(()) => return Ok(()),
            Err(status) => backoff.wait(client, &format!("follow job {run}"), &status).await?,
        }
    }
}

/// What the caller has got of a job's output.
#[derive(Default)]
struct Printed {
    /// By index, attempt and stream.
    offsets: BTreeMap<(u32, u32, u32), u64>,
    attempts: PrintedAttempts,
    has_gap: bool,
    /// The first error of standard output.
    error: Option<io::Error>,
}

impl Printed {
    /// Prints the part of a chunk that is new.
    fn print(&mut self, chunk: &OutputChunk) {
        let offset = self.offsets.entry((chunk.index, chunk.attempt, chunk.stream)).or_default();
        let repeated = offset.saturating_sub(chunk.offset) as usize;
        let new = chunk.data.get(repeated..).unwrap_or_default();
        *offset = (chunk.offset + chunk.data.len() as u64).max(*offset);
        self.has_gap |= chunk.is_gap;
        self.attempts.add(chunk);

        match chunk.stream {
            1 => {
                let written = io::stdout().write_all(new).and_then(|()| io::stdout().flush());
                self.error = self.error.take().or(written.err());
            }
            2 => _ = io::stderr().write_all(new),
            _ if new.is_empty() => {}
            _ => _ = io::stderr().write_all(&[new, b"\n"].concat()),
        }
    }

    /// Why some output has not arrived. A reader who has left misses nothing.
    fn loss(&self) -> Option<String> {
        match &self.error {
            Some(error) if error.kind() == io::ErrorKind::BrokenPipe => None,
            Some(error) => Some(format!("cannot write it: {error}")),
            None => self.has_gap.then(|| "the note above says why".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_is_a_loss_unless_the_reader_has_left() {
        let mut printed = Printed::default();
        printed.print(&OutputChunk { stream: 3, ..OutputChunk::default() });
        assert_eq!(printed.loss(), None);
        printed.print(&OutputChunk { stream: 3, is_gap: true, ..OutputChunk::default() });
        assert!(printed.loss().is_some());
        printed.error = Some(io::ErrorKind::BrokenPipe.into());
        assert_eq!(printed.loss(), None);
    }
}
