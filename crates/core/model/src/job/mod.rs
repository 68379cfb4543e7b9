//! Job specifications, as submitted by users, and their validation.
//!
//! [`JobSpec::faults`] is called when a job is submitted, never by the replicated state machine:
//! the rules may change between versions, but a job that was accepted stays accepted.

mod aim;
pub mod alerts;
mod array;
mod capabilities;
mod cgroup;
mod checkpoint;
mod code;
mod container;
mod each_node;
mod expected_file;
mod faults;
mod files;
mod for_placement;
mod gang;
pub mod graph;
pub(crate) mod id;
pub mod image_reference;
mod indices;
mod items;
pub mod launcher;
mod levels;
pub mod limits;
mod locks;
mod namespace;
pub mod narrowing;
pub mod output;
mod pinned_image;
mod placement;
mod process;
mod requirements;
mod retention;
mod retry;
mod secret;
mod shell;
mod signal;
pub mod slurm;
mod source;
pub mod sweep;
mod tally;

use std::sync::Arc;

use crate::controllers::Controllers;
use crate::counted::Counted;
use crate::rare::{Rare, shared_default};
use crate::resources::Resources;
use crate::state::TaskState;

pub use aim::Aim;
pub use array::ArraySpec;
pub use capabilities::Capabilities;
pub use cgroup::{IoLimit, Limits, OnOom};
pub use checkpoint::Checkpoint;
pub use code::PlaceholderInCode;
pub use container::{Container, Pull, Rootfs, Volume};
pub use each_node::EachNode;
pub use expected_file::ExpectedFile;
pub(crate) use faults::Faults;
pub use faults::{Fault, is_name, is_scoped_name, is_simple_name};
pub use files::{TaskFiles, Upload, normal_path};
pub use gang::Gang;
use graph::{JobGraph, TaskGraph};
pub use indices::{IndexList, Indices};
pub use items::{Items, ItemsKind};
pub use locks::parse_lock;
pub use pinned_image::{ImageRole, PinnedImage};
pub use placement::{By, Placement, Policy, WhenFull};
pub use process::{ProcessOptions, RawWord, Ulimit, UlimitResource, parse_umask};
pub use requirements::{Constraint, NodeSelection, Requirements};
pub use retention::{Keep, Retention};
pub use retry::{Conditions, FailureClass, Retries};
pub use secret::{Secret, SecretRef};
pub use shell::{is_shell, other_language_position, script_position};
pub use signal::{SignalTarget, Warn, parse_signal};
pub use source::{Handover, Source};
pub use sweep::Sweep;
pub use tally::{Tally, TooLarge};

/// The label whose value is shown as the title of a run.
pub const TITLE: &str = "title";
/// The label that names the account to which the usage of a run is charged.
pub const ACCOUNT: &str = "account";

/// A job: named tasks that form one run when it is started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobSpec {
    /// The job's namespace; `default` if none was given.
    pub namespace: String,
    /// The owner of the job.
    pub owner: String,
    /// The user its processes run as; empty for the node's own user.
    pub run_as: String,
    /// Who submitted it: `user:NAME`.
    pub actor: String,
    /// The interface it was submitted through: `cli`, `api`, …
    pub origin: String,
    /// Its name; empty for an ad-hoc run.
    pub name: String,
    /// What it is for; may be empty.
    pub description: String,
    /// Labels for finding its runs. Keys are unique.
    pub labels: Vec<(String, String)>,
    /// How long history keeps its runs, if this differs from the namespace or the cluster.
    pub retention: Option<Retention>,
    /// Its tasks; at least one. Those of `finally` come last.
    pub tasks: Vec<TaskSpec>,
    /// Where it comes from, if it was made from a registered job.
    pub source: Option<Box<Source>>,
    /// What applies to its run as a whole.
    pub graph: Rare<JobGraph>,
    /// Who is told when its run ends.
    pub alerts: Vec<alerts::Alert>,
    /// How its submitter was narrowed.
    pub narrowing: Rare<crate::Narrowing>,
    /// What the names of its images stand for in its run, as far as nodes have resolved them.
    pub images: Vec<PinnedImage>,
}

