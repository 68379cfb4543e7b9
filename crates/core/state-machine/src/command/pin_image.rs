//! `PinImage`: decides which image a task of a run uses. The first node that reports one wins.

use std::sync::Arc;

use model::{Attempt, ImageRole, PinnedImage, level};
use proto::InvalidField;
use proto::record::PinImage;

use super::{node_in_epoch, report};
use crate::answer::{Answer, Refusal};
use crate::state::State;

impl State {
    /// Whether runs record their images, which they do not during an upgrade from the previous release.
    pub fn pins_images(&self) -> bool {
        self.level >= level::PINNED_IMAGES
    }
}

pub(crate) fn apply(state: &mut State, pin: &PinImage) -> Result<Answer, Refusal> {
    let node = node_in_epoch(state, &pin.node_id, pin.epoch)?;
    let attempt = Attempt::from(pin.attempt.ok_or(InvalidField("attempt"))?);
    let id = attempt.element.run;
    // A node has a say only in the runs that it works for.
    if report::current(state, node, attempt).is_none() {
        return Err(Refusal::NotNow(format!("attempt {attempt} is not placed on the node")));
    }

    let run = state.runs.get_if_decoded(id).ok_or(Refusal::UnknownRun { run: id })?;
    let task = attempt.element.task;
    if run.spec.pinned_image(task).is_some() {
        return Ok(Answer::Done);
    }
    let pinned = PinnedImage {
        name: run.spec.tasks[task as usize].container.image.clone(),
        id: pin.id.clone(),
        digest: pin.digest.clone(),
        tasks: run.spec.tasks_resolved_with(task),
        role: ImageRole::Used,
    };
    if pinned.name.is_empty() || !pinned.is_valid() {
        return Err(InvalidField("image").into());
    }

    let run = state.run_mut(id).ok_or(Refusal::UnknownRun { run: id })?;
    Arc::make_mut(&mut run.spec).add_image(pinned);
    state.runs.measure_again(id);
    Ok(Answer::Done)
}
