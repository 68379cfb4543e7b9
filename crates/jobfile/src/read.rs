//! Reads a job file, and reports all of its faults at once.
//!
//! Each step leaves out what is faulty and goes on, so that a wrong type in one task does not hide
//! a wrong time zone. Tasks are converted and counted one by one, and are never all in a document.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::Mutex;

use document::{Items, Limits, Node, Taken};
use model::JobDefinition;
use model::job::Fault;
use model::job::limits::{JOB_BYTES_MAX, PART_VALUES_MAX};
use serde_json::{Value, json};
use timetable::Zones;

use crate::convert::Converter;
use crate::faults::{Faults, Noted};
use crate::locate::{Place, find};
use crate::options::Options;
use crate::tasks::Tasks;
use crate::{alike, convert, params, schedules};

const LIMITS: Limits = Limits { bytes_max: JOB_BYTES_MAX, values_max: PART_VALUES_MAX };

/// With more tasks, [`read_to_submit`] leaves it to the node to check the edges of a job.
pub const TASKS_CHECKED_MAX: usize = 5_000;

/// A job file that has been read.
#[derive(Clone, Debug)]
pub struct JobFile {
    /// What it defines.
    pub definition: JobDefinition,
    /// Whether its edges are left for a node to check. Such a job has nothing to fill in.
    pub has_unchecked_edges: bool,
}

/// Whether anybody still waits for the result. It is asked after each task.
type IsWanted<'a> = &'a (dyn Fn() -> bool + Sync);

/// What has been read, before the job is validated.
#[derive(Default)]
struct Draft {
    definition: Option<JobDefinition>,
    noted: Noted,
    /// Faults of tasks that were found after they had been read.
    unplaced: Vec<Fault>,
}

/// Reads a job file, or returns its faults: at most 100, in the order of their positions.
pub fn read(text: &str, options: &Options) -> Result<JobFile, Vec<document::Fault>> {
    read_while(text, options, &|| true)
}

/// Like [`read`], but gives up as soon as the result is no longer wanted.
pub fn read_while(
    text: &str,
    options: &Options,
    is_wanted: IsWanted<'_>,
) -> Result<JobFile, Vec<document::Fault>> {
    read_trusting(text, options, is_wanted, |_| false)
}

/// Like [`read`], but a large job may still have [`model::JobSpec::faults_between_tasks`], which a
/// node finds when it is submitted. If the node refuses it, [`read`] tells where they are.
///
/// Its values are checked here, because flags and defaults replace some before a node sees them.
pub fn read_to_submit(text: &str, options: &Options) -> Result<JobFile, Vec<document::Fault>> {
    read_trusting(text, options, &|| true, |definition| {
        definition.job.tasks.len() > TASKS_CHECKED_MAX
            && definition.is_only_job()
            && definition.job.faults_of_values().is_empty()
    })
}

/// Places faults of a definition at the closest positions in `text`, from which it was read. Their
/// paths are changed to the spelling that the file uses.
pub fn locate(text: &str, faults: &[Fault]) -> Vec<document::Fault> {
    if faults.is_empty() {
        return Vec::new();
    }
    let document = document_for(text, faults, &|| true);
    let top = Place::top(&document);
    faults.iter().map(|fault| find(&top, &fault.field).fault(&fault.problem)).collect()
}

fn read_trusting(
    text: &str,
    options: &Options,
    is_wanted: IsWanted<'_>,
    is_trusted: impl Fn(&JobDefinition) -> bool,
) -> Result<JobFile, Vec<document::Fault>> {
    let Draft { definition, noted, mut unplaced } = match read_basic(text, options, is_wanted) {
        Some(definition) if is_trusted(&definition) => {
            return Ok(JobFile { definition, has_unchecked_edges: true });
        }
        Some(definition) => Draft { definition: Some(definition), ..Draft::default() },
        None => read_any(text, options, is_wanted).map_err(|fault| vec![fault])?,
    };
    unplaced
        .extend(definition.iter().flat_map(|read| timetable::faults(read, &mut Zones::default())));
    if let Some(definition) = definition.filter(|_| noted.is_empty() && unplaced.is_empty()) {
        return Ok(JobFile { definition, has_unchecked_edges: false });
    }
    let document = (!unplaced.is_empty()).then(|| document_for(text, &unplaced, is_wanted));
    let mut faults = Faults::new(Place::top(document.as_ref().unwrap_or(&Node::Empty)), noted);
    faults.add_from_model(&unplaced);
    Err(faults.into_noted().into_sorted())
}