/// A task of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskSpec {
    /// Its name, unique within the job.
    pub name: String,
    /// The program and its arguments. The program is looked up in the task's `PATH`.
    pub command: Vec<String>,
    /// Additional environment variables. Names are unique.
    pub env: Vec<(String, String)>,
    /// Environment variables whose values are secret. Their names are unique and differ from those
    /// in `env`.
    pub secrets: Vec<Secret>,
    /// Environment variables whose values are named secrets of the cluster.
    pub named_secrets: Vec<(String, SecretRef)>,
    /// The working directory, as an absolute path; empty for `/`. If attempts have a directory of
    /// their own, a path that is empty or relative starts there.
    pub cwd: String,
    /// The directory of its attempts.
    pub files: Rare<TaskFiles>,
    /// The indices, if the task is an array.
    pub array: Option<ArraySpec>,
    /// The items that the elements of the array receive in addition to their index.
    pub items: Option<Items>,
    /// Items of its own, the names of their values, and indices with gaps.
    pub sweep: Rare<Sweep>,
    /// How many elements may fail before the remaining ones are terminated.
    pub max_failed: Option<MaxFailed>,
    /// What executes the task.
    pub runner: Runner,
    /// The container that its attempts run in.
    pub container: Rare<Container>,
    /// How its process is started, where this differs from the defaults.
    pub process: Rare<ProcessOptions>,
    /// The resources an element needs while it runs.
    pub resources: Resources,
    /// The counted resources it needs as well.
    pub counted: Counted,
    /// The most that an attempt may use.
    pub limits: Rare<Limits>,
    /// How much of each lock an attempt holds.
    pub locks: Counted,
    /// From 0 to 100; the highest is placed first.
    pub priority: u32,
    /// Whether a task of a higher priority may stop its attempts to get their room.
    pub preemptible: bool,
    /// Whether its elements run all at once.
    pub gang: Option<Gang>,
    /// Whether it has an element for each node that may run it.
    pub each_node: Option<Box<EachNode>>,
    /// Which nodes may run it.
    pub nodes: Rare<NodeSelection>,
    /// How a node is chosen, and what happens if none has room.
    pub placement: Placement,
    /// How long an element may wait for its first node, or later for absent nodes, in milliseconds; 0 means for ever.
    pub pending_timeout_ms: u64,
    /// How long an attempt may take from the allocation of its resources to the start of its
    /// program, in milliseconds; 0 means for ever.
    pub start_timeout_ms: u64,
    /// How long an attempt may run, in milliseconds; 0 means for ever.
    pub timeout_ms: u64,
    /// Whether it was submitted without a timeout, and got one from the quota of its owner.
    pub has_default_timeout: bool,
    /// How long an element may take from submission to its end, including all attempts and waiting,
    /// in milliseconds; 0 means for ever.
    pub total_timeout_ms: u64,
    /// A signal to send before `timeout_ms` expires.
    pub warn: Option<Warn>,
    /// The time between SIGTERM and SIGKILL, in milliseconds.
    pub grace_ms: u64,
    /// Exit codes other than 0 that count as success.
    pub success_codes: Vec<u8>,
    /// When failed attempts are retried.
    pub retries: Rare<Retries>,
    /// The pause after an attempt that does not succeed, in milliseconds, if that is no failure; otherwise 0.
    pub poll_ms: u64,
    /// How often an attempt may be lost, or refused because of a temporary shortage, before the
    /// element ends. Such attempts do not count against `retries`.
    pub losses_max: u32,
    /// What happens to an element whose attempt is lost with its node or supervisor.
    pub on_lost: OnLost,
    /// The outage that its attempts outlast, in milliseconds; `None` if that depends on their age.
    pub outlast_ms: Option<u64>,
    /// Whether an attempt with an unknown outcome ends the element as `lost`, regardless of
    /// `on_lost`.
    pub at_most_once: bool,
    /// How it saves its state, if it can.
    pub checkpoint: Option<Box<Checkpoint>>,
    /// How it depends on other tasks.
    pub graph: Rare<TaskGraph>,
}

shared_default!(ProcessOptions);
shared_default!(NodeSelection);
shared_default!(Retries);

/// What executes a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Runner {
    /// A process.
    #[default]
    Process,
    /// Nothing: an attempt is allocated its resources and succeeds at once. Used for benchmarks.
    Noop,
}

/// How many elements of a task may fail. One more failure terminates the remaining elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxFailed {
    /// An absolute number.
    Count(u32),
    /// A percentage of all elements, rounded down.
    Percent(u32),
}

impl JobSpec {
    /// Whether it has tasks, and each of them has elements. The state machine relies on that.
    pub fn has_elements(&self) -> bool {
        let has_any = |task: &TaskSpec| task.array.is_none_or(|a| a.step > 0 && a.first <= a.last);
        let has_members =
            |task: &TaskSpec| task.gang.is_none_or(|gang| gang.size == task.indices().count());
        !self.tasks.is_empty() && self.tasks.iter().all(|task| has_any(task) && has_members(task))
    }

