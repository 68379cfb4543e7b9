//! Reads a job file, and reports all of its faults at once.
//!
//! Each step leaves out what is faulty and goes on, so that a wrong type in one task does not hide
//! a wrong time zone.

use std::fmt;
use std::sync::OnceLock;

use document::{Items, Node};
use model::JobDefinition;
use model::job::limits::JOB_BYTES_MAX;
use serde_json::Value;
use timetable::Zones;

use crate::convert::Converter;
use crate::faults::Faults;
use crate::options::Options;
use crate::tasks::Tasks;
use crate::{alike, convert, locate, params, schedules};

/// With more tasks, [`read_to_submit`] leaves it to the node to check the edges of a job.
pub const TASKS_CHECKED_MAX: usize = 5_000;

/// A job file that has been read.
#[derive(Clone)]
pub struct JobFile {
    /// What it defines.
    pub definition: JobDefinition,
    /// Whether its edges are left for a node to check. Such a job has nothing to fill in.
    pub has_unchecked_edges: bool,
    /// Parsed again if a fault has to be located.
    document: OnceLock<Node>,
}

/// Reads a job file, or returns its faults: at most 100, in the order of their positions.
pub fn read(text: &str, options: &Options) -> Result<JobFile, Vec<document::Fault>> {
    read_trusting(text, options, |_| false)
}

/// Like [`read`], but a large job may still have [`model::JobSpec::faults_between_tasks`], which a
/// node finds when it is submitted. If the node refuses it, [`read`] tells where they are.
///
/// Its values are checked here, because flags and defaults replace some before a node sees them.
pub fn read_to_submit(text: &str, options: &Options) -> Result<JobFile, Vec<document::Fault>> {
    read_trusting(text, options, |definition| {
        definition.job.tasks.len() > TASKS_CHECKED_MAX
            && definition.is_only_job()
            && definition.job.faults_of_values().is_empty()
    })
}

fn read_trusting(
    text: &str,
    options: &Options,
    is_trusted: impl Fn(&JobDefinition) -> bool,
) -> Result<JobFile, Vec<document::Fault>> {
    let (definition, has_unchecked_edges) = match read_streamed(text, options) {
        Some(read) if is_trusted(&read) => (read, true),
        Some(read) if model_faults(&read).is_empty() => (read, false),
        _ => (read_whole(text, options)?, false),
    };
    Ok(JobFile { definition, has_unchecked_edges, document: OnceLock::new() })
}

fn read_whole(text: &str, options: &Options) -> Result<JobDefinition, Vec<document::Fault>> {
    let document = document::read(text, JOB_BYTES_MAX).map_err(|fault| vec![fault])?;
    let mut faults = Faults::new(&document);
    let definition = definition(&document, Tasks::new(options), options, &mut faults);
    definition.iter().for_each(|definition| faults.add_from_model(&model_faults(definition)));
    definition.filter(|_| faults.is_empty()).ok_or_else(|| faults.into_sorted())
}

fn model_faults(definition: &JobDefinition) -> Vec<model::job::Fault> {
    timetable::faults(definition, &mut Zones::default())
}

/// Reads a large file task by task. It gives up at the first fault, which it cannot locate.
fn read_streamed(text: &str, options: &Options) -> Option<JobDefinition> {
    let take = |items: Items<'_>| read_tasks(items, options);
    let (rest, parts) = document::read_streamed(text, JOB_BYTES_MAX, "tasks", take)?;
    let tasks = parts.into_iter().reduce(Tasks::followed_by)?;
    let mut faults = Faults::new(&Node::Empty);
    definition(&rest, tasks, options, &mut faults).filter(|_| faults.is_empty())
}

fn read_tasks<'a>(items: Items<'_>, options: &'a Options) -> Option<Tasks<'a>> {
    let (mut faults, mut tasks) = (Faults::new(&Node::Empty), Tasks::new(options));
    let mut converter = Converter::new(&mut faults);
    let mut converted = Node::Empty;
    for task in items {
        if alike::are_alike(&task, &converted) {
            alike::set_own(tasks.repeat_last()?, task);
            continue;
        }
        tasks.add(converter.task(&task)?, converter.faults);
        converter.faults.is_empty().then_some(())?;
        converted = task;
    }
    Some(tasks)
}

/// The definition in a document. `tasks` has those that were taken out of it.
fn definition(
    document: &Node,
    tasks: Tasks<'_>,
    options: &Options,
    faults: &mut Faults,
) -> Option<JobDefinition> {
    let Value::Object(mut job) = convert::job(document, faults)? else { return None };
    let params = params::read(&job.remove("params").unwrap_or_default());
    let schedules = schedules::read(&mut job, faults);
    let job = tasks.into_job(job, !params.is_empty() || !schedules.is_empty(), faults)?;
    if options.needs_name && job.name.is_empty() {
        faults.add("name", "is missing; a job needs one to be registered");
    }
    Some(JobDefinition { job, params, schedules })
}

impl JobFile {
    /// Places a fault of the definition at the closest position in `text`, from which the file was
    /// read. Its path is changed to the spelling that the file uses.
    pub fn locate(&self, text: &str, fault: &model::job::Fault) -> document::Fault {
        let parse = || document::read(text, JOB_BYTES_MAX).unwrap_or(Node::Empty);
        locate::find(self.document.get_or_init(parse), &fault.field).fault(&fault.problem)
    }
}

/// Omits the document, which may contain the values of secrets.
impl fmt::Debug for JobFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobFile").field("definition", &self.definition).finish_non_exhaustive()
    }
}
