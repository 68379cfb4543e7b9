//! Decodes of many stored jobs only whose they are and what their tasks request.
//!
//! The runs of a job differ in their ticks and parameters, but seldom in these fields. So each job
//! is cut down to them, and only a result that is new is decoded.

use std::collections::HashMap;
use std::sync::Arc;

use model::JobSpec;
use prost::encoding::{self, WireType};

use super::job_bytes::decode_job;

/// The numbers of the fields `namespace`, `owner` and `name` of a job.
const JOB_TAGS: [u32; 3] = [1, 2, 6];
/// The number of its field `tasks`.
const TASKS_TAG: u32 = 7;
/// The number of its field `labels`.
const LABELS_TAG: u32 = 8;
/// The numbers of the fields `resources` and `limits` of a task.
const TASK_TAGS: [u32; 2] = [6, 28];
/// The known jobs are forgotten when they have this many tasks together.
const TASKS_MAX: usize = 20_000;

/// A decoder that remembers its results.
#[derive(Debug, Default)]
pub struct JobRequests {
    known: HashMap<Vec<u8>, Arc<JobSpec>>,
    known_tasks: usize,
}

impl JobRequests {
    /// A job with only its namespace, owner, name, title and account, and the resources and limits of its
    /// tasks; `None` if it is invalid.
    pub fn decode(&mut self, job: &[u8]) -> Option<Arc<JobSpec>> {
        let reduced = reduce(job)?;
        if let Some(known) = self.known.get(&reduced) {
            return Some(known.clone());
        }

        if self.known_tasks >= TASKS_MAX {
            *self = JobRequests::default();
        }
        let spec = Arc::new(decode_job(&reduced).ok()?);
        self.known_tasks += spec.tasks.len();
        self.known.insert(reduced, spec.clone());
        Some(spec)
    }
}

/// The encoding of a job without the other fields.
fn reduce(mut job: &[u8]) -> Option<Vec<u8>> {
    let mut reduced = Vec::with_capacity(128);
    while !job.is_empty() {
        let (tag, value) = next_field(&mut job)?;
        if tag == TASKS_TAG {
            put_field(&mut reduced, tag, &reduce_task(value)?);
        } else if JOB_TAGS.contains(&tag) || tag == LABELS_TAG && groups_usage(value) {
            put_field(&mut reduced, tag, value);
        }
    }
    Some(reduced)
}

/// Whether usage can be grouped by a label. Its key is its first field.
fn groups_usage(mut label: &[u8]) -> bool {
    let keys = [model::job::TITLE, model::job::ACCOUNT].map(str::as_bytes);
    next_field(&mut label).is_some_and(|(_, key)| keys.contains(&key))
}

fn reduce_task(mut task: &[u8]) -> Option<Vec<u8>> {
    let mut reduced = Vec::with_capacity(64);
    while !task.is_empty() {
        let (tag, value) = next_field(&mut task)?;
        if TASK_TAGS.contains(&tag) {
            put_field(&mut reduced, tag, value);
        }
    }
    Some(reduced)
}

/// Takes the first field off a message. The value of a number is left out.
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (tag, wire_type) = encoding::decode_key(message).ok()?;
    if wire_type != WireType::LengthDelimited {
        encoding::skip_field(wire_type, tag, message, Default::default()).ok()?;
        return Some((tag, &[]));
    }
    let length = usize::try_from(encoding::decode_varint(message).ok()?).ok()?;
    Some((tag, message.split_off(..length)?))
}

fn put_field(message: &mut Vec<u8>, tag: u32, value: &[u8]) {
    encoding::encode_key(tag, WireType::LengthDelimited, message);
    encoding::encode_varint(value.len() as u64, message);
    message.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use model::{Resources, TaskSpec};

    use super::*;
    use crate::encode_job;

    #[test]
    fn jobs_with_the_same_requests_are_decoded_once() {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.resources = Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 };
        task.counted = [("gpu".to_owned(), 500)].into_iter().collect();
        task.limits.memory_bytes = 2 << 30;
        let mut job = JobSpec {
            namespace: "lab".into(),
            owner: "ann".into(),
            name: "train".into(),
            tasks: vec![TaskSpec::new(Vec::new()), task.clone()],
            ..JobSpec::default()
        };

        let mut requests = JobRequests::default();
        let first = requests.decode(&encode_job(&job)).unwrap();
        assert_eq!([&*first.namespace, &*first.owner, &*first.name], ["lab", "ann", "train"]);
        assert_eq!(first.tasks[1].resources_at(4 << 30), task.resources_at(4 << 30));
        assert_eq!(first.tasks[1].counted, task.counted);

        job.tasks[1].command.push("again".into());
        assert!(Arc::ptr_eq(&first, &requests.decode(&encode_job(&job)).unwrap()));
    }
}
