//! Turns converted tasks into specifications one by one, and completes them with what the job has
//! for all of them: its directory, files, secrets and locks.

use model::definition::escape;
use model::job::limits::{FAULTS_MAX, JOB_BYTES_MAX};
use model::job::slurm::ENVIRONMENT;
use model::job::{Fault, Tally};
use model::{JobSpec, TaskSpec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::defaults::Defaults;
use crate::faults::Faults;
use crate::options::Options;

/// The keys of a job that have tasks.
pub(crate) const LISTS: [&str; 2] = ["tasks", "finally"];

/// The tasks of a job that have been read so far.
pub(crate) struct Tasks<'a> {
    options: &'a Options,
    defaults: Defaults,
    specs: Vec<TaskSpec>,
    /// For each, the `cwd` that it was given, and whether it has a container.
    directories: Vec<(Option<Box<Value>>, bool)>,
    /// Whether one could not be read at all.
    lacks_one: bool,
    tally: Tally,
    are_too_large: bool,
}

impl<'a> Tasks<'a> {
    pub(crate) fn new(options: &'a Options, defaults: Defaults) -> Tasks<'a> {
        Tasks {
            options,
            defaults,
            specs: Vec::new(),
            directories: Vec::new(),
            lacks_one: false,
            tally: Tally::default(),
            are_too_large: false,
        }
    }

    /// The path of the next task of the list `tasks`.
    pub(crate) fn next_field(&self) -> String {
        format!("tasks[{}]", self.specs.len())
    }

    /// Adds the next task of the list `tasks`.
    pub(crate) fn add(&mut self, task: Value, faults: &mut Faults) {
        self.add_at(&self.next_field(), task, faults);
        self.count_last(faults);
    }

    /// Counts the last task towards the limits of a job.
    fn count_last(&mut self, faults: &mut Faults) {
        if let Some(Err(limit)) = self.specs.last().map(|task| self.tally.add_task(task)) {
            faults.add("tasks", &limit.to_string());
            self.are_too_large = true;
        } else if self.specs.len() * self.defaults.bytes > JOB_BYTES_MAX {
            let problem =
                "with a copy of `defaults` and `env` for each, the job has more than 32 MiB";
            faults.add("tasks", problem);
            self.are_too_large = true;
        }
    }

    pub(crate) fn are_too_large(&self) -> bool {
        self.are_too_large
    }

    fn add_at(&mut self, at: &str, mut task: Value, faults: &mut Faults) -> &mut TaskSpec {
        // Nothing more is copied into the tasks of a job that is refused for its size.
        if !self.are_too_large
            && let Some(task) = task.as_object_mut()
        {
            self.defaults.apply(task, at, faults);
        } else {
            task = json!({});
        }

        let cwd = task.as_object_mut().and_then(|task| task.remove("cwd"));
        self.directories.push((cwd.map(Box::new), !task["container"].is_null()));
        remove_secrets_without_value(&mut task, at, self.options, faults);

        let spec = spec(task, at, faults);
        self.lacks_one |= spec.is_none();
        let spec = self.specs.push_mut(spec.unwrap_or_else(|| TaskSpec::new(Vec::new())));
        if !self.are_too_large {
            spec.secrets.extend(self.defaults.sealed.clone());
        }
        add_options(spec, self.options);
        spec
    }

    /// The specification of a job without its parameters and schedules, as far as it is not faulty.
    /// Its tasks follow those that were added. Faults in those that are only found now are `unplaced`.
    pub(crate) fn into_job(
        mut self,
        mut job: Map<String, Value>,
        has_references: bool,
        faults: &mut Faults,
        unplaced: &mut Vec<Fault>,
    ) -> Option<JobSpec> {
        job.retain(|key, _| !["$schema", "actor", "origin"].contains(&key.as_str()));
        let [main, finally] = LISTS.map(|list| match job.remove(list) {
            Some(Value::Array(tasks)) => tasks,
            _ => Vec::new(),
        });
        for task in main {
            self.add(task, faults);
        }
        for (at, task) in finally.into_iter().enumerate() {
            self.add_at(&format!("finally[{at}]"), task, faults).graph.is_finally = true;
            self.count_last(faults);
        }

        let shared = ["files", "locks"].into_iter().filter_map(|key| job.remove_entry(key));
        let shared = spec(shared.collect::<Map<_, _>>().into(), "", faults)?;
        let head = deserialize::<json::Job>(&job.into(), "", faults)?.into_spec().ok()?;
        if self.are_too_large || !self.have_room_for(&shared, faults) {
            return None;
        }

        let mut job = JobSpec { tasks: self.specs, ..head };
        add_shared(&mut job.tasks, &shared);
        job.hold_locks(&shared.locks);
        job.give_directories();
        set_directories(&mut job, &self.directories, self.options, has_references, unplaced);
        (!self.lacks_one).then_some(job)
    }

    /// Whether the job stays within its limits if each task gets a copy of these files and locks.
    fn have_room_for(&mut self, shared: &TaskSpec, faults: &mut Faults) -> bool {
        let count = self.specs.len();
        let uploads = &shared.files.uploads;
        let paths = uploads.iter().map(|upload| upload.path.len());
        let bytes: usize = paths.chain(shared.locks.iter().map(|(name, _)| name.len())).sum();
        let limit = match self.tally.add_values(shared.values() * count) {
            Err(limit) => limit.to_string(),
            Ok(()) if bytes * count > JOB_BYTES_MAX => "more than 32 MiB".to_owned(),
            Ok(()) => return true,
        };
        let field = if uploads.len() > shared.locks.iter().count() { "files" } else { "locks" };
        faults.add(field, &format!("with a copy for each task, the job has {limit}"));
        false
    }
}

/// Adds what the options have for every task.
fn add_options(task: &mut TaskSpec, options: &Options) {
    add_secrets(task, options);
    if task.container.get().is_some()
        && let Some(directory) = &options.directory
    {
        task.container.make_absolute(directory);
    }
}

/// Adds the files that the job has for every task.
fn add_shared(tasks: &mut [TaskSpec], shared: &TaskSpec) {
    if !shared.files.uploads.is_empty() {
        for task in &mut *tasks {
            task.files.uploads.splice(..0, shared.files.uploads.iter().cloned());
        }
    }
}

/// Either all tasks of `job` have a directory of their own, or none.
fn set_directories(
    job: &mut JobSpec,
    given: &[(Option<Box<Value>>, bool)],
    options: &Options,
    has_references: bool,
    faults: &mut Vec<Fault>,
) {
    let has_references = has_references || job.tasks.iter().any(|task| task.graph.reads_results());
    let has_task_directories = job.tasks.first().is_some_and(|task| task.files.has_directory);
    let directory = if has_task_directories { None } else { options.directory.as_deref() };
    let directory =
        directory.map(|path| if has_references { escape(path) } else { path.to_owned() });

    for (at, (given, has_container)) in given.iter().enumerate() {
        // The directory of the file is not that of a container.
        let directory = if *has_container { None } else { directory.as_deref() };
        match cwd(given.as_deref(), directory, has_references) {
            Ok(cwd) => job.tasks[at].cwd = cwd,
            Err(_) if faults.len() >= FAULTS_MAX => {}
            Err(problem) => {
                faults.push(Fault::new(&format!("{}.cwd", job.task_field(at)), problem))
            }
        }
    }
}

/// The working directory of a task. What is still relative is refused by the model.
fn cwd(
    given: Option<&Value>,
    directory: Option<&str>,
    has_references: bool,
) -> Result<String, &'static str> {
    let Some(given) = given else { return Ok(directory.unwrap_or_default().to_owned()) };
    let Some(path) = given.as_str() else { return Ok(String::new()) };
    if path == "~" || path.starts_with("~/") {
        return Err("`~` is not expanded; write the whole path");
    }

