//! `doctor --run`: runs `echo` on each node, and reads its output.
//!
//! It is an ordinary job of the caller, so that it meets whatever real jobs meet.

use std::collections::BTreeSet;
use std::time::Duration;

use client::Client;
use model::job::EachNode;
use model::{FindingKind as Kind, JobSpec, ReasonCode, Resources, TaskSpec, TaskState};
use proto::api::{
    CancelRequest, ElementStatus, Finding, ListElementsRequest, LogsRequest, SubmitRequest,
    WhyRequest,
};
use tokio::time::timeout;
use tonic::Status;

use crate::user;

const RUN_TIMEOUT: Duration = Duration::from_secs(30);
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(15);
const PAGE_ELEMENTS: u32 = 1_000;
/// The number of that stream in a chunk of output.
const STDOUT: u32 = 1;

/// What a process on each node has shown.
pub(super) struct Trial {
    pub(super) findings: Vec<Finding>,
    /// The number of nodes whose output has arrived.
    pub(super) working_nodes: usize,
}

pub(super) async fn run_on_each_node(client: &mut Client) -> Trial {
    let status = match try_run(client).await {
        Ok(trial) => return trial,
        Err(status) => status,
    };
    let finding = Finding::new(Kind::NotExamined, "the nodes were not tried with a process")
        .quoting(&client.failure("run it", &status).text())
        .with_repair("check that you can run jobs", "windlass run --each-node -- echo");
    Trial { findings: vec![finding], working_nodes: 0 }
}

async fn try_run(client: &mut Client) -> Result<Trial, Status> {
    let request = SubmitRequest { job: Some(proto::encode_job(&job())), ..Default::default() };
    let run = client.rpc.submit(request).await?.into_inner().run.to_string();
    let has_ended = matches!(timeout(RUN_TIMEOUT, client.end_of(&run)).await, Ok(Ok(_)));

    let elements = list_elements(client, &run).await;
    let mut lack_of_quota = None;
    if !has_ended {
        lack_of_quota = quota_reason(client, &run).await;
        let ids = vec![run.clone()];
        client
            .rpc
            .cancel(CancelRequest { ids, actor: user::actor(), ..Default::default() })
            .await?;
    }

    // Output that does not arrive becomes a finding about its node.
    let mut with_output = BTreeSet::new();
    let _ = timeout(OUTPUT_TIMEOUT, read_output(client, &run, &mut with_output)).await;

    // A process that has waited for the caller's quota says nothing about its node.
    let mut elements = elements?;
    let mut findings = Vec::new();
    if let Some(reason) = lack_of_quota {
        elements.retain(|element| element.state != TaskState::Queued);
        let finding = Finding::new(Kind::NotExamined, "your quota has kept nodes from being tried")
            .quoting(&reason)
            .with_repair("wait for your other tasks, or raise the quota", "windlass quota ls");
        findings.push(finding);
    }

    let has_output = |element: &ElementStatus| with_output.contains(&element.index);
    findings.extend(elements.iter().filter_map(|element| judge(element, has_output(element))));
    Ok(Trial { findings, working_nodes: with_output.len() })
}

/// Why elements of the run wait for quota, if any do.
async fn quota_reason(client: &mut Client, run: &str) -> Option<String> {
    let answer = client.rpc.why(WhyRequest { id: run.to_owned() }).await.ok()?.into_inner();
    let mut reasons = answer.groups.into_iter().flat_map(|group| group.reasons);
    reasons.find(|reason| reason.code == ReasonCode::Quota.name()).map(|reason| reason.text)
}

/// It reserves nothing, so that it also starts on a full node. It skips the nodes that are
/// drained or lost.
fn job() -> JobSpec {
    let mut task = TaskSpec::new(vec!["echo".to_owned(), "ok".to_owned()]);
    task.resources = Resources::default();
    let each_node = EachNode { wait_ms: 1_000, allow_absent: true, ..EachNode::default() };
    task.each_node = Some(Box::new(each_node));

    JobSpec {
        namespace: "default".to_owned(),
        owner: user::name(),
        actor: user::actor(),
        origin: "cli".to_owned(),
        name: "windlass-doctor".to_owned(),
        tasks: vec![task],
        ..JobSpec::default()
    }
}

async fn list_elements(client: &mut Client, run: &str) -> Result<Vec<ElementStatus>, Status> {
    let mut request =
        ListElementsRequest { id: run.to_owned(), limit: PAGE_ELEMENTS, ..Default::default() };
    let mut elements = Vec::new();
    loop {
        let page = client.rpc.list_elements(request.clone()).await?.into_inner();
        elements.extend(page.elements);
        if page.next.is_empty() {
            return Ok(elements);
        }
        request.after = page.next;
    }
}

/// Collects the indices of the elements whose output arrives.
async fn read_output(
    client: &mut Client,
    run: &str,
    indices: &mut BTreeSet<u32>,
) -> Result<(), Status> {
    let request = LogsRequest { id: run.to_owned(), ..Default::default() };
    let mut chunks = client.rpc.logs(request).await?.into_inner();
    while let Some(chunk) = chunks.message().await? {
        if chunk.stream == STDOUT {
            indices.insert(chunk.index);
        }
    }
    Ok(())
}

fn judge(element: &ElementStatus, has_output: bool) -> Option<Finding> {
    let has_succeeded = element.state == TaskState::Succeeded;
    // If all nodes are absent, their elements are dead instead of skipped.
    let is_absent = element.state == TaskState::Skipped
        || element.state == TaskState::Dead && element.attempts.is_empty();
    if is_absent || has_succeeded && has_output {
        return None;
    }

    let name = element.item.as_deref().unwrap_or_default();
    let (summary, verb) = if has_succeeded {
        (format!("the output of a process on node {name} does not arrive"), "logs")
    } else {
        (format!("a process on node {name} has not succeeded ({})", element.state), "why")
    };
    let ending = element.attempts.last().map_or("", |attempt| attempt.summary.as_str());
    let command = format!("windlass {verb} '{}'", element.id);
    let finding = Finding::of_node(Kind::ProcessFailed, name, summary).quoting(ending);
    Some(finding.with_repair("repair what this gives as the reason", &command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_to_succeed_and_its_output_has_to_arrive() {
        let blamed = |state: TaskState, has_output: bool| {
            let item = Some("b".to_owned());
            let element = ElementStatus { state: state.to_string(), item, ..Default::default() };
            judge(&element, has_output).and_then(|finding| finding.node)
        };
        assert_eq!(blamed(TaskState::Succeeded, true), None);
        assert_eq!(blamed(TaskState::Skipped, false), None);
        assert_eq!(blamed(TaskState::Dead, false), None);
        for state in [TaskState::Succeeded, TaskState::Failed, TaskState::Queued] {
            assert_eq!(blamed(state, false).as_deref(), Some("b"));
        }
    }
}
