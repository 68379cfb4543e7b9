//! Features that any kind of world may have, in any combination: what is drawn for them, and their
//! invariants.

mod attempts;
mod checks;
mod health;
mod images;
mod pools;
mod verbs;

use std::collections::BTreeMap;

use model::job::slurm::SlurmJob;
use model::{Attempt, Checkpoint, Counted, Fence, JobSpec, Rare, gpus};

pub(super) use checks::Committed;

use super::World;
use super::event::FeatureEvent;
use super::task::Behaviour;

/// What the world remembers for these features.
#[derive(Default)]
pub(super) struct Features {
    /// What the supervisor was told about each attempt with GPUs or checkpoints.
    told: BTreeMap<(Attempt, Fence), attempts::Told>,
    health: health::Health,
    images: images::Images,
    provider: pools::Provider,
    pub(super) used: crate::Used,
}

/// This many thousandths of a GPU.
pub(super) fn gpu_milli(amount: u64) -> Counted {
    (amount > 0).then(|| (gpus::NAME.to_owned(), amount)).into_iter().collect()
}

impl World {
    pub(super) fn feature_event(&mut self, event: FeatureEvent) {
        match event {
            FeatureEvent::Recovers { node } => self.recover_health(node),
            FeatureEvent::StillHangs { node, looks_left } => {
                self.watch_supervisor(node, looks_left)
            }
            FeatureEvent::HasRoom { node } => self.report_crowding(node, None),
            FeatureEvent::Scales => self.scale(),
        }
    }

    /// Lets some tasks of a job use the features of this world.
    pub(super) fn add_features(&mut self, job: &mut JobSpec) {
        let has = self.profile.features;
        let is_graph = job.is_graph();
        let rng = &mut self.rng;
        if has.verbs && rng.chance(50) {
            job.graph.starts_held = true;
        }

        for task in job.tasks.iter_mut().filter(|task| !task.graph.is_finally) {
            if has.gpus && rng.chance(400) {
                task.counted = gpu_milli([250, 600, 1000, 2000][rng.below(4) as usize]);
            }
            if has.verbs && is_graph && rng.chance(200) {
                task.graph.approval = Some("go on?".into());
            }
            if task.gang.is_some() {
                continue;
            }

            if has.checkpoints && rng.chance(500) {
                let is_periodic = Behaviour::of(task).runs_us.is_some() && rng.chance(600);
                let every_ms = if is_periodic { rng.within(1_000, 2_000) } else { 0 };
                // With CRIU, only the real supervisor acts differently.
                task.checkpoint = Some(Box::new(Checkpoint { signal: 10, criu: false, every_ms }));
            }
            if has.children && rng.chance(500) {
                task.graph.children = true;
            }
            // The other invariants count deadlines from the submission, which is wrong in a graph.
            if has.polls && !is_graph && !task.at_most_once && rng.chance(300) {
                task.poll_ms = rng.within(100, 2_000);
                task.total_timeout_ms = task.poll_ms * rng.within(2, 12);
                task.retries = Rare::default();
            }
        }

        // The machines of the pool have no engine.
        if has.images && !has.pools {
            let mut rng = self.rng.fork();
            for task in &mut job.tasks {
                let name = ["", "tool", "tool:latest", "other"][rng.below(4) as usize];
                name.clone_into(&mut task.container.image);
            }
        }

        if has.gpus
            && !self.profile.processors
            && let [task] = &mut job.tasks[..]
            && !task.graph.children
            && self.rng.fork().chance(200)
        {
            task.process.slurm = Some(SlurmJob { exclusive: true, ..SlurmJob::default() });
        }
    }
}