    /// Whether any of its tasks needs an uploaded list, file or tree.
    pub fn has_uploads(&self) -> bool {
        self.tasks
            .iter()
            .any(|task| task.uploads().next().is_some() || !task.files.uploads.is_empty())
    }

    /// Gives each task a directory if any names uploads or artifacts, so that all can pass files on.
    pub fn give_directories(&mut self) {
        if self.tasks.iter().any(|task| task.files.has_directory || task.files.names_any()) {
            for task in &mut self.tasks {
                task.files.has_directory = true;
            }
        }
    }

    /// The number of tasks before those of `finally`.
    pub fn main_tasks(&self) -> usize {
        self.tasks.partition_point(|task| !task.graph.is_finally)
    }

    /// The path of a task in a job file: `tasks[2]` or `finally[0]`.
    pub fn task_field(&self, position: usize) -> String {
        task_field(position, self.main_tasks())
    }

    /// Whether it uses anything of graphs, or has more tasks than a job could have without them.
    pub fn is_graph(&self) -> bool {
        self.graph.get().is_some()
            || self.tasks.len() > 1_000
            || self.tasks.iter().any(|task| task.graph.get().is_some())
    }
}

fn task_field(position: usize, main_tasks: usize) -> String {
    match position.checked_sub(main_tasks) {
        None => format!("tasks[{position}]"),
        Some(position) => format!("finally[{position}]"),
    }
}

impl MaxFailed {
    /// The number of failures allowed for a task with `elements` elements.
    pub fn of(self, elements: u32) -> u64 {
        match self {
            MaxFailed::Count(count) => count.into(),
            MaxFailed::Percent(percent) => u64::from(elements) * u64::from(percent) / 100,
        }
    }

    /// Parses `10` or `5%`.
    pub fn parse(text: &str) -> Result<MaxFailed, crate::text::InvalidAmount> {
        let fault = || crate::text::InvalidAmount {
            text: text.to_owned(),
            expected: "a number of elements such as `10`, or a share such as `5%`",
        };
        let number = |text: &str| text.parse().map_err(|_| fault());
        match text.strip_suffix('%') {
            Some(percent) => match number(percent)? {
                percent @ 0..=100 => Ok(MaxFailed::Percent(percent)),
                _ => Err(fault()),
            },
            None => Ok(MaxFailed::Count(number(text)?)),
        }
    }
}

/// What happens to an element whose attempt is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnLost {
    /// It is queued again, at most [`TaskSpec::losses_max`] times.
    #[default]
    Requeue,
    /// It ends as `lost`.
    Fail,
    /// It stays assigned to its node. Nothing replaces it until the node reports again or an operator
    /// intervenes.
    Wait,
}

impl TaskSpec {
    /// The default of `losses_max`.
    pub const LOSSES_MAX_DEFAULT: u32 = 5;
    /// The default of `grace_ms`.
    pub const GRACE_MS_DEFAULT: u64 = 30_000;
    /// The default of `priority`.
    pub const PRIORITY_DEFAULT: u32 = 50;

    /// Creates a task named `main` with this command and defaults for everything else.
    pub fn new(command: Vec<String>) -> TaskSpec {
        TaskSpec {
            name: "main".to_owned(),
            command,
            env: Vec::new(),
            secrets: Vec::new(),
            named_secrets: Vec::new(),
            cwd: String::new(),
            files: Rare::default(),
            array: None,
            items: None,
            sweep: Rare::default(),
            max_failed: None,
            runner: Runner::Process,
            container: Rare::default(),
            process: Rare::default(),
            resources: Resources { cpu_milli: 1000, memory_bytes: 0 },
            counted: Counted::default(),
            limits: Rare::default(),
            locks: Counted::default(),
            priority: Self::PRIORITY_DEFAULT,
            preemptible: false,
            gang: None,
            each_node: None,
            poll_ms: 0,
            nodes: Rare::default(),
            placement: Placement::default(),
            pending_timeout_ms: 0,
            start_timeout_ms: 0,
            timeout_ms: 0,
            has_default_timeout: false,
            total_timeout_ms: 0,
            warn: None,
            grace_ms: Self::GRACE_MS_DEFAULT,
            success_codes: Vec::new(),
            retries: Rare::default(),
            losses_max: Self::LOSSES_MAX_DEFAULT,
            on_lost: OnLost::default(),
            outlast_ms: None,
            at_most_once: false,
            checkpoint: None,
            graph: Rare::default(),
        }
    }

