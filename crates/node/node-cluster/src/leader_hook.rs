//! Runs the operator's command on the node that has become the leader, to update DNS or a load balancer.
//!
//! There is never more than one call on a node, and none for a leadership that has ended here: a call is killed when
//! the node learns of that. What it had sent by then may still arrive after the call of the next leader, so the
//! command is told the incarnation and the term.

use std::time::Duration;

use backoff::Backoff;
use journal::{Leadership, while_leading};
use node_base::clock::Clock;
use proto::peer::{HealthRequest, request, response};
use tokio::sync::watch;

use crate::health::HealthReport;
use crate::hook::{HookConfig, call};
use crate::leader::{LeaderClient, LeaderLocation};
use crate::read::StateReader;

const RETRIES: Backoff = Backoff::ms(1_000, 60_000);
/// How often to check whether the leadership is confirmed.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why the last call on this node has failed, while it leads; empty otherwise.
pub type HookFailure = watch::Sender<String>;

/// Calls the command once in each term in which this node leads, and again if its address changes.
pub struct LeaderHook {
    pub config: HookConfig,
    pub name: String,
    pub api_address: watch::Receiver<String>,
    pub peer_address: watch::Receiver<String>,
    pub leader: LeaderClient,
    pub state: StateReader,
    pub health: watch::Receiver<HealthReport>,
    pub clock: Clock,
    pub failure: HookFailure,
}

impl LeaderHook {
    /// Runs until the journal ends.
    pub async fn run(self) {
        while_leading(self.leader.journal.leadership(), || self.call_for_each_address()).await;
    }

    async fn call_for_each_address(&self) {
        let _forget = ForgetOnDrop(&self.failure);
        let mut peer_address = self.peer_address.clone();
        let mut api_address = self.api_address.clone();
        loop {
            let address = peer_address.borrow_and_update().clone();
            api_address.mark_unchanged();
            let calls = async {
                call_until_success(&self.config, &self.failure, || self.variables(&address)).await;
                std::future::pending().await
            };
            tokio::select! {
                () = calls => {}
                // An address that cannot change has no sender.
                Ok(()) = api_address.changed() => {}
                changed = peer_address.wait_for(|now| *now != address) => if changed.is_err() { return },
            }
        }
    }

    /// Waits until this node's clock is found right and its leadership is confirmed.
    async fn variables(&self, peer_address: &str) -> Vec<(&'static str, String)> {
        loop {
            let is_right = self.health.borrow().may_set_cluster_time(self.clock.now());
            if is_right == Some(true)
                && let Ok(view) = self.state.view().await
                && let Some(cluster) = view.state.cluster()
                && let Leadership::Leader(leader) = *self.leader.journal.leadership().borrow()
            {
                return vec![
                    ("WINDLASS_LEADER_NAME", self.name.clone()),
                    ("WINDLASS_LEADER_ID", self.leader.node.to_string()),
                    ("WINDLASS_LEADER_API", self.api_address.borrow().clone()),
                    ("WINDLASS_LEADER_PEER", peer_address.to_owned()),
                    ("WINDLASS_LEADER_TERM", leader.term.to_string()),
                    ("WINDLASS_LEADER_INCARNATION", cluster.incarnation.to_string()),
                ];
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Why the last call on the leader has failed; empty if it has not, or if the leader does not answer.
pub(crate) async fn failure_at_leader(leader: &LeaderClient, own: &HookFailure) -> String {
    let Some(LeaderLocation::Remote(node)) = leader.now() else { return own.borrow().clone() };
    match leader.request(node, request::Kind::Health(HealthRequest {})).await {
        Ok(response::Kind::Health(health)) => health.hook_failure,
        _ => String::new(),
    }
}

struct ForgetOnDrop<'a>(&'a HookFailure);

impl Drop for ForgetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.send_replace(String::new());
    }
}

async fn call_until_success<F: Future<Output = Vec<(&'static str, String)>>>(
    config: &HookConfig,
    failure: &HookFailure,
    variables: impl Fn() -> F,
) {
    let mut pauses = RETRIES;
    for number in 1_u64.. {
        let mut output = Vec::new();
        let Err(why) = call(config, variables().await, &mut output).await else { break };
        // The output may contain credentials, so it stays in the log, which only the operator reads.
        let output = String::from_utf8_lossy(&output);
        tracing::warn!(why, output = output.trim(), "the command of `--on-leader` has failed");
        failure.send_replace(format!("call {number} {why}"));
        tokio::time::sleep(pauses.failed()).await;
    }
    tracing::info!("the command of `--on-leader` has succeeded");
    failure.send_replace(String::new());
}
