//! Reads a job file, and reports all of its faults at once.
//!
//! Each step leaves out what is faulty and goes on, so that a wrong type in one task does not hide
//! a wrong time zone. Tasks are converted and counted one by one, and are never all in a document.

use std::collections::BTreeSet;
use std::mem::take;

use document::{Limits, Node, Taken};
use model::definition::escape;
use model::job::Fault;
use model::job::limits::{JOB_BYTES_MAX, PART_VALUES_MAX};
use model::{JobDefinition, JobId, JobSpec};
use serde_json::{Map, Value, json};
use timetable::Zones;

use crate::convert::Converter;
use crate::defaults::Defaults;
use crate::env_file::ReadFile;
use crate::faults::{Faults, Noted};
use crate::forms::Registration;
use crate::locate::{Place, find};
use crate::options::Options;
use crate::tasks::Tasks;
use crate::{convert, mistakes};

const LIMITS: Limits = Limits { bytes_max: JOB_BYTES_MAX, values_max: PART_VALUES_MAX };

/// Whether anybody still waits for the result. It is asked after each task.
type IsWanted<'a> = &'a dyn Fn() -> bool;

/// What has been read, before the job is validated.
#[derive(Default)]
struct Draft {
    definition: Option<JobDefinition>,
    noted: Noted,
    /// Faults of tasks that were found after they had been read.
    unplaced: Vec<Fault>,
}

/// Reads a job file, or returns its faults: at most 100, in the order of their positions.
pub fn read(text: &str, options: &Options) -> Result<JobDefinition, Vec<document::Fault>> {
    read_while(text, options, &|| true)
}

/// Like [`read`], but gives up as soon as the result is no longer wanted.
pub fn read_while(
    text: &str,
    options: &Options,
    is_wanted: IsWanted<'_>,
) -> Result<JobDefinition, Vec<document::Fault>> {
    let problem = "only the command line reads such files; write the variables into `env`";
    read_all(text, options, is_wanted, &|_| Err(problem.to_owned()))
}

/// Like [`read`], for a file that may have an `env_file`. `read_file` gets each path as it is
/// written, and returns the text or why there is none.
pub fn read_with_files(
    text: &str,
    options: &Options,
    read_file: &dyn Fn(&str) -> Result<String, String>,
) -> Result<JobDefinition, Vec<document::Fault>> {
    read_all(text, options, &|| true, read_file)
}

fn read_all(
    text: &str,
    options: &Options,
    is_wanted: IsWanted<'_>,
    read_file: ReadFile<'_>,
) -> Result<JobDefinition, Vec<document::Fault>> {
    let Draft { definition, noted, mut unplaced } =
        read_draft(text, options, is_wanted, read_file).map_err(|fault| vec![fault])?;
    if let Some(definition) = definition {
        unplaced.extend(timetable::faults(&definition, &mut Zones::default()));
        if noted.is_empty() && unplaced.is_empty() {
            unplaced = mistakes::find(&definition);
            if unplaced.is_empty() {
                return Ok(definition);
            }
        }
    }

    let document = (!unplaced.is_empty()).then(|| document_for(text, &unplaced, is_wanted));
    let mut faults = Faults::new(Place::top(document.as_ref().unwrap_or(&Node::Empty)), noted);
    faults.add_from_model(&unplaced);
    Err(faults.into_noted().into_sorted())
}

/// Places faults of a definition at the closest positions in `text`, from which it was read. Their
/// paths are changed to the spelling that the file uses.
pub fn locate(text: &str, faults: &[Fault]) -> Vec<document::Fault> {
    if faults.is_empty() {
        return Vec::new();
    }
    let document = document_for(text, faults, &|| true);
    let top = Place::top(&document);
    let mut placed = Vec::new();
    for fault in faults.iter().map(|fault| find(&top, &fault.field).fault(&fault.problem)) {
        // What the top of the job sets for all tasks is faulty in each of them.
        if !placed.contains(&fault) {
            placed.push(fault);
        }
    }
    placed
}

/// The first of these faults whose field `text` does not set, not even in its `defaults`.
pub fn first_unset(text: &str, faults: Vec<Fault>) -> Option<Fault> {
    if faults.is_empty() {
        return None;
    }
    let document = document_for(text, &faults, &|| true);
    let top = Place::top(&document);
    faults.into_iter().find(|fault| !find(&top, &fault.field).exists)
}

