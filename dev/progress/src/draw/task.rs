//! Draws the main task of a job, with given features.

use model::job::graph::Each;
use model::job::{Conditions, FailureClass};
use model::{
    ArraySpec, By, Checkpoint, Constraint, Container, EachNode, Gang, Limits, MaxFailed,
    NodeSelection, OnLost, OnOom, Placement, Policy, ProcessOptions, Rare, Resources, Retries,
    Rule, Runner, TaskFiles, TaskGraph, TaskSpec, WhenFull, gpus,
};

use super::features::JobFeature as F;
use super::{GIB, LICENCE, LOCK, SECOND, SHARED_DIRECTORY, counted};
use crate::random::Random;
use crate::work::{Lasts, Programs, Work};

/// The name of the task that the main task of a graph needs.
pub(super) const FIRST: &str = "first";

/// The features of one job, and the source of its values.
#[derive(Clone, Copy)]
pub(super) struct Draw<'a> {
    pub(super) random: &'a Random,
    pub(super) features: &'a [F],
}

impl Draw<'_> {
    pub(super) fn has(self, feature: F) -> bool {
        self.features.contains(&feature)
    }

    /// One of the values if the job has the feature, and otherwise the default of their type.
    pub(super) fn with<T: Clone + Default>(self, feature: F, values: &[T]) -> T {
        if self.has(feature) { self.random.pick(values) } else { T::default() }
    }

    pub(super) fn task(self, programs: &mut Programs, lasts: Lasts, priority: u32) -> TaskSpec {
        let random = self.random;
        let (cpus, timeouts_s): (&[u64], _) = match lasts {
            Lasts::Between(_, most_s) => {
                (&[1, 1, 1, 2, 2, 3, 4, 4, 8], [most_s.div_ceil(2), most_s + 1, most_s + 1, 3_600])
            }
            Lasts::ForEver | Lasts::UntilEnded(_) => (&[1], [30, 60, 60, 48 * 3_600]),
        };
        let gang = self.gang();
        let cpus = random.pick(cpus).min(if gang.is_some() { 4 } else { 8 });
        let memory_gib = self.with(F::Memory, &[1, 2, 3, 4]).max(self.has(F::MoreMemory).into());
        let gpu_milli = self.with(F::Gpus, &[1_000, 2_000]) + self.with(F::GpuShare, &[300, 500]);
        let total_timeout_s = self.with(F::TotalTimeout, &[10, 40]).max(self.with(F::Poll, &[60]));

        TaskSpec {
            name: "main".to_owned(),
            command: programs.add(self.work(lasts)),
            resources: Resources { cpu_milli: cpus * 1_000, memory_bytes: memory_gib * GIB },
            counted: counted(&[(gpus::NAME, gpu_milli), (LICENCE, self.with(F::Licence, &[1, 2]))]),
            locks: counted(&[(LOCK, self.with(F::Lock, &[1, 1, 2]))]),
            limits: self.limits(memory_gib * GIB).into(),
            priority,
            preemptible: self.has(F::Preemptible),
            array: self.array().or(gang.map(|gang| gang.array())),
            gang,
            each_node: self.each_node().map(Box::new),
            max_failed: self
                .with(F::MaxFailed, &[Some(MaxFailed::Count(0)), Some(MaxFailed::Percent(50))]),
            nodes: self.nodes().into(),
            placement: self.placement(),
            timeout_ms: self.with(F::Timeout, &timeouts_s).max(self.with(F::Reboots, &[30]))
                * SECOND,
            pending_timeout_ms: self.with(F::PendingTimeout, &[3, 30]) * SECOND,
            total_timeout_ms: total_timeout_s * SECOND,
            start_timeout_ms: self.with(F::SlowStart, &[0, 5]) * SECOND,
            grace_ms: random.pick(&[SECOND, TaskSpec::GRACE_MS_DEFAULT]),
            retries: self.retries().into(),
            poll_ms: self.with(F::Poll, &[1, 5]) * SECOND,
            success_codes: self.with(F::Fails, &[vec![], vec![], vec![], vec![1]]),
            losses_max: random.pick(&[1, TaskSpec::LOSSES_MAX_DEFAULT]),
            on_lost: self.with(F::OnLost, &[OnLost::Fail, OnLost::Wait]),
            at_most_once: self.has(F::AtMostOnce),
            checkpoint: self.checkpoint().map(Box::new),
            graph: self.graph().into(),
            process: self.process().into(),
            container: self.container().into(),
            files: self.files().into(),
            cwd: self.with(F::SharedDirectory, &[SHARED_DIRECTORY]).to_owned(),
            // The state machine sets it under a quota of time.
            has_default_timeout: false,
            // Exempt: it belongs to leases, and `safety` draws it.
            outlast_ms: None,
            // Exempt: only the process sees it.
            env: Vec::new(),
            // Exempt: these give values to the elements of `array`, which decides how many there are.
            items: None,
            sweep: Rare::default(),
            // Exempt: decisions see these only as a capability of the node, like `process.port`.
            secrets: Vec::new(),
            named_secrets: Vec::new(),
            runner: Runner::Process,
            warn: None,
        }
    }

    fn work(self, lasts: Lasts) -> Work {
        let repeats = self.with(F::Retries, &[0, 1, 2]) + self.with(F::Poll, &[1, 3]);
        Work {
            lasts,
            starts_slowly: self.has(F::SlowStart),
            memory_bytes: self.with(F::MoreMemory, &[2, 4, 8]) * GIB,
            failures: if self.has(F::Fails) { u32::MAX } else { repeats },
            has_bad_node: self.has(F::BadNode),
            is_stream: false,
        }
    }

    fn is_on_each_node(self) -> bool {
        self.has(F::EachNode) || self.has(F::Reboots)
    }

    fn parallel_max(self) -> u32 {
        self.with(F::Parallel, &[1, 1, 2])
    }

    fn array(self) -> Option<ArraySpec> {
        let needs_elements = self.has(F::Parallel) || self.has(F::ElementWise);
        let has_elements = self.is_on_each_node() || self.has(F::FanOut);
        (self.has(F::Array) || (needs_elements && !has_elements)).then(|| {
            let first = self.random.pick(&[0, 5]);
            let step = self.random.pick(&[1, 2]);
            let last = first + step * self.random.within(1, 5) as u32;
            ArraySpec { first, last, step, parallel_max: self.parallel_max() }
        })
    }

    fn gang(self) -> Option<Gang> {
        self.has(F::Gang).then(|| Gang {
            size: self.random.pick(&[2, 3]),
            share_nodes: self.random.chance(500),
            first_only: self.has(F::Terminal),
        })
    }

    fn each_node(self) -> Option<EachNode> {
        self.is_on_each_node().then(|| EachNode {
            wait_ms: self.random.pick(&[5, 100]) * SECOND,
            allow_absent: self.random.chance(300),
            repeat_lost: !self.has(F::Reboots) && self.random.chance(300),
            reboots: self.has(F::Reboots),
            parallel_max: self.parallel_max(),
        })
    }

    fn limits(self, memory_bytes: u64) -> Limits {
        let on_oom = OnOom { factor_milli: 2_000, max_bytes: 64 * GIB };
        Limits {
            memory_bytes: self.with(F::MoreMemory, &[memory_bytes]),
            on_oom: self.has(F::MoreMemory).then_some(on_oom),
            pids: self.with(F::RequiredLimits, &[100]),
            is_required: self.has(F::RequiredLimits),
            // Exempt: decisions only ask whether the node enforces them, as for `pids`.
            cpu_milli: 0,
            io: Vec::new(),
        }
    }

    fn nodes(self) -> NodeSelection {
        let conditions = ["kind=a", "kind!=a", "pool", "!pool"]
            .map(|text| vec![Constraint::parse(text).expect("it is a constraint")]);
        let mut names: &[&str] = self.with(F::NamedNodes, &[&["n1"][..], &["n2"], &["n1", "n3"]]);
        if self.has(F::AllowDrained) && names.is_empty() {
            names = &["n1", "n2"];
        }
        NodeSelection {
            constraints: self.with(F::Constraint, &conditions),
            prefer: self.with(F::Prefer, &conditions),
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            allow_drained: self.has(F::AllowDrained),
        }
    }

    fn placement(self) -> Placement {
        let is_spread = self.has(F::Headroom) || self.has(F::MeasuredLoad);
        Placement {
            policy: if is_spread {
                Policy::Spread
            } else {
                self.with(F::Policy, &Policy::ALL[1..])
            },
            headroom_percent: self.with(F::Headroom, &[25, 50]),
            when_full: self.with(F::FailWhenFull, &[WhenFull::Fail]),
            by: self.with(F::MeasuredLoad, &[By::Measured]),
            count_disk: is_spread && self.random.chance(300),
        }
    }

    fn retries(self) -> Option<Retries> {
        let only = |reasons| Conditions { codes: Vec::new(), signals: Vec::new(), reasons };
        self.has(F::Retries).then(|| Retries {
            attempts: self.random.pick(&[1, 3]),
            base_ms: self.random.pick(&[0, 1, 4]) * SECOND,
            factor_milli: self.random.pick(&[1_000, 2_000]),
            max_ms: 8 * SECOND,
            jitter_percent: self.random.pick(&[0, 25]),
            on: only(self.random.pick(&[vec![], vec![FailureClass::Exit]])),
            not_on: only(self.random.pick(&[vec![], vec![FailureClass::Timeout]])),
        })
    }

    fn checkpoint(self) -> Option<Checkpoint> {
        self.has(F::Checkpoint).then(|| Checkpoint {
            every_ms: self.random.pick(&[0, 4 * SECOND]),
            // Exempt: only the supervisor reads it.
            signal: 10,
            // Exempt: decisions see it only as a constraint, like an image.
            criu: false,
        })
    }

    fn graph(self) -> TaskGraph {
        let has_first = self.has(F::Graph) || self.has(F::FanOut);
        let each = || Each { task: FIRST.to_owned(), parallel_max: self.parallel_max() };
        let conditions = ["", "", "${tasks.first.state} == 'succeeded'"];
        TaskGraph {
            needs: Vec::from_iter(has_first.then_some(FIRST)).into(),
            rule: self.with(F::Graph, &[Rule::AllSuccess, Rule::AllDone, Rule::AnySuccess]),
            condition: self.with(F::Graph, &conditions).to_owned(),
            allow_failure: self.with(F::Graph, &[false, true]),
            approval: self.has(F::Approval).then(Box::default),
            each: self.has(F::FanOut).then(each).map(Box::new),
            children: self.has(F::Parent),
            // Another task of the job has this.
            is_finally: false,
            // Exempt: the API checks them before it commits an approval.
            approvers: None,
        }
    }

    fn process(self) -> ProcessOptions {
        ProcessOptions {
            terminal: self.has(F::Terminal),
            port: self.has(F::Port),
            // Exempt: decisions treat it like a directory.
            stdin: None,
            // Exempt: decisions see at most a failed start.
            expected_files: Vec::new(),
            // Exempt: decisions see these at most as a capability and a level, like `port`, or as a path, like `cwd`.
            merge_output: false,
            wait_for_background: false,
            umask: None,
            nice: None,
            ulimits: Vec::new(),
            replace: String::new(),
            raw_words: Vec::new(),
            output: Default::default(),
            // `Jobs::exclusive_series` sets it.
            slurm: None,
        }
    }

    fn container(self) -> Container {
        Container {
            image: self.with(F::Image, &["debian"]).to_owned(),
            // Exempt: decisions see these at most as a capability, like `image`, or as a path, like `cwd`.
            rootfs: String::new(),
            pull: Default::default(),
            registry_secret: None,
            volumes: Vec::new(),
            network: String::new(),
            user: String::new(),
            no_init: false,
            entrypoint: Default::default(),
        }
    }

    fn files(self) -> TaskFiles {
        TaskFiles {
            has_directory: self.has(F::Directory),
            // Exempt: the node fills and empties the directory, after the placement.
            uploads: Vec::new(),
            artifacts: Vec::new(),
            optional_count: 0,
        }
    }
}
