//! The status of the cluster: its members, the voters, the leader, and the failures it survives.

use std::time::Duration;

use futures::future::OptionFuture;
use journal::Leadership;
use journal::{Membership, Progress};
use model::{ClusterId, NodeId, Refused, Roles};
use peer::ca::fingerprint_text;
use peer::files::certificate_pem;
use peer::journal_number;
use query::View;
use reactor::voters::REACHABLE_MS;
use state_machine::TimeFault;
use tokio::sync::watch;

use crate::clock_check;
use crate::health::HealthReport;
use crate::identity::NodeIdentity;
use crate::leader::{LeaderClient, LeaderLocation};
use crate::leader_hook::{HookFailure, failure_at_leader};
use crate::peers::store_survival::{ControlNodes, survives};
use crate::peers::survival::Voting;
use crate::peers::voters;
use crate::read::StateReader;
use crate::repair::{Coverage, Gap, Repair};
use crate::store::StoreStatus;

/// The status of the cluster.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The incarnation, which a restore or a recovery increments.
    pub incarnation: u16,
    /// It is the rehearsal of a restore.
    pub is_rehearsal: bool,
    /// The leader; `None` if there is none or it is not known.
    pub leader: Option<NodeId>,
    /// The leader's term.
    pub term: u64,
    /// The last entry that this node has applied.
    pub applied: u64,
    /// The voters are being changed.
    pub changing: bool,
    /// Why the leader's last call of `--on-leader` has failed; empty if it has not.
    pub hook_failure: String,
    /// What is wrong with the cluster's time, if anything.
    pub time_fault: Option<TimeFault>,
    /// The members, sorted by name.
    pub members: Vec<MemberStatus>,
    /// Which control nodes lack copies of what is kept beside the journal, in a sentence each.
    pub missing: Vec<String>,
    /// The same, with the node and the error apart.
    pub gaps: Vec<Gap>,
    /// The etcd that stores the journal, if there is one.
    pub store: Option<StoreStatus>,
    /// The voters; empty if no leader has answered.
    voting: Voting,
}

/// Whether a control node votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vote {
    /// It votes.
    Voter,
    /// It receives the journal and does not vote.
    Learner,
    /// It does not take part in the journal.
    None,
}

impl Vote {
    /// The name in all interfaces.
    pub fn name(self) -> &'static str {
        match self {
            Vote::Voter => "voter",
            Vote::Learner => "learner",
            Vote::None => "none",
        }
    }
}

/// The status of a member.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// The node's id.
    pub node: NodeId,
    /// The node's name.
    pub name: String,
    /// The roles that the node takes.
    pub roles: Roles,
    /// The address of its peer listener; empty if it has none.
    pub address: String,
    /// The address of its API for other machines; empty if it is available only locally.
    pub api_address: String,
    /// When it joined, in Unix milliseconds.
    pub joined_ms: u64,
    /// Whether it votes.
    pub vote: Vote,
    /// How many entries its journal is behind, if the leader has answered.
    pub behind: Option<u64>,
    /// How long it has not answered the leader, in milliseconds, if the leader has answered.
    pub silent_ms: Option<u64>,
    /// How far its clock is ahead of the one that counts, in milliseconds, if known.
    pub clock_ahead_ms: Option<i64>,
    /// It has lost acknowledged data, because its disk was replaced or reset.
    pub lost: bool,
    /// It is drained.
    pub drained: bool,
}

impl MemberStatus {
    /// Whether it has not answered the leader for so long that it may be down.
    pub fn is_silent(&self) -> bool {
        self.silent_ms.is_some_and(|silent_ms| silent_ms >= REACHABLE_MS)
    }
}

impl ClusterStatus {
    /// Describes the failures that an acknowledged submit survives.
    pub fn survives(&self) -> String {
        match &self.store {
            Some(store) if !self.voting.sets.is_empty() => {
                let Voting { sets, gone, copies } = &self.voting;
                let count = sets.iter().flatten().count();
                let silent = sets.iter().flatten().filter(|one| gone.contains(one)).count();
                survives(ControlNodes { count, silent, copies: *copies }, store)
            }
            _ => self.voting.survives(),
        }
    }
}

/// The certificate that clients verify the cluster's nodes with. It is public.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthorityCertificate {
    /// The certificate, as PEM.
    pub certificate: String,
    /// The SHA-256 hash of the DER certificate, in hexadecimal digits, as join tokens contain it.
    pub sha256: String,
}

/// Answers questions about the cluster as a whole.
#[derive(Clone, Copy)]
pub struct Cluster<'a> {
    pub state: &'a StateReader,
    pub leader: &'a LeaderClient,
    pub hook_failure: &'a HookFailure,
    pub this_node: &'a NodeIdentity,
    pub health: &'a watch::Receiver<HealthReport>,
    pub repair: &'a Repair,
}