    /// Whether it has the variables of its submitter in one secret, and is no job of Slurm's commands.
    pub fn has_sealed_variables(&self) -> bool {
        self.process.slurm.is_none()
            && self.secrets.iter().any(|secret| secret.name == slurm::ENVIRONMENT)
    }

    /// Whether its attempts have a directory or a container of their own.
    pub fn has_own_files(&self) -> bool {
        self.files.has_directory || self.container.get().is_some()
    }

    /// Whether an attempt needs an image, or more files than those of its own element. Only short attempts wait on a
    /// node, so those are few bytes.
    fn needs_common_files(&self) -> bool {
        let files = &self.files;
        !self.container.image.is_empty()
            || files.has_directory && !self.graph.needs.is_empty()
            || files.uploads.iter().any(|upload| !self.is_per_element(upload))
    }

    /// Whether the main process of its attempts is a shim, and not its command.
    pub fn has_shim(&self) -> bool {
        self.container.get().is_some() || self.checkpoint.as_ref().is_some_and(|own| own.criu)
    }

    /// Whether each of its attempts gets a token.
    pub fn has_token(&self) -> bool {
        self.graph.children || self.gang.is_some() || self.process.slurm.is_some()
    }

    /// The uploaded lists and files that it needs.
    pub fn uploads(&self) -> impl Iterator<Item = Items> + use<> {
        let stdin = self.process.stdin;
        let stdin = stdin.map(|blob_sha256| Items { blob_sha256, kind: ItemsKind::File });
        self.items.into_iter().chain(stdin)
    }

    /// What it requires of its node apart from free CPUs and memory; `None` for nothing, as
    /// for most tasks.
    pub fn requirements(&self) -> Option<Arc<Requirements>> {
        let mut nodes = NodeSelection::clone(&self.nodes);
        nodes.constraints.extend(Constraint::implied(&self.container, &self.checkpoint));
        let requirements = Requirements {
            nodes,
            counted: self.counted.clone(),
            locks: self.locks.clone(),
            level: self.level(),
            has_files: self.process.stdin.is_some()
                || self.needs_common_files()
                || self.checkpoint.is_some(),
            has_own_files: self.has_own_files(),
            enforced: if self.limits.is_required {
                self.limits.controllers()
            } else {
                Controllers::default()
            },
            is_enforced_by_engine: self.limits.is_required && !self.container.image.is_empty(),
        };
        (requirements != Requirements::default()).then(|| Arc::new(requirements))
    }

    /// What an element reserves whose limit of memory was raised to `raised_bytes`; 0 if it was not.
    pub fn resources_at(&self, raised_bytes: u64) -> Resources {
        let reserved = self.resources.memory_bytes;
        let limit = self.limits.memory_bytes;
        if raised_bytes == 0 || limit == 0 {
            return self.resources;
        }
        let grown = u128::from(reserved) * u128::from(raised_bytes.max(limit)) / u128::from(limit);
        Resources { memory_bytes: grown.try_into().unwrap_or(u64::MAX), ..self.resources }
    }

    /// The state in which its elements end instead of `state`: a `finally` task that cannot start
    /// has failed.
    pub fn final_state(&self, state: TaskState) -> TaskState {
        if self.graph.is_finally && state == TaskState::Dead { TaskState::Failed } else { state }
    }

    /// Whether it has nothing to run, and succeeds when it is approved.
    pub fn is_gate(&self) -> bool {
        self.graph.approval.is_some()
            && self.command.is_empty()
            && self.runner == Runner::Process
            && self.container.get().is_none()
    }

    /// How long it may wait for its approval, in milliseconds, and the state in which it then ends.
    /// The limits of an attempt only count for a gate, which has nothing else that they could limit.
    pub fn approval_limit(&self) -> Option<(u64, TaskState)> {
        self.graph.approval.as_ref()?;
        let of_gate = |ms| if self.is_gate() { ms } else { 0 };
        let limits = [
            (of_gate(self.timeout_ms), TaskState::TimedOut),
            (of_gate(self.start_timeout_ms), TaskState::TimedOut),
            (self.total_timeout_ms, TaskState::TimedOut),
            (self.pending_timeout_ms, TaskState::Dead),
        ];
        limits.into_iter().filter(|(ms, _)| *ms > 0).min_by_key(|(ms, _)| *ms)
    }
}
