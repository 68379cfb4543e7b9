//! Asks the leader which image an attempt uses, until it answers, and reports the images that the node cannot get.

use model::{Attempt, FaultKind, NodeFault, PinnedImage, UnfitFor};
use proto::job::ImagePull;
use proto::session::{FoundImage, UseImage};

use super::{Effect, Now, Worker, to_control};

impl Worker {
    /// Whether the supervisor holds this attempt: waiting, running, or ended but not forgotten.
    pub fn holds(&self, attempt: Attempt) -> bool {
        self.held.contains(&attempt)
    }

    /// Notes the pulls of the node. Those that keep work away are faults.
    pub(super) fn set_pulls(&mut self, now: Now, pulls: Vec<ImagePull>) {
        let failing = pulls.iter().filter_map(|pull| {
            let unfit_for = UnfitFor::parse(&pull.unfit_for)?;
            Some(NodeFault::new(FaultKind::PullFails, &pull.progress).keeping_away(unfit_for))
        });
        let others = self.own_faults.reports().filter(|fault| fault.kind != FaultKind::PullFails);
        let faults: Vec<NodeFault> = others.cloned().chain(failing).collect();
        self.own_faults.update(faults, now.unix_ms);
        self.pulls = pulls;
    }

    pub(super) fn found_image(
        &mut self,
        attempt: Attempt,
        found: PinnedImage,
        effects: &mut Vec<Effect>,
    ) {
        self.found_images.insert(attempt, found);
        if self.is_registered() {
            self.ask_for_image(attempt, effects);
        }
    }

    /// Repeats all questions after a registration, since they or their answers may have been lost.
    pub(super) fn ask_for_images_again(&mut self, effects: &mut Vec<Effect>) {
        self.found_images.retain(|attempt, _| self.held.contains(attempt));
        for attempt in Vec::from_iter(self.found_images.keys().copied()) {
            self.ask_for_image(attempt, effects);
        }
    }

    fn ask_for_image(&mut self, attempt: Attempt, effects: &mut Vec<Effect>) {
        // A leader of the previous release would never answer.
        if !self.leader_pins_images {
            return self
                .use_image(UseImage { attempt: Some(attempt.into()), pinned: None }, effects);
        }
        let Some(PinnedImage { id, digest, .. }) = self.found_images.get(&attempt).cloned() else {
            return;
        };
        let found = FoundImage { attempt: Some(attempt.into()), id, digest };
        effects.push(to_control(to_control::Kind::FoundImage(found)));
    }

    pub(super) fn use_image(&mut self, answer: UseImage, effects: &mut Vec<Effect>) {
        let Some(attempt) = answer.attempt.map(Attempt::from) else { return };
        let Some(found) = self.found_images.remove(&attempt) else { return };
        let image = answer.pinned.map_or(found, PinnedImage::from);
        effects.push(Effect::UseImage { attempt, image });
    }
}
