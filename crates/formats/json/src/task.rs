//! One task of a job.

use std::collections::BTreeMap;

use model::job::Fault;
use model::{Indices, Sweep, TaskGraph, TaskSpec};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::checkpoint::Checkpoint;
use crate::container::Container;
use crate::dependencies::{self, Approval, Rule};
use crate::each_node::EachNode;
use crate::files::Upload;
use crate::format::text;
use crate::limits::{Limits, OnOom};
use crate::node_selection::NodeSelection;
use crate::placement::Placement;
use crate::process::Process;
use crate::retries::Retries;
use crate::shape::{Array, Items, MaxFailed, OnLost, Resources, Runner, Warn};
use crate::sharing::Gang;
use crate::sweep::{self, Each};
use crate::value::ParamValue;

/// A task of a job.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Task {
    /// Its name, which is unique within the job; `main` if omitted.
    pub name: String,
    /// The program and its arguments. The program is looked up in the task's `PATH`.
    #[schema(example = json!(["./crunch", "--day", "3"]))]
    pub command: Vec<String>,
    /// Additional environment variables.
    pub env: BTreeMap<String, String>,
    /// Environment variables that only the task may see. Their values are accepted, but never
    /// returned.
    #[schema(value_type = BTreeMap<String, Option<String>>)]
    #[serde(deserialize_with = "secrets")]
    pub secrets: BTreeMap<String, Hidden>,
    /// Environment variables whose values are named secrets of the cluster: the name of the secret
    /// for each variable. Responses leave it out if there are none.
    #[schema(example = json!({ "PGPASSWORD": "db-password" }))]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub named_secrets: BTreeMap<String, String>,
    /// The working directory, as an absolute path; `null` for `/`.
    pub cwd: Option<String>,
    /// The indices, if the task is an array. There is an element for each index.
    pub array: Option<Array>,
    /// The items that the elements of the array receive in addition to their index; `null` for
    /// none.
    pub items: Option<Items>,
    /// A list of values for each name. One element runs per combination, with `{NAME}` replaced in its arguments and
    /// variables. Responses leave it out if there is none.
    #[schema(example = json!({ "lr": ["0.1", "0.01"], "seed": ["1", "2", "3"] }))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub matrix: Option<BTreeMap<String, Vec<ParamValue>>>,
    /// The field names of JSON items. `{NAME}` is replaced by the value of that field. Responses leave it out if
    /// there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
    /// Whether the items are paths. `{}` is then replaced by the path, `{.}` by that without its extension, `{/}` by its
    /// last name, and `{/.}` by that without its extension. Responses leave it out if not.
    #[schema(default = false)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub paths: bool,
    /// How many elements may fail before the remaining ones are canceled; `null` for no limit. With `each_node`,
    /// running elements finish.
    pub max_failed: Option<MaxFailed>,
    /// What executes the task.
    pub runner: Runner,
    /// The container that each attempt runs in. Responses leave it out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container: Option<Container>,
    /// How its process is started. Responses leave it out if all of it has default values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<Process>,
    /// Files and directories that are uploaded with the job. If any task of a job has `files` or `artifacts`,
    /// each attempt starts in a directory of its own. Responses leave it out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<Upload>,
    /// The paths and patterns of the files to keep from the attempt's directory. Tasks that need this task also get
    /// them. `@changed` stands for all new and changed files. Responses leave it out if there are none.
    #[schema(example = json!(["out", "*.png"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub artifacts: Vec<String>,
    /// Additional artifacts. An attempt does not fail if they are missing. Responses leave it out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub optional_artifacts: Vec<String>,
    /// The resources that an element reserves on its node while it runs.
    pub resources: Resources,
    /// The most that an attempt may use. Responses leave it out if there are no limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// Retries an element that has exceeded its memory limit, with a higher limit, whatever
    /// `retries` says. Responses leave it out if it is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_oom: Option<OnOom>,
    /// How many units of each lock an attempt holds. Responses leave it out if there are none.
    #[schema(example = json!({ "db": 1 }))]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub locks: BTreeMap<String, u64>,
    /// The priority, from 0 to 100. Higher priorities are placed first.
    #[schema(maximum = 100)]
    pub priority: u32,
    /// Whether a task of a higher priority may stop its attempts, which then run again. Responses leave it
    /// out if not.
    #[schema(default = false)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub preemptible: bool,
    /// Runs the task on several machines at once. Responses leave it out if it is no gang.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gang: Option<Gang>,
    /// Runs it once on each node that may run it. Responses leave it out otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub each_node: Option<EachNode>,
    /// Which nodes may run the task, and which are preferred. Responses leave it out if any node may.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<NodeSelection>,
    /// How a node is chosen for each element, and what happens if none has enough free resources.
    pub placement: Placement,
    /// How long an element may wait for its first node, or later for absent nodes, in milliseconds;
    /// `null` for no limit.
    pub pending_timeout_ms: Option<u64>,
    /// How long an attempt may take from getting its resources on the node to the start
    /// of its program, in milliseconds; `null` for no limit.
    pub start_timeout_ms: Option<u64>,
    /// How long an attempt may run, in milliseconds; `null` for no limit.
    pub timeout_ms: Option<u64>,
    /// How long an element may take from its submission to its end, including all attempts, in
    /// milliseconds; `null` for no limit.
    pub total_timeout_ms: Option<u64>,
    /// A signal that is sent some time before `timeout_ms` expires; `null` for none.
    pub warn: Option<Warn>,
    /// The time between SIGTERM and SIGKILL, in milliseconds.
    pub grace_ms: u64,
    /// Exit codes other than 0 that count as success.
    pub success_codes: Vec<u8>,
    /// How often and when failed attempts are retried.
    pub retries: Retries,
    /// Repeats the command after this pause until it succeeds or `total_timeout_ms` has passed. Earlier attempts do not
    /// count as failures. Responses leave it out otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub poll_ms: Option<u64>,
    /// How often an attempt may be lost, or fail to start because of a temporary shortage, before
    /// the element ends.
    pub losses_max: u32,
    /// What happens to an element whose attempt is lost with its node.
    pub on_lost: OnLost,
    /// How long an attempt keeps running while its node reaches no leader, up to the maximum of the cluster. By default
    /// that grows with its age, and responses leave it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outlast_ms: Option<u64>,
    /// Whether an attempt with an unknown outcome ends the element as `lost`.
    pub at_most_once: bool,
    /// How the task saves its state, so that it can move to another node. Responses leave it out if it cannot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<Checkpoint>,
    /// The names of the tasks that it waits for. With `[*]` after a name, each element waits for one
    /// element of that array. Responses leave this and the next fields out if they are not set.
    #[schema(example = json!(["fetch", "crunch[*]"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// How the tasks in `needs` must have ended for it to run; `all_success` if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<Rule>,
    /// A condition on parameters and results. If it is false, the task is skipped.
    #[schema(example = "${tasks.count.result} > 0")]
    #[serde(rename = "if", skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Whether the run may succeed although this task fails.
    #[schema(default = false)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_failure: bool,
    /// Runs one element per item: of a list, or of the list from a task in `needs`, written as
    /// `${tasks.list.items}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub each: Option<Each>,
    /// With `each` or `matrix`, how many elements may be placed at the same time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_parallel: Option<u32>,
    /// Makes the task wait for approval: `true`, a question for the approver, or who may approve. Such a task needs no
    /// command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<Approval>,
    /// Whether the task may submit child runs.
    #[schema(default = false)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub children: bool,
}

