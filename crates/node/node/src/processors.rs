//! Runs a worker part for each node with a driver while this node leads, and reads their logs on any control node.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::future::BoxFuture;
use journal::{Leadership, while_leading};
use model::{Attempt, Element, NodeId, RunId};
use query::View;
use state_machine::{Node, State};
use task_driver::{Adopted, Driver, Pruning, Remote};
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
/// The pause between two searches for jobs without an attempt: usually, and while there are some.
const PRUNE_PAUSE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(1));
/// For how long the jobs of a node that was removed are stopped.
const LAST_PRUNE: Duration = Duration::from_secs(600);

/// The worker parts of processors.
pub(crate) struct Processors {
    pub(crate) state: StateReader,
    pub(crate) sessions: Arc<SessionServer>,
    pub(crate) logs: Arc<Logs>,
}

/// Fetches logs from processors.
pub(crate) struct Logs {
    views: watch::Receiver<Arc<View>>,
    secrets: Arc<Secrets>,
    drivers: Mutex<Drivers>,
}

/// Each driver with the incarnation that it is for. All callers share it, and with it its pace.
type Drivers = HashMap<NodeId, (u16, Arc<dyn Driver>)>;

/// Ends the jobs of one node's service that have no attempt.
#[derive(Clone)]
struct Pruner {
    name: String,
    driver: Arc<dyn Driver>,
    state: StateReader,
}

/// The task of a worker part, and what cleans up after it.
type Hosted = (AbortHandle, Option<Pruner>);

impl Processors {
    /// Runs until the journal ends. The worker parts end when this node stops to lead, and their jobs go on.
    pub(crate) async fn run(self, leadership: watch::Receiver<Leadership>) {
        while_leading(leadership, || self.host_all()).await;
    }