/// Reads a file. One with defaults is read twice, since they may follow the tasks that get them.
fn read_draft(
    text: &str,
    options: &Options,
    is_wanted: IsWanted<'_>,
    read_file: ReadFile<'_>,
) -> Result<Draft, document::Fault> {
    let mut tasks = Tasks::new(options, Defaults::default());
    let mut noted = Noted::default();
    let Some(rest) = read_tasks(text, &mut tasks, &mut noted, is_wanted)? else {
        return Ok(Draft { noted, ..Draft::default() });
    };
    let has_defaults = Defaults::are_in(&rest);
    let mut faults =
        Faults::new(Place::top(&rest), if has_defaults { Noted::default() } else { noted });
    let Some(Value::Object(mut job)) = convert::job(&rest, &mut faults) else {
        return Ok(Draft { noted: faults.into_noted(), ..Draft::default() });
    };
    let defaults = Defaults::take(&mut job, read_file, &mut faults);
    noted = faults.into_noted();
    if has_defaults {
        tasks = Tasks::new(options, defaults);
        if read_tasks(text, &mut tasks, &mut noted, is_wanted)?.is_none() {
            return Ok(Draft { noted, ..Draft::default() });
        }
    }
    Ok(draft(job, tasks, options, Faults::new(Place::top(&rest), noted)))
}

/// Reads the tasks of a file, and returns the rest of it, unless it has enough faults or too many tasks.
fn read_tasks(
    text: &str,
    tasks: &mut Tasks<'_>,
    noted: &mut Noted,
    is_wanted: IsWanted<'_>,
) -> Result<Option<Node>, document::Fault> {
    document::read_items(text, LIMITS, "tasks", |position, task| {
        let at = tasks.next_field();
        let mut faults = Faults::new(Place::item(&at, position, &task), take(noted));
        let converted = Converter::new(&at, &mut faults).task(&task);
        tasks.add(converted.unwrap_or_else(|| json!({})), &mut faults);
        let goes_on = !faults.is_full() && !tasks.are_too_large() && is_wanted();
        *noted = faults.into_noted();
        if goes_on { Taken::Dropped } else { Taken::Stop }
    })
}

/// Completes the tasks that were taken out of a document with the rest of its job.
fn draft(
    mut job: Map<String, Value>,
    tasks: Tasks<'_>,
    options: &Options,
    mut faults: Faults<'_>,
) -> Draft {
    let mut unplaced = Vec::new();
    let registration = Registration::take(&mut job, &mut faults);
    let mut stated = None;
    if let Some(namespace) = &options.namespace {
        stated = job.insert("namespace".to_owned(), namespace.as_str().into());
    } else if let Some(namespace) = &options.namespace_if_unset {
        job.entry("namespace").or_insert_with(|| namespace.as_str().into());
    }
    // What a file names in its own namespace moves along with it. `default/` is how a name stays.
    let stated = stated.as_ref().and_then(Value::as_str).filter(|stated| *stated != "default");
    let read_in = |namespace: &str, name: &str| match name.split_once('/') {
        Some((of, bare)) if Some(of) == stated => JobId::read_in(namespace, bare),
        _ => JobId::read_in(namespace, name),
    };

    let namespace = job.get("namespace").and_then(Value::as_str).unwrap_or_default();
    let rest = registration.with_job_names(&|name| read_in(namespace, name)).into_spec(&mut faults);
    let has_references = !rest.params.is_empty() || !rest.schedules.is_empty();
    let job = tasks.into_job(job, has_references, &mut faults, &mut unplaced);
    if options.needs_name && job.as_ref().is_some_and(|job| job.name.is_empty()) {
        faults.add("name", "is missing; a job needs one to be registered");
    }

    let mut definition =
        job.map(|job| JobDefinition { job: JobSpec { alerts: rest.job.alerts, ..job }, ..rest });
    if let Some(definition) = &mut definition {
        definition.job.rename_locks_and_secrets(read_in);
        definition.rename_own_secrets(read_in);
        set_variables(definition, &options.variables);
    }
    Draft { definition, noted: faults.into_noted(), unplaced }
}

/// Gives each task these variables, in place of its own of the same names. Their values have no references.
fn set_variables(definition: &mut JobDefinition, variables: &[(String, String)]) {
    for (name, value) in variables {
        let value = if definition.has_references() { escape(value) } else { value.clone() };
        for task in &mut definition.job.tasks {
            task.env.retain(|(own, _)| own != name);
            task.add_variable(name, &value);
        }
        definition.overridden_variables.push(name.clone());
    }
}

/// The document, in which the tasks are empty that none of these faults is about.
fn document_for(text: &str, faults: &[Fault], is_wanted: IsWanted<'_>) -> Node {
    let position =
        |fault: &Fault| fault.field.strip_prefix("tasks[")?.split_once(']')?.0.parse().ok();
    let faulty = faults.iter().filter_map(position).collect::<BTreeSet<usize>>();
    let mut count = 0;
    let document = document::read_items(text, LIMITS, "tasks", |_, task| {
        let kept = if faulty.contains(&count) { task } else { Node::Empty };
        count += 1;
        if is_wanted() { Taken::Kept(kept) } else { Taken::Stop }
    });
    document.ok().flatten().unwrap_or(Node::Empty)
}
