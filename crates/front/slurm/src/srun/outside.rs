//! `srun` outside of a job: submits a job that runs the step.

use std::ffi::OsString;

use client::failure::Failure;
use model::job::slurm::STEP_PARENT;

use super::flags::Flags;
use crate::command::Context;
use crate::job::attended::{self, Streams};
use crate::job::{self, Work};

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
    let job = job::new(&mut client, &context, &flags.job, work).await?;
    let streams = if flags.pty {
        Streams::Terminal
    } else {
        Streams::Pipes { has_stdin: flags.input.as_ref().map(|who| who != "none") }
    };
    attended::run(&mut client, &context, job, streams, &flags.waiting).await
}

/// The `srun` inside of the job, which has all of the job's tasks.
fn step_command(flags: &Flags) -> Vec<OsString> {
    let valued = [
        ("output", &flags.job.output),
        ("error", &flags.job.error),
        ("kill-on-bad-exit", &flags.kill_on_bad_exit),
        ("mpi", &flags.mpi),
        ("wait", &flags.wait.map(|seconds| seconds.to_string())),
    ];
    let valued = valued
        .into_iter()
        .filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
    let plain = [
        ("--label", flags.label),
        ("--pty", flags.pty),
        ("--external-launcher", flags.external_launcher),
    ];
    let plain = plain.into_iter().filter(|(_, is_set)| *is_set);
    let words = [STEP_PARENT.to_owned()]
        .into_iter()
        .chain(valued)
        .chain(plain.map(|(flag, _)| flag.to_owned()));
    words.map(OsString::from).chain(["--".into()]).chain(flags.command.iter().cloned()).collect()
}
