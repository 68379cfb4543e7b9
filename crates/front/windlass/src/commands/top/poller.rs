//! Polls the node and sends the responses as inputs. There is one poll and one output stream at a time.

use std::collections::BTreeMap;

use client::Client;
use proto::api::{
    CancelRequest, GetRunRequest, GetServerRequest, ListNodesRequest, ListRunsRequest, LogsRequest,
    RunFilter,
};
use tokio::sync::mpsc::Sender;
use tokio::task::JoinHandle;
use tonic::Status;

use super::state::{Effect, Input, Snapshot};
use crate::user;

/// The most runs fetched of active ones and of all, and the most elements of a run.
const RUNS_MAX: u32 = 200;
const ELEMENTS_MAX: u32 = 200;

/// Background tasks, aborted on drop.
pub(super) struct NodePoller {
    client: Client,
    /// Whose runs are shown; empty for all.
    owner: String,
    sender: Sender<Input>,
    poll: Option<JoinHandle<()>>,
    follow: Option<JoinHandle<()>>,
}

impl NodePoller {
    pub(super) fn new(client: Client, owner: String, sender: Sender<Input>) -> NodePoller {
        NodePoller { client, owner, sender, poll: None, follow: None }
    }

    pub(super) fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::Quit => {}
            Effect::Refresh(run) => {
                // A poll in progress was started for another view.
                end(self.poll.take());
                self.poll(run);
            }
            Effect::Follow(id) => self.follow(id),
            Effect::Unfollow => end(self.follow.take()),
            Effect::Cancel(id) => self.cancel(id),
        }
    }

    /// Fetches everything that is displayed, unless the previous poll is still in progress.
    pub(super) fn poll(&mut self, run: Option<u64>) {
        if self.poll.as_ref().is_some_and(|poll| !poll.is_finished()) {
            return;
        }
        let mut client = self.client.clone();
        let sender = self.sender.clone();
        let filter = RunFilter { owner: self.owner.clone(), ..RunFilter::default() };
        self.poll = Some(background::Isolated.spawn("poll", async move {
            let input = match poll(&mut client, filter, run).await {
                Ok(poll) => Input::Polled(Box::new(poll)),
                Err(status) => Input::Lost(client.failure("look", &status).message),
            };
            // The receiver is gone once the screen is closed.
            let _ = sender.send(input).await;
        }));
    }

    fn follow(&mut self, id: String) {
        end(self.follow.take());

        let mut client = self.client.clone();
        let sender = self.sender.clone();
        self.follow = Some(background::Isolated.spawn("output", async move {
            let request = LogsRequest { id: id.clone(), follow: true, ..LogsRequest::default() };
            let ended = match client.rpc.logs(request).await {
                Err(status) => Err(status),
                Ok(answer) => {
                    let mut chunks = answer.into_inner();
                    loop {
                        match chunks.message().await {
                            Ok(Some(chunk)) => {
                                if sender.send(Input::Output(chunk)).await.is_err() {
                                    return;
                                }
                            }
                            Ok(None) => break Ok(()),
                            Err(status) => break Err(status),
                        }
                    }
                }
            };

            let input = match ended {
                Ok(()) => Input::OutputEnded,
                Err(status) => {
                    let what = format!("show the output of `{id}`");
                    Input::Message(client.failure(&what, &status).message)
                }
            };
            let _ = sender.send(input).await;
        }));
    }

    fn cancel(&self, id: String) {
        let mut client = self.client.clone();
        let sender = self.sender.clone();
        background::Isolated.spawn("cancel", async move {
            let reason = "asked for in top".to_owned();
            let actor = user::actor();
            let request =
                CancelRequest { ids: vec![id.clone()], reason, actor, ..Default::default() };
            let message = match client.rpc.cancel(request).await {
                Ok(_) => format!("`{id}` is being canceled"),
                Err(status) => client.failure(&format!("cancel `{id}`"), &status).message,
            };
            let _ = sender.send(Input::Message(message)).await;
        });
    }
}

impl Drop for NodePoller {
    fn drop(&mut self) {
        end(self.poll.take());
        end(self.follow.take());
    }
}

fn end(task: Option<JoinHandle<()>>) {
    if let Some(task) = task {
        task.abort();
    }
}

async fn poll(
    client: &mut Client,
    filter: RunFilter,
    run: Option<u64>,
) -> Result<Snapshot, Status> {
    let server = client.rpc.get_server(GetServerRequest {}).await?.into_inner();
    let nodes = client.rpc.list_nodes(ListNodesRequest {}).await?.into_inner().nodes;
    // Active runs may be older than the latest runs.
    let mut runs = BTreeMap::new();
    for all in [true, false] {
        let request = ListRunsRequest {
            all,
            limit: RUNS_MAX,
            filter: Some(filter.clone()),
            ..Default::default()
        };
        let page = client.rpc.list_runs(request).await?.into_inner();
        runs.extend(page.runs.into_iter().map(|run| (run.run, run)));
    }
    let runs = runs.into_values().rev().collect();
    let run = match run {
        None => None,
        Some(run) => {
            let request =
                GetRunRequest { id: run.to_string(), limit: ELEMENTS_MAX, ..Default::default() };
            Some(client.rpc.get_run(request).await?.into_inner())
        }
    };
    Ok(Snapshot { server, runs, nodes, run })
}