/// Reads any file, until it has enough faults or too many tasks.
fn read_any(
    text: &str,
    options: &Options,
    is_wanted: IsWanted<'_>,
) -> Result<Draft, document::Fault> {
    let tally = Mutex::default();
    let (mut tasks, mut noted) = (Tasks::new(options, &tally), Noted::default());
    let rest = document::read_items(text, LIMITS, "tasks", |position, task| {
        let at = tasks.next_field();
        let mut faults = Faults::new(Place::item(&at, position, &task), take(&mut noted));
        let converted = Converter::new(&at, &mut faults).task(&task);
        tasks.add(converted.unwrap_or_else(|| json!({})), &mut faults);
        let goes_on = !faults.is_full() && !tasks.are_too_large() && is_wanted();
        noted = faults.into_noted();
        if goes_on { Taken::Dropped } else { Taken::Stop }
    })?;
    Ok(match rest {
        Some(rest) => draft(&rest, tasks, options, noted),
        None => Draft { noted, ..Draft::default() },
    })
}

/// Reads a large file in basic YAML faster. It gives up at the first fault, which it cannot locate.
fn read_basic(text: &str, options: &Options, is_wanted: IsWanted<'_>) -> Option<JobDefinition> {
    let tally = Mutex::default();
    let take = |items: Items<'_>| read_tasks(items, Tasks::new(options, &tally), is_wanted);
    let (rest, parts) = document::read_streamed(text, LIMITS, "tasks", take)?;
    let tasks = parts.into_iter().reduce(Tasks::followed_by)?;
    let Draft { definition, noted, unplaced } = draft(&rest, tasks, options, Noted::default());
    definition.filter(|_| noted.is_empty() && unplaced.is_empty())
}

fn read_tasks<'a>(
    items: Items<'_>,
    mut tasks: Tasks<'a>,
    is_wanted: IsWanted<'_>,
) -> Option<Tasks<'a>> {
    let mut faults = Faults::new(Place::top(&Node::Empty), Noted::default());
    let mut converter = Converter::new("", &mut faults);
    let mut converted = Node::Empty;
    for task in items {
        if alike::are_alike(&task, &converted) {
            alike::set_own(tasks.repeat_last()?, task);
            tasks.count_last(converter.faults);
        } else {
            tasks.add(converter.task(&task)?, converter.faults);
            converted = task;
        }
        (converter.faults.is_empty() && is_wanted()).then_some(())?;
    }
    Some(tasks)
}

/// Completes the tasks that were taken out of a document with the rest of it.
fn draft(rest: &Node, tasks: Tasks<'_>, options: &Options, noted: Noted) -> Draft {
    let (mut faults, mut unplaced) = (Faults::new(Place::top(rest), noted), Vec::new());
    let definition = || {
        let Value::Object(mut job) = convert::job(rest, &mut faults)? else { return None };
        let params = params::read(&job.remove("params").unwrap_or_default());
        let schedules = schedules::read(&mut job, &mut faults);
        let has_references = !params.is_empty() || !schedules.is_empty();
        let job = tasks.into_job(job, has_references, &mut faults, &mut unplaced)?;
        if options.needs_name && job.name.is_empty() {
            faults.add("name", "is missing; a job needs one to be registered");
        }
        Some(JobDefinition { job, params, schedules })
    };
    let definition = definition();
    Draft { definition, noted: faults.into_noted(), unplaced }
}

/// The document, in which the tasks are empty that none of these faults is about.
fn document_for(text: &str, faults: &[Fault], is_wanted: IsWanted<'_>) -> Node {
    let position =
        |fault: &Fault| fault.field.strip_prefix("tasks[")?.split_once(']')?.0.parse().ok();
    let (faulty, mut count) = (faults.iter().filter_map(position).collect::<BTreeSet<usize>>(), 0);
    let document = document::read_items(text, LIMITS, "tasks", |_, task| {
        let kept = if faulty.contains(&count) { task } else { Node::Empty };
        count += 1;
        if is_wanted() { Taken::Kept(kept) } else { Taken::Stop }
    });
    document.ok().flatten().unwrap_or(Node::Empty)
}