/// Parses secrets; an error never quotes the value.
fn secrets<'de, D: Deserializer<'de>>(read: D) -> Result<BTreeMap<String, Hidden>, D::Error> {
    let problem = "must be an object with a text for each name";
    BTreeMap::deserialize(read).map_err(|_| serde::de::Error::custom(problem))
}

/// The value of a secret: it is accepted from callers and always shown as `null`.
#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct Hidden(Option<String>);

impl Serialize for Hidden {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_none()
    }
}

impl std::fmt::Debug for Hidden {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Hidden")
    }
}

impl Default for Task {
    fn default() -> Task {
        let usual = Task::from(&TaskSpec::new(Vec::new()));
        Task { resources: Resources::default(), ..usual }
    }
}

impl From<&TaskSpec> for Task {
    fn from(task: &TaskSpec) -> Task {
        let time = |ms: u64| (ms > 0).then_some(ms);
        let graph = &*task.graph;
        let (limits, on_oom) = Limits::new(task.limits.get());
        let (artifacts, optional_artifacts) = task.files.required_and_optional();

        // The arrays and lists that follow from other fields are not written.
        let is_array_derived =
            graph.each.is_some() || task.gang.is_some() || task.each_node.is_some();
        let array = if is_array_derived { None } else { task.array_indices() };
        let (each, max_parallel) = if let Some(each) = &graph.each {
            (Some(Each::Written(dependencies::each_text(&each.task))), each.parallel_max)
        } else if let Some(each_node) = &task.each_node {
            (None, each_node.parallel_max)
        } else {
            (sweep::list(&task.sweep), 0)
        };

        Task {
            name: task.name.clone(),
            command: task.command.clone(),
            env: task.env.iter().cloned().collect(),
            secrets: task.secrets.iter().map(|s| (s.name.clone(), Hidden::default())).collect(),
            named_secrets: (task.named_secrets.iter())
                .map(|(variable, secret)| (variable.clone(), secret.name.clone()))
                .collect(),
            locks: task.locks.iter().map(|(name, amount)| (name.to_owned(), amount)).collect(),
            cwd: text(&task.cwd),
            array: array.map(Array::from),
            matrix: sweep::matrix(&task.sweep),
            fields: task.sweep.fields.clone(),
            paths: task.sweep.paths,
            items: task.items.map(Items::from),
            max_failed: task.max_failed.map(MaxFailed::from),
            runner: task.runner.into(),
            container: task.container.get().map(Container::from),
            process: task.process.get().map(Process::from).filter(|one| *one != Process::default()),
            files: task.files.uploads.iter().map(Upload::from).collect(),
            artifacts: artifacts.to_vec(),
            optional_artifacts: optional_artifacts.to_vec(),
            resources: Resources::new(task.resources, &task.counted),
            limits,
            on_oom,
            priority: task.priority,
            preemptible: task.preemptible,
            gang: task.gang.map(Gang::from),
            each_node: task.each_node.as_deref().map(EachNode::from),
            poll_ms: time(task.poll_ms),
            nodes: task.nodes.get().map(NodeSelection::from),
            placement: task.placement.into(),
            pending_timeout_ms: time(task.pending_timeout_ms),
            start_timeout_ms: time(task.start_timeout_ms),
            timeout_ms: time(task.timeout_ms),
            total_timeout_ms: time(task.total_timeout_ms),
            warn: task.warn.map(Warn::from),
            grace_ms: task.grace_ms,
            success_codes: task.success_codes.clone(),
            retries: Retries::from(&*task.retries),
            losses_max: task.losses_max,
            on_lost: task.on_lost.into(),
            outlast_ms: task.outlast_ms,
            at_most_once: task.at_most_once,
            checkpoint: task.checkpoint.as_deref().map(Checkpoint::from),
            needs: graph.needs.to_vec(),
            rule: (graph.rule != model::Rule::default()).then(|| graph.rule.into()),
            condition: text(&graph.condition),
            allow_failure: graph.allow_failure,
            each,
            max_parallel: (max_parallel > 0).then_some(max_parallel),
            approval: Approval::of(graph),
            children: graph.children,
        }
    }
}

