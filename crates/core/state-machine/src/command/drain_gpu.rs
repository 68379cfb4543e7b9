//! `DrainGpu`: gives one GPU of a node to no further attempt, or ends that.
//!
//! It must never stop an attempt that has the GPU.

use model::{NodeId, gpus};
use proto::record::DrainGpu;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    drain: &DrainGpu,
) -> Result<Answer, Refusal> {
    let id = NodeId::from_bytes(&drain.node_id).ok_or(proto::InvalidField("node_id"))?;
    if u64::from(drain.gpu) >= gpus::MAX {
        return Err(proto::InvalidField("gpu").into());
    }
    let node = state.node_mut(id).ok_or(Refusal::UnknownNode { node: id })?;

    let because = drain.because.clone().unwrap_or_default();
    let action = if drain.resumes {
        if node.drained_gpus.remove(&drain.gpu).is_none() {
            return Ok(Answer::Done);
        }
        Action::ResumeGpu
    } else {
        node.drained_gpus.insert(drain.gpu, because.clone().into());
        Action::DrainGpu
    };

    let subject = format!("{} GPU {}", node.name, drain.gpu);
    context.record_change(Change::new(action, subject, &because, drain.from.as_ref()));
    Ok(Answer::Done)
}
