//! Watches the clocks and disks of the voters, on each control node.
//!
//! The leader sets the cluster's time, so a node whose [clock is wrong](super::clock_check) must not
//! lead. This has to be known before a node sets any time, so the result of the last check holds
//! until the clock is changed.
//!
//! A node whose disk is nearly full does not lead either if another voter has space, because a
//! leader without space places nothing. Nor does one that the others [cannot call](super::callers).
//!
//! The same check finds the record format level that all control nodes support, voters or not,
//! since each of them applies the batches. A node that does not answer may have any version, so the
//! level rises only while all of them answer. A node that finds its cluster still run by a version
//! before the previous release stops, since its first batch would stop those nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use journal::Group;
use journal::{Leadership, Membership};
use model::{NodeId, level, versions};
use peer::journal_number;
use proto::peer::{HealthRequest, request, response};
use query::View;
use reactor::Now;
use reactor::clocks::voters::{Standing, VoterClock, was_set};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::callers::Callers;
use super::clock_check::{self, ClockCheck};
use super::contacts::Contacts;
use super::leader::{LeaderClient, ask_node};
use node_base::clock::Clock;
use node_base::disk::Disk;
use node_base::stopping::{self, StopReason};

/// How often the voters are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long another node may take to answer. A slower answer says little about its clock.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
/// The same for a new leader that has not compared its clock with any other yet.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the result of a check is valid.
const REPORT_VALID_FOR: Duration = Duration::from_secs(15);
/// How long a node that should not lead abstains from elections: until after its next check.
const STAND_DOWN_FOR: Duration = Duration::from_secs(7);

/// The result of the last check.
#[derive(Clone, Debug, Default)]
pub struct HealthReport {
    /// When the check started, by this node's clocks; `None` before the first check.
    at: Option<Now>,
    /// What the comparison of the clocks has shown.
    pub clocks: ClockCheck,
    /// No other voter has answered since this node started, and it has not been elected.
    needs_comparison: bool,
    /// The voters whose disks are nearly full, according to their last answers.
    pub full: BTreeSet<NodeId>,
    /// The voters with free disk space do not form a majority.
    pub is_full: bool,
    /// The highest record format level that all control nodes supported when they last all
    /// answered; 0 if they never did.
    pub known_level: u32,
}

impl HealthReport {
    /// A report without problems from this time.
    pub fn of(at: Now) -> HealthReport {
        HealthReport { at: Some(at), ..HealthReport::default() }
    }

    /// Whether this node may set the cluster's time now; `None` if a new check is needed first.
    pub fn may_set_cluster_time(&self, now: Now) -> Option<bool> {
        let valid_for_ms = REPORT_VALID_FOR.as_millis() as u64;
        let is_recent = |at: Now| now.steady_ms.saturating_sub(at.steady_ms) < valid_for_ms;
        let is_valid = self.at.is_some_and(|at| is_recent(at) && !was_set(at, now));
        (is_valid && !self.needs_comparison).then_some(!self.clocks.is_wrong)
    }

    /// What the earlier checks say about this node's clock.
    pub(crate) fn standing(&self, now: Now) -> Standing {
        self.clocks.standing(self.at.is_some_and(|at| was_set(at, now)))
    }
}

/// The answers of the control nodes, including this one.
#[derive(Default)]
struct Answers {
    /// The highest supported record format level, by the node's number in the journal's group.
    levels: BTreeMap<u64, u32>,
    /// A node from before the previous release, with its level.
    too_old: Option<(NodeId, u32)>,
    /// The clocks of the other voters, as they were when the check started.
    clocks: BTreeMap<NodeId, VoterClock>,
    full: BTreeSet<NodeId>,
    /// What each other voter says about those that cannot call it.
    unheard: BTreeMap<NodeId, Option<u32>>,
}

/// The task that checks the voters.
pub struct HealthMonitor {
    pub node: NodeId,
    pub journal: Arc<dyn Group>,
    pub leader: LeaderClient,
    pub contacts: Arc<Contacts>,
    pub clock: Clock,
    pub disk: Arc<Disk>,
    pub callers: Arc<Callers>,
    pub views: watch::Receiver<Arc<View>>,
    pub report: watch::Sender<HealthReport>,
    pub stopped: watch::Sender<Option<StopReason>>,
}

