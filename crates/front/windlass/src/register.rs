//! Registers jobs: what `apply`, `plan`, `import` and `run --cron` have in common.

use std::path::PathBuf;

use client::Client;
use model::JobDefinition;
use model::definition::limits::{BYTES_MAX, TOO_LARGE};
use model::job::Fault;
use proto::api::{AppliedJob, ApplyJobsRequest, ApplyJobsResponse, JobToRegister, PausedSchedule};
use proto::job::Because;
use tonic::{Code, Status};

use crate::failure::Failure;
use crate::job_file::{self, JobFile};
use crate::show::table::printable;
use crate::show::{out, time};
use crate::transfer;
use crate::user;

/// How far below its directories `--prune` looks for job files that are left out.
const SUBDIRECTORY_DEPTH_MAX: usize = 16;

/// Where jobs come from.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct Source {
    /// Record that the jobs come from NAME, such as a repository
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    source: Option<String>,
    /// Remove your other jobs from `--source`; only with directories
    #[arg(long, requires = "source")]
    prune: bool,
}

impl Source {
    /// A source that is not pruned.
    pub(crate) fn named(source: Option<String>) -> Source {
        Source { source, prune: false }
    }

    /// Refuses to prune with only a part of the source, which would remove all other jobs.
    pub(crate) fn check(&self, paths: &[PathBuf]) -> Result<(), Failure> {
        if !self.prune {
            return Ok(());
        }
        if let Some(path) = paths.iter().find(|path| !path.is_dir()) {
            return Err(Failure::usage(format!(
                "`--prune` takes directories, and `{}` is not a directory",
                path.display()
            ))
            .hint("name the directory with all files of the source"));
        }
        if let Some(dir) = job_file::left_out_directories(paths, SUBDIRECTORY_DEPTH_MAX).first() {
            return Err(Failure::usage(format!(
                "`--prune` would remove the jobs in `{}`, because its files are left out",
                dir.display()
            ))
            .hint("name that directory too, or move it away if it is no part of the source"));
        }
        Ok(())
    }
}

/// The environment that job files are applied to.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct Environment {
    /// Put the jobs into the namespace NAME, whatever their files say
    #[arg(long, value_name = "NAME", value_parser = namespace)]
    namespace: Option<String>,
    /// Set a variable in all tasks, in place of the file's
    #[arg(long = "env", value_name = "NAME=VALUE", value_parser = variable)]
    variables: Vec<(String, String)>,
    /// End an earlier `--env NAME`, and take what the files say
    #[arg(long = "reset-env", value_name = "NAME")]
    pub(crate) reset_variables: Vec<String>,
}

impl Environment {
    /// Reads the files for it. A variable that none of them knows is a typo, or has been renamed.
    pub(crate) fn read(&self, paths: &[PathBuf]) -> Result<Vec<JobFile>, Failure> {
        let Environment { namespace, variables, .. } = self.clone();
        let options = jobfile::Options { namespace, variables, ..Default::default() };
        let files = JobFile::read_all(paths, &options)?;
        for (name, _) in &self.variables {
            if !files.iter().any(|file| file.mentions(name)) {
                let why = format!("--env: none of these files sets or mentions `{name}`");
                let hint = "correct the name, apply the whole directory, or add it to the `env` of a job that reads it";
                return Err(Failure::usage(why).hint(hint));
            }
        }
        Ok(files)
    }

    /// Each namespace is a source of its own, so that pruning one environment leaves the others alone.
    pub(crate) fn source(&self, source: Source) -> Source {
        match self.namespace.as_deref() {
            None | Some("default") => source,
            Some(namespace) => {
                Source { source: source.source.map(|name| format!("{name}.{namespace}")), ..source }
            }
        }
    }
}

fn namespace(text: &str) -> Result<String, &'static str> {
    let problem = "a name has letters, digits, `.`, `_` and `-`, such as `staging`";
    if model::job::is_name(text) { Ok(text.to_owned()) } else { Err(problem) }
}

