//! Reads a job file, and reports all of its faults at once.
//!
//! Each step leaves out what is faulty and goes on, so that a wrong type in one task does not hide
//! a wrong time zone.

use std::fmt;

use document::Node;
use model::JobDefinition;
use model::job::limits::JOB_BYTES_MAX;
use serde_json::Value;
use timetable::Zones;

use crate::faults::Faults;
use crate::options::Options;
use crate::{convert, locate, params, schedules, tasks};

/// A valid job file.
#[derive(Clone)]
pub struct JobFile {
    /// What it defines.
    pub definition: JobDefinition,
    document: Node,
}

/// Reads a job file, or returns its faults: at most 100, in the order of their positions.
pub fn read(text: &str, options: &Options) -> Result<JobFile, Vec<document::Fault>> {
    let document = document::read(text, JOB_BYTES_MAX).map_err(|fault| vec![fault])?;
    let mut faults = Faults::new(&document);
    let definition = definition(&document, options, &mut faults);
    let faults = faults.into_sorted();
    match definition {
        Some(definition) if faults.is_empty() => Ok(JobFile { definition, document }),
        _ => Err(faults),
    }
}

fn definition(document: &Node, options: &Options, faults: &mut Faults) -> Option<JobDefinition> {
    let Value::Object(mut job) = convert::job(document, faults)? else { return None };
    let params = params::read(&job.remove("params").unwrap_or_default());
    let schedules = schedules::read(&mut job, faults);
    let tasks = |key: &str| job.get(key).and_then(Value::as_array).into_iter().flatten();
    let reads_results = tasks("finally").next().is_some()
        || tasks("tasks").any(|task| task["needs"].get(0).is_some());
    let has_references = !params.is_empty() || !schedules.is_empty() || reads_results;
    let job = tasks::read(job, options, has_references, faults)?;
    if options.needs_name && job.name.is_empty() {
        faults.add("name", "is missing; a job needs one to be registered");
    }
    let definition = JobDefinition { job, params, schedules };
    faults.add_from_model(&timetable::faults(&definition, &mut Zones::default()));
    Some(definition)
}

impl JobFile {
    /// Places a fault of the definition at the closest position in the file. Its path is changed
    /// to the spelling that the file uses.
    pub fn locate(&self, fault: &model::job::Fault) -> document::Fault {
        locate::find(&self.document, &fault.field).fault(&fault.problem)
    }
}

/// Omits the document, which may contain the values of secrets.
impl fmt::Debug for JobFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobFile").field("definition", &self.definition).finish_non_exhaustive()
    }
}