impl HealthMonitor {
    /// Runs until the journal ends.
    pub async fn run(self) {
        let mut leadership = self.journal.leadership();
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut had_leader = true;
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                changed = leadership.changed() => {
                    // A new leader cannot work before it is checked; other changes can wait for the
                    // next tick.
                    let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader(_));
                    match changed {
                        Err(_) => return,
                        Ok(()) if !leads => continue,
                        Ok(()) => {}
                    }
                }
            }
            if let Leadership::Dead(_) = *leadership.borrow() {
                return;
            }
            let has_leader = self.leader.now().is_some();
            if !self.check().await {
                self.stand_down(had_leader || has_leader).await;
            }
            had_leader = has_leader;
        }
    }

    /// Checks the voters and publishes the report. Returns whether this node may lead.
    async fn check(&self) -> bool {
        let at = self.clock.now();
        let before = self.report.borrow().clone();
        let standing = before.standing(at);
        let membership = self.journal.membership().borrow().clone();
        let members: Vec<(u64, bool)> =
            membership.members.iter().map(|role| (role.member.node, role.voter)).collect();
        let is_voter = |node: &NodeId| members.contains(&(journal_number(*node), true));
        let has_other_voters = membership.voters().count() > 1;

        let is_unchecked = has_other_voters && standing == Standing::Unknown;
        let is_elected = is_unchecked && self.has_majority().await;
        let timeout = if is_elected { FIRST_ANSWER_TIMEOUT } else { ANSWER_TIMEOUT };
        let answers = self.ask_members(&members, at, timeout).await;
        if self.is_in_old_cluster(&answers) {
            return false;
        }

        let own = VoterClock {
            unix_ms: at.unix_ms,
            is_synchronized: self.clock.is_synchronized(),
            standing,
        };
        let clocks = if has_other_voters {
            let last_stamp_ms = self.views.borrow().state.time_ms();
            clock_check::compare(
                self.node,
                own,
                is_voter(&self.node),
                &answers.clocks,
                last_stamp_ms,
            )
        } else {
            ClockCheck::of_sole_voter(own)
        };
        clocks.log_change(&before.clocks, self.node);

        // A voter that did not answer in time keeps its last result.
        let has_answered = |node: &NodeId| *node == self.node || answers.clocks.contains_key(node);
        let silent = before.full.into_iter().filter(|node| !has_answered(node));
        let full: BTreeSet<NodeId> =
            answers.full.iter().copied().chain(silent).filter(is_voter).collect();
        let can_lead = |node: &NodeId| !full.contains(node) && !clocks.is_off(*node);
        let is_unfit =
            clocks.is_wrong || full.contains(&self.node) && answers.clocks.keys().any(can_lead);
        let is_out_of_reach = self.is_out_of_reach(&membership, &answers.unheard, is_unfit);

        // With the journal in etcd any one node can go on, and each checks its own disk.
        let needs_majority = self.leader.store.is_none();
        let full_members: BTreeSet<u64> = full.iter().map(|node| journal_number(*node)).collect();
        self.report.send_replace(HealthReport {
            at: Some(at),
            clocks,
            needs_comparison: needs_majority
                && is_unchecked
                && answers.clocks.is_empty()
                && !is_elected,
            is_full: needs_majority
                && !membership.is_majority(|member| !full_members.contains(&member.node)),
            full,
            known_level: known_by_all(&members, &answers.levels).unwrap_or(before.known_level),
        });
        !is_unfit && !is_out_of_reach
    }

    /// Whether the cluster may still be run by a version before the previous release. This node
    /// stops as soon as its state confirms that. In a cluster that has been upgraded, it is the old
    /// node that stops, at the first batch that it gets.
    fn is_in_old_cluster(&self, answers: &Answers) -> bool {
        let Some((node, old_level)) = answers.too_old else { return false };
        let view = self.views.borrow().clone();
        if view.state.level() >= level::PREVIOUS {
            return false;
        }

        if view.state.cluster().is_some() {
            let version = versions::of_old_level(old_level);
            let why = versions::cluster_too_old(&view.node_name(node), version);
            stopping::stop(&self.stopped, StopReason::Failed(why.into()));
        }
        true
    }

    /// Leaves the leadership to the others, as long as they find a leader. If they do not, this
    /// node may have entries that they lack. It then takes part in an election, which passes those
    /// on, and resigns at the check that follows it.
    async fn stand_down(&self, is_led: bool) {
        let leads = self.leads();
        if leads || is_led || self.leader.store.is_some() {
            self.journal.defer_elections(STAND_DOWN_FOR);
        }
        if leads {
            self.journal.resign().await;
        }
    }

    /// Whether this node leads and a majority has just confirmed that, so that other voters are up.
    async fn has_majority(&self) -> bool {
        self.leads()
            && matches!(
                tokio::time::timeout(FIRST_ANSWER_TIMEOUT, self.journal.barrier()).await,
                Ok(Ok(_))
            )
    }

    fn leads(&self) -> bool {
        matches!(*self.journal.leadership().borrow(), Leadership::Leader(_))
    }

    /// Whether another node should lead because voters cannot call this one.
    fn is_out_of_reach(
        &self,
        membership: &Membership,
        answers: &BTreeMap<NodeId, Option<u32>>,
        is_unfit: bool,
    ) -> bool {
        let own = journal_number(self.node);
        let reached: Vec<u64> = answers.keys().copied().map(journal_number).chain([own]).collect();
        let can_commit = match &self.leader.store {
            Some(store) => store.outage().is_none(),
            None => membership.is_majority(|member| reached.contains(&member.node)),
        };
        let votes = membership.voters().any(|role| role.member.node == own);
        let unheard = self.callers.note_check(answers, votes && can_commit && !is_unfit);
        if self.leads() && !unheard.is_empty() {
            let nodes: Vec<String> = unheard.iter().map(|node| self.contacts.name(*node)).collect();
            tracing::error!(
                nodes = nodes.join(", "),
                "other control nodes cannot connect to this node, so it steps down as leader; check its `--peer` and the firewalls"
            );
        }
        !unheard.is_empty()
    }

    async fn ask_members(&self, members: &[(u64, bool)], at: Now, timeout: Duration) -> Answers {
        let mut calls = JoinSet::new();
        for (node, _) in self.contacts.all() {
            let number = journal_number(node);
            let Some(&(_, votes)) = members.iter().find(|(member, _)| *member == number) else {
                continue;
            };

            let dialer = self.leader.dialer.clone();
            let clock = self.clock.clone();
            background::Isolated.spawn_in(&mut calls, "health call", async move {
                let begun = Instant::now();
                let request = request::Kind::Health(HealthRequest {});
                let answer = tokio::time::timeout(timeout, ask_node(&dialer, node, request));
                let Ok(Ok(response::Kind::Health(theirs))) = answer.await else {
                    return None;
                };

                // Assume that the peer read its clock halfway through the call.
                let half_call_ms = (begun.elapsed().as_millis() / 2) as u64;
                let read_ms = clock.now().steady_ms.saturating_sub(half_call_ms);
                let unix_ms = theirs.unix_ms.saturating_sub(read_ms.saturating_sub(at.steady_ms));
                Some((node, votes, unix_ms, theirs))
            });
        }

        let mut answers = Answers::default();
        answers.levels.insert(journal_number(self.node), level::HIGHEST);
        if self.disk.is_low() {
            answers.full.insert(self.node);
        }

        while let Some(answer) = calls.join_next().await {
            let Ok(Some((node, votes, unix_ms, theirs))) = answer else { continue };
            answers.levels.insert(journal_number(node), theirs.level);
            if theirs.level < level::PREVIOUS {
                answers.too_old = Some((node, theirs.level));
            }
            if votes {
                answers.clocks.insert(node, clock_check::of_peer(&theirs, unix_ms));
                if theirs.disk_is_low {
                    answers.full.insert(node);
                }
                answers.unheard.insert(node, theirs.unheard);
            }
        }
        answers
    }
}

