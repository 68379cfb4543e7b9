//! `windlass run`: submits a command, prints its output, and exits with its exit code.

pub(crate) mod after;
mod alerts;
mod checkpoint;
mod container;
mod dry_run;
mod each_file;
mod elements;
mod env;
pub(crate) mod file;
mod files;
mod flag_names;
mod follow;
mod items;
mod job;
mod limits;
mod lines;
mod named_files;
mod nodes;
mod outlast;
pub(crate) mod policy;
mod process;
mod program;
mod repeats;
mod rows;
mod schedule;
mod secret;
mod sharing;
mod stdin;
mod terminal;
pub(crate) mod umask;
pub(crate) mod words;

use std::path::{Path, PathBuf};

use ::files::Original;
use client::retry::Retry;
use client::{Client, StartTime, Target};
use json::Submitted;
use model::job::{Aim, Fault};
use model::{JobSpec, TaskFiles};
use proto::api::{AimedRun, RegisteredRun, SubmitRequest};
use proto::job::Variable;
use stdin::UnreadInput;
use tonic::Code;
use uuid::Uuid;

use crate::failure::Failure;
use crate::show::out;
use crate::show::output::{Output, OutputFormat};
use crate::user;
use crate::{fetch, transfer, working_dir};

const EXIT_CODES: &str = "\
Exit codes: the task's own; 128+N if signal N ended it; 124 if it ran longer
than `--timeout`; 127 if the command was not found; 126 if it cannot be
executed; 125 if Windlass itself failed; 2 for incorrect usage. An array exits
with 0 if all elements succeeded, and otherwise with the code of the failed
element that has the lowest index.

Ctrl-C asks whether to cancel the run (c), leave it running (d) or keep waiting
(w); a second Ctrl-C cancels it. Without a terminal, Ctrl-C cancels at once.
While the run is being canceled, another Ctrl-C exits with 130 without waiting.

A task's standard input is empty, and piped input is refused, unless you use
`--stdin`. It gets your umask, those of your environment variables that you pass
with `--env`, and a few of Windlass, such as WINDLASS_INDEX.";

const EXIT_CODES_SHORT: &str = "\
Exit codes: the task's own, 128+N for signal N, 124 after `--timeout`, 125 if
Windlass itself failed. `--help` also explains other flags, Ctrl-C and arrays.";

const EXAMPLES: &str = "\
Examples:
  windlass run -- make test
  windlass run -it --gpus 1 -- bash
  windlass run --array 1-100%8 --cpus 0.5 -- sh -c 'echo $WINDLASS_INDEX'
  windlass run --matrix lr=0.1,0.01 --matrix seed=1,2 -- ./train {lr} {seed}
  windlass run --each-line hosts.txt -- ping -c1 {}
  windlass run --each-file '*.wav' --get {.}.mp3 -- lame {} {.}.mp3
  cat words.txt | windlass run --stdin --constraint disk=ssd -- sort
  windlass run -d --retries 3 --retry-on 75,timeout --timeout 1h -- ./nightly
  windlass run --cron '30 2 * * *' --name backup -- ./backup
  windlass run nightly --param day=2026-12-24
  windlass run restart-app --on delta
  windlass run --after last:all_done -- ./clean-up
  windlass run --file nightly.yaml --env STAGE=test";

