//! `srun` outside of a job: submits a job that runs the step, and passes its output on.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Read, Write};

use client::Client;
use client::failure::Failure;
use client::retry::Retry;
use model::job::limits::STDIN_BYTES_MAX;
use model::job::slurm::STEP_PARENT;
use model::{OnLost, TaskState};
use proto::api::upload_request::Part;
use proto::api::{LogsRequest, OutputChunk, UploadRequest};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tonic::Status;

use super::flags::Flags;
use crate::command::{Context, call, failed};
use crate::job::{self, Work};
use crate::{scancel, step};

/// How long a pipe may be silent before that is mentioned, or taken for one that is not meant for the job.
const SILENCE: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

pub(super) async fn execute(flags: Flags, context: Context) -> Result<u8, Failure> {
    let mut client = context.connect().await?;
    let name = std::path::Path::new(&flags.command[0])
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let work = Work {
        origin: "srun",
        name,
        command: &step_command(&flags),
        script: Vec::new(),
        array: None,
    };
    let mut job = job::new(&mut client, &context, &flags.job, work).await?;
    let task = &mut job.tasks[0];
    // Its caller has had the output.
    (task.on_lost, task.at_most_once) = (OnLost::Fail, true);
    if flags.input.as_deref() != Some("none") {
        task.process.stdin = upload(&mut client, read_stdin()?).await?;
    }
    let mut signals = step::catch_signals().map_err(failed("handle signals"))?;
    let (run, mut other) = (job::submit(&mut client, &job).await?, client.clone());
    let cancel = async {
        let signal = signals.recv().await.unwrap_or(0);
        scancel::cancel(&mut other, &[run.to_string()], &context.actor()).await?;
        Ok(128 | signal as u8)
    };
    tokio::select! {
        followed = follow(&mut client, run) => followed?,
        canceled = cancel => return canceled,
    }
    let end = client.end_of(run).await?;
    if end.run.is_some_and(|run| {
        !matches!(run.state.parse(), Ok(TaskState::Succeeded | TaskState::Failed))
    }) {
        eprintln!("srun: error: job {run}: {}", end.summary.replace(char::is_control, "?"));
    }
    Ok(end.exit_code.try_into().unwrap_or(1))
}

/// The `srun` inside of the job, which has all of the job's tasks.
fn step_command(flags: &Flags) -> Vec<OsString> {
    let valued = [
        ("output", &flags.job.output),
        ("error", &flags.job.error),
        ("kill-on-bad-exit", &flags.kill_on_bad_exit),
    ];
    let valued = valued
        .into_iter()
        .filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
    let words = [STEP_PARENT.to_owned()]
        .into_iter()
        .chain(valued)
        .chain(flags.label.then(|| "--label".to_owned()));
    words.map(OsString::from).chain(["--".into()]).chain(flags.command.iter().cloned()).collect()
}

/// All of standard input. A terminal gives none, and neither does a silent pipe that is the caller's own too.
fn read_stdin() -> Result<Vec<u8>, Failure> {
    let (stdin, mut bytes) = (io::stdin(), Vec::new());
    if stdin.is_terminal() {
        return Ok(bytes);
    }
    let of = |process: &str| std::fs::read_link(format!("/proc/{process}/fd/0")).ok();
    let is_inherited = of(&std::os::unix::process::parent_id().to_string()) == of("self");
    if poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&SILENCE)) == Ok(0) {
        if is_inherited {
            eprintln!(
                "srun: standard input is silent, so the job gets none; `--input none` saves this wait"
            );
            return Ok(bytes);
        }
        eprintln!(
            "srun: the job starts when standard input has ended; `--input none` gives it none"
        );
    }
    stdin
        .take(STDIN_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(failed("read standard input"))?;
    match bytes.len() as u64 > STDIN_BYTES_MAX {
        true => {
            Err(Failure::new("standard input is larger than 4 MiB")
                .hint("let the command read a file"))
        }
        false => Ok(bytes),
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
async fn follow(client: &mut Client, run: u64) -> Result<(), Failure> {
    client.discover_other_nodes();
    let (mut backoff, mut printed) = (Retry::new(), BTreeMap::<_, u64>::new());
    loop {
        let followed = async {
            let mut chunks = client
                .rpc
                .logs(LogsRequest { id: run.to_string(), follow: true, ..Default::default() })
                .await?
                .into_inner();
            backoff.stream_opened();
            while let Some(OutputChunk { index, attempt, stream, offset, data, .. }) =
                chunks.message().await?
            {
                let printed = printed.entry((index, attempt, stream)).or_default();
                let new = data.get(printed.saturating_sub(offset) as usize..).unwrap_or_default();
                *printed = (offset + data.len() as u64).max(*printed);
                let _ = match stream {
                    1 => io::stdout().write_all(new).and_then(|()| io::stdout().flush()),
                    _ => io::stderr().write_all(new),
                };
            }
            Ok::<_, Status>(())
        };
        match followed.await {
            Ok(()) => return Ok(()),
            Err(status) => backoff.wait(client, &format!("follow job {run}"), &status).await?,
        }
    }
}