    async fn host_all(&self) {
        let mut views = self.logs.views.clone();
        let mut tasks = JoinSet::new();
        let mut hosted = HashMap::<NodeId, Hosted>::new();

        loop {
            let view = views.borrow_and_update().clone();
            for (_, (task, pruner)) in hosted.extract_if(|id, _| view.state.node(*id).is_none()) {
                task.abort();
                // A node that was removed by force may still run jobs.
                background::Isolated.spawn_in(&mut tasks, "processor cleanup", async move {
                    let Some(pruner) = pruner else { return };
                    let _ = tokio::time::timeout(LAST_PRUNE, pruner.until_clean(false)).await;
                });
            }
            while tasks.try_join_next().is_some() {}

            let is_new = |node: &&Arc<Node>| node.has_driver() && !hosted.contains_key(&node.id);
            let has_new = view.state.nodes().values().any(|node| is_new(&node));
            drop(view);
            if has_new {
                // Only a confirmed state has every attempt that an earlier leader may have started.
                let Ok(view) = self.state.view().await else {
                    tokio::time::sleep(PAUSE).await;
                    continue;
                };
                let new: Vec<_> = view.state.nodes().values().filter(is_new).collect();
                for node in new {
                    let pruner = self.logs.driver(node.id).map(|driver| Pruner {
                        name: node.name.clone(),
                        driver,
                        state: self.state.clone(),
                    });
                    let task = background::Essential.spawn_in(
                        &mut tasks,
                        "processor",
                        self.worker_part(&view.state, node, pruner.clone()),
                    );
                    hosted.insert(node.id, (task, pruner.ok()));
                }
            }

            tokio::time::sleep(PAUSE).await;
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    fn worker_part(
        &self,
        state: &State,
        node: &Node,
        pruner: Result<Pruner, String>,
    ) -> impl Future<Output = ()> + use<> {
        let config = reactor::worker::Config {
            node: node.id,
            name: node.name.clone(),
            capacity: node.capacity,
            counted: Default::default(),
            gpus: Default::default(),
            tasks_max: node.processor.as_ref().map(|processor| processor.slots.into()),
            labels: node.labels.clone().into_iter().collect(),
            version: node.remote().map_or("", |remote| remote.driver).to_owned(),
            children_env: Vec::new(),
            host: String::new(),
            life: (node.hello >> 32) as u32 + 1,
        };
        let adopted = attempts(state, node).collect();
        let capacity = node.capacity;
        let is_recovered = node.is_lost;
        let sessions = self.sessions.clone();

        async move {
            let node = config.node;
            let name = config.name.clone();
            let served = async {
                let pruner = pruner?;
                if is_recovered {
                    // Its registration ends the attempts of the former incarnation.
                    pruner.until_clean(true).await;
                }

                let driver = pruner.driver.clone();
                let connector = RemoteConnector(Remote { node, driver, adopted }, capacity);
                let (session, _) = SessionClient::start(node, ControlEndpoints::Local(sessions));
                let task = Task::new(config, connector, session, Signals::unused(), None);
                tokio::select! {
                    ended = task.run() => ended,
                    () = pruner.run() => Ok(()),
                }
            };

            if let Err(error) = served.await {
                tracing::warn!(node = name, error, "a processor cannot be used");
            }
        }
    }
}

impl Pruner {
    /// Runs for ever. A request of a deposed leader may start a job at any time, or show it late.
    async fn run(&self) {
        loop {
            let is_recovering = self.state.applied_view().state.is_recovering();
            tokio::time::sleep(if is_recovering { PRUNE_PAUSE.1 } else { PRUNE_PAUSE.0 }).await;
            self.until_clean(false).await;
        }
    }

    /// Returns once no job without an attempt can still run.
    async fn until_clean(&self, is_thorough: bool) {
        let mut has_warned = false;
        loop {
            let wanted = Box::pin(async {
                // Only a confirmed state has all attempts that any leader has asked for.
                let view = self.state.view().await;
                let view = view.map_err(|error| task_driver::Error::Unknown(error.to_string()))?;
                // Several nodes may share a service.
                let nodes = view.state.nodes().values().filter(|node| node.has_driver());
                let ids = nodes.flat_map(|node| {
                    attempts(&view.state, node)
                        .map(|(attempt, _)| task_driver::job_id(node.id, attempt))
                });
                Ok(ids.collect())
            });
            match self.driver.prune(Pruning { wanted, is_thorough }).await {
                Ok(0) => return,
                Err(error) if !std::mem::replace(&mut has_warned, true) => {
                    tracing::warn!(node = self.name, %error, "cannot stop tasks that have no attempt");
                }
                Ok(_) | Err(_) => {}
            }
            tokio::time::sleep(PRUNE_PAUSE.1).await;
        }
    }
}

/// The attempts that are placed on a node.
fn attempts<'a>(state: &'a State, node: &'a Node) -> impl Iterator<Item = (Attempt, Adopted)> + 'a {
    node.assigned.values().filter_map(|at| {
        let run = state.run(at.run)?;
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        let index = run.spec.tasks[at.task as usize].indices().index(at.ordinal);
        Some((
            Attempt { element: Element { run: at.run, task: at.task, index }, number: live.number },
            Adopted { placed_ms: live.placed_ms, started_us: live.started_us },
        ))
    })
}

impl Logs {
    pub(crate) fn new(views: watch::Receiver<Arc<View>>, secrets: Arc<Secrets>) -> Logs {
        Logs { views, secrets, drivers: Mutex::default() }
    }

    fn drivers(&self) -> MutexGuard<'_, Drivers> {
        self.drivers.lock().expect("nothing panics with this lock")
    }

    fn driver(&self, node: NodeId) -> Result<Arc<dyn Driver>, String> {
        let view = self.views.borrow().clone();
        let processor = view.state.node(node).and_then(|node| node.processor.as_ref());
        let processor = processor.ok_or("it was removed")?;
        let incarnation = view.state.cluster().map_or(0, |cluster| cluster.incarnation);
        let mut drivers = self.drivers();
        if let Some((_, driver)) = drivers.get(&node).filter(|(made, _)| *made == incarnation) {
            return Ok(driver.clone());
        }
        let driver = driver(processor, self.views.clone(), self.secrets.clone())?;
        drivers.retain(|id, _| view.state.node(*id).is_some());
        drivers.insert(node, (incarnation, driver.clone()));
        Ok(driver)
    }
}

impl output_reader::ProcessorLogs for Logs {
    fn has(&self, node: NodeId) -> bool {
        self.views.borrow().state.node(node).is_some_and(|node| node.has_driver())
    }

    fn running(&self, node: NodeId, run: RunId) -> Vec<Attempt> {
        let view = self.views.borrow().clone();
        let all = view.state.node(node).into_iter().flat_map(|node| attempts(&view.state, node));
        all.filter(|(attempt, live)| attempt.element.run == run && live.started_us > 0)
            .map(|(attempt, _)| attempt)
            .collect()
    }

    fn fetch(
        &self,
        node: NodeId,
        attempt: Attempt,
        remote_id: Option<&str>,
        offset: u64,
    ) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let driver = self.driver(node);
        let id = task_driver::job_id(node, attempt);
        let remote_id = remote_id.map(str::to_owned);
        Box::pin(async move {
            driver?.log(&id, remote_id.as_deref(), offset).await.map_err(|error| error.to_string())
        })
    }
}