#[derive(clap::Args, Debug)]
#[command(after_help = EXIT_CODES_SHORT, after_long_help = format!("{EXIT_CODES}\n\n{EXAMPLES}"))]
#[command(override_usage = "windlass run [OPTIONS] [JOB | -- COMMAND...]")]
pub(crate) struct Args {
    /// Print the number of the run and do not wait
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    job: job::JobArgs,
    #[command(flatten)]
    terminal: terminal::TerminalArgs,
    /// Run the job in FILE without registering it
    #[arg(long, value_name = "FILE", conflicts_with_all = ["words", "command"])]
    file: Option<PathBuf>,
    /// With `--file`, run only TASK and the tasks that it needs
    #[arg(
        long,
        value_name = "TASK",
        value_delimiter = ',',
        requires = "file",
        hide_short_help = true
    )]
    #[arg(conflicts_with_all = ["words", "command"])]
    only: Vec<String>,
    /// Set a parameter of a registered job or a job file
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = param)]
    #[arg(conflicts_with = "command")]
    params: Vec<(String, String)>,
    #[command(flatten)]
    schedule: schedule::ScheduleArgs,
    #[command(flatten)]
    alerts: alerts::AlertArgs,
    /// Wait until run ID has succeeded, or has ended as RULE says
    ///
    /// Rules are those of `needs`, such as `all_done` and `any_failed`; `started` waits only for its start. The flag can be repeated.
    #[arg(long, value_name = "ID[:RULE]", value_parser = after::After::parse, value_delimiter = ',')]
    #[arg(conflicts_with = "cron", hide_short_help = true)]
    after: Vec<after::After>,
    /// Start no earlier than TIME: `2026-12-24T18:00` in UTC, or `2h` from now
    #[arg(long, value_name = "TIME", value_parser = after::not_before, conflicts_with = "timing", hide_short_help = true)]
    not_before: Option<StartTime>,
    /// Submit the run on hold; `windlass release` lets it start
    #[arg(long, conflicts_with = "timing", hide_short_help = true)]
    hold: bool,
    /// Submit only once, even if called again with the same KEY
    #[arg(long, value_name = "KEY", hide_short_help = true)]
    idempotency_key: Option<String>,
    /// Print lines unchanged, without the index in front
    ///
    /// Lines of different elements are never mixed, so that CSV and JSON can be collected. A line of more than 16 MiB is
    /// split into several, with a note on stderr. The output of a single element is printed byte for byte.
    #[arg(long, hide_short_help = true)]
    raw: bool,
    /// Print the stdout of each element as a whole, in the order of the elements
    ///
    /// It is printed byte for byte when the run has ended, and waits in a temporary file until then. Stderr is printed
    /// at once.
    #[arg(short, long, conflicts_with_all = ["json", "detach", "terminal", "timing"], hide_short_help = true)]
    keep_order: bool,
    /// Print the command of each element, and run nothing
    #[arg(long, conflicts_with_all = ["file", "json", "timing"], hide_short_help = true)]
    dry_run: bool,
    /// Print one JSON object per line, or a single one with `--detach`
    #[arg(long, conflicts_with = "raw", hide_short_help = true)]
    json: bool,
}