fn variable(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("a variable is written NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// A request to register jobs.
#[derive(Clone, Default)]
pub(crate) struct Registration {
    pub(crate) definitions: Vec<JobDefinition>,
    pub(crate) if_version: Option<u64>,
    pub(crate) dry_run: bool,
    pub(crate) reason: String,
    pub(crate) source: Source,
    /// Another owner whose jobs it may replace.
    pub(crate) owner: Option<String>,
    /// The variables for which an earlier `--env` ends.
    pub(crate) reset_variables: Vec<String>,
}

impl Registration {
    /// Adds the jobs of files, and uploads what travels with them.
    pub(crate) async fn add(
        &mut self,
        client: &mut Client,
        files: &[JobFile],
    ) -> Result<(), Failure> {
        let sizes = files.iter().map(|file| proto::encoded_job_len(&file.definition().job));
        if sizes.sum::<usize>() > BYTES_MAX {
            return Err(Failure::new(TOO_LARGE));
        }
        for file in files {
            let mut definition = file.definition().clone();
            transfer::upload(client, &mut definition.job, &file.directory, self.dry_run).await?;
            self.definitions.push(definition);
        }
        crate::checkout::warn(client, files).await;
        Ok(())
    }

    pub(crate) async fn send(&self, client: &Client) -> Result<Vec<AppliedJob>, Status> {
        Ok(self.send_and_prune(client).await?.jobs)
    }

    pub(crate) async fn send_and_prune(
        &self,
        client: &Client,
    ) -> Result<ApplyJobsResponse, Status> {
        let job = |definition: &JobDefinition| JobToRegister {
            definition: Some(proto::encode_definition(definition)),
            if_version: self.if_version,
        };
        let request = ApplyJobsRequest {
            jobs: self.definitions.iter().map(job).collect(),
            dry_run: self.dry_run,
            reason: self.reason.clone(),
            actor: user::actor(),
            source: self.source.source.clone().unwrap_or_default(),
            prune: self.source.prune,
            owner: self.owner.clone().unwrap_or_default(),
            reset_variables: self.reset_variables.clone(),
        };
        match client.jobs().apply_jobs(request).await {
            Ok(answer) => Ok(answer.into_inner()),
            // The library has refused the request for its size, in its own words.
            Err(status) if status.code() == Code::OutOfRange => {
                Err(Status::invalid_argument(TOO_LARGE))
            }
            Err(status) => Err(status),
        }
    }

    /// The error for a refusal of the jobs of these files.
    pub(crate) fn failure_in(
        &self,
        files: &[JobFile],
        client: &Client,
        status: &Status,
    ) -> Failure {
        let faults = job_file::faults_of(status);
        let of_file = |(at, file): (usize, &JobFile)| {
            let own = faults.iter().filter(|(of, _)| *of == at).map(|(_, fault)| fault.clone());
            file.show(&own.collect::<Vec<_>>())
        };
        match files.iter().enumerate().flat_map(of_file).collect::<Vec<_>>() {
            shown if shown.is_empty() => self.failure(client, status, |_, fault| fault.to_string()),
            shown => job_file::failure(shown.into_iter()),
        }
    }

    /// The error for a refusal. `show` describes a fault of the job at a position.
    pub(crate) fn failure(
        &self,
        client: &Client,
        status: &Status,
        show: impl Fn(usize, &Fault) -> String,
    ) -> Failure {
        let mut faults = job_file::faults_of(status);
        faults.retain(|(at, _)| *at < self.definitions.len());
        if !faults.is_empty() {
            return job_file::failure(faults.iter().map(|(at, fault)| show(*at, fault)));
        }
        let verb = if self.dry_run { "plan" } else { "apply" };
        match &self.definitions[..] {
            [one] => client.failure(&format!("{verb} `{}`", one.id()), status),
            many => client.failure(&format!("{verb} {} jobs", many.len()), status),
        }
    }
}

/// The refusal to replace a job that probably has nothing but its name in common with the new one.
pub(crate) fn name_taken(id: &str, which: &str) -> Failure {
    Failure::new(format!("the name `{id}` is taken by a job that {which}; nothing is registered"))
        .hint(format!(
            "give the new job another name, or first remove the old one with `windlass job rm {id}`"
        ))
}

/// Prints what was applied.
pub(crate) fn print(applied: &[AppliedJob], json: bool) -> Result<(), Failure> {
    if json {
        out::json(&json::AppliedJobs::new(applied, jobfile::diff))?
    } else {
        applied.iter().try_for_each(|job| out::line(line(job, system::now_ms())))?
    }
    warn(applied);
    Ok(())
}

/// Prints the warnings of the node.
pub(crate) fn warn(applied: &[AppliedJob]) {
    for warning in applied.iter().flat_map(|job| &job.warnings) {
        out::note(format!("warning: {}", printable(warning)));
    }
}

fn line(job: &AppliedJob, now_ms: u64) -> String {
    let what = match (job.changed, job.version) {
        (true, 1) => "registered as version 1".to_owned(),
        (true, version) => format!("updated to version {version}"),
        (false, version) => format!("unchanged, version {version}"),
    };
    format!("{}: {what}{}", job.job, outlook(job, now_ms))
}

/// `; next tick …`, `; NAME stays paused …` and a line for each awaited schedule, as far as they apply.
pub(crate) fn outlook(job: &AppliedJob, now_ms: u64) -> String {
    let mut text = match job.next_ms {
        0 => String::new(),
        next_ms => format!(
            "; next tick {} ({})",
            time::human_utc_ms(next_ms),
            time::until(now_ms, next_ms)
        ),
    };
    for PausedSchedule { id, because } in &job.paused {
        let Because { actor, reason } = because.clone().unwrap_or_default();
        let colon = if reason.is_empty() { "" } else { ": " };
        text.push_str(&printable(&format!("; {id} stays paused ({actor}{colon}{reason})")));
    }
    for wait in &job.waits {
        text.push_str(&format!("\n  {}", printable(wait)));
    }
    text
}
