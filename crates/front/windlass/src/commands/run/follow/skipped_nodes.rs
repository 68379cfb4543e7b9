//! Names the nodes that a run has skipped because they were absent. Its exit code does not show them.

use client::Client;
use model::{Actor, TaskState};
use proto::api::{ElementStatus, GetRunRequest, GetRunResponse, RunEnd};

use crate::show::out;

/// How many nodes of a task are named.
const NODES_MAX: u32 = 10;

/// Prints a note for each of them. The run has ended, so a node that does not answer now is no error.
pub(super) async fn report(client: &mut Client, end: &RunEnd) {
    let Some(run) = &end.run else { return };
    if run.counts.iter().all(|count| count.state != TaskState::Skipped) {
        return;
    }
    let job = skipped(client, run.run.to_string()).await.job.unwrap_or_default();
    for task in job.tasks.iter().filter(|task| task.each_node.is_some_and(|each| each.allow_absent))
    {
        let id = format!("{}/{}", run.run, task.name);
        let answer = skipped(client, id.clone()).await;
        let notes = Vec::from_iter(answer.elements.iter().filter_map(note));
        notes.iter().for_each(out::note);
        if !notes.is_empty() && answer.elements_total > u64::from(NODES_MAX) {
            out::note(format!(
                "{} nodes were skipped in all; see `windlass status {id} --state skipped`",
                answer.elements_total
            ));
        }
    }
}

async fn skipped(client: &mut Client, id: String) -> GetRunResponse {
    let request = GetRunRequest {
        id,
        limit: NODES_MAX,
        states: vec![TaskState::Skipped.to_string()],
        ..Default::default()
    };
    client.rpc.get_run(request).await.map(tonic::Response::into_inner).unwrap_or_default()
}

/// What a rule or a condition skips is as the job wants it, and gets no note.
fn note(element: &ElementStatus) -> Option<String> {
    let because = element.because.as_ref()?;
    (Actor::parse(&because.actor) != Actor::Graph)
        .then(|| format!("{} was skipped: {}", element.id, because.reason))
}
