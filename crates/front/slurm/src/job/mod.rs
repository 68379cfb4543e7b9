//! Makes a run of what `sbatch` or `srun` is told, and submits it.

pub(crate) mod attended;
pub(crate) mod export;
mod flags;
mod gpu_type;
pub(crate) mod links;
pub(crate) mod shape;
pub(crate) mod tmp;
pub(crate) mod trial;
mod variables;

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use client::Client;
use client::failure::Failure;
pub(crate) use flags::JobFlags;
use model::job::slurm::{ENVIRONMENT, KEPT_ARRAY_ID, SlurmJob};
use model::job::{ACCOUNT, Fault, TITLE};
use model::{Gang, Indices, JobSpec, RawWord, Secret, TaskSpec};
use proto::api::SubmitRequest;
use shape::Shape;

use crate::command::{Context, call, warn};
use crate::forms::{amounts, time};
use crate::partitions;

/// The flags that fields of a job come from, for errors.
const FLAGS: [(&str, &str); 15] = [
    ("labels", "--job-name, or a flag that is recorded"),
    ("description", "--comment"),
    ("after", "--dependency"),
    ("start_delay", "--begin"),
    ("on.", "--mail-user"),
    ("tasks[0].process.output", "--output"),
    ("tasks[0].process.error", "--error"),
    ("tasks[0].resources.cpu", "--ntasks and --cpus-per-task"),
    ("tasks[0].resources.memory", "--mem"),
    ("tasks[0].resources.counted", "--gres and --gpus"),
    ("tasks[0].nodes.constraints", "--constraint, --partition or the type of GPU"),
    ("tasks[0].nodes.names", "--nodelist"),
    ("tasks[0].locks", "--licenses"),
    ("tasks[0].gang", "--nodes"),
    ("tasks[0].limits", "--mem"),
];

/// What a job runs.
pub(crate) struct Work<'a> {
    /// `sbatch` or `srun`.
    pub(crate) origin: &'static str,
    /// The name of the job unless the flags give one.
    pub(crate) name: String,
    pub(crate) command: &'a [OsString],
    /// What stands for the first word of the command; empty if that is a program.
    pub(crate) script: Vec<u8>,
    pub(crate) array: Option<Indices>,
}

/// The job for these flags, without files for its output.
pub(crate) async fn new(
    client: &mut Client,
    context: &Context,
    flags: &JobFlags,
    work: Work<'_>,
) -> Result<JobSpec, Failure> {
    let cluster = match flags.tmp {
        Some(1..) => tmp::measured_nodes(client).await?,
        _ if shape::needs_nodes(flags) => partitions::nodes(client).await?,
        _ => Vec::new(),
    };
    let pool_labels = gpu_type::pool_labels(client, flags).await?;
    let shape = shape::new(flags, &cluster, &pool_labels).map_err(Failure::new)?;
    let (_, unknown) = shape::excluded(flags, &cluster).map_err(Failure::new)?;
    if let Some(name) = unknown.first() {
        warn(work.origin, &format!("--exclude: there is no node `{name}`"));
    }
    client::refuse_changed_group()?;
    warn_of_other_group(work.origin);

    let name = flags.job_name.clone().unwrap_or_else(|| work.name.clone());
    let tmp_size = flags.tmp.map(amounts::shown_memory);
    let recorded = [
        (TITLE, Some(&name)),
        (ACCOUNT, flags.account.as_ref()),
        ("qos", flags.qos.as_ref()),
        ("wckey", flags.wckey.as_ref()),
        ("reservation", flags.reservation.as_ref()),
        ("tmp", tmp_size.as_ref()),
        ("hint", flags.hint.as_ref()),
        ("cpu-bind", flags.cpu_bind.as_ref()),
    ];
    let mut job = JobSpec {
        namespace: "default".to_owned(),
        owner: context.user.clone(),
        actor: context.actor(),
        origin: work.origin.to_owned(),
        description: flags.comment.clone().unwrap_or_default(),
        labels: recorded
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?.clone())))
            .collect(),
        alerts: links::alerts(client, context, flags, work.origin).await?,
        tasks: vec![task(context, flags, shape, &name, work)?],
        ..JobSpec::default()
    };

    if let Some(begin) = &flags.begin {
        let begin = time::begin(begin, system::now_ms(), &context.zone)
            .map_err(|why| Failure::new(format!("--begin: {why}")))?;
        job.graph.not_before_ms = begin.not_before_ms;
        job.graph.start_delay_ms = begin.delay_ms;
    }
    let dependency = flags.dependency.as_deref().unwrap_or_default();
    job.graph.after = links::after(client, context, dependency, &name).await?;
    job.graph.starts_held = flags.hold;
    Ok(job)
}

