//! Node maintenance: drain, resume and remove.
//!
//! This module resolves names; the state machine decides what is allowed. The one exception is a
//! fact that the state machine cannot know: a connected node is alive, so an operator cannot declare it
//! dead. A live worker can only be cut off, which waits for its lease to expire.

use std::sync::Arc;
use std::time::Duration;

use model::{Cause, Hinted, LEASE_MARGIN_MS, Missing, NodeId, Refused};
use proto::api::{NodeStatus, ResumeNodeResponse};
use proto::record::command::Kind;
use proto::record::{DrainNode, RemoveNode, ResumeNode};
use query::View;
use state_machine::Answer;
use tokio::time::Instant;

use super::nodes::{Nodes, find};
use node_cluster::commit::{Committer, check_lengths, unexpected};
use node_cluster::leader::LeaderClient;
use node_cluster::read::StateReader;
use node_cluster::repair::{Repair, has_own_output};

/// How long after its lease a node that was cut off may take to be marked lost. Its sessions have
/// to end, and the leader may change.
const LOSS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long tasks on a drained node keep running while another node takes over its vote.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the handover is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest drain deadline. For a longer one, the deadline is omitted.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(366 * 24 * 3600);

/// Takes nodes out of service, and back into it.
#[derive(Clone, Copy)]
pub struct Maintenance<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) leader: &'a LeaderClient,
    pub(crate) repair: &'a Arc<Repair>,
}

