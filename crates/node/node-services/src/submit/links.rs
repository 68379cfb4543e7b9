//! What the state machine needs to link a run to others, and cannot find out itself.

use std::collections::BTreeMap;

use history::History;
use model::{JobSpec, Missing, Refused, RunId, TaskState};
use prost::Message;
use proto::record::EndedRun;
use query::{HistoryReader, View};
use sha2::{Digest, Sha256};

use node_cluster::read::StateReader;

/// How those of the runs that a job waits for have ended that are no longer in the state.
pub(crate) async fn ended_runs(
    view: &View,
    history: &HistoryReader,
    spec: &JobSpec,
) -> Result<Vec<EndedRun>, Refused> {
    let after = spec.graph.after.iter().map(|after| after.run);
    let gone: Vec<RunId> = after.filter(|run| !view.state.runs().contains(*run)).collect();
    let read = |history: &_| {
        let ended = |run: &RunId| {
            let head = query::ended_run(history, *run)?;
            let unknown = || {
                Refused::not_found(
                    Missing::Run,
                    format!("after: there is no run {run}, or it was purged"),
                )
            };
            Ok(EndedRun {
                run: run.0,
                end: query::end_for_followers(&head.ok_or_else(unknown)?).to_string(),
            })
        };
        gone.iter().map(ended).collect()
    };
    if gone.is_empty() { Ok(Vec::new()) } else { history.read(read).await }
}

/// The digest under which a child is submitted. If a retry would find a child that history no longer
/// has, nobody could wait for that: it gets another digest, the same in each retry, and so runs again.
pub(super) async fn findable_digest(
    state: &StateReader,
    history: &HistoryReader,
    spec: &JobSpec,
) -> Result<Vec<u8>, Refused> {
    let mut digest = digest(spec);
    let parent = spec.graph.parent.map(|parent| parent.attempt);
    let Some(parent) = parent.filter(|parent| parent.number > 1 && !digest.is_empty()) else {
        return Ok(digest);
    };
    let element = parent.element;
    let Some(run) = state.view().await?.state.run(element.run) else { return Ok(digest) };
    let task = run.spec.tasks.get(element.task as usize);
    let ordinal = task.and_then(|task| task.indices().ordinal(element.index));
    let Some(ordinal) = ordinal else { return Ok(digest) };
    let Some(graph) = &run.graph else { return Ok(digest) };

    let succeeded: BTreeMap<&[u8], RunId> = (graph.children.of(element.task, ordinal))
        .filter(|(_, child)| *child.name == spec.name && child.state == Some(TaskState::Succeeded))
        .map(|(id, child)| (&*child.digest, id))
        .collect();
    let read = |history: &History| {
        while let Some(child) = succeeded.get(&digest[..])
            && query::ended_run(history, *child)?.is_none()
        {
            digest = Sha256::digest(&digest)[..16].to_vec();
        }
        Ok(digest)
    };
    history.read(read).await
}

/// By what a retry finds a named child again: its commands, their variables and their elements.
fn digest(spec: &JobSpec) -> Vec<u8> {
    if spec.graph.parent.is_none() || spec.name.is_empty() {
        return Vec::new();
    }
    let mut hash = Sha256::new();
    for task in &spec.tasks {
        let proto::job::Task { name, command, env, array, items, process, .. } = task.into();
        let what =
            proto::job::Task { name, command, env, array, items, process, ..Default::default() };
        hash.update(what.encode_length_delimited_to_vec());
    }
    hash.finalize()[..16].to_vec()
}
