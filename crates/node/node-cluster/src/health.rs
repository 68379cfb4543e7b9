//! Watches the clocks and disks of the voters, on each control node.
//!
//! The leader sets the cluster's time, so a node whose clock is wrong must not lead. This has to be
//! known before a node sets any time, because a timestamp cannot be taken back. The result of the
//! last check therefore holds until the clock is changed. A new check at each election would be
//! less reliable: the leader that has just failed is often the third clock, and with two clocks
//! nobody can tell which one is wrong.
//!
//! A node whose disk is nearly full does not lead either if another voter has space, because a
//! leader without space places nothing. Nor does one that the others [cannot call](super::callers).
//!
//! The same check finds the record format level that all control nodes support, voters or not,
//! since each of them applies the batches. A node that does not answer may have any version, so the
//! level rises only while all of them answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use journal::Group;
use journal::{Leadership, Membership};
use model::{NodeId, level};
use peer::journal_number;
use proto::peer::{HealthRequest, request, response};
use reactor::Now;
use reactor::clock_skew::{is_wrong, median_offset_ms, was_set};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::callers::Callers;
use super::contacts::Contacts;
use super::leader::{LeaderClient, ask_node};
use node_base::clock::Clock;
use node_base::disk::Disk;

/// How often the voters are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long another node may take to answer. A slower answer says little about its clock.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the result of a check is valid.
const REPORT_VALID_FOR: Duration = Duration::from_secs(15);
/// How long a node that should not lead abstains from elections: until after its next check.
const STAND_DOWN_FOR: Duration = Duration::from_secs(7);

/// The result of the last check.
#[derive(Clone, Debug, Default)]
pub struct HealthReport {
    /// When the check started, by this node's clocks; `None` before the first check.
    at: Option<Now>,
    /// How far each voter's clock is ahead of the median, in milliseconds. Empty if too few voters
    /// answered.
    pub(crate) ahead_ms: BTreeMap<NodeId, i64>,
    /// This node's clock is wrong.
    is_wrong: bool,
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
        is_valid.then_some(!self.is_wrong)
    }

    /// Whether this node's clock is wrong, given how far it is ahead of the median. Without a
    /// median the last result holds, and a clock that was changed since counts as wrong, unless it
    /// `agrees` with another one.
    fn is_wrong_now(&self, now: Now, own_ms: Option<i64>, agrees: bool) -> bool {
        let was_set = || self.at.is_some_and(|at| was_set(at, now));
        own_ms.map_or_else(|| !agrees && (self.is_wrong || was_set()), is_wrong)
    }
}

/// The answers of the control nodes, including this one.
#[derive(Default)]
struct Answers {
    /// The highest supported record format level, by the node's number in the journal's group.
    levels: BTreeMap<u64, u32>,
    /// How far each clock is ahead of this node's, in milliseconds.
    ahead_ms: BTreeMap<NodeId, i64>,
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
    pub report: watch::Sender<HealthReport>,
}