impl Maintenance<'_> {
    /// Drains a node. Running tasks may continue for `wait_ms`, or until they finish if it is
    /// `None`; they are then stopped and queued for another node. The node first hands over its
    /// vote and leadership, unless that takes too long.
    pub async fn drain(
        &self,
        id: &str,
        wait_ms: Option<u64>,
        because: Cause,
    ) -> Result<NodeStatus, Refused> {
        check_lengths(&because)?;
        check_wait(wait_ms)?;

        let (view, progress) = self.state.view_and_progress(true).await?;
        let node = find(query::nodes(&view), id)?.node_id();
        let drain = DrainNode {
            node_id: node.to_bytes(),
            wait_ms,
            because: Some(because.into()),
            from: self.committer.source(),
            resent: false,
        };

        let started = Instant::now();
        let handover_ms = HANDOVER_TIMEOUT.as_millis() as u64;
        if let Some(wait_ms) = wait_ms
            && wait_ms < handover_ms
            && self.nodes().handing_over(&view, &progress).contains(&node)
        {
            // With this deadline committed, the state machine stops the tasks even if this node fails
            // during the handover.
            self.commit_drain(DrainNode { wait_ms: Some(handover_ms), ..drain.clone() }).await?;
            if self.wait_for_handover(node, started + HANDOVER_TIMEOUT).await {
                let passed_ms = started.elapsed().as_millis() as u64;
                let wait_ms = Some(wait_ms.saturating_sub(passed_ms));
                let shortened = DrainNode { wait_ms, resent: true, ..drain };
                if let Err(refused) = self.commit_drain(shortened).await {
                    tracing::debug!(%refused, "a drained node's tasks are stopped a little later");
                }
            }
        } else {
            self.commit_drain(drain).await?;
        }
        self.node_status(node).await
    }

    async fn commit_drain(&self, drain: DrainNode) -> Result<(), Refused> {
        match self.committer.commit(Kind::DrainNode(drain)).await? {
            Answer::Draining => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// Waits until a drained node has no vote or leadership left that another node could take over.
    /// Returns `false` on timeout.
    async fn wait_for_handover(&self, node: NodeId, until: Instant) -> bool {
        let handover = async {
            loop {
                // Without a leader the status is unknown: an election is in progress.
                if let Ok((view, progress)) = self.state.view_and_progress(true).await {
                    let is_drained = view.state.drain(node).is_some();
                    if !is_drained || !self.nodes().handing_over(&view, &progress).contains(&node) {
                        return;
                    }
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout_at(until, handover).await.is_ok()
    }

    /// Returns a node to service, and cancels its planned drain.
    pub async fn resume(&self, id: &str, because: Cause) -> Result<ResumeNodeResponse, Refused> {
        check_lengths(&because)?;
        let before = find(query::nodes(&*self.state.view().await?), id)?;
        let node = before.node_id();
        let resume = ResumeNode {
            node_id: node.to_bytes(),
            because: Some(because.into()),
            from: self.committer.source(),
        };
        match self.committer.commit(Kind::ResumeNode(resume)).await? {
            Answer::Resumed { was_drained } => Ok(ResumeNodeResponse {
                node: Some(self.node_status(node).await?),
                was_drained,
                canceled_drain_ms: before.planned_drain.map_or(0, |drain| drain.at_ms),
            }),
            other => Err(unexpected(other)),
        }
    }

    /// Removes a node. Returns its last status and the number of attempts that were returned to the
    /// queue.
    ///
    /// With `force`, the caller asserts that nothing is running on the node any more. A worker
    /// whose lease has not expired may still be alive whatever this node sees of it, so it is cut
    /// off first and removed once the lease is over.
    pub async fn remove(
        &self,
        id: &str,
        force: bool,
        because: Cause,
    ) -> Result<(NodeStatus, u64), Refused> {
        check_lengths(&because)?;
        let (view, progress) = self.state.view_and_progress(true).await?;
        let node = find(query::nodes(&view), id)?;
        if force && may_be_cut_off(&view, node.node_id()) {
            return self.cut_off(&view, node, because).await;
        }
        if let Some(refused) = removal_conflict(&view, &node, force) {
            return Err(refused);
        }
        if self.nodes().is_responding(node.node_id(), &progress) {
            return Err(alive_conflict(&node.name, "its journal responds"));
        }
        if !force {
            self.require_copy_of_output(&view, &node).await?;
        }
        let returned = self.commit_removal(&view, node.node_id(), force, because).await?;
        Ok((node, returned))
    }

    /// Refuses to remove a node that may have the only copy of some output. During an upgrade no
    /// drain could change that.
    async fn require_copy_of_output(&self, view: &View, node: &NodeStatus) -> Result<(), Refused> {
        let id = node.node_id();
        if !has_own_output(&view.state, id) || !view.state.hands_over_output() {
            return Ok(());
        }

        let uncopied = self.repair.uncopied_output(id).await;
        let uncopied = uncopied.map_err(|error| Refused::failed(error.to_string()))?;
        let why = match uncopied.latest_run() {
            Some(run) => format!("it has the only copy of some output, such as that of run {run}"),
            None if uncopied.is_uncertain() => {
                "history is incomplete, so it may have the only copy of some output".to_owned()
            }
            None => return Ok(()),
        };
        let name = &node.name;
        Err(Refused::Conflict(Hinted::new(
            format!("node `{name}` cannot be removed: {why}"),
            format!(
                "start it, and `windlass node drain {name}` copies its output; if you are sure that its machine is off, `--force` removes it without"
            ),
        )))
    }

    async fn commit_removal(
        &self,
        view: &View,
        node: NodeId,
        force: bool,
        because: Cause,
    ) -> Result<u64, Refused> {
        let hello = view.state.node(node).map_or(0, |node| node.hello);
        let remove = RemoveNode { force, hello, ..self.removal_command(node, because) };
        match self.committer.commit(Kind::RemoveNode(remove)).await? {
            Answer::NodeRemoved { returned } => Ok(returned),
            other => Err(unexpected(other)),
        }
    }

    /// Revokes the membership of a worker and removes the worker once it is lost. By then it has
    /// stopped its tasks, like any disconnected worker, and an attacker who has taken it over can
    /// no longer connect.
    async fn cut_off(
        &self,
        view: &View,
        node: NodeStatus,
        because: Cause,
    ) -> Result<(NodeStatus, u64), Refused> {
        if view.state.members().get(node.node_id()).is_some() {
            let remove = RemoveNode {
                cut_off: true,
                ..self.removal_command(node.node_id(), because.clone())
            };
            match self.committer.commit(Kind::RemoveNode(remove)).await? {
                Answer::NodeCutOff => {}
                other => return Err(unexpected(other)),
            }
        }

        // A node that was connected a moment ago is alive, whatever the caller says.
        let is_dead = !view.is_ready(node.node_id());
        let lease_ms = view.state.node(node.node_id()).map_or(0, |node| node.lease_ms);
        let lease = Duration::from_millis(lease_ms + LEASE_MARGIN_MS);
        let extension_ms = if is_dead { 0 } else { view.state.wait_after_recovery_ms() };
        let timeout = 3 * lease + LOSS_TIMEOUT + Duration::from_millis(extension_ms);

        let state = self.state.clone();
        let committer = self.committer.clone();
        let leader = self.leader.clone();
        let repair = self.repair.clone();
        let removed = node.clone();
        // Spawned so that the removal completes even if the caller disconnects before the lease
        // expires. Each new leader counts the lease from the beginning.
        let removal = background::Isolated.spawn("node removal", async move {
            let maintenance = Maintenance {
                state: &state,
                committer: &committer,
                leader: &leader,
                repair: &repair,
            };
            maintenance.remove_once_lost(&removed, timeout, is_dead, because).await
        });
        let returned = removal.await.map_err(|error| Refused::failed(error.to_string()))??;
        Ok((node, returned))
    }

    /// Removes a node that was cut off, once it is lost. A live one is also awaited for its extensions.
    async fn remove_once_lost(
        &self,
        node: &NodeStatus,
        timeout: Duration,
        is_dead: bool,
        because: Cause,
    ) -> Result<u64, Refused> {
        let mut views = self.state.views();
        let is_lost = |view: &Arc<View>| {
            view.state
                .node(node.node_id())
                .is_none_or(|node| node.is_lost && (is_dead || node.extensions.is_empty()))
        };
        let view = match tokio::time::timeout(timeout, views.wait_for(is_lost)).await {
            Ok(Ok(view)) => view.clone(),
            _ => return Err(removal_pending(node, "its lease has not expired yet", "when it has")),
        };
        let Some(worker) = view.state.node(node.node_id()) else { return Ok(0) };
        if !is_dead && !worker.assigned.is_empty() {
            let why = "tasks may still be running there";
            return Err(removal_pending(
                node,
                why,
                "with `--force`, if you are sure that its machine is off",
            ));
        }
        self.commit_removal(&view, node.node_id(), is_dead, because).await
    }

    fn nodes(&self) -> Nodes<'_> {
        Nodes { state: self.state, leader: self.leader, repair: self.repair }
    }

    fn removal_command(&self, node: NodeId, because: Cause) -> RemoveNode {
        RemoveNode {
            node_id: node.to_bytes(),
            because: Some(because.into()),
            from: self.committer.source(),
            ..RemoveNode::default()
        }
    }

    /// The status of a node after the commit.
    pub(crate) async fn node_status(&self, node: NodeId) -> Result<NodeStatus, Refused> {
        let gone =
            || Refused::not_found(Missing::Node, format!("there is no node `{node}` any more"));
        let nodes = self.nodes().list().await?;
        nodes.into_iter().find(|status| status.node_id() == node).ok_or_else(gone)
    }
}

/// Whether this is a worker without a control role whose lease has not expired, so that it may be
/// alive. It may already have been cut off.
fn may_be_cut_off(view: &View, node: NodeId) -> bool {
    let worker = view.state.node(node);
    let is_control = view.state.members().get(node).is_some_and(|member| member.roles.control);
    worker.is_some_and(|worker| worker.lease_ms > 0 && !worker.is_lost) && !is_control
}

fn removal_pending(node: &NodeStatus, why: &str, when: &str) -> Refused {
    let name = &node.name;
    Refused::Conflict(Hinted::new(
        format!("node `{name}` is disconnected, and {why}"),
        format!("`windlass node rm {name}` {when}"),
    ))
}

fn alive_conflict(name: &str, why: &str) -> Refused {
    Refused::Conflict(Hinted::new(
        format!("node `{name}` cannot be removed: {why}, so it is alive"),
        format!("`windlass node drain {name}`, then stop it with `windlass down` there"),
    ))
}

/// The reason why a node cannot be removed, with a hint, as far as this node can tell.
fn removal_conflict(view: &View, node: &NodeStatus, force: bool) -> Option<Refused> {
    let id = node.node_id();
    let name = &node.name;
    let worker = view.state.node(id)?;
    let placed = worker.assigned.len();
    let conflict = |why: &str, hint: &str| {
        Some(Refused::Conflict(Hinted::new(
            format!("node `{name}` cannot be removed: {why}"),
            hint,
        )))
    };

    if worker.has_driver() {
        if placed == 0 || (force && !view.answers(id)) {
            return None;
        }
        let hint = format!(
            "`windlass node drain {name}` first; if it does not answer and you are sure that it is off, `--force` removes it"
        );
        return conflict("tasks are placed there", &hint);
    }

    if view.is_ready(id) {
        return Some(alive_conflict(name, "it is connected"));
    }
    if force {
        return None;
    }

    if worker.lease_ms > 0 && !worker.is_lost {
        let hint = if may_be_cut_off(view, id) {
            "try again when the node is marked as lost; `--force` disconnects it and waits until then"
        } else {
            "try again when the node is marked as lost; if you are sure that its machine is off, `--force` removes it now"
        };
        let lease = model::text::duration_ms(worker.lease_ms);
        return conflict(&format!("its lease of {lease} has not expired"), hint);
    }
    if placed > 0 {
        let hint = "start it again, so that it reports how they ended; if you are sure that its machine is off, `--force` removes it anyway";
        let are = if placed == 1 { "attempt is" } else { "attempts are" };
        return conflict(&format!("{placed} {are} placed there"), hint);
    }
    None
}

pub(crate) fn check_wait(wait_ms: Option<u64>) -> Result<(), Refused> {
    if wait_ms.is_none_or(|wait_ms| u128::from(wait_ms) <= WAIT_MAX.as_millis()) {
        return Ok(());
    }
    let days = WAIT_MAX.as_secs() / (24 * 3600);
    Err(Refused::Invalid(Hinted::new(
        format!("wait_ms: must be at most {days} days"),
        "omit it to let running tasks finish",
    )))
}

#[cfg(test)]
mod tests {

    use model::{Actor, level};
    use proto::record::{self, Batch, Command, Header};
    use reactor::control::Connection;

    use super::*;

    fn apply(view: &mut View, kind: Kind) {
        let incarnation = u32::from(view.state.cluster().is_some());
        let header = Some(Header { level: level::HIGHEST, incarnation, ..Header::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        let applied = view.state.apply(view.state.applied() + 1, (0, 0), &batch);
        assert!(!matches!(applied.answers[..], [Answer::Refused(_)]), "{:?}", applied.answers);
    }

    /// Disconnected nodes with these names and leases of 30 s.
    fn nodes(names: &[&str]) -> View {
        let mut view = View::default();
        apply(
            &mut view,
            Kind::CreateCluster(record::CreateCluster { cluster_id: vec![7; 16], incarnation: 1 }),
        );
        for (name, at) in names.iter().zip(1..) {
            apply(
                &mut view,
                Kind::RegisterNode(record::RegisterNode {
                    node_id: vec![at; 16],
                    name: (*name).to_owned(),
                    capacity: Some(model::Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
                    supervisor_id: vec![9; 16],
                    lease_ms: 30_000,
                    ..Default::default()
                }),
            );
        }
        view
    }

    fn connect(view: &mut View) {
        let ids: Vec<NodeId> = view.state.nodes().keys().copied().collect();
        let connection = || Connection { ready: true, ..Connection::default() };
        view.connections = ids.into_iter().map(|id| (id, connection())).collect();
    }

    fn lose(view: &mut View) {
        let lose = record::LoseNode { node_id: vec![1; 16], epoch: 1 };
        apply(view, Kind::LoseNode(lose));
    }

    fn refused(view: &View, force: bool) -> Option<String> {
        let node = find(query::nodes(view), "alpha").unwrap();
        removal_conflict(view, &node, force).map(|refused| refused.to_string())
    }

    #[test]
    fn a_node_is_found_by_id_or_unique_name() {
        let view = nodes(&["alpha", "beta", "beta"]);
        assert_eq!(find(query::nodes(&view), "alpha").unwrap().name, "alpha");
        let id = NodeId::from_bytes(&[3; 16]).unwrap();
        assert_eq!(find(query::nodes(&view), &id.to_string()).unwrap().node_id(), id);
        assert!(
            matches!(find(query::nodes(&view), "beta"), Err(Refused::Invalid(why)) if why.to_string().contains("its id"))
        );
        assert!(matches!(find(query::nodes(&view), "omega"), Err(Refused::NotFound(..))));
    }

    #[test]
    fn a_control_node_is_found_and_can_be_drained() {
        let mut view = nodes(&["alpha"]);
        let member = record::Member {
            node_id: vec![9; 16],
            name: "spare".into(),
            control: true,
            ..Default::default()
        };
        apply(&mut view, Kind::SetMember(record::SetMember { member: Some(member) }));
        assert_eq!(find(query::nodes(&view), "spare").unwrap().drain, None);
        let because = Some(Cause::new(Actor::parse("user:ann"), "disk").into());
        let drain = DrainNode { node_id: vec![9; 16], because, ..Default::default() };
        apply(&mut view, Kind::DrainNode(drain));
        let spare = find(query::nodes(&view), "spare").unwrap();
        assert!(spare.drain.is_some());
        assert_eq!(spare.reason, "drained by user:ann: disk");
        assert_eq!(view.node_name(spare.node_id()), "spare");
    }

    #[test]
    fn a_node_that_may_be_alive_cannot_be_removed() {
        let mut view = nodes(&["alpha"]);
        let why = refused(&view, false).unwrap();
        assert!(why.contains("its lease of 30.0s has not expired\nhint: "), "{why}");
        assert_eq!(refused(&view, true), None, "somebody vouches for it");
        connect(&mut view);
        for force in [false, true] {
            let why = refused(&view, force).unwrap();
            assert!(why.contains("it is connected, so it is alive\nhint: "), "{why}");
        }
        view.connections = Default::default();
        lose(&mut view);
        assert_eq!(refused(&view, false), None);
    }

    #[test]
    fn a_node_with_waiting_attempts_cannot_be_removed() {
        let mut view = nodes(&["alpha"]);
        let mut task = model::TaskSpec::new(vec!["true".into()]);
        task.on_lost = model::OnLost::Wait;
        let spec = model::JobSpec { tasks: vec![task], ..Default::default() };
        let job = proto::encode_job(&spec);
        apply(&mut view, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        let ordinals = vec![record::Range { first: 0, last: 0 }];
        let picks =
            vec![record::Pick { run: 1, task: 0, ordinals, prefetched: false, borrows: false }];
        let place = record::Place { node_id: vec![1; 16], epoch: 1, picks };
        apply(&mut view, Kind::Place(place));
        lose(&mut view);
        let why = refused(&view, false).unwrap();
        assert!(why.contains("1 attempt is placed there\nhint: "), "{why}");
        assert_eq!(refused(&view, true), None);
        let placed = query::placed(&view, NodeId::from_bytes(&[1; 16]).unwrap(), 10);
        assert_eq!(placed.iter().map(|one| one.id.as_str()).collect::<Vec<_>>(), ["1/main"]);
    }

    #[test]
    fn a_drained_node_reports_its_state() {
        let mut view = nodes(&["alpha"]);
        connect(&mut view);
        let because = Some(Cause::new(Actor::parse("user:ann"), "disk").into());
        let node_id = vec![1; 16];
        let drain = DrainNode { node_id, wait_ms: Some(5), because, ..Default::default() };
        apply(&mut view, Kind::DrainNode(drain));
        let node = find(query::nodes(&view), "alpha").unwrap();
        assert_eq!(
            (node.state.as_str(), node.reason.as_str()),
            ("drained", "drained by user:ann: disk")
        );
        view.connections = Default::default();
        assert_eq!(find(query::nodes(&view), "alpha").unwrap().state, "disconnected");
    }
}
