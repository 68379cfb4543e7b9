//! Linearizable reads: the leader confirms its leadership with a majority, then the answer comes
//! from this node's own state once it has caught up.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use journal::JournalError;
use journal::Progress;
use model::{Refused, RunId};
use proto::peer::{Barrier, Confirmed, request, response};
use query::View;
use tokio::sync::watch;
use tokio::time::Instant;

use super::connections::LeaderConnections;
use crate::leader::{AskError, LEADER_TIMEOUT, LeaderClient, LeaderLocation};
use crate::publish_pace::Pace;
use crate::wire;

/// How long a read waits for this node's state to catch up.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// How often a reader that waits for a change asks the leader, whose connections no entry announces.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Tells views apart that differ in more than the load of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ViewMark {
    /// The last journal entry in it.
    pub index: u64,
    connections: u64,
}

impl ViewMark {
    fn of(view: &View) -> ViewMark {
        let mut hash = DefaultHasher::new();
        for (node, connection) in view.connections.iter() {
            (node, connection.ready, connection.condition.to_string()).hash(&mut hash);
        }
        ViewMark { index: view.state.applied(), connections: hash.finish() }
    }
}

/// Reads the replicated state.
#[derive(Clone)]
pub struct StateReader {
    leader: LeaderClient,
    views: watch::Receiver<Arc<View>>,
    pace: Arc<Pace>,
    /// The connected workers, as the leader last reported them.
    connections: Arc<LeaderConnections>,
    is_stale: bool,
}

impl StateReader {
    pub fn new(
        leader: LeaderClient,
        views: watch::Receiver<Arc<View>>,
        pace: Arc<Pace>,
    ) -> StateReader {
        StateReader { leader, views, pace, connections: Arc::default(), is_stale: false }
    }

    /// A reader that answers from this node's state without asking the leader.
    pub fn stale(&self) -> StateReader {
        StateReader { is_stale: true, ..self.clone() }
    }

    /// A view that includes everything acknowledged before this call.
    pub async fn view(&self) -> Result<Arc<View>, Refused> {
        self.view_and_progress(false).await.map(|(view, _)| view)
    }

    /// Like [`StateReader::view`], optionally with the leader's knowledge of how far the other journals
    /// are.
    pub async fn view_and_progress(
        &self,
        progress: bool,
    ) -> Result<(Arc<View>, Vec<Progress>), Refused> {
        if self.is_stale {
            return Ok((self.local_view(), Vec::new()));
        }

        let until = Instant::now() + LEADER_TIMEOUT;
        loop {
            let why = match self.leader.wait().await? {
                LeaderLocation::Local => match self.leader.journal.barrier().await {
                    Ok(index) => {
                        let view = self.applied(index).await?;
                        let known =
                            if progress { self.leader.journal.progress() } else { Vec::new() };
                        return Ok((view, known));
                    }
                    Err(error @ JournalError::Dead { .. }) => {
                        return Err(Refused::unavailable(error.to_string()));
                    }
                    Err(error) => self.leader.unavailable(error.to_string()),
                },
                LeaderLocation::Remote(leader) => {
                    let barrier = Barrier { connections: self.connections.version(), progress };
                    match self.leader.request(leader, request::Kind::Barrier(barrier)).await {
                        Ok(response::Kind::Confirmed(confirmed)) => {
                            return self.confirmed_view(confirmed).await;
                        }
                        Err(AskError::Refused(refused)) => refused,
                        Ok(_) | Err(AskError::NotDone | AskError::Unknown) => {
                            self.leader.no_leader()
                        }
                    }
                }
            };

            if Instant::now() >= until {
                return Err(why);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Waits until the index that the leader has confirmed is applied here, and adds the leader's
    /// connections to that view.
    async fn confirmed_view(
        &self,
        mut confirmed: Confirmed,
    ) -> Result<(Arc<View>, Vec<Progress>), Refused> {
        let view = self.applied(confirmed.index).await?;

        let progress = std::mem::take(&mut confirmed.progress);
        let progress = progress.iter().map(wire::progress_from_wire).collect();
        let (connections_version, connections) = self.connections.take(confirmed);
        let view = View { state: view.state.clone(), connections, connections_version };
        Ok((Arc::new(view), progress))
    }

    /// Waits for a view with another mark, and returns that. Fails if the node loses its cluster.
    pub async fn changed_since(&self, seen: Option<ViewMark>) -> Result<ViewMark, Refused> {
        let mut views = self.views.clone();
        loop {
            let local = ViewMark::of(&views.borrow_and_update());
            let mark = ViewMark::of(&*self.view().await?);
            if Some(mark) != seen {
                return Ok(mark);
            }
            let changed = views.wait_for(|view| ViewMark::of(view) != local);
            if let Ok(Err(_)) = tokio::time::timeout(CHECK_INTERVAL, changed).await {
                return Err(Refused::unavailable("the node is stopping"));
            }
        }
    }

    /// Waits until this node's state includes `run`.
    pub async fn wait_for_run(&self, run: RunId) -> Result<(), Refused> {
        self.wait_for_view(|view| view.state.last_run() >= run).await.map(drop)
    }

    /// How old this node's state may be. If the node has not heard from a leader since it started,
    /// this is the age of the last applied entry.
    pub fn age(&self) -> Duration {
        self.leader.journal.age().unwrap_or_else(|| {
            let now = Duration::from_micros(system::now_us());
            now.saturating_sub(Duration::from_millis(self.applied_view().state.time_ms()))
        })
    }

    /// Each state that this node applies from now on.
    pub fn views(&self) -> watch::Receiver<Arc<View>> {
        self.views.clone()
    }

    /// The state applied by this node, which may lack recently acknowledged changes.
    pub fn applied_view(&self) -> Arc<View> {
        self.views.borrow().clone()
    }

    /// Like [`StateReader::applied_view`], but with the connections last received from the leader if
    /// another node leads.
    fn local_view(&self) -> Arc<View> {
        let view = self.applied_view();
        match self.leader.now() {
            Some(LeaderLocation::Local) => view,
            Some(LeaderLocation::Remote(_)) | None => {
                let (connections_version, connections) = self.connections.known();
                Arc::new(View { state: view.state.clone(), connections, connections_version })
            }
        }
    }

    async fn applied(&self, index: u64) -> Result<Arc<View>, Refused> {
        self.wait_for_view(|view| view.state.applied() >= index).await
    }

    /// Waits until this node's state satisfies the condition.
    async fn wait_for_view(&self, condition: impl Fn(&View) -> bool) -> Result<Arc<View>, Refused> {
        let mut views = self.views.clone();
        let satisfied = views.wait_for(|view| {
            let is_satisfied = condition(view);
            if !is_satisfied {
                self.pace.hurry();
            }
            is_satisfied
        });
        match tokio::time::timeout(APPLY_TIMEOUT, satisfied).await {
            Ok(Ok(view)) => Ok(view.clone()),
            Ok(Err(_)) => Err(Refused::stopping()),
            Err(_) => Err(Refused::unavailable(
                "this node is far behind the leader; use another node, or try again later",
            )),
        }
    }
}
