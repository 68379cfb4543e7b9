//! Images: what the modelled daemon finds for an attempt, and that a task never runs with two versions.

use std::collections::BTreeMap;

use model::{Attempt, Fence, PinnedImage, TaskPosition};
use proto::supervisor::{Stage, Staged, ToSupervisor, to_supervisor};
use reactor::worker;

use super::Committed;
use crate::world::World;

/// What the world remembers about images.
#[derive(Default)]
pub(super) struct Images {
    /// The version that a node has last provided for an attempt.
    provided: BTreeMap<(usize, Attempt), String>,
}

impl World {
    /// Provides the image of an attempt as a daemon does. Without one in the assignment, it finds any version.
    pub(in crate::world) fn stage(&mut self, node: usize, life: u64, stage: Stage) {
        let (Some(attempt), Some(container)) = (stage.attempt, stage.container) else { return };
        let attempt = Attempt::from(attempt);
        let Some(pinned) = container.pinned else {
            let id = format!("sha256:{}", self.rng.below(3));
            return self.report_image(node, life, attempt, id);
        };

        if container.awaits_gang {
            return self.report_image(node, life, attempt, pinned.id);
        }
        self.features.images.provided.insert((node, attempt), pinned.id);
        self.release(node, life, attempt);
    }

    /// Lets an attempt start if it has this image. Otherwise the node pulls that, and asks again.
    pub(in crate::world) fn use_image(
        &mut self,
        node: usize,
        life: u64,
        attempt: Attempt,
        id: String,
    ) {
        if self.features.images.provided.get(&(node, attempt)) == Some(&id) {
            return self.release(node, life, attempt);
        }
        self.features.used.images_replaced += 1;
        self.report_image(node, life, attempt, id);
    }

    fn report_image(&mut self, node: usize, life: u64, attempt: Attempt, id: String) {
        if self.daemon(node, life).is_some_and(|daemon| daemon.worker.holds(attempt)) {
            self.features.images.provided.insert((node, attempt), id.clone());
            let found = PinnedImage { id, ..PinnedImage::default() };
            self.worker(node, life, worker::Event::FoundImage(attempt, found));
        }
    }

    fn release(&mut self, node: usize, life: u64, attempt: Attempt) {
        let Some(connection) = self.daemon(node, life).and_then(|daemon| daemon.connection) else {
            return;
        };
        let image_id = self.features.images.provided[&(node, attempt)].clone();
        let staged = Staged { attempt: Some(attempt.into()), image_id, ..Staged::default() };
        let kind = Some(to_supervisor::Kind::Staged(staged));
        self.send_to_supervisor(node, connection, ToSupervisor { kind });
    }

    /// Checks that an attempt may start only with the committed image of its task.
    pub(in crate::world) fn check_image(&mut self, attempt: Attempt, fence: Fence, id: &str) {
        let state = &self.oracle_of(fence).state;
        let Some(run) = state.run(attempt.element.run) else { return };
        // Before the upgrade is complete, an attempt uses what its node has found.
        if self.profile.upgrades {
            return;
        }
        let pinned = run.spec.pinned_image(attempt.element.task).map(|pinned| pinned.id.clone());
        if pinned.as_deref() != Some(id) {
            self.broken(format!("{attempt} gets the image {id}, but its task has {pinned:?}"));
        }
    }

    /// Checks that an entry has changed no image that a task had before.
    pub(super) fn check_pinned_images(&mut self, entry: Committed<'_>) {
        if !self.profile.features.images {
            return;
        }
        let changed = entry.before.runs().iter().find_map(|(id, before)| {
            let after = self.oracle.state.run(id)?;
            let has_changed = |task: &TaskPosition| {
                let [old, new] = [&before.spec, &after.spec].map(|job| job.pinned_image(*task));
                old.is_some_and(|old| new.is_none_or(|new| new.id != old.id))
            };
            Some((id, (0..before.spec.tasks.len() as TaskPosition).find(has_changed)?))
        });
        if let Some((id, task)) = changed {
            self.broken(format!("the image of task {task} of run {id} has changed"));
        }
    }
}
