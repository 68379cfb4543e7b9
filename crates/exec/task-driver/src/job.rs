//! What a service is asked to run for an attempt.

use std::collections::BTreeMap;

use model::{Attempt, Element, NodeId, NotStarted, Resources, TaskSpec};
use proto::job::{Container, Limits};
use proto::supervisor::Start;

/// An attempt as a driver sees it. But for `placed_ms`, it is the same whichever leader makes it.
#[derive(Clone, Debug, Default)]
pub struct Job {
    /// See [`job_id`].
    pub id: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// Its variables.
    pub environment: BTreeMap<String, String>,
    /// The time between SIGTERM and SIGKILL when it is killed.
    pub grace_ms: u64,
    /// What it reserves.
    pub resources: Resources,
    /// The most that it may use.
    pub limits: Option<Box<Limits>>,
    /// Its container.
    pub container: Option<Box<Container>>,
    /// Its working directory in that container; empty for that of the image.
    pub cwd: String,
    /// Nobody has asked for it before this time, in Unix milliseconds.
    pub placed_ms: u64,
    pub(crate) start_timeout_ms: u64,
    pub(crate) timeout_ms: u64,
}

/// The id of the job for an attempt on a node. Every node knows it once the attempt is committed.
pub fn job_id(node: NodeId, attempt: Attempt) -> String {
    let Attempt { element: Element { run, task, index }, number } = attempt;
    format!("{:.12}-{run}-{task}-{index}-{number}", node.0.simple().to_string())
}

impl Job {
    /// A job without variables or timeouts.
    pub fn new(id: String, command: Vec<String>) -> Job {
        Job {
            id,
            command,
            grace_ms: TaskSpec::GRACE_MS_DEFAULT,
            placed_ms: system::now_us() / 1000,
            ..Job::default()
        }
    }

    /// The job for an attempt of an assignment, or why there can be none.
    pub(crate) fn of(
        node: NodeId,
        attempt: Attempt,
        start: &Start,
        item: Option<&[u8]>,
        placed_ms: u64,
    ) -> Result<Job, NotStarted> {
        let refused = |why: &str| NotStarted::Refused(why.to_owned());
        let transient = |why: &str| NotStarted::Transient(why.to_owned());
        // An older leader may have placed it here.
        if !start.run_as.is_empty() {
            return Err(transient("its node cannot run it as its user"));
        }
        let spec = start.spec.clone().ok_or_else(|| refused("its assignment has no task"))?;
        let item = item.map(|item| String::from_utf8(item.to_vec())).transpose();
        let item = item.map_err(|_| refused("its node takes only items that are UTF-8"))?;
        if spec.items.is_some() && item.is_none() {
            return Err(transient("its item cannot be read: its list is damaged or gone"));
        }

        let index = attempt.element.index.to_string();
        let replace = spec.process.unwrap_or_default().replace;
        let fill = |word: String| {
            if replace.is_empty() {
                word
            } else {
                word.replace(&replace, item.as_ref().unwrap_or(&index))
            }
        };
        let command = spec.command.into_iter().map(fill).collect();

        let built_in = [
            (task_variables::NODE_ID, Some(node.to_string())),
            (task_variables::ELEMENT, Some(attempt.element.uuid().to_string())),
            (task_variables::INDEX, Some(index)),
            (task_variables::ATTEMPT, Some(attempt.number.to_string())),
            (task_variables::FENCE, Some(start.fence.to_string())),
            (task_variables::ITEM, item),
            (task_variables::RESULT, Some("/dev/null".to_owned())),
        ];
        let built_in =
            built_in.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let given = spec.env.into_iter().chain(start.env.clone());

        Ok(Job {
            id: job_id(node, attempt),
            command,
            environment: given
                .map(|variable| (variable.name, variable.value))
                .chain(built_in)
                .collect(),
            grace_ms: spec.grace_ms.unwrap_or(TaskSpec::GRACE_MS_DEFAULT),
            resources: spec.resources.as_ref().map(Resources::from).unwrap_or_default(),
            limits: spec.limits,
            // Without a container it is the directory that the job was submitted from.
            cwd: if spec.container.is_some() { spec.cwd } else { String::new() },
            container: spec.container,
            placed_ms,
            start_timeout_ms: spec.start_timeout_ms,
            timeout_ms: spec.timeout_ms,
        })
    }
}
