//! `salloc`: a job whose command, by default a shell, runs on its first node with the caller's terminal.

use std::ffi::OsString;

use client::failure::Failure;
use client::terminal::{self, SHELL};

use crate::command::{GetContext, parse};
use crate::job::attended::{self, Streams, Waiting};
use crate::job::{self, JobFlags, Work};

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    job: JobFlags,
    /// The command and its arguments (default: a shell)
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    command: Vec<OsString>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("salloc", &Vec::from_iter(words.iter().map(attended::with_equals)))?;
    if flags.job.output.is_some() || flags.job.error.is_some() {
        return Err(Failure::new("--output and --error are not supported")
            .hint("give them to `srun` in the job"));
    }
    let (name, command) = match &words[words.len() - flags.command.len()..] {
        [] => ("interactive".to_owned(), SHELL.map(OsString::from).into()),
        given => (
            std::path::Path::new(&given[0])
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
            given.to_vec(),
        ),
    };
    let context = context()?;
    let mut client = context.connect().await?;
    let work = Work { origin: "salloc", name, command: &command, script: Vec::new(), array: None };
    let job = job::new(&mut client, &context, &flags.job, work).await?;
    let streams =
        if terminal::is_there() { Streams::Terminal } else { Streams::Pipes { has_stdin: None } };
    attended::run(&mut client, &context, job, streams, &flags.waiting).await
}
