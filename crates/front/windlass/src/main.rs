//! Windlass: one binary that runs commands on machines and keeps every result.
//!
//! This crate is the command line client: it parses arguments, calls a node and prints the response. The crate `daemon` puts a node
//! together for `up` and `join`. Scheduling decisions do not belong here.

mod batch_script;
mod checkout;
mod cli;
mod commands;
mod complete;
mod dirs;
mod failure;
mod fetch;
mod global_flags;
mod job_file;
mod left_behind;
mod listener;
mod register;
mod settings;
mod show;
mod transfer;
mod user;
mod working_dir;
mod zone;

use std::ffi::OsString;
use std::future::Future;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};

use cli::{Cli, Command};
use commands::{
    access, alert, apply, approve, artifact, audit, cancel, cluster, completions, config, doctor,
    down, events, exec, graph, help, history, hold, import, job, join, keep, lock, login, logs,
    man, move_elements, node, plan, pool, port_forward, priority, ps, purge, quota, release,
    requeue, rerun, results, rsh, run, schedule, secret, share, signal, simulate, status, tasks,
    timeout, token, top, trigger, ui, up, usage, version, wait, whoami, why,
};
use failure::{Failure, for_task_command};
use settings::OnDemand;

fn main() -> ExitCode {
    // The supervisor process must stay small, so branch off to it before allocating anything else.
    if let Some(code) = runner::supervisor::start(std::env::args_os().skip(1)) {
        return code;
    }
    let words: Vec<_> = std::env::args_os().collect();
    if let Some(code) = gang_exec::start(&words, || Ok(slurm_context()?.target)) {
        return code;
    }
    if let Some(code) = slurm::start(&words, slurm_context) {
        return code;
    }
    complete::exit_if_completing(Cli::command);
    let line = match run::words::check(&words, || Cli::with(Cli::root(), &["run"])) {
        Some(failure) => Err(failure),
        None => settings::command_line::<Cli>(&words, |error| not_parsed(&words, &error)),
    };
    let result = match line {
        Ok(line) => execute(line),
        Err(failure) => without_settings(&words, failure),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            show::out::failure(&failure);
            ExitCode::from(failure.exit)
        }
    }
}

/// Who calls one of Slurm's commands, and at which node. They print no notes: some of their callers read stderr as output.
fn slurm_context() -> Result<slurm::Context, Failure> {
    let line: Cli = settings::command_line(&commands::slurm::line(), |error| {
        Failure::usage(error.to_string())
    })?;
    Ok(slurm::Context {
        target: client::Target { notify: |_| (), ..line.flags.target() },
        user: user::name(),
        directory: || working_dir::directory(None).ok(),
        zone: std::env::var("TZ")
            .ok()
            .and_then(|name| calendar::Zone::find(name.trim_start_matches(':')))
            .or_else(zone::of_machine)
            .unwrap_or_default(),
    })
}

/// Prints the help or the error that clap has instead of a command and exits, unless there is a better error.
fn not_parsed(words: &[OsString], error: &clap::Error) -> Failure {
    if error.kind() == ErrorKind::DisplayVersion {
        error.exit();
    }
    if let ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand =
        error.kind()
        && let Err(help) = cli::for_help().try_get_matches_from(words)
    {
        help.exit();
    }
    cli::unknown::by_meaning(&Cli::command(), words, error).unwrap_or_else(|| error.exit())
}

/// If the words alone are a valid `doctor`, the settings have caused the failure, which is then a finding.
fn without_settings(words: &[OsString], failure: Failure) -> Result<u8, Failure> {
    let matches = Cli::with(Cli::root(), &["doctor"]).try_get_matches_from(words);
    match matches.and_then(|matches| Cli::from_arg_matches(&matches)).map(|line| line.command) {
        Ok(Command::Doctor(args)) => doctor::report_settings(&args, &failure),
        _ => Err(failure),
    }
}