/// The highest level that all members support; `None` if one of them did not answer.
fn known_by_all(members: &[(u64, bool)], levels: &BTreeMap<u64, u32>) -> Option<u32> {
    let known = members.iter().map(|(number, _)| levels.get(number).copied());
    known.collect::<Option<Vec<u32>>>()?.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    /// A time at which the steady clock reads `steady_ms` and the wall clock has been set forward
    /// by `ahead_ms`.
    fn now(steady_ms: u64, ahead_ms: u64) -> Now {
        Now { unix_ms: 1_800_000_000_000 + steady_ms + ahead_ms, steady_ms }
    }

    #[test]
    fn a_report_expires_early_if_the_clock_is_set() {
        let report = HealthReport::of(now(0, 0));
        assert_eq!(HealthReport::default().may_set_cluster_time(now(0, 0)), None);
        assert_eq!(report.may_set_cluster_time(now(14_000, 0)), Some(true));
        assert_eq!(report.may_set_cluster_time(now(16_000, 0)), None);
        assert_eq!(report.may_set_cluster_time(now(1_000, HOUR_MS)), None);
        let unchecked = HealthReport { needs_comparison: true, ..report.clone() };
        assert_eq!(unchecked.may_set_cluster_time(now(1_000, 0)), None);
        let mut wrong = report;
        wrong.clocks.is_wrong = true;
        assert_eq!(wrong.may_set_cluster_time(now(1_000, 0)), Some(false));
    }

    #[test]
    fn all_members_have_to_support_a_level_not_only_voters() {
        let members = [(1, true), (2, true), (3, false)];
        let known = |levels: &[(u64, u32)]| {
            known_by_all(&members, &levels.iter().copied().collect::<BTreeMap<_, _>>())
        };
        assert_eq!(known(&[(1, 8), (2, 8), (3, 7)]), Some(7));
        assert_eq!(known(&[(1, 8), (2, 8)]), None, "one node did not answer");
        assert_eq!(
            known(&[(1, 8), (2, 8), (3, 8), (4, 6)]),
            Some(8),
            "a removed node does not count"
        );
        assert_eq!(known_by_all(&[], &BTreeMap::new()), None, "there are no members yet");
    }
}