    let is_filled_in = ["${params.", "${tasks."].iter().any(|opening| path.starts_with(opening));
    let is_absolute = path.starts_with('/') || (has_references && is_filled_in);
    if is_absolute {
        return Ok(path.into());
    }
    let Some(directory) = directory else { return Ok(path.into()) };

    // `..` stays, because its meaning depends on the symbolic links of the node.
    let parts =
        directory.split('/').chain(path.split('/')).filter(|part| !["", "."].contains(part));
    Ok(format!("/{}", parts.collect::<Vec<_>>().join("/")))
}

/// Their values come from the options, which may have bytes that JSON cannot hold.
fn remove_secrets_without_value(
    task: &mut Value,
    at: &str,
    options: &Options,
    faults: &mut Faults,
) {
    let Some(secrets) = task.get_mut("secrets").and_then(Value::as_object_mut) else { return };
    secrets.retain(|name, value| {
        if value.is_null() && !options.secrets.iter().any(|secret| secret.name == *name) {
            let hint = if name == ENVIRONMENT {
                "it stands for sealed variables; remove it, and name their file in `env_file`"
                    .to_owned()
            } else {
                format!(
                    "the values of secrets are never shown; store this one with `windlass secret set NAME`, under a name that `windlass secret ls` does not list yet, and make `secrets` a list, as in `secrets: [{name}=NAME]`"
                )
            };
            faults.add_with_hint(&format!("{at}.secrets.{name}"), "has no value", Some(hint));
        }
        !value.is_null()
    });
}