/// A job has the primary group of its user, also after `sg` or `newgrp`. A private one is not refused.
fn warn_of_other_group(command: &str) {
    // Nobody else gets the warning, and a directory of users may be slow.
    if !io::stderr().is_terminal() {
        return;
    }
    let gid = rustix::process::getegid().as_raw();
    if users::Key::own().look_up().is_ok_and(|user| user.gid != gid) {
        let warning = "the job gets your primary group, not the current one; use `sg GROUP -c COMMAND` inside of it";
        warn(command, warning);
    }
}

fn task(
    context: &Context,
    flags: &JobFlags,
    shape: Shape,
    name: &str,
    work: Work<'_>,
) -> Result<TaskSpec, Failure> {
    let mut task = TaskSpec::new(
        work.command.iter().map(|word| word.to_string_lossy().into_owned()).collect(),
    );
    let raw = (0..).zip(work.command).filter(|(_, word)| word.to_str().is_none());
    task.process.raw_words =
        raw.map(|(position, word)| RawWord { position, bytes: word.as_bytes().to_vec() }).collect();

    let here = (context.directory)();
    let here = here.as_deref();
    task.cwd = working_directory(flags.chdir.as_deref(), here)?;
    let submit_dir = here.unwrap_or(&task.cwd);
    task.env = variables::at_submission(flags, &shape, work.array.as_ref(), name, submit_dir);
    task.env.push((task_variables::slurm::LIMITS.to_owned(), flags.limits()));

    let nodes = shape.tasks.len() as u32;
    match work.array {
        Some(_) if nodes > 1 => {
            return Err(Failure::new(
                "--array: an array of jobs on several nodes is not supported",
            )
            .hint("submit a job for each index"));
        }
        None if nodes > 1 && flags.outlives_nodes() => {
            return Err(Failure::new("--no-kill: a job cannot go on without one of its nodes")
                .hint("leave the flag out, and the whole job runs again when a node is lost"));
        }
        Some(indices) => task.set_indices(indices),
        None if nodes > 1 => {
            task.gang = Some(Gang { size: nodes, share_nodes: false, first_only: true })
        }
        None => {}
    }
    task.fill_gang();

    if flags.mem != Some(0) && flags.mem_per_cpu != Some(0) {
        task.limits.memory_bytes = shape.resources.memory_bytes;
    }
    task.resources = shape.resources;
    task.counted = shape.counted;
    task.nodes = shape.nodes.into();

    let lower_by = flags
        .nice
        .map_or(0, |nice| nice.signum() * nice.unsigned_abs().div_ceil(100).min(50).cast_signed());
    task.priority = task.priority.saturating_add_signed(-lower_by);
    let lock = |one: &str| {
        model::job::parse_lock(&one.replace(':', "="))
            .map_err(|why| Failure::new(format!("--licenses: {why}")))
    };
    task.locks =
        flags.licenses.iter().flat_map(|all| all.split(',')).map(lock).collect::<Result<_, _>>()?;
    task.timeout_ms = flags.time.unwrap_or(0);
    task.warn = flags.signal;

    let umask = flags.umask.unwrap_or_else(client::own_umask);
    task.process.umask = Some(umask).filter(|umask| *umask != 0o022);

    let (exported, environment) = exported(flags, &mut task)?;
    if work.origin == "sbatch" && !exported.iter().any(|name| name == "ENVIRONMENT") {
        task.env.push(("ENVIRONMENT".to_owned(), "BATCH".to_owned()));
    }
    if !exported.is_empty() {
        task.secrets.push(Secret {
            name: ENVIRONMENT.to_owned(),
            key: 0,
            value: environment.into(),
        });
    }
    task.process.slurm = Some(SlurmJob {
        script: work.script,
        exported,
        numbers_elements: false,
        exclusive: flags.is_exclusive(),
    });
    Ok(task)
}