impl Task {
    /// The task specification; what cannot be converted is added to `faults`.
    pub fn into_spec(mut self, at: &str, faults: &mut Vec<Fault>) -> TaskSpec {
        let mut fault = |field: &str, problem: &str| {
            faults.push(Fault { field: format!("{at}.{field}"), problem: problem.to_owned() });
        };

        let each_node = self.each_node.take().map(|each| each.into_spec(self.max_parallel.take()));
        let (sweep, indices) = self.take_sweep(&mut fault);
        let graph = self.take_graph(indices.is_some(), &mut fault).into();
        let limits = self.limits.unwrap_or_default().into_spec(self.on_oom, &mut fault);
        let uploads = self.files.into_iter().map(|upload| upload.into_spec(&mut fault)).collect();
        let files = model::TaskFiles::new(uploads, self.artifacts, self.optional_artifacts);
        let (resources, counted) = self.resources.into_spec(&limits);

        let mut secrets = Vec::new();
        for (name, Hidden(value)) in self.secrets {
            match value {
                Some(value) => secrets.push(model::Secret { name, key: 0, value: value.into() }),
                None => fault("secrets", &format!("`{name}` has no value")),
            }
        }

        let mut spec = TaskSpec {
            name: self.name,
            command: self.command,
            env: self.env.into_iter().collect(),
            secrets,
            named_secrets: (self.named_secrets.into_iter())
                .map(|(variable, name)| (variable, model::SecretRef::new(&name)))
                .collect(),
            locks: self.locks.into_iter().collect(),
            cwd: self.cwd.unwrap_or_default(),
            array: None,
            sweep: sweep.into(),
            items: self.items.and_then(|items| items.into_spec(&mut fault)),
            max_failed: self.max_failed.and_then(|max| max.into_spec(&mut fault)),
            runner: self.runner.into(),
            container: self.container.map(|container| container.into_spec(&mut fault)).into(),
            process: self.process.map(|process| process.into_spec(&mut fault)).into(),
            resources,
            counted,
            files: files.into(),
            limits: limits.into(),
            priority: self.priority,
            preemptible: self.preemptible,
            gang: self.gang.map(Into::into),
            each_node,
            poll_ms: self.poll_ms.unwrap_or_default(),
            nodes: self.nodes.map(|nodes| nodes.into_spec(&mut fault)).into(),
            placement: self.placement.into(),
            has_default_timeout: false,
            pending_timeout_ms: self.pending_timeout_ms.unwrap_or_default(),
            start_timeout_ms: self.start_timeout_ms.unwrap_or_default(),
            timeout_ms: self.timeout_ms.unwrap_or_default(),
            total_timeout_ms: self.total_timeout_ms.unwrap_or_default(),
            warn: self.warn.map(Into::into),
            grace_ms: self.grace_ms,
            success_codes: self.success_codes,
            retries: self.retries.into_spec(&mut fault).into(),
            losses_max: self.losses_max,
            on_lost: self.on_lost.into(),
            outlast_ms: self.outlast_ms,
            at_most_once: self.at_most_once,
            checkpoint: self.checkpoint.map(|checkpoint| Box::new(checkpoint.into())),
            graph,
        };

        if let Some(indices) = indices {
            spec.set_indices(indices);
        }
        spec.fill_gang();
        spec
    }