impl Cluster<'_> {
    /// The certificate of the cluster's authority.
    pub fn authority_certificate(&self) -> AuthorityCertificate {
        let certificate = self.this_node.authority_for_clients();
        AuthorityCertificate {
            certificate: certificate_pem(&certificate),
            sha256: fingerprint_text(&certificate),
        }
    }

    /// `HOST:PORT` of the leader's API; `None` if this node leads, if that API is available only
    /// locally, or if no leader is known.
    pub fn leader_api_address(&self) -> Option<String> {
        let Some(LeaderLocation::Remote(leader)) = self.leader.now() else { return None };
        let view = self.state.applied_view();
        let address = view.state.members().get(leader)?.api_address.clone();
        (!address.is_empty()).then_some(address)
    }

    /// Why the etcd that stores the journal takes no changes at the moment.
    pub fn outage(&self) -> Option<String> {
        self.leader.outage()
    }

    /// Whether this node leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.leader.now() == Some(LeaderLocation::Local)
    }

    /// The number of voters that this node knows of. While they are being changed, the smaller
    /// number.
    pub fn voters(&self) -> u32 {
        let membership = self.leader.journal.membership();
        let membership = membership.borrow();
        membership.sets.iter().map(|set| set.len()).min().unwrap_or_default() as u32
    }

    /// The status as this node knows it. This works without a leader too, since that is when it is
    /// needed most.
    pub async fn status(&self) -> Result<ClusterStatus, Refused> {
        // The status would blame a missing majority.
        if let Some(fault) = self.leader.disk_fault.get()
            && self.voters() == 1
        {
            return Err(Refused::unavailable(fault.clone()));
        }

        let known = match self.leader.now() {
            Some(_) => self.state.view_and_progress(true).await.ok(),
            None => None,
        };
        let is_confirmed = known.is_some();
        let (view, progress) = known.unwrap_or_else(|| (self.state.applied_view(), Vec::new()));

        let leader = self.leader.leader_node();
        let term = match &*self.leader.journal.leadership().borrow() {
            Leadership::Leader(leader) | Leadership::Follower { leader: Some(leader) } => {
                leader.term
            }
            _ => 0,
        };

        let membership = self.leader.journal.membership().borrow().clone();
        let members = self.member_statuses(&view, &membership, &progress);
        let (voting, coverage) = if is_confirmed && leader.is_some() {
            self.voting(&view, &membership, &progress).await
        } else {
            Default::default()
        };

        let local_fault = if is_confirmed { None } else { clock_check::local_fault() };
        Ok(ClusterStatus {
            cluster: self.this_node.cluster(),
            incarnation: self.this_node.incarnation(),
            is_rehearsal: view.state.is_rehearsal(),
            leader,
            term,
            hook_failure: if is_confirmed {
                failure_at_leader(self.leader, self.hook_failure).await
            } else {
                String::new()
            },
            time_fault: local_fault.or(view.state.cluster_time().fault()),
            applied: view.state.applied(),
            changing: membership.changes_to().is_some(),
            members,
            missing: coverage.missing(),
            gaps: coverage.gaps(),
            store: OptionFuture::from(self.leader.store.as_ref().map(|store| store.status())).await,
            voting,
        })
    }

    /// The status of each member, sorted by name.
    fn member_statuses(
        &self,
        view: &View,
        membership: &Membership,
        progress: &[Progress],
    ) -> Vec<MemberStatus> {
        let clocks = self.health.borrow().clocks.ahead_ms.clone();
        let mut members = Vec::new();
        for (node, member) in view.state.members().iter() {
            let mut roles = membership.members.iter();
            let role = roles.find(|role| role.member.node == journal_number(node));
            let known = role.and_then(|role| progress.iter().find(|p| p.number == role.number));
            members.push(MemberStatus {
                node,
                name: member.name.clone(),
                roles: member.roles,
                address: member.address.clone(),
                api_address: member.api_address.clone(),
                joined_ms: member.joined_ms,
                vote: match role {
                    Some(role) if role.voter => Vote::Voter,
                    Some(_) => Vote::Learner,
                    None => Vote::None,
                },
                behind: known.and_then(|known| known.behind),
                silent_ms: known.map(|known| known.silent.as_millis() as u64),
                clock_ahead_ms: clocks.get(&node).copied(),
                lost: known.is_some_and(|known| known.lost)
                    || node == self.leader.node && *self.leader.is_reverted.borrow(),
                drained: view.state.drain(node).is_some(),
            });
        }

        members.sort_by(|a, b| a.name.cmp(&b.name).then(a.node.cmp(&b.node)));
        members
    }

    /// What the cluster survives, and which copies are missing.
    async fn voting(
        &self,
        view: &View,
        membership: &Membership,
        progress: &[Progress],
    ) -> (Voting, Coverage) {
        let is_gone =
            |one: &&Progress| one.lost || one.silent >= Duration::from_millis(REACHABLE_MS);
        let gone = progress.iter().filter(is_gone).map(|one| one.number).collect();
        let silent = voters::silent(&*self.leader.journal, progress);
        let coverage = self.repair.coverage(&view.state, &silent).await;
        let copies = (!coverage.gaps().is_empty()).then(|| coverage.complete());
        (Voting { sets: membership.sets.clone(), gone, copies }, coverage)
    }
}