pub(crate) fn param(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("a parameter is written NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// What is submitted.
enum Work {
    /// With the files that were uploaded for it.
    Job(JobSpec, Vec<Original>),
    Registered(RegisteredRun),
}

pub(crate) async fn execute(mut args: Args, target: Target, verbose: bool) -> Result<u8, Failure> {
    args.terminal.check()?;
    if args.terminal.is_set() {
        terminal::require()?;
        args.job.default_to(&client::terminal::SHELL);
    }

    let reads_stdin = args.job.reads_stdin() || args.file.as_deref().is_some_and(items::is_stdin);
    if reads_stdin || stdin::is_named_as_file() {
        return dispatch(&args, &target, verbose).await;
    }
    let input =
        UnreadInput { is_for_command: args.file.is_none() && args.job.registered().is_none() };
    input.refuse()?;
    let code = dispatch(&args, &target, verbose).await?;
    if code == 0 {
        input.refuse_late()?;
    }
    Ok(code)
}

/// Runs the job file, the registered job or the command that the line names.
async fn dispatch(args: &Args, target: &Target, verbose: bool) -> Result<u8, Failure> {
    if let Some(path) = &args.file {
        let aim = args.job.nodes.aim()?;
        let (mut job, directory) =
            file::job(path, None, &args.params, args.job.secrets()?, |job| {
                job.alerts.extend(args.alerts.alerts());
                job.aim(&aim);
                args.job.add_to(job)
            })?;
        file::keep_only(&mut job, &args.only)?;
        client::refuse_changed_group()?;
        let mut client = Client::connect(target).await?;
        umask::pass_on(&mut client, &mut job).await;
        let originals = transfer::upload(&mut client, &mut job, &directory, false).await?;
        return start(args, client, Work::Job(job, originals), verbose).await;
    }
    match args.job.registered() {
        Some(name) => registered(args, name, target, verbose).await,
        None => command(args, target, verbose).await.map_err(flag_names::with_flags),
    }
}

/// Starts the registered job with this name.
async fn registered(
    args: &Args,
    name: &str,
    target: &Target,
    verbose: bool,
) -> Result<u8, Failure> {
    let params =
        args.params.iter().cloned().map(|(name, value)| Variable { name, value }).collect();
    let run = RegisteredRun {
        job: name.to_owned(),
        params,
        actor: user::actor(),
        origin: "cli".to_owned(),
        after: Vec::new(),
        not_before_ms: 0,
        start_delay_ms: 0,
        starts_held: args.hold,
        alerts: args.alerts.alerts().iter().map(Into::into).collect(),
    };
    let started = start(args, Client::connect(target).await?, Work::Registered(run), verbose).await;
    started.map_err(|mut failure| {
        // In a task of another namespace, the node's error says where it has looked.
        if failure.missing == Some(model::Missing::Job) && user::full_name(name) == name {
            return words::no_job(&[], &[name]);
        }
        for fault in &failure.faults {
            failure.message = failure.message.replacen(&fault.to_string(), &by_param(fault), 1);
        }
        failure
    })
}

/// A fault of the job, with the flag `--param` if it is about a parameter.
fn by_param(fault: &Fault) -> String {
    match fault.field.strip_prefix("params.") {
        Some(name) => format!("--param {name}: {}", fault.problem),
        None => fault.to_string(),
    }
}

/// Runs the command of the command line, or registers it with a schedule.
async fn command(args: &Args, target: &Target, verbose: bool) -> Result<u8, Failure> {
    let mut job = args.job.job()?;
    let schedule = args.schedule.schedule(args.alerts.alerts())?;
    let scheduled = |job: &JobSpec| {
        schedule.clone().map(|one| schedule::definition(job.clone(), one)).transpose()
    };
    // Faults of the schedule are reported before a node is needed.
    scheduled(&job)?;

    let mut listed = Vec::new();
    if args.dry_run || job.tasks[0].has_files_per_element() {
        let task;
        (task, listed) = args.job.task_with_items()?;
        args.job.files.check_gets(&task, &listed)?;
        args.job.elements.check_command(&task)?;
        if args.dry_run {
            return dry_run::print(&task, &listed);
        }
    } else {
        args.job.files.check_gets(&job.tasks[0], &[])?;
    }

    client::refuse_changed_group()?;
    let mut client = Client::connect(target).await?;
    let mut uploaded = Vec::new();
    for source in args.job.uploads() {
        uploaded.push(items::upload(&mut client, source).await?);
    }
    if !uploaded.is_empty() {
        job = args.job.job_with(&uploaded)?;
    }
    let here = Path::new(".");
    if args.job.cwd.is_none() {
        named_files::check_script(&job.tasks[0], here)?;
    }
    crate::batch_script::refuse(&job.tasks[0])?;
    let mut originals =
        transfer::upload_per_element(&mut client, &mut job.tasks[0], &listed, here, false).await?;
    originals.extend(transfer::upload(&mut client, &mut job, here, false).await?);
    if let Some(hint) = program::use_own_path(&mut job.tasks[0], &client.addr) {
        out::note(hint);
    }
    job.tasks.iter().filter_map(crate::left_behind::in_command).for_each(out::note);
    umask::pass_on(&mut client, &mut job).await;
    let definition = scheduled(&job)?;

    match definition {
        Some(definition) => schedule::register(&client, definition, args.json).await,
        None => {
            job.alerts = args.alerts.alerts();
            if args.job.cwd.is_none() {
                named_files::expect(&mut job.tasks[0], &args.job.elements.items_if_few(), here);
            }
            start(args, client, Work::Job(job, originals), verbose).await
        }
    }
}

/// Submits the work, and follows its run unless the flags say otherwise.
async fn start(args: &Args, mut client: Client, work: Work, verbose: bool) -> Result<u8, Failure> {
    let idempotency_key =
        args.idempotency_key.clone().unwrap_or_else(|| format!("cli-{}", Uuid::new_v4()));
    let mut request = SubmitRequest { idempotency_key, ..SubmitRequest::default() };
    let after = after::resolve(&mut client, &args.after).await?;
    let start_time = args.not_before.unwrap_or_default();

    let mut bar_wanted = false;
    let mut keeps_changes = false;
    let mut destination = None;
    match work {
        Work::Job(mut job, originals) => {
            destination = args.job.files.destination(&originals);
            keeps_changes = job
                .tasks
                .iter()
                .any(|task| task.files.artifacts.iter().any(|path| path == TaskFiles::CHANGED));
            job.graph.after.extend(after);
            if args.not_before.is_some() {
                job.graph.not_before_ms = start_time.not_before_ms;
                job.graph.start_delay_ms = start_time.delay_ms;
            }
            job.graph.starts_held |= args.hold;
            outlast::warn_above_max(&mut client, &job).await;

            if args.terminal.is_set() {
                let (code, run) = terminal::run(&mut client, job, request.idempotency_key).await?;
                if let Some(run) = run {
                    fetch::at_end(&mut client, run, destination, keeps_changes).await?;
                }
                return Ok(code);
            }

            request.job = Some(proto::encode_job(&job));
            let tasks = &job.tasks;
            bar_wanted =
                !args.raw && (tasks.len() > 1 || tasks.iter().any(|task| task.array.is_some()));
        }
        Work::Registered(mut run) => {
            run.not_before_ms = start_time.not_before_ms;
            run.start_delay_ms = start_time.delay_ms;
            let after = after.iter().map(Into::into).collect();
            let run = Some(RegisteredRun { after, ..run });
            // A node that knows no aim has to refuse the request, and not start the job everywhere.
            match args.job.nodes.aim()? {
                aim if aim == Aim::default() => request.registered = run,
                Aim { nodes, allow_drained } => {
                    request.aimed = Some(AimedRun { run, nodes, allow_drained });
                }
            }
        }
    }

    if args.detach {
        let run = submit(&mut client, request, args.json).await?;
        if let Some(destination) = destination {
            destination.remember(&client, run).await;
        }
        return Ok(0);
    }

    let mut output = Output::new(OutputFormat::from_flags(args.json, args.raw));
    if args.keep_order {
        output.keep_order();
    }
    let follow = follow::Follow::new(client, request, output, args.json, verbose, bar_wanted)?;
    let (code, ended) = follow.with_destination(destination.clone()).run().await?;
    if let Some((mut client, run)) = ended {
        fetch::at_end(&mut client, run, destination, keeps_changes).await?;
    }
    Ok(code)
}

/// Follows a run that exists, as `run` would. Returns its exit code, and the connection unless the user has detached.
pub(super) async fn follow(
    client: Client,
    run: u64,
    output: Output,
    json: bool,
) -> Result<(u8, Option<Client>), Failure> {
    let follow = follow::Follow::new(client, SubmitRequest::default(), output, json, false, !json)?;
    let (code, ended) = follow.of_run(run)?.run().await?;
    Ok((code, ended.map(|(client, _)| client)))
}

/// Submits the job, and prints and returns only the run number.
async fn submit(
    client: &mut Client,
    mut request: SubmitRequest,
    json: bool,
) -> Result<u64, Failure> {
    let mut backoff = Retry::new();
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
    answer.warnings.iter().for_each(out::note);
    if json {
        out::json(&Submitted::from(&answer))?;
    } else {
        out::line(answer.run.to_string())?;
    }
    Ok(answer.run)
}
