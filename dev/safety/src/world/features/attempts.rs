//! The GPUs and checkpoints of attempts, as their supervisors see them.

use std::collections::BTreeMap;

use model::{
    Artifacts, Attempt, Element, Fence, JobSpec, Resources, RunId, StopCause, TaskSpec, TaskState,
    gpus,
};
use proto::supervisor::Start;
use state_machine::AttemptEnded;

use crate::world::World;

/// What a supervisor was told about an attempt.
#[derive(Clone)]
pub(super) struct Told {
    devices: Vec<u64>,
    gpu_milli: u64,
    checkpoint: Option<Artifacts>,
}

impl World {
    pub(in crate::world) fn note_told(&mut self, start: &Start) {
        if !self.profile.features.gpus && !self.profile.features.checkpoints {
            return;
        }
        let Some(task) = &start.spec else { return };
        // Not the task in the message, which is changed for a member that only holds room.
        let run = &self.oracle_of(Fence(start.fence)).runs[&RunId(start.run)];
        let spec = &run.spec.tasks[start.task as usize];
        let ids = start.env.iter().filter(|variable| variable.name == "WINDLASS_GPU");
        let from = task.checkpoint.clone().and_then(|checkpoint| checkpoint.from);
        let mut told = Told {
            devices: ids.flat_map(|ids| ids.value.split(',')).flat_map(str::parse::<u64>).collect(),
            gpu_milli: spec.counted.get(gpus::NAME),
            checkpoint: from.and_then(|from| from.try_into().ok()),
        };
        if spec.takes_idle_gpus() && told.gpu_milli.is_multiple_of(gpus::WHOLE) {
            told.gpu_milli = told.gpu_milli.max(told.devices.len() as u64 * gpus::WHOLE);
        }

        for item in &start.items {
            let element = Element { run: RunId(start.run), task: start.task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            self.features.told.insert((attempt, Fence(start.fence)), told.clone());
        }
    }

    /// The last checkpoint that an earlier attempt of the same element has committed.
    fn last_checkpoint(&self, attempt: Attempt, fence: Fence) -> Option<Artifacts> {
        let earlier =
            self.oracle_of(fence).outcomes.range(Attempt { number: 0, ..attempt }..attempt);
        earlier.rev().find_map(|(_, end)| end.results.checkpoint.as_deref().copied())
    }

    /// Whether an end only names the checkpoint from which a rerun would continue, and has stored none.
    pub(in crate::world) fn passes_on_checkpoint(&self, ended: &AttemptEnded) -> bool {
        let named = ended.outcome.results.checkpoint.as_deref().copied();
        ended.state.is_some_and(TaskState::is_unsuccessful)
            && ended.outcome.stopped != Some(StopCause::Checkpoint)
            && named == self.last_checkpoint(ended.attempt, ended.fence)
    }

    /// Checks that an attempt starts from the last committed checkpoint of its element. Returns the
    /// work that is done already, in microseconds, which the model stores as the checkpoint's size.
    pub(in crate::world) fn resume(&mut self, attempt: Attempt, fence: Fence) -> u64 {
        let Some(told) = self.features.told.get(&(attempt, fence)) else { return 0 };
        let from = told.checkpoint;
        let last = self.last_checkpoint(attempt, fence);
        if from != last {
            self.broken(format!("{attempt} starts from {from:?} instead of {last:?}"));
        }

        self.features.used.resumed += u64::from(from.is_some());
        from.map_or(0, |checkpoint| checkpoint.bytes)
    }

    /// Checks that each process has its GPUs, and that no device is given out more than once.
    pub(in crate::world) fn check_gpus(&mut self) {
        let mut in_use: BTreeMap<(usize, u64), u64> = BTreeMap::new();
        let mut broken = None;
        for process in self.processes.live() {
            let Some(told) = self.features.told.get(&(process.attempt, process.fence)) else {
                continue;
            };
            if told.devices.len() as u64 != told.gpu_milli.div_ceil(gpus::WHOLE) {
                let (attempt, Told { devices, gpu_milli, .. }) = (process.attempt, told);
                broken = Some(format!("{attempt} has the GPUs {devices:?} for {gpu_milli} milli"));
            }
            for device in &told.devices {
                let milli = in_use.entry((process.node, *device)).or_default();
                self.features.used.shared_gpus += u64::from(*milli > 0);
                *milli += told.gpu_milli.min(gpus::WHOLE);
                if *milli > gpus::WHOLE || *device > self.nodes[process.node].gpus {
                    broken =
                        Some(format!("GPU {device} of node {} is overcommitted", process.node));
                }
            }
        }
        if let Some(what) = broken {
            self.broken(what);
        }
    }

    /// The runs with a queued task for which the permanent nodes or the quota have too few GPUs.
    pub(in crate::world) fn runs_without_gpus(&self) -> Vec<RunId> {
        if !self.profile.features.gpus {
            return Vec::new();
        }
        let is_stuck = |run: &state_machine::Run| {
            let mut tasks = run.tasks.iter().zip(&run.spec.tasks);
            tasks.any(|(task, spec)| !task.queued.is_empty() && self.lacks_gpus(&run.spec, spec))
        };
        self.oracle.state.runs().iter().filter(|(_, run)| is_stuck(run)).map(|(id, _)| id).collect()
    }

    fn lacks_gpus(&self, job: &JobSpec, task: &TaskSpec) -> bool {
        let milli = task.counted.get(gpus::NAME);
        if milli == 0 {
            return false;
        }

        let per_node_max = task.gang.map_or(1, |gang| gang.per_node_max());
        let seats = self.originals().map(|node| {
            let count = node.gpus;
            let on_gpus = match gpus::WHOLE / milli {
                0 => count * gpus::WHOLE / milli,
                per_device => count * per_device,
            };
            let limit = task.placement.limit(node.capacity);
            let fits =
                |count: &u64| limit.has_room(Resources::default(), task.resources.times(*count));
            (1..=on_gpus.min(per_node_max)).filter(fits).count() as u64
        });
        seats.sum::<u64>() < task.at_once() || self.gpu_quota(&job.owner) < milli * task.at_once()
    }

    /// The thousandths of GPUs that an owner may hold.
    pub(super) fn gpu_quota(&self, owner: &str) -> u64 {
        let quota = self.oracle.state.sharing().quota(owner);
        quota.and_then(|quota| quota.counted.get(gpus::NAME).copied()).unwrap_or(u64::MAX)
    }
}
