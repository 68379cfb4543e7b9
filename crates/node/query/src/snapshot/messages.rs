//! Converts between facts and the messages of a snapshot.

use std::sync::Arc;

use history::{AttemptFact, ElementsEnd};
use model::{Actor, Artifacts, Cause, Fence, NodeId, RangeSet, RunId, TaskPosition, TaskState};
use proto::record::{EndedAttempt, EndedElements, LastAttempt, SnapshotHistory};

/// The cause for ends whose details are not in the snapshot.
const NOT_IN_SNAPSHOT: &str = "the cluster was restored from a snapshot that tells no more of it";

/// The artifacts of the attempts in a snapshot, each with its run.
pub fn artifacts(history: &SnapshotHistory) -> impl Iterator<Item = (RunId, Artifacts)> {
    history.attempts.iter().cloned().filter_map(|LastAttempt { run, task, attempt }| {
        let fact = attempt_fact(RunId(run), task, attempt?)?;
        Some((fact.run, fact.outcome.results.artifacts?))
    })
}

pub(super) fn restored() -> Arc<Cause> {
    Arc::new(Cause::new(Actor::Restore, NOT_IN_SNAPSHOT))
}

pub(super) fn attempt(fact: AttemptFact, state: TaskState) -> EndedAttempt {
    EndedAttempt {
        ordinal: fact.ordinal,
        number: fact.number,
        fence: fact.fence.0,
        node_id: fact.node.to_bytes(),
        placed_ms: fact.placed_ms,
        outcome: Some(fact.outcome.into()),
        because: fact.because.map(|because| Cause::clone(&because).into()),
        state: state.name().to_owned(),
    }
}

/// `None` if a newer version wrote something that this one does not know.
pub(super) fn attempt_fact(
    run: RunId,
    task: TaskPosition,
    ended: EndedAttempt,
) -> Option<AttemptFact> {
    Some(AttemptFact {
        run,
        task,
        ordinal: ended.ordinal,
        number: ended.number,
        fence: Fence(ended.fence),
        node: NodeId::from_bytes(&ended.node_id)?,
        placed_ms: ended.placed_ms,
        outcome: ended.outcome?.try_into().ok()?,
        occupancy: Default::default(),
        because: ended.because.map(|because| Arc::new(because.into())),
        state: Some(ended.state.parse().ok()?),
    })
}

pub(super) fn elements(ordinals: &RangeSet, end: &ElementsEnd) -> EndedElements {
    EndedElements {
        ordinals: proto::ranges(ordinals),
        state: end.state.name().to_owned(),
        because: Some(Cause::clone(&end.because).into()),
        ended_ms: end.ended_ms,
    }
}

pub(super) fn elements_end(ended: EndedElements) -> Option<(RangeSet, ElementsEnd)> {
    let end = ElementsEnd {
        state: ended.state.parse().ok()?,
        because: Arc::new(ended.because.unwrap_or_default().into()),
        ended_ms: ended.ended_ms,
    };
    Some((proto::element_ranges(&ended.ordinals).collect(), end))
}