fn add_secrets(task: &mut TaskSpec, options: &Options) {
    for secret in &options.secrets {
        let is_named = task.named_secrets.iter().any(|(variable, _)| *variable == secret.name);
        if !is_named && !task.secrets.iter().any(|own| own.name == secret.name) {
            task.secrets.push(secret.clone());
        }
    }
    task.secrets.sort_by(|a, b| a.name.cmp(&b.name));
}

/// The task at a path, without its faulty fields, so that the rest of the job can be validated.
fn spec(mut task: Value, at: &str, faults: &mut Faults) -> Option<TaskSpec> {
    // A text is short for the `path` of a file.
    let files = task.get_mut("files").and_then(Value::as_array_mut).into_iter().flatten();
    files.filter(|file| file.is_string()).for_each(|file| *file = json!({ "path": file.take() }));
    let mut found = Vec::new();
    let spec = deserialize::<json::Task>(&task, at, faults)?.into_spec("", &mut found);
    if found.is_empty() {
        return Some(spec);
    }
    for fault in &found {
        task.as_object_mut()?.remove(fault.field.split(['.', '[']).nth(1)?);
    }
    add_below(at, std::mem::take(&mut found), faults);
    let spec = deserialize::<json::Task>(&task, at, faults)?.into_spec("", &mut found);
    found.is_empty().then_some(spec)
}

fn deserialize<T: DeserializeOwned + Serialize>(
    value: &Value,
    at: &str,
    faults: &mut Faults,
) -> Option<T> {
    let error = match T::deserialize(value) {
        Ok(read) => return Some(read),
        Err(error) => error,
    };
    // A type is stricter than its schema. This reader is slower, but names the fields.
    match json::read::<T>(value.to_string().as_bytes()) {
        Ok(json::Parsed { faults: found, .. }) | Err(json::ParseError::Faults(found)) => {
            add_below(at, found, faults);
        }
        Err(json::ParseError::NotJson(_)) => faults.add(at, &error.to_string()),
    }
    None
}

/// Adds faults whose paths begin at `at`.
fn add_below(at: &str, mut found: Vec<Fault>, faults: &mut Faults) {
    for fault in &mut found {
        let path = format!("{at}.{}", fault.field.trim_start_matches('.'));
        fault.field = path.trim_start_matches('.').to_owned();
    }
    faults.add_from_model(&found);
}
