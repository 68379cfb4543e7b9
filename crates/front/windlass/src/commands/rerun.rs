//! `windlass rerun`: repeats runs that have ended, or parts of them, as a new run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use client::retry::Retry;
use client::{Client, Target};
use files::Original;
use json::Submitted;
use model::definition::Alert;
use model::job::normal_path;
use model::job::sweep::path_part_in;
use model::selector::{Selector, TaskSelector};
use model::{JobDefinition, JobSpec, Purpose, TaskSpec, Upload};
use proto::api::{GetJobRequest, GetRunRequest, RerunRequest};
use proto::job::Variable;
use tonic::Code;
use uuid::Uuid;

use crate::commands::{filter, run};
use crate::failure::Failure;
use crate::fetch::{self, Destination};
use crate::show::out;
use crate::show::output::{Output, OutputFormat};
use crate::{transfer, user};

const EXAMPLES: &str = "\
Examples:
  windlass rerun 812                the whole run
  windlass rerun --failed 812       elements that did not succeed
  windlass rerun --state lost 812   elements that were lost with their node
  windlass rerun 812/main[3,7-9]    some elements of an array
  windlass rerun --from crunch 812  a task, and all that depends on it
  windlass rerun --failed --latest 812
  windlass rerun --failed --upload . --memory 8GiB 812
  windlass rerun --failed --wait last

The command prints the number of the new run, which refers to the old one and
takes over the results of elements that are not repeated. The old run does not
change. In a graph, all that depends on a repeated element is repeated too, and
so is `finally`. The job, its files and its images are those of the old run,
unless `--latest`, `--file`, `--upload`, `--image`, `--param`, `--memory` or
`--timeout` changes them.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A finished run (`812`, `last`) or parts of it (`812/main[3-5]`)
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Repeat only elements that did not succeed
    #[arg(long)]
    failed: bool,
    /// Repeat TASK and all that depends on it
    #[arg(long, value_name = "TASK")]
    from: Option<String>,
    /// Repeat only elements in these states: `failed,timed_out`
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',', value_parser = filter::state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states), conflicts_with = "failed")]
    states: Vec<String>,
    /// Use the current version of the registered job, with its defaults
    #[arg(long, conflicts_with = "file")]
    latest: bool,
    /// Use the job in FILE, with the current contents of its files
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Upload PATH again, with its current contents (can be repeated)
    #[arg(long = "upload", value_name = "PATH[=DEST]", conflicts_with = "file")]
    uploads: Vec<String>,
    /// Use what IMAGE stands for now, instead of the image of the old run
    #[arg(long, value_name = "IMAGE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    image: Option<String>,
    /// Override a parameter; other values that were given are kept
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = run::param)]
    params: Vec<(String, String)>,
    /// Reserve this much memory, and raise a lower limit to it: `8GiB`
    #[arg(long, value_name = "SIZE", value_parser = memory)]
    memory: Option<u64>,
    /// Stop an attempt of the repeated tasks after TIME: `90s`, `1h30m`
    #[arg(long, value_name = "TIME", value_parser = model::text::parse_duration_ms)]
    #[arg(allow_negative_numbers = true)]
    timeout: Option<u64>,
    /// Repeat only once, even if called again with the same KEY
    #[arg(long, value_name = "KEY", hide_short_help = true)]
    idempotency_key: Option<String>,
    /// Wait as `run` does: print the output, and fetch files to where the old run did
    #[arg(long)]
    wait: bool,
    /// With `--wait`, print the stdout of each element as a whole, in the order of the elements
    #[arg(short, long, requires = "wait", conflicts_with = "json", hide_short_help = true)]
    keep_order: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// In a request, 0 stands for the memory that the run had.
fn memory(text: &str) -> Result<u64, String> {
    match model::text::parse_size(text) {
        Ok(0) => Err("give a size above 0".to_owned()),
        parsed => parsed.map_err(|invalid| invalid.to_string()),
    }
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    client::check_id(&args.id)?;
    let mut client = Client::connect(&target).await?;
    // Resolve `last` now: after the first attempt it would refer to the new run.
    let mut id = client.resolve_id(&args.id, Purpose::Change).await?;
    if let Some(task) = &args.from {
        let selector = client::check_id(&id)?;
        if selector.task.is_some() {
            let message = format!("`{}` names a task already, and `--from` another", args.id);
            return Err(Failure::usage(message).hint("name only the run"));
        }
        id = Selector { task: Some(TaskSelector::Name(task.clone())), ..selector }.to_string();
    }

    let mut destination = Destination::of_run(&client, &id).await;
    if let Some(destination) = &mut destination {
        check_subdirectory(&mut client, &args, &id, destination.directory()).await?;
        check_directory(&args, destination)?;
    }
    let (changes, originals) = changes(&mut client, &args, &id).await?;
    if let Some(destination) = &mut destination {
        destination.note_submission(&originals);
    }

    let key = args.idempotency_key.unwrap_or_else(|| format!("cli-{}", Uuid::new_v4()));
    let request = RerunRequest {
        id,
        failed: args.failed,
        states: args.states,
        idempotency_key: key,
        actor: user::actor(),
        ..changes
    };

    let what = format!("repeat `{}`", args.id);
    let mut backoff = Retry::new();
    let answer = loop {
        match client.rpc.rerun(request.clone()).await {
            Ok(answer) => break answer.into_inner(),
            // Retrying is safe because of the idempotency key.
            Err(status) => backoff.wait(&mut client, &what, &status).await?,
        }
    };

    answer.warnings.iter().for_each(out::note);
    if let Some(destination) = &destination {
        destination.remember(&client, answer.run).await;
    }
    if args.wait {
        let mut output = Output::new(OutputFormat::from_flags(args.json, false));
        if args.keep_order {
            output.keep_order();
        }
        let (code, ended) = run::follow(client, answer.run, output, args.json).await?;
        if let Some(mut client) = ended {
            fetch::at_end(&mut client, answer.run, destination, true).await?;
        }
        return Ok(code);
    }

    if args.json {
        out::json(&Submitted::from(&answer))?;
    } else {
        out::line(answer.run.to_string())?;
    }
    Ok(0)
}

