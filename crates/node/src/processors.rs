//! Runs a worker part for each processor while this node leads, and reads their logs on any control node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use driver::{Driver, Remote};
use futures::future::BoxFuture;
use journal::{Leadership, while_leading};
use machine::{Node, State};
use model::{Attempt, Element, NodeId, RunId};
use query::View;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use node_base::secrets::Secrets;
use node_cluster::read::StateReader;
use node_cluster::session::{ControlEndpoints, SessionClient, SessionServer};
use node_services::processors::driver;
use node_worker::executor::RemoteConnector;
use node_worker::task::{Signals, Task};

/// Keeps the search for new processors from waking for every commit.
const PAUSE: Duration = Duration::from_millis(100);

/// The worker parts of processors.
pub(crate) struct Processors {
    pub(crate) state: StateReader,
    pub(crate) sessions: Arc<SessionServer>,
    pub(crate) logs: Arc<Logs>,
}

/// Fetches logs from processors.
pub(crate) struct Logs {
    pub(crate) views: watch::Receiver<Arc<View>>,
    pub(crate) secrets: Arc<Secrets>,
}

impl Processors {
    /// Runs until the journal ends. The worker parts end when this node stops to lead, and their jobs go on.
    pub(crate) async fn run(self, leadership: watch::Receiver<Leadership>) {
        while_leading(leadership, || self.host_all()).await;
    }

    async fn host_all(&self) {
        let mut views = self.logs.views.clone();
        let (mut tasks, mut hosted) = (JoinSet::new(), HashMap::<NodeId, AbortHandle>::new());
        loop {
            let view = views.borrow_and_update().clone();
            hosted
                .extract_if(|id, _| view.state.node(*id).is_none())
                .for_each(|(_, task)| task.abort());
            while tasks.try_join_next().is_some() {}
            let is_new = |node: &&Arc<Node>| node.has_driver() && !hosted.contains_key(&node.id);
            let has_new = view.state.nodes().values().any(|node| is_new(&node));
            drop(view);
            if has_new {
                // Only a confirmed state has all that an earlier leader may have asked a processor for.
                let Ok(view) = self.state.view().await else {
                    tokio::time::sleep(PAUSE).await;
                    continue;
                };
                let new: Vec<_> = view.state.nodes().values().filter(is_new).collect();
                hosted.extend(
                    new.into_iter()
                        .map(|node| (node.id, tasks.spawn(self.worker_part(&view.state, node)))),
                );
            }
            tokio::time::sleep(PAUSE).await;
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    fn worker_part(&self, state: &State, node: &Node) -> impl Future<Output = ()> + use<> {
        let config = reactor::worker::Config {
            node: node.id,
            name: node.name.clone(),
            capacity: node.capacity,
            counted: Default::default(),
            gpus: Default::default(),
            tasks_max: node.processor.as_ref().map(|processor| processor.slots.into()),
            labels: node.labels.clone().into_iter().collect(),
            version: "http".to_owned(),
            children_env: Vec::new(),
            life: (node.hello >> 32) as u32 + 1,
        };
        let (adopted, capacity) = (attempts(state, node).collect(), node.capacity);
        let (driver, sessions) = (self.logs.driver(node.id), self.sessions.clone());
        async move {
            let (node, name) = (config.node, config.name.clone());
            let served = async {
                let connector =
                    RemoteConnector(Remote { node, driver: driver?, adopted }, capacity);
                let (session, _) = SessionClient::start(node, ControlEndpoints::Local(sessions));
                Task::new(config, connector, session, Signals::unused(), None).run().await
            };
            if let Err(error) = served.await {
                tracing::warn!(node = name, error, "a processor cannot be used");
            }
        }
    }
}

/// The attempts that are placed on a node, each with its start or 0.
fn attempts<'a>(state: &'a State, node: &'a Node) -> impl Iterator<Item = (Attempt, u64)> + 'a {
    node.assigned.values().filter_map(|at| {
        let run = state.run(at.run)?;
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        let index = run.spec.tasks[at.task as usize].indices().index(at.ordinal);
        Some((
            Attempt { element: Element { run: at.run, task: at.task, index }, number: live.number },
            live.started_us,
        ))
    })
}

impl Logs {
    fn driver(&self, node: NodeId) -> Result<Arc<dyn Driver>, String> {
        let processor =
            self.views.borrow().state.node(node).and_then(|node| node.processor.clone());
        driver(&*processor.ok_or("it was removed")?, self.views.clone(), self.secrets.clone())
    }
}

impl output::ProcessorLogs for Logs {
    fn has(&self, node: NodeId) -> bool {
        self.views.borrow().state.node(node).is_some_and(|node| node.has_driver())
    }

    fn running(&self, node: NodeId, run: RunId) -> Vec<Attempt> {
        let view = self.views.borrow().clone();
        let all = view.state.node(node).into_iter().flat_map(|node| attempts(&view.state, node));
        all.filter(|(attempt, started_us)| attempt.element.run == run && *started_us > 0)
            .map(|(attempt, _)| attempt)
            .collect()
    }

    fn fetch(
        &self,
        node: NodeId,
        attempt: Attempt,
        offset: u64,
    ) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let (driver, id) = (self.driver(node), driver::job_id(node, attempt));
        Box::pin(async move { driver?.log(&id, offset).await.map_err(|error| error.to_string()) })
    }
}
