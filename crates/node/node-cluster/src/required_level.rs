//! Refuses what a control node of the previous release would not understand.
//!
//! This is the only such check, and every command passes it before it is committed. A feature says
//! which level it needs in [`state_machine::level_of`], and must have no gate or fallback of its own.

use std::sync::Arc;
use std::time::Duration;

use model::{NodeId, Refused, level};
use proto::peer::{HealthRequest, request, response};
use query::View;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::leader::{LEADER_TIMEOUT, LeaderClient, ask_node};

/// How long another node may take to report its level.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to check whether the cluster has reached the level.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns once the cluster has this level. If a control node does not support it, this is
/// refused, and the refusal names the node.
pub(super) async fn require(
    leader: &LeaderClient,
    views: &watch::Receiver<Arc<View>>,
    level: u32,
) -> Result<(), Refused> {
    let has_level = || views.borrow().state.level() >= level;
    if level <= level::PREVIOUS || has_level() {
        return Ok(());
    }

    let view = views.borrow().clone();
    let older = older_control_nodes(leader, &view, level).await;
    if !older.is_empty() {
        let who_has = match &older[..] {
            [one] => format!("`{one}` has"),
            many => format!("each of `{}` has", many.join("`, `")),
        };
        return Err(Refused::conflict(format!(
            "this needs a newer version on every control node, and {who_has} an older one or does not answer: upgrade it first"
        )));
    }

    // All nodes were upgraded a moment ago. The leader switches to the new level by itself.
    let until = Instant::now() + LEADER_TIMEOUT;
    while Instant::now() < until {
        if has_level() {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Refused::unavailable(
        "the cluster is about to switch to the version that all its nodes have now; try again",
    ))
}

/// The names of the other control nodes that do not support this level, or do not answer.
async fn older_control_nodes(leader: &LeaderClient, view: &View, level: u32) -> Vec<String> {
    let others = view
        .state
        .members()
        .iter()
        .filter(|(node, member)| member.roles.control && *node != leader.node);
    let others: Vec<NodeId> = others.map(|(node, _)| node).collect();
    let mut older = Vec::new();
    for node in others {
        let request = request::Kind::Health(HealthRequest {});
        let answer = ask_node(&leader.dialer, node, request);
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, answer).await;
        let known = match answer {
            Ok(Ok(response::Kind::Health(theirs))) => theirs.level,
            _ => 0,
        };
        if known < level {
            older.push(view.node_name(node));
        }
    }
    older
}