/// Refuses a path that the old run has uploaded from a `directory` above this one. It would arrive at another place in
/// the task, which would find the old content. Moving it is no answer, since this may be a copy of the project.
async fn check_subdirectory(
    client: &mut Client,
    args: &Args,
    id: &str,
    directory: &Path,
) -> Result<(), Failure> {
    let current = std::env::current_dir().unwrap_or_default();
    let Ok(below) = current.strip_prefix(directory) else { return Ok(()) };
    if args.uploads.is_empty() || below.as_os_str().is_empty() {
        return Ok(());
    }

    let plain = |text: &String| if text.contains('=') { None } else { normal_path(text) };
    let old = job_of_run(client, id).await?;
    let uploads = old.tasks.iter().flat_map(|task| &task.files.uploads);
    let uploaded = BTreeSet::from_iter(uploads.filter_map(|upload| plain(&upload.path)));
    // `.` replaces a whole upload, so nothing old is left.
    for path in args.uploads.iter().filter_map(plain).filter(|path| !path.is_empty()) {
        let from_above = below.join(&path);
        if uploaded.iter().any(|outer| from_above.starts_with(outer)) {
            let from_above = from_above.display();
            return Err(Failure::usage(format!(
                "--upload: `{path}` would not replace `{from_above}`, since the old run was started in `{}`",
                directory.display()
            ))
            .hint(format!("use `--upload {from_above}` in that directory, or start anew with `windlass run`")));
        }
    }
    Ok(())
}

/// Keeps the results of files from another directory, such as a copy of the project, out of the old run's.
fn check_directory(args: &Args, destination: &mut Destination) -> Result<(), Failure> {
    let directory = destination.directory().to_owned();
    let will_fetch = args.wait && destination.fetches();

    if let Some(path) = source_outside_of(&directory, args) {
        if will_fetch {
            return Err(Failure::usage(format!(
                "the results would replace those in `{}`, but `{}` is not the one of that directory",
                directory.display(),
                path.display()
            ))
            .hint("leave out `--wait`, and fetch them here with `windlass artifact get`; or use `windlass run`"));
        }
        destination.move_here();
    } else if will_fetch && std::env::current_dir().is_ok_and(|current| current != directory) {
        out::note(format!("files are fetched to `{}`, as for the old run", directory.display()));
    }
    Ok(())
}

/// The first upload or job file that `directory` has neither under the given path, nor under its name in the task.
fn source_outside_of<'a>(directory: &Path, args: &'a Args) -> Option<&'a Path> {
    let is_outside = |path: &Path, name: &Path| {
        // The upload reports a path that does not exist.
        let Ok(source) = path.canonicalize() else { return false };
        let is_source = |at: &Path| directory.join(at).canonicalize().is_ok_and(|at| at == source);
        !is_source(path) && !is_source(name)
    };

    if let Some(file) = args.file.as_deref()
        && is_outside(file, Path::new(file.file_name()?))
    {
        return Some(file);
    }
    let mut uploads = args.uploads.iter().filter_map(|text| Upload::parts(text).ok());
    let (path, _) = uploads.find(|(path, to)| is_outside(Path::new(path), Path::new(to)))?;
    Some(Path::new(path))
}

