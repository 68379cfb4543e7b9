//! `windlass run`: submits a command, prints its output, and exits with its exit code.

mod env;
mod flag_names;
mod follow;
mod items;
mod job;
mod memory;
mod nodes;
pub(crate) mod policy;
mod process;
mod program;
mod secret;
mod stdin;
pub(crate) mod words;
mod working_dir;

use std::ffi::OsString;

use json::Submitted;
use proto::api::SubmitRequest;
use stdin::StdinWarning;
use tonic::Code;
use uuid::Uuid;

use crate::client::backoff::Backoff;
use crate::client::{Client, Target};
use crate::failure::Failure;
use crate::show::out;
use crate::show::output::{Output, OutputFormat};

const EXIT_CODES: &str = "\
Exit codes: the task's own; 128+N if signal N ended it; 124 if it ran longer
than `--timeout`; 127 if the command was not found; 126 if it cannot be
executed; 125 if Windlass itself failed; 2 for incorrect usage. An array exits
with 0 if all elements succeeded, and otherwise with the code of the failed
element that has the lowest index.

Ctrl-C asks whether to cancel the run (c), leave it running (d) or keep waiting
(w); a second Ctrl-C cancels it. Without a terminal, Ctrl-C cancels at once.
While the run is being canceled, another Ctrl-C exits with 130 without waiting.

A task's standard input is empty unless you use `--stdin`. It gets only those of
your environment variables that you pass with `--env`, and a few of Windlass,
such as WINDLASS_INDEX.";

const EXIT_CODES_SHORT: &str = "\
Exit codes: the task's own, 128+N for signal N, 124 after `--timeout`, 125 if
Windlass itself failed. `--help` also explains other flags, Ctrl-C and arrays.";

const EXAMPLES: &str = "\
Examples:
  windlass run -- make test
  windlass run --array 1-100%8 --cpus 0.5 -- sh -c 'echo $WINDLASS_INDEX'
  windlass run --each-line hosts.txt --replace {} -- ping -c1 {}
  cat words.txt | windlass run --stdin --constraint disk=ssd -- sort
  windlass run -d --retries 3 --retry-on 75,timeout --timeout 1h -- ./nightly";

#[derive(clap::Args, Debug, Default)]
#[command(after_help = EXIT_CODES_SHORT, after_long_help = format!("{EXIT_CODES}\n\n{EXAMPLES}"))]
pub(crate) struct Args {
    /// Print the number of the run and exit without waiting
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    job: job::JobArgs,
    /// Submit only once, even if called again with the same KEY
    #[arg(long, value_name = "KEY", hide_short_help = true)]
    idempotency_key: Option<String>,
    /// Print lines unchanged, without the index in front
    ///
    /// Lines of different elements are never mixed, so that CSV and JSON can be collected. A line of more than 16 MiB is
    /// split into several, with a note on stderr. The output of a single element is printed byte for byte.
    #[arg(long)]
    raw: bool,
    /// Print one JSON object per line, or a single one with `--detach`
    #[arg(long, conflicts_with = "raw")]
    json: bool,
}

impl Args {
    /// What `run -- COMMAND` is parsed to, or `run --detach -- COMMAND`.
    pub(crate) fn without_flags(command: &[OsString], detach: bool) -> Args {
        Args { detach, job: job::JobArgs::without_flags(command), ..Args::default() }
    }
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    submitted(args, target).await.map_err(flag_names::with_flags)
}

async fn submitted(args: Args, target: Target) -> Result<u8, Failure> {
    let mut job = args.job.job()?;
    let idempotency_key =
        args.idempotency_key.clone().unwrap_or_else(|| format!("cli-{}", Uuid::new_v4()));
    let mut client = Client::connect(&target).await?;
    let path_warning = job.tasks.first().and_then(|task| program::path_warning(task, &client.addr));
    path_warning.iter().for_each(out::note);
    args.job.memory_warning().iter().for_each(out::note);
    let mut stdin_warning = StdinWarning::new(args.job.reads_stdin());
    let mut uploaded = Vec::new();
    for (path, kind) in args.job.uploads() {
        uploaded.push(items::upload(&mut client, path, kind).await?);
    }
    if !uploaded.is_empty() {
        job = args.job.job_with(&uploaded)?;
    }
    let bar_wanted = !args.raw && job.tasks.iter().any(|task| task.array.is_some());
    let request = SubmitRequest { job: Some(job), idempotency_key };
    if args.detach {
        let submitted = submit(&mut client, request, args.json).await;
        stdin_warning.check();
        return submitted;
    }
    let output = Output::new(match (args.json, args.raw) {
        (true, _) => OutputFormat::Json,
        (_, true) => OutputFormat::Raw,
        _ => OutputFormat::Plain,
    });
    let verbose = target.verbose > 0;
    let follow = follow::Follow::new(
        client,
        request,
        output,
        args.json,
        verbose,
        bar_wanted,
        stdin_warning,
    )?;
    follow.run().await
}

/// Submits the job and prints only the run number.
async fn submit(
    client: &mut Client,
    mut request: SubmitRequest,
    json: bool,
) -> Result<u8, Failure> {
    let mut backoff = Backoff::new();
    let answer = loop {
        match client.rpc.submit(request.clone()).await {
            Ok(answer) => break answer.into_inner(),
            Err(status)
                if status.code() == Code::AlreadyExists
                    && working_dir::resolve_links(&mut request) => {}
            // Retrying is safe because of the idempotency key.
            Err(status) => backoff.wait(client, "submit", &status).await?,
        }
    };
    if json {
        out::json(&Submitted::from(&answer))?;
    } else {
        out::line(answer.run.to_string())?;
    }
    Ok(0)
}