/// Resolves `--chdir` against the current directory `here`.
fn working_directory(chdir: Option<&str>, here: Option<&str>) -> Result<String, Failure> {
    match (chdir, here) {
        (Some(dir), _) if dir.starts_with('/') => Ok(dir.to_owned()),
        (Some(dir), Some(here)) => Ok(Path::new(here).join(dir).display().to_string()),
        (None, Some(here)) => Ok(here.to_owned()),
        (_, None) => Err(Failure::new("the current directory cannot be used")
            .hint("name another with `--chdir /DIR`")),
    }
}

/// The names of the exported variables, and all their `NAME=VALUE` pairs, each ended by a NUL.
fn exported(flags: &JobFlags, task: &mut TaskSpec) -> Result<(Vec<String>, String), Failure> {
    let mut names = Vec::new();
    let mut all = String::new();
    let mut variables = export::variables(None, flags.login_variables.iter().cloned());
    variables.extend(export::variables(flags.export.as_deref(), std::env::vars_os()));
    for (name, value) in variables {
        let (Some(name), Some(value)) = (name.to_str(), value.to_str()) else {
            return Err(Failure::new(format!("the variable `{}` is not UTF-8", name.display()))
                .hint("unset it, or name the others with `--export`"));
        };
        // These variables describe the job that this one is submitted from.
        let is_of_job = std::env::var_os(task_variables::slurm::ALLOCATION).is_some()
            && (name.starts_with("SLURM_") || name.ends_with("_VISIBLE_DEVICES"));
        if !is_of_job
            && !matches!(name, "PWD" | "SLURMD_NODENAME" | "SLURM_CLUSTERS" | KEPT_ARRAY_ID)
        {
            all.extend([name, "=", value, "\0"]);
            names.push(name.to_owned());
        }
    }

    // Without an exported PATH, the script still has to find `srun`.
    let exports_path = names.iter().any(|name| name == "PATH");
    if !exports_path && let Some(links) = links_directory() {
        task.env.push(("PATH".to_owned(), format!("{links}:/usr/local/bin:/usr/bin:/bin")));
    }
    Ok((names, all))
}

/// The directory in the caller's `PATH` that has Slurm's commands.
pub(crate) fn links_directory() -> Option<String> {
    let path = std::env::var("PATH").ok()?;
    let has_links = |dir: &&str| dir.starts_with('/') && Path::new(dir).join("srun").exists();
    path.split(':').find(has_links).map(str::to_owned)
}

/// Refuses a job that is invalid in any cluster.
pub(crate) fn check(job: &JobSpec) -> Result<(), Failure> {
    let faults = job.faults();
    if faults.is_empty() { Ok(()) } else { Err(by_flags(&faults)) }
}

/// The failure of a submission, with flags in place of fields.
pub(crate) fn with_flags(failure: Failure) -> Failure {
    if failure.faults.is_empty() { failure } else { by_flags(&failure.faults) }
}

/// Submits a job exactly once, and returns the number of its run.
pub(crate) async fn submit(client: &mut Client, job: &JobSpec) -> Result<u64, Failure> {
    check(job)?;
    let idempotency_key = format!("slurm-{}", uuid::Uuid::new_v4());
    let request =
        SubmitRequest { job: Some(proto::encode_job(job)), idempotency_key, ..Default::default() };
    let submit = async |client: &mut Client| client.rpc.submit(request.clone()).await;
    let answer = call(client, "submit the job", submit).await.map_err(with_flags)?.into_inner();

    for warning in &answer.warnings {
        warn(&job.origin, warning);
    }
    Ok(answer.run)
}

fn by_flags(faults: &[Fault]) -> Failure {
    let line = |fault: &Fault| match FLAGS.iter().find(|(field, _)| fault.field.starts_with(field))
    {
        Some((_, flags)) => format!("{flags}: {}", fault.problem),
        None => fault.problem.clone(),
    };
    Failure::new(faults.iter().map(line).collect::<Vec<_>>().join("\n"))
}