/// Runs a command and returns the exit code of the process.
fn execute(line: Cli) -> Result<u8, Failure> {
    show::color::set(line.color);
    let target = line.flags.target();
    let verbose = line.flags.verbose;

    match line.command {
        Command::Up(args) => up::execute(args, verbose),
        Command::Join(args) => join::execute(*args, verbose),
        Command::Down(args) => client(down::execute(args, target)),
        Command::Run(args) => {
            client(run::execute(*args, target, verbose > 0)).map_err(for_task_command)
        }
        Command::Ps(args) => client(ps::execute(args, target)),
        Command::Tasks(args) => client(tasks::execute(args, target)),
        Command::Status(args) => client(status::execute(args, target)),
        Command::Graph(args) => client(graph::execute(args, target)),
        Command::Why(args) => client(why::execute(args, target)),
        Command::History(args) => client(history::execute(args, target)),
        Command::Events(args) => client(events::execute(args, target)),
        Command::Logs(args) => client(logs::execute(args, target)),
        Command::Exec(args) => client(exec::execute(args, target)).map_err(for_task_command),
        Command::PortForward(args) => client(port_forward::execute(args, target)),
        Command::Wait(args) => client(wait::execute(args, target)).map_err(for_task_command),
        Command::Cancel(args) => client(cancel::execute(args, target)),
        Command::Signal(args) => client(signal::execute(args, target)),
        Command::Requeue(args) => client(requeue::execute(args, target)),
        Command::Move(args) => client(move_elements::execute(args, target)),
        Command::Approve(args) => client(approve::execute(args, target)),
        Command::Hold(args) => client(hold::execute(args, target)),
        Command::Release(args) => client(release::execute(args, target)),
        Command::Priority(args) => client(priority::execute(args, target)),
        Command::Timeout(args) => client(timeout::execute(args, target)),
        Command::Keep(args) => client(keep::execute(args, target)),
        Command::Purge(args) => client(purge::execute(args, target)),
        Command::Rerun(args) => client(rerun::execute(args, target)),
        Command::Apply(args) => client(apply::execute(args, target)),
        Command::Plan(args) => client(plan::execute(args, target)),
        Command::Job(args) => client(job::execute(args, target)),
        Command::Schedule(args) => client(schedule::execute(args, target)),
        Command::Import(args) => client(import::execute(args, target)),
        Command::Secret(args) => client(secret::execute(args, target)),
        Command::Results(args) => client(results::execute(args, target)),
        Command::Alert(args) => client(alert::execute(args, target)),
        Command::Trigger(args) => client(trigger::execute(args, target)),
        Command::Lock(args) => client(lock::execute(args, target)),
        Command::Share(args) => client(share::execute(args, target)),
        Command::Quota(args) => client(quota::execute(args, target)),
        Command::Usage(args) => client(usage::execute(args, target)),
        Command::Simulate(args) => client(simulate::execute(*args, target)),
        Command::Rsh(args) => client(rsh::execute(args, target)).map_err(for_task_command),
        Command::Artifact(args) => client(artifact::execute(args, target)),
        Command::Node(args) => client(node::execute(args, target)),
        Command::Pool(args) => client(pool::execute(args, target)),
        Command::Cluster(args) => client(cluster::execute(args, target)),
        Command::Doctor(args) => client(doctor::execute(args, &line.flags, &Cli::command())),
        Command::Audit(args) => client(audit::execute(args, target)),
        Command::Login(_) => client(login::log_in(target)),
        Command::Logout(_) => client(login::log_out(target)),
        Command::Whoami(args) => client(whoami::execute(args, target)),
        Command::Access(args) => client(access::execute(args, target)),
        Command::Token(args) => client(token::execute(args, target)),
        Command::Slurm(args) => commands::slurm::execute(&args),
        Command::Completions(args) => completions::execute(&args),
        Command::Help(args) => help::execute(&args, cli::for_help()),
        Command::Man(args) => man::execute(&args, cli::for_help()),
        Command::Top(args) => client(top::execute(args, target)),
        Command::Ui(args) => client(ui::execute(args, target)),
        Command::Config(args) => config::execute(&args, &line.flags, &Cli::command()),
        Command::Version(args) => client(version::execute(args, target)),
    }
}

/// A client opens one connection and makes a few calls, so a single-threaded runtime starts fastest.
fn client(work: impl Future<Output = Result<u8, Failure>>) -> Result<u8, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("cannot start: {error}")))?;
    let result = runtime.block_on(work);
    // Do not wait for a pending DNS lookup at exit.
    runtime.shutdown_background();
    result
}