/// A request with only what is different from the old run, and the files that were uploaded for it.
async fn changes(
    client: &mut Client,
    args: &Args,
    id: &str,
) -> Result<(RerunRequest, Vec<Original>), Failure> {
    let mut request = RerunRequest {
        latest: args.latest,
        memory_bytes: args.memory.unwrap_or_default(),
        timeout_ms: args.timeout,
        image: args.image.clone().unwrap_or_default(),
        ..RerunRequest::default()
    };

    if let Some(path) = &args.file {
        let old = job_of_run(client, id).await?;
        let definition = definition_of(client, &old).await?;
        let repeated = run::file::OldRun { job: &old, definition: definition.as_ref() };
        let (mut job, directory) =
            run::file::job(path, Some(repeated), &args.params, Vec::new(), |_| Ok(()))?;
        if job.name.is_empty() {
            job.name.clone_from(&old.name);
        }
        refuse_lost_variables(&old, &job)?;
        note_lost_flags(&old, &job);

        run::umask::pass_on(client, &mut job).await;
        let originals = transfer::upload(client, &mut job, &directory, false).await?;
        request.job = Some(proto::encode_job(&job));
        return Ok((request, originals));
    }

    request.params =
        args.params.iter().cloned().map(|(name, value)| Variable { name, value }).collect();

    if args.uploads.iter().any(|path| path_part_in(path).is_some()) {
        return Err(Failure::usage(
            "--upload: a rerun cannot replace the files of single elements",
        )
        .hint("`windlass run --each-file FILES` runs the files that have changed"));
    }
    let mut job = JobSpec { tasks: vec![TaskSpec::new(Vec::new())], ..JobSpec::default() };
    let upload = |path: &String| Upload { path: path.clone(), ..Upload::default() };
    job.tasks[0].files.uploads = args.uploads.iter().map(upload).collect();
    let originals = transfer::upload(client, &mut job, Path::new("."), false).await?;
    request.uploads = proto::job::Files::from(&*job.tasks[0].files).uploads;
    Ok((request, originals))
}

/// Refuses a job file that lacks a variable or a secret of the old run, which flags of `run` may have set.
fn refuse_lost_variables(old: &JobSpec, new: &JobSpec) -> Result<(), Failure> {
    fn names(task: &TaskSpec) -> BTreeSet<&str> {
        let variables = task.env.iter().map(|(name, _)| name);
        let named = variables.chain(task.named_secrets.iter().map(|(name, _)| name));
        let all = named.chain(task.secrets.iter().map(|secret| &secret.name));
        all.map(String::as_str).filter(|name| !name.starts_with("PARAM_")).collect()
    }

    let pairs = old.tasks.iter().zip(&new.tasks);
    for (old, new) in pairs.filter(|(old, new)| old.name == new.name) {
        let lost = match names(old).difference(&names(new)).next() {
            None => continue,
            Some(&model::job::slurm::ENVIRONMENT) => "the sealed variables".to_owned(),
            Some(name) => format!("the variable `{name}`"),
        };
        let message = format!("the file lacks {lost} that task `{}` had in the old run", old.name);
        return Err(Failure::usage(message).hint(
            "set it in the file, to an empty value if it is no longer needed; `windlass run --file` starts anew",
        ));
    }
    Ok(())
}

async fn job_of_run(client: &mut Client, id: &str) -> Result<JobSpec, Failure> {
    let request = GetRunRequest { id: id.to_owned(), limit: 1, ..Default::default() };
    let answer = client.rpc.get_run(request).await;
    let answer = answer.map_err(|status| client.failure(&format!("repeat `{id}`"), &status))?;
    Ok(answer.into_inner().job.and_then(|job| JobSpec::try_from(job).ok()).unwrap_or_default())
}

/// The version of the registered job that a run was made from, if it is still there.
async fn definition_of(client: &Client, run: &JobSpec) -> Result<Option<JobDefinition>, Failure> {
    let Some(source) = &run.source else { return Ok(None) };
    let job = format!("{}/{}@{}", run.namespace, run.name, source.version);
    let definition = match client.jobs().get_job(GetJobRequest { job: job.clone() }).await {
        Ok(answer) => answer.into_inner().definition,
        Err(status) if matches!(status.code(), Code::NotFound | Code::PermissionDenied) => None,
        Err(status) => return Err(client.failure(&format!("look for `{job}`"), &status)),
    };
    Ok(definition.and_then(|definition| JobDefinition::try_from(definition).ok()))
}

/// Warns of variables, secrets and alerts that the old run had, perhaps from flags of `run`, and
/// that the job file does not have.
fn note_lost_flags(old: &JobSpec, new: &JobSpec) {
    let mut lost = BTreeSet::new();
    for (old, new) in old.tasks.iter().zip(&new.tasks).filter(|(old, new)| old.name == new.name) {
        let variables =
            old.env.iter().filter(|one| !one.0.starts_with("PARAM_") && !new.env.contains(one));
        lost.extend(variables.map(|(name, _)| name));

        let secrets = old
            .named_secrets
            .iter()
            .map(|(name, _)| name)
            .chain(old.secrets.iter().map(|one| &one.name));
        let is_kept = |name: &String| {
            new.named_secrets.iter().any(|(kept, _)| kept == name)
                || new.secrets.iter().any(|kept| kept.name == *name)
        };
        lost.extend(secrets.filter(|name| !is_kept(name)));
    }

    let mut lost = Vec::from_iter(lost.into_iter().take(10).map(|name| format!("`{name}`")));
    // A file without any alerts gets those of the old run.
    let is_lost = |old: &Alert| new.alerts.iter().all(|new| new.on != old.on);
    if !new.alerts.is_empty()
        && (old.alerts.len() > new.alerts.len() || old.alerts.iter().any(is_lost))
    {
        lost.push("alerts".to_owned());
    }
    if !lost.is_empty() {
        out::note(format!(
            "the rerun uses only the settings in the file, and differs from the old run in: {}",
            lost.join(", ")
        ));
    }
}
