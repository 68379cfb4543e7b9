//! What the state machine needs to link a run to others, and cannot find out itself.

use history::RunHead;
use model::{JobSpec, ParentEnd, Refused, RunId};
use prost::Message;
use proto::record::EndedRun;
use query::{HistoryReader, View};
use sha2::{Digest, Sha256};

/// How those of the runs that a job waits for have ended that are no longer in the state.
pub(super) async fn ended_runs(
    view: &View,
    history: &HistoryReader,
    spec: &JobSpec,
) -> Result<Vec<EndedRun>, Refused> {
    let after = spec.graph.after.iter().map(|after| after.run);
    let gone: Vec<RunId> = after.filter(|run| !view.state.runs().contains(*run)).collect();
    let read = |history: &_| {
        let ended = |run: &RunId| {
            let head = query::ended_run(history, *run)?;
            let unknown =
                || Refused::NotFound(format!("after: there is no run {run}, or it was purged"));
            Ok(EndedRun { run: run.0, end: end_of(&head.ok_or_else(unknown)?).to_string() })
        };
        gone.iter().map(ended).collect()
    };
    if gone.is_empty() { Ok(Vec::new()) } else { history.read(read).await }
}

fn end_of(head: &RunHead) -> ParentEnd {
    let states = head.profile.counts.iter().flatten().map(|(state, _)| *state);
    ParentEnd::of_run(head.profile.state, states)
}

/// By what a retry finds a named child again: its commands, their variables and their elements.
pub(super) fn digest(spec: &JobSpec) -> Vec<u8> {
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
