//! Tells a node which image an attempt uses, and holds a gang back until all its members have that image.
//!
//! Nothing here has to survive: a node asks again after each registration, and a member that has been told starts.

use std::collections::BTreeSet;

use model::{Attempt, Element, PinnedImage};
use proto::record::{PinImage, command::Kind};
use proto::session::{FoundImage, UseImage, to_worker};
use state_machine::{Run, State};

use super::messages::{pinned_for_node, send};
use super::{Context, Sessions};
use crate::control::batch::Origin;
use crate::control::effect::{Effect, SessionId};

/// A question that is not answered yet.
#[derive(Debug)]
pub(super) struct Found {
    session: SessionId,
    image: PinnedImage,
}

impl Sessions {
    /// Notes the image that a node has for an attempt, and proposes it if the task has none yet.
    pub(super) fn found_image(
        &mut self,
        id: SessionId,
        found: FoundImage,
        context: &mut Context<'_>,
    ) {
        let Some(session) = self.by_id.get(&id) else { return };
        let Some(epoch) = session.epoch else { return };
        let Some(batcher) = &mut context.batcher else { return };
        let Some(attempt) = found.attempt.map(Attempt::from) else { return };
        let Some(run) = context.state.run(attempt.element.run) else { return };

        if context.state.pins_images() && run.spec.pinned_image(attempt.element.task).is_none() {
            let pin = PinImage {
                node_id: session.node.to_bytes(),
                epoch,
                attempt: found.attempt,
                id: found.id.clone(),
                digest: found.digest.clone(),
            };
            let _ = batcher.push(Origin::Internal, Kind::PinImage(pin));
        }

        let image = PinnedImage { id: found.id, digest: found.digest, ..PinnedImage::default() };
        self.found_images.insert(attempt, Found { session: id, image });
        self.answer_found_images(context.state, context.effects);
    }

    /// Sends the answers that are due, and forgets the questions about attempts that have ended.
    pub(super) fn answer_found_images(&mut self, state: &State, effects: &mut Vec<Effect>) {
        self.found_images.retain(|attempt, found| {
            let Some(run) = state.run(attempt.element.run) else { return false };
            if !self.by_id.contains_key(&found.session) || !is_current(&run, *attempt) {
                return false;
            }

            // A node with another image has to get the right one first, and then asks again.
            let pinned = run.spec.pinned_image(attempt.element.task);
            if pinned.is_some_and(|pinned| !pinned.is_same_as(&found.image)) {
                effects.push(use_image(&run, *attempt, found.session));
                return false;
            }
            true
        });

        let task_of = |attempt: &Attempt| (attempt.element.run, attempt.element.task);
        let tasks = BTreeSet::from_iter(self.found_images.keys().map(task_of));
        for (id, task) in tasks {
            let Some(run) = state.run(id) else { continue };
            if state.pins_images() && run.spec.pinned_image(task).is_none() {
                continue;
            }

            let attempt =
                |index, number| Attempt { element: Element { run: id, task, index }, number };
            let is_ready = |rank| {
                run.tasks[task as usize].live.get(&rank).is_some_and(|live| {
                    // A node of the previous release starts without asking.
                    let has_started = live.started_us > 0 || live.succeeded.is_some();
                    has_started || self.found_images.contains_key(&attempt(rank, live.number))
                })
            };
            let gang = run.spec.tasks[task as usize].gang;
            if gang.is_some_and(|gang| !(0..gang.size).all(is_ready)) {
                continue;
            }

            let of_task = attempt(0, 0)..=attempt(u32::MAX, u32::MAX);
            let answered = self.found_images.extract_if(of_task, |_, _| true);
            effects
                .extend(answered.map(|(attempt, found)| use_image(&run, attempt, found.session)));
        }
    }
}

/// Whether an attempt is placed. The node of any other is told to stop it, or has lost its epoch.
fn is_current(run: &Run, attempt: Attempt) -> bool {
    let Element { task, index, .. } = attempt.element;
    let Some(spec) = run.spec.tasks.get(task as usize) else { return false };
    let Some(ordinal) = spec.indices().ordinal(index) else { return false };
    run.tasks[task as usize].live.get(&ordinal).is_some_and(|live| live.number == attempt.number)
}

fn use_image(run: &Run, attempt: Attempt, session: SessionId) -> Effect {
    let pinned = pinned_for_node(&run.spec, attempt.element.task).map(Into::into);
    send(session, to_worker::Kind::UseImage(UseImage { attempt: Some(attempt.into()), pinned }))
}
