//! Keeps 1, 3 or 5 of the control nodes as voters. This runs on the leader and makes one change at
//! a time.
//!
//! `reactor::voters` decides on the changes; this module applies them to the journal.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use journal::{ChangeError, Consensus, Leadership, Member, Membership, Progress};
use model::NodeId;
use peer::journal_number;
use query::View;
use reactor::voters::{
    ControlNode, Group, REACHABLE_MS, REPLACE_VOTER_AFTER_MS, Step, hands_over_vote, is_only_voter,
    next_step,
};
use state_machine::State;
use tokio::sync::{mpsc, watch};

use crate::control_input::Input;
use crate::leader::LeaderClient;

/// How often the leader checks the voters.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a change waits until this node's own worker has a lease.
const LEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// The task that manages the voters.
pub struct VoterManager {
    pub node: NodeId,
    pub journal: Arc<dyn Consensus>,
    pub control: mpsc::Sender<Input>,
    pub views: watch::Receiver<Arc<View>>,
    pub voter_timeout: Duration,
}

impl VoterManager {
    /// Runs until the node stops.
    pub async fn run(self) {
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut membership = self.journal.membership();
        let mut reported: Option<Option<NodeId>> = None;

        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                changed = membership.changed() => if changed.is_err() { return },
            }
            if let Leadership::Dead(_) = *self.journal.leadership().borrow() {
                return;
            }

            let leads = matches!(*self.journal.leadership().borrow(), Leadership::Leader(_));
            let members = self.members();
            let group = self.group(&members);
            let step = if leads { next_step(&group) } else { None };

            // This also takes back what was reported for a step that has failed.
            let sole_voter = is_only_voter(&group, step.as_ref()).then_some(self.node);
            if reported != Some(sole_voter) {
                reported = Some(sole_voter);
                if self.control.send(Input::SoleVoter(sole_voter)).await.is_err() {
                    return;
                }
            }

            if let Some(step) = step {
                self.apply(step, &members).await;
            }
        }
    }

    async fn apply(&self, step: Step, members: &[(Member, bool)]) {
        tracing::info!(?step, "who votes is changed");
        let done = match step {
            Step::Add(number) => {
                match members.iter().find(|(member, _)| member.number() == number) {
                    Some((member, _)) => self.journal.add_learner(*member).await,
                    None => Ok(()),
                }
            }
            Step::Promote(voters) => self.promote(voters).await,
            Step::Remove(number) => self.journal.remove(number).await,
            Step::Resign => {
                self.journal.resign().await;
                Ok(())
            }
        };
        match done {
            Ok(()) | Err(ChangeError::UnderWay | ChangeError::NotLeader) => {}
            Err(error) => {
                tracing::warn!(%error, "the set of voters could not be changed; retrying")
            }
        }
    }

    /// Adds voters. The only voter's own tasks run without a lease, so this waits until they have
    /// one: the next leader must be able to tell when they have ended.
    async fn promote(&self, voters: BTreeSet<u64>) -> Result<(), ChangeError> {
        if self.journal.membership().borrow().voters().count() == 1 {
            let mut views = self.views.clone();
            let leased = views
                .wait_for(|view| view.state.node(self.node).is_none_or(|node| node.lease_ms > 0));
            if !matches!(tokio::time::timeout(LEASE_TIMEOUT, leased).await, Ok(Ok(_))) {
                tracing::warn!(
                    "the node's own worker has no lease yet, so no other voters are added yet"
                );
                return Ok(());
            }
        }
        self.journal.promote(voters).await
    }

    fn members(&self) -> Vec<(Member, bool)> {
        members(&self.views.borrow().state)
    }

    fn group(&self, members: &[(Member, bool)]) -> Group {
        let me = self.journal.member().number();
        let progress = self.journal.progress();
        let membership = self.journal.membership().borrow().clone();
        Group {
            replace_after_ms: self.voter_timeout.as_millis() as u64,
            ..group(me, members, &membership, &progress)
        }
    }
}

/// The journals of the control nodes, and whether each node is being drained.
fn members(state: &State) -> Vec<(Member, bool)> {
    let members = state.members().iter().filter(|(_, member)| member.roles.control);
    let journal = members.filter_map(|(node, member)| {
        let life = member.journal_life?;
        Some((Member { node: journal_number(node), life }, state.drain(node).is_some()))
    });
    journal.collect()
}

/// The control nodes as the leader sees them. `me` is the number of the leader's journal.
fn group(
    me: u64,
    members: &[(Member, bool)],
    membership: &Membership,
    progress: &[Progress],
) -> Group {
    let control_node = |(member, drained): &(Member, bool)| {
        let number = member.number();
        let known = progress.iter().find(|progress| progress.number == number);
        ControlNode {
            number,
            last_contact_ms: known.map_or(0, |known| known.silent.as_millis() as u64),
            behind: if number == me { Some(0) } else { known.and_then(|known| known.behind) },
            lost: known.is_some_and(|known| known.lost),
            drained: *drained,
        }
    };
    let numbers = |votes: bool| {
        let roles = membership.members.iter().filter(move |role| role.voter == votes);
        roles.map(|role| role.number).collect()
    };

    Group {
        me,
        control_nodes: members.iter().map(control_node).collect(),
        voters: numbers(true),
        changes_to: membership.changes_to().cloned(),
        learners: numbers(false),
        replace_after_ms: REPLACE_VOTER_AFTER_MS,
    }
}

/// The nodes that the leader has not heard from for so long that they may be down, by their numbers
/// in the journal.
pub fn silent(journal: &dyn journal::Group, progress: &[Progress]) -> BTreeSet<u64> {
    let membership = journal.membership().borrow().clone();
    let silent = progress.iter().filter(|one| one.silent >= Duration::from_millis(REACHABLE_MS));
    let member = |one: &Progress| membership.members.iter().find(|role| role.number == one.number);
    silent.filter_map(member).map(|role| role.member.node).collect()
}

/// The drained nodes that still have to hand over their vote or the lead, and can do so. `progress`
/// comes from the leader, whichever node that is.
pub fn handing_over(
    leader: &LeaderClient,
    state: &State,
    progress: &[Progress],
) -> BTreeSet<NodeId> {
    let journal = &*leader.journal;
    if leader.store.is_some() {
        let leads = leader.leader_node().into_iter();
        return leads.filter(|node| has_successor(state, progress, *node)).collect();
    }
    let leader = match &*journal.leadership().borrow() {
        Leadership::Leader(leader) | Leadership::Follower { leader: Some(leader) } => leader.node,
        _ => 0,
    };
    let members = members(state);
    let group = group(leader, &members, &journal.membership().borrow(), progress);
    let hands_over = |node: &NodeId| {
        let is_its_journal = |(member, _): &&(Member, bool)| member.node == journal_number(*node);
        members
            .iter()
            .find(is_its_journal)
            .is_some_and(|(member, _)| hands_over_vote(&group, member.number()))
    };
    let control = state.members().iter().filter(|(_, member)| member.roles.control);
    control.map(|(node, _)| node).filter(hands_over).collect()
}

/// Whether a control node that answers and is not drained could lead in place of `leader`.
pub(super) fn has_successor(state: &State, progress: &[Progress], leader: NodeId) -> bool {
    members(state).into_iter().any(|(member, is_drained)| {
        let mut known = progress.iter().filter(|one| one.number == member.number());
        let is_alive = known.any(|one| one.behind.is_some());
        member.node != journal_number(leader) && is_alive && !is_drained
    })
}