    fn take_sweep(&mut self, fault: &mut impl FnMut(&str, &str)) -> (Sweep, Option<Indices>) {
        let list = match self.each.take_if(|each| matches!(each, Each::List(_))) {
            Some(Each::List(list)) => Some(list),
            _ => None,
        };
        let has_items = list.is_some() || self.matrix.is_some();
        let sweep =
            sweep::into_spec(self.matrix.take(), list, std::mem::take(&mut self.fields), fault);
        let sweep = Sweep { paths: self.paths, ..sweep };
        let indices = match self.array.take() {
            Some(array) => Some(array.into_spec(fault)),
            None if has_items => {
                sweep.array(self.max_parallel.take().unwrap_or(0)).map(Indices::from)
            }
            None => None,
        };
        (sweep, indices)
    }

    fn take_graph(&mut self, is_array: bool, fault: &mut impl FnMut(&str, &str)) -> TaskGraph {
        let each = match &self.each {
            Some(Each::Written(text)) => {
                Some(dependencies::each(text, self.max_parallel.unwrap_or(0)))
            }
            _ => None,
        };

        match each {
            Some(None) => fault(
                "each",
                "must be the list of a task, such as `${tasks.list.items}`, or one such as `[a, b]`",
            ),
            Some(_) if is_array => {
                fault("array", "cannot be combined with `each`; `max_parallel` limits its elements")
            }
            None if self.max_parallel.is_some() => fault(
                "max_parallel",
                "is for a task with `each` or `each_node`; an array has its limit after `%`",
            ),
            _ => {}
        }
        if self.condition.as_ref().is_some_and(|text| text.trim().is_empty()) {
            fault("if", "is empty");
        }

        TaskGraph {
            needs: std::mem::take(&mut self.needs).into(),
            rule: self.rule.unwrap_or_default().into(),
            condition: self.condition.take().unwrap_or_default(),
            allow_failure: self.allow_failure,
            is_finally: false,
            approvers: self.approval.as_ref().and_then(Approval::approvers),
            approval: self.approval.take().and_then(Approval::into_spec),
            each: each.flatten(),
            children: self.children,
        }
    }
}
