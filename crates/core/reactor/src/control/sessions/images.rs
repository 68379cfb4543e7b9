//! Tells a node which image an attempt uses, if its assignment came before the run had one.

use model::Attempt;
use proto::record::{PinImage, command::Kind};
use proto::session::{FoundImage, UseImage, to_worker};
use state_machine::State;

use super::messages::send;
use super::{Context, Sessions};
use crate::control::batch::Origin;
use crate::control::effect::{Effect, SessionId};

impl Sessions {
    /// Answers with the image of the run. If that has none yet, it proposes the one that the node has found.
    pub(super) fn found_image(&self, id: SessionId, found: FoundImage, context: &mut Context<'_>) {
        let Some(session) = self.by_id.get(&id) else { return };
        let Some(epoch) = session.epoch else { return };
        let Some(batcher) = &mut context.batcher else { return };
        let Some(attempt) = found.attempt.map(Attempt::from) else { return };

        if let Some(answer) = use_image(context.state, id, attempt) {
            return context.effects.push(answer);
        }
        let pin = PinImage {
            node_id: session.node.to_bytes(),
            epoch,
            attempt: found.attempt,
            id: found.id,
            digest: found.digest,
        };
        let _ = batcher.push(Origin::Image { session: id, attempt }, Kind::PinImage(pin));
    }

    /// Answers after the commit. An attempt whose proposal was refused is no longer the node's, and is stopped.
    pub(in crate::control) fn image_pinned(
        &self,
        state: &State,
        id: SessionId,
        attempt: Attempt,
        effects: &mut Vec<Effect>,
    ) {
        if self.by_id.contains_key(&id) {
            effects.extend(use_image(state, id, attempt));
        }
    }
}

/// The answer for an attempt; `None` while its image is not decided.
fn use_image(state: &State, session: SessionId, attempt: Attempt) -> Option<Effect> {
    let mut answer = UseImage { attempt: Some(attempt.into()), pinned: None };
    if state.pins_images() {
        let run = state.run(attempt.element.run)?;
        let task = run.spec.tasks.get(attempt.element.task as usize)?;
        answer.pinned = Some(run.spec.pinned_image(&task.container.image)?.clone().into());
    }
    Some(send(session, to_worker::Kind::UseImage(answer)))
}