impl HealthMonitor {
    /// Runs until the journal ends.
    pub async fn run(self) {
        let mut leadership = self.journal.leadership();
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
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
            self.check().await;
        }
    }

    async fn check(&self) {
        let at = self.clock.now();
        let membership = self.journal.membership().borrow().clone();
        let members: Vec<(u64, bool)> =
            membership.members.iter().map(|role| (role.member.node, role.voter)).collect();
        let voters: Vec<u64> =
            members.iter().filter(|(_, votes)| *votes).map(|(number, _)| *number).collect();
        let answers = self.ask_members(&members).await;
        let is_voter = |node: &NodeId| voters.contains(&journal_number(*node));
        let ahead_ms = ahead_of_median(&answers.ahead_ms, is_voter);
        let before = self.report.borrow().clone();
        let was_wrong = before.is_wrong;
        let known_level = known_by_all(&members, &answers.levels).unwrap_or(before.known_level);
        let own = ahead_ms.get(&self.node).copied();
        let agrees = voters.len() < 2 || agrees(&answers.ahead_ms, self.node);
        let is_wrong = before.is_wrong_now(at, own, agrees);
        if is_wrong && !was_wrong {
            tracing::error!(
                ahead_ms = own,
                "this machine's clock differs from the clocks of the other voters, so this node cannot be the leader; set the clock"
            );
        } else if was_wrong && !is_wrong {
            tracing::info!("this machine's clock is right again");
        }
        // A voter that did not answer in time keeps its last result.
        let silent = before.full.into_iter().filter(|node| !answers.ahead_ms.contains_key(node));
        let full: BTreeSet<NodeId> =
            answers.full.into_iter().chain(silent).filter(is_voter).collect();
        let has_room = |node: &NodeId| is_voter(node) && !full.contains(node);
        let others_have_room =
            answers.ahead_ms.keys().any(|node| *node != self.node && has_room(node));
        let is_unfit = is_wrong || full.contains(&self.node) && others_have_room;
        let is_out_of_reach = self.is_out_of_reach(&membership, &answers.unheard, is_unfit);
        let full_members: BTreeSet<u64> = full.iter().map(|node| journal_number(*node)).collect();
        // With the journal in etcd any one node can go on, and each checks its own disk.
        let is_full = self.leader.store.is_none()
            && !membership.is_majority(|member| !full_members.contains(&member.node));
        self.report.send_replace(HealthReport {
            at: Some(at),
            ahead_ms,
            is_wrong,
            full,
            is_full,
            known_level,
        });
        if is_unfit || is_out_of_reach {
            self.journal.defer_elections(STAND_DOWN_FOR);
            let leads = matches!(*self.journal.leadership().borrow(), Leadership::Leader(_));
            if leads {
                self.journal.resign().await;
            }
        }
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
        let leads = matches!(*self.journal.leadership().borrow(), Leadership::Leader(_));
        if leads && !unheard.is_empty() {
            let nodes: Vec<String> = unheard.iter().map(|node| self.contacts.name(*node)).collect();
            tracing::error!(
                nodes = nodes.join(", "),
                "other control nodes cannot connect to this node, so it steps down as leader; check its `--peer` and the firewalls"
            );
        }
        !unheard.is_empty()
    }

    async fn ask_members(&self, members: &[(u64, bool)]) -> Answers {
        let mut calls = JoinSet::new();
        for (node, _) in self.contacts.all() {
            let number = journal_number(node);
            if let Some((_, votes)) = members.iter().copied().find(|(member, _)| *member == number)
            {
                let (dialer, clock) = (self.leader.dialer.clone(), self.clock.clone());
                calls.spawn(async move {
                    let begun = Instant::now();
                    let request = request::Kind::Health(HealthRequest {});
                    let answer =
                        tokio::time::timeout(ANSWER_TIMEOUT, ask_node(&dialer, node, request));
                    let Ok(Ok(response::Kind::Health(theirs))) = answer.await else {
                        return None;
                    };
                    // Assume that the peer read its clock halfway through the call.
                    let ours =
                        clock.now().unix_ms as i64 - (begun.elapsed().as_millis() / 2) as i64;
                    let ahead_ms = (theirs.unix_ms as i64).saturating_sub(ours);
                    Some((node, votes, ahead_ms, theirs))
                });
            }
        }
        let mut answers = Answers::default();
        answers.levels.insert(journal_number(self.node), level::HIGHEST);
        answers.add(self.node, 0, self.disk.is_low());
        while let Some(answer) = calls.join_next().await {
            if let Ok(Some((node, votes, ahead_ms, theirs))) = answer {
                answers.levels.insert(journal_number(node), theirs.level.max(level::FIRST));
                if votes {
                    answers.add(node, ahead_ms, theirs.disk_is_low);
                    answers.unheard.insert(node, theirs.unheard);
                }
            }
        }
        answers
    }
}

impl Answers {
    fn add(&mut self, node: NodeId, ahead_ms: i64, disk_is_low: bool) {
        self.ahead_ms.insert(node, ahead_ms);
        if disk_is_low {
            self.full.insert(node);
        }
    }
}

/// The highest level that all members support; `None` if one of them did not answer.
fn known_by_all(members: &[(u64, bool)], levels: &BTreeMap<u64, u32>) -> Option<u32> {
    let known = members.iter().map(|(number, _)| levels.get(number).copied());
    known.collect::<Option<Vec<u32>>>()?.into_iter().min()
}

/// Converts the offsets to offsets from the voters' median. Empty if there are too few voters.
fn ahead_of_median(
    ahead_ms: &BTreeMap<NodeId, i64>,
    is_voter: impl Fn(&NodeId) -> bool,
) -> BTreeMap<NodeId, i64> {
    let of_voters = ahead_ms.iter().filter(|(node, _)| is_voter(node));
    let of_voters: Vec<i64> = of_voters.map(|(_, ahead_ms)| *ahead_ms).collect();
    let Some(median) = median_offset_ms(&of_voters) else { return BTreeMap::new() };
    let of_median = |(node, ahead_ms): (&NodeId, &i64)| (*node, ahead_ms.saturating_sub(median));
    ahead_ms.iter().map(of_median).collect()
}

/// Whether another clock roughly agrees with this node's.
fn agrees(ahead_ms: &BTreeMap<NodeId, i64>, node: NodeId) -> bool {
    ahead_ms.iter().any(|(other, ahead_ms)| *other != node && !is_wrong(*ahead_ms))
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
        let wrong = HealthReport { is_wrong: true, ..report };
        assert_eq!(wrong.may_set_cluster_time(now(1_000, 0)), Some(false));
    }

    #[test]
    fn of_two_clocks_the_one_that_was_set_counts_as_wrong_until_they_agree() {
        let report = HealthReport::of(now(0, 0));
        assert!(!report.is_wrong_now(now(5_000, 0), None, false));
        assert!(report.is_wrong_now(now(5_000, HOUR_MS), None, false));
        assert!(!report.is_wrong_now(now(5_000, HOUR_MS), None, true), "the clocks agree");
        assert!(!report.is_wrong_now(now(5_000, HOUR_MS), Some(20), false), "the median decides");
        let wrong = HealthReport { is_wrong: true, ..report };
        assert!(wrong.is_wrong_now(now(5_000, 0), None, false));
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
