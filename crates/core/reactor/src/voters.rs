//! Decides who votes: the next step that the leader takes so that 1, 3 or 5 of the control nodes vote.
//!
//! ```text
//!  an interrupted change of the voters               complete it, before anything else
//!  a control node that is not in the group           add it as a learner
//!  enough healthy nodes for 3 or 5 voters            promote them
//!  a drained leader, and another possible one        resign
//!  a voter that was removed, is drained or absent    promote another node in its place
//!  a learner that is no longer a control node        remove it
//! ```
//!
//! Voters are replaced one at a time, by a node that has caught up. An absent voter stays one until
//! there is a replacement. If the number of voters fell with each failure, the last node could decide
//! alone.
//!
//! A change takes two entries. If the leader fails between them, both the old and the new voters have
//! to agree, which tolerates fewer failures than either set. Only the next leader can complete it.

use std::collections::BTreeSet;

/// How long a voter may be silent before it is replaced, in milliseconds.
pub const REPLACE_VOTER_AFTER_MS: u64 = 60_000;
/// A node that has answered within this time counts as reachable, in milliseconds.
pub const REACHABLE_MS: u64 = 3_000;
/// A node that is further behind than this is not ready to vote, in entries.
const BEHIND_MAX: u64 = 500;
/// The most voters.
const VOTERS_MAX: usize = 5;

/// A control node with a journal, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ControlNode {
    /// The number of its journal in the group.
    pub number: u64,
    /// How long ago it answered this leader, in milliseconds. Before its first answer, how long
    /// this leader has led. 0 for the leader itself.
    pub last_contact_ms: u64,
    /// How many entries it is behind. `None` before its first answer.
    pub behind: Option<u64>,
    /// It has lost entries that it had acknowledged.
    pub lost: bool,
    /// It should hand over its vote.
    pub drained: bool,
}

/// The state of the group, as the leader knows it.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The number of the leader.
    pub me: u64,
    /// The control nodes with a journal.
    pub control_nodes: Vec<ControlNode>,
    /// The current voters. During a change, those before it and those after it.
    pub voters: BTreeSet<u64>,
    /// The voters after a change that is in progress.
    pub changes_to: Option<BTreeSet<u64>>,
    /// The members that replicate the journal without voting.
    pub learners: BTreeSet<u64>,
    /// How long a voter may be silent before it is replaced, in milliseconds.
    pub replace_after_ms: u64,
}

/// One step towards the right voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Add this member as a learner.
    Add(u64),
    /// Make these members the voters.
    Promote(BTreeSet<u64>),
    /// Remove this member, which is no longer a control node.
    Remove(u64),
    /// Give up leadership, so that another node can take over this one's vote.
    Resign,
}

/// The next step. `None` if nothing is to be done, or nothing can be.
pub fn next_step(group: &Group) -> Option<Step> {
    // This holds even if other voters would be better by now. The leader was elected by both sets,
    // so it can complete the change, and a new one may follow.
    if let Some(voters) = &group.changes_to {
        return Some(Step::Promote(voters.clone()));
    }

    let in_group = |number: &u64| group.voters.contains(number) || group.learners.contains(number);
    if let Some(new) =
        group.control_nodes.iter().find(|control_node| !in_group(&control_node.number))
    {
        return Some(Step::Add(new.number));
    }
    if should_resign(group) {
        return Some(Step::Resign);
    }

    let next_voters = next_voters(group);
    if next_voters != group.voters {
        // The next leader will replace this one, as it has the same information.
        let leaves = group.voters.contains(&group.me) && !next_voters.contains(&group.me);
        let successor = group.control_nodes.iter().any(|other| {
            other.number != group.me && group.voters.contains(&other.number) && is_reachable(other)
        });
        if leaves && successor {
            return Some(Step::Resign);
        }
        return Some(Step::Promote(next_voters));
    }

    let known: BTreeSet<u64> =
        group.control_nodes.iter().map(|control_node| control_node.number).collect();
    group.learners.difference(&known).next().map(|number| Step::Remove(*number))
}

/// Whether this node, if it is drained, should hand over its vote or leadership. Nodes that have
/// not answered the leader yet, or are behind, count as possible successors.
pub fn hands_over_vote(group: &Group, number: u64) -> bool {
    let mut soon = group.clone();
    if let Some(voters) = soon.changes_to.take() {
        if soon.voters.contains(&number) && !voters.contains(&number) {
            return true;
        }
        soon.voters = voters;
    }
    for one in &mut soon.control_nodes {
        one.drained |= one.number == number;
        if is_reachable(one) {
            one.behind = Some(0);
        }
    }
    let leads = number == soon.me && should_resign(&soon);
    leads || soon.voters.contains(&number) && !target_voters(&soon).contains(&number)
}

/// Whether this node is the only voter and stays so after the step. Only then may its own tasks run
/// without a lease: any later leader must be able to tell when they have ended.
pub fn is_only_voter(group: &Group, step: Option<&Step>) -> bool {
    group.voters == BTreeSet::from([group.me]) && !matches!(step, Some(Step::Promote(_)))
}

/// Whether the leader is drained and another voter could lead. It keeps its vote until it is
/// replaced.
fn should_resign(group: &Group) -> bool {
    let is_drained = |one: &&ControlNode| one.number == group.me && one.drained;
    let successor = |one: &ControlNode| {
        let votes = group.voters.contains(&one.number);
        votes && !one.drained && !one.lost && is_ready(one)
    };
    group.control_nodes.iter().find(is_drained).is_some()
        && group.control_nodes.iter().any(successor)
}

/// The voters that the group should have in the end.
fn target_voters(group: &Group) -> BTreeSet<u64> {
    let mut ranked: Vec<(u8, u64)> = group
        .control_nodes
        .iter()
        .filter_map(|one| Some((rank(group, one)?, one.number)))
        .collect();
    ranked.sort_unstable();
    let healthy = ranked.iter().filter(|(rank, _)| *rank <= HEALTHY_RANK_MAX).count();
    let count = round_down_to_odd(healthy.min(VOTERS_MAX))
        .max(round_down_to_odd(group.voters.len().min(ranked.len())));
    ranked.iter().take(count).map(|(_, number)| *number).collect()
}

/// The voters after the next step.
fn next_voters(group: &Group) -> BTreeSet<u64> {
    let target_voters = target_voters(group);
    if target_voters.len() != group.voters.len() || target_voters.is_empty() {
        return if target_voters.is_empty() { group.voters.clone() } else { target_voters };
    }
    // The number stays the same, so replace one voter at a time, and only if it has to go.
    let leaving = group.voters.difference(&target_voters).next();
    let coming = target_voters.difference(&group.voters).next();
    let mut voters = group.voters.clone();
    if let (Some(leaving), Some(coming)) = (leaving, coming) {
        voters.remove(leaving);
        voters.insert(*coming);
    }
    voters
}

/// The last rank of healthy nodes.
const HEALTHY_RANK_MAX: u8 = 1;

/// How suitable a node is as a voter, with 0 as the best. `None` if it cannot vote.
fn rank(group: &Group, control_node: &ControlNode) -> Option<u8> {
    let votes = group.voters.contains(&control_node.number);
    let is_gone = control_node.last_contact_ms >= group.replace_after_ms;
    match (votes, control_node.lost || is_gone, control_node.drained) {
        (true, false, false) => Some(0),
        (false, false, false) if is_ready(control_node) && !control_node.lost => {
            Some(HEALTHY_RANK_MAX)
        }
        (true, false, true) => Some(2),
        (true, true, _) => Some(3),
        (false, ..) => None,
    }
}

fn is_reachable(control_node: &ControlNode) -> bool {
    control_node.last_contact_ms < REACHABLE_MS
}

/// Whether it is reachable, and up to date enough to vote.
fn is_ready(control_node: &ControlNode) -> bool {
    is_reachable(control_node) && control_node.behind.is_some_and(|behind| behind <= BEHIND_MAX)
}

/// Rounds down to 0, 1, 3 or 5.
fn round_down_to_odd(count: usize) -> usize {
    count.saturating_sub(1) / 2 * 2 + usize::from(count > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy(number: u64) -> ControlNode {
        ControlNode { number, last_contact_ms: 0, behind: Some(0), lost: false, drained: false }
    }

    fn group(voters: &[u64], control_nodes: Vec<ControlNode>) -> Group {
        let voters: BTreeSet<u64> = voters.iter().copied().collect();
        let all: BTreeSet<u64> = control_nodes.iter().map(|one| one.number).collect();
        let learners = all.difference(&voters).copied().collect();
        Group {
            me: 1,
            control_nodes,
            voters,
            changes_to: None,
            learners,
            replace_after_ms: REPLACE_VOTER_AFTER_MS,
        }
    }

    fn promote(voters: &[u64]) -> Option<Step> {
        Some(Step::Promote(voters.iter().copied().collect()))
    }

    #[test]
    fn voters_are_added_in_pairs() {
        let mut new = group(&[1], vec![healthy(1), healthy(2)]);
        new.learners.clear();
        assert_eq!(next_step(&new), Some(Step::Add(2)));
        assert_eq!(next_step(&group(&[1], vec![healthy(1), healthy(2)])), None, "never two");
        let three = group(&[1], vec![healthy(1), healthy(2), healthy(3)]);
        assert_eq!(next_step(&three), promote(&[1, 2, 3]));
        let four: Vec<_> = (1..=4).map(healthy).collect();
        assert_eq!(next_step(&group(&[1, 2, 3], four)), None);
        let five: Vec<_> = (1..=6).map(healthy).collect();
        assert_eq!(next_step(&group(&[1, 2, 3], five)), promote(&[1, 2, 3, 4, 5]));
    }

    #[test]
    fn an_interrupted_change_is_completed_first() {
        let drained = ControlNode { drained: true, ..healthy(1) };
        let away = ControlNode { last_contact_ms: REPLACE_VOTER_AFTER_MS, ..healthy(5) };
        let all = |first| vec![first, healthy(2), healthy(3), healthy(4), away];
        // The votes that count, the voters after the change, and the condition of the nodes.
        for (voters, to, control_nodes) in [
            (&[1, 2, 3][..], &[1, 2, 3][..], vec![healthy(1), healthy(2), healthy(3)]),
            (&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5], all(healthy(1))),
            (&[1, 2, 3, 4], &[2, 3, 4], all(healthy(1))),
            (&[1, 2, 3, 4], &[1, 2, 4], all(drained)),
            (&[1, 2, 3], &[1], vec![healthy(1), healthy(2), healthy(3)]),
        ] {
            let whole = group(voters, control_nodes);
            let broken = Group { changes_to: Some(to.iter().copied().collect()), ..whole };
            let step = next_step(&broken);
            assert_eq!(step, promote(to), "{voters:?}");
            assert!(!is_only_voter(&broken, step.as_ref()));
        }
    }

    #[test]
    fn the_only_voter_needs_a_lease_before_that_changes() {
        let drained = ControlNode { drained: true, ..healthy(1) };
        let others = [
            (vec![healthy(1)], true),
            (vec![healthy(1), healthy(2)], true),
            (vec![healthy(1), healthy(2), healthy(3)], false),
            (vec![drained, healthy(2)], false),
        ];
        for (control_nodes, alone) in others {
            let group = group(&[1], control_nodes);
            let step = next_step(&group);
            assert_eq!(is_only_voter(&group, step.as_ref()), alone, "{step:?}");
        }
        assert!(!is_only_voter(&group(&[1, 2, 3], vec![healthy(1), healthy(2), healthy(3)]), None));
        assert!(!is_only_voter(&group(&[2], vec![healthy(1), healthy(2)]), None), "another one is");
    }

    #[test]
    fn nodes_that_lag_or_are_silent_are_not_promoted() {
        let behind = ControlNode { behind: Some(501), ..healthy(3) };
        assert_eq!(next_step(&group(&[1], vec![healthy(1), healthy(2), behind])), None);
        let silent = ControlNode { last_contact_ms: REACHABLE_MS, ..healthy(3) };
        assert_eq!(next_step(&group(&[1], vec![healthy(1), healthy(2), silent])), None);
        let unknown = ControlNode { behind: None, ..healthy(3) };
        assert_eq!(next_step(&group(&[1], vec![healthy(1), healthy(2), unknown])), None);
    }

    #[test]
    fn an_absent_voter_stays_until_it_can_be_replaced() {
        let away = ControlNode { last_contact_ms: REPLACE_VOTER_AFTER_MS, ..healthy(3) };
        assert_eq!(next_step(&group(&[1, 2, 3], vec![healthy(1), healthy(2), away])), None);
        let spare = group(&[1, 2, 3], vec![healthy(1), healthy(2), away, healthy(4)]);
        assert_eq!(next_step(&spare), promote(&[1, 2, 4]));
        for behind in [Some(9_000), None] {
            let short =
                ControlNode { last_contact_ms: REPLACE_VOTER_AFTER_MS - 1, behind, ..healthy(3) };
            let spare = vec![healthy(1), healthy(2), short, healthy(4)];
            assert_eq!(next_step(&group(&[1, 2, 3], spare)), None, "{behind:?}");
        }
    }

    #[test]
    fn voters_are_replaced_one_at_a_time() {
        let away =
            |number| ControlNode { last_contact_ms: REPLACE_VOTER_AFTER_MS, ..healthy(number) };
        let two = vec![healthy(1), away(2), away(3), healthy(4), healthy(5)];
        let Some(Step::Promote(voters)) = next_step(&group(&[1, 2, 3], two)) else { panic!() };
        assert_eq!(voters.len(), 3);
        assert_eq!(voters.intersection(&[1, 2, 3].into()).count(), 2);
    }

    #[test]
    fn a_removed_voter_is_replaced_and_then_removed() {
        let mut gone = group(&[1, 2, 9], vec![healthy(1), healthy(2), healthy(3)]);
        assert_eq!(next_step(&gone), promote(&[1, 2, 3]));
        gone.voters = [1, 2, 3].into();
        gone.learners = [9].into();
        assert_eq!(next_step(&gone), Some(Step::Remove(9)));
        // A voter that an operator has removed is not waited for, even if fewer remain.
        let fewer = group(&[1, 2, 9], vec![healthy(1), healthy(2)]);
        assert_eq!(next_step(&fewer), promote(&[1]));
    }

    #[test]
    fn a_drained_voter_hands_over_if_there_is_a_successor() {
        let drained = |number| ControlNode { drained: true, ..healthy(number) };
        let spare = group(&[1, 2, 3], vec![healthy(1), healthy(2), drained(3), healthy(4)]);
        assert_eq!(next_step(&spare), promote(&[1, 2, 4]));
        let none = group(&[1, 2, 3], vec![healthy(1), healthy(2), drained(3)]);
        assert_eq!(next_step(&none), None);
        for spare in [Vec::new(), vec![healthy(4)]] {
            let others = [drained(1), healthy(2), healthy(3)];
            let leader = group(&[1, 2, 3], others.into_iter().chain(spare).collect());
            assert_eq!(next_step(&leader), Some(Step::Resign));
        }
        let all = group(&[1, 2, 3], vec![drained(1), drained(2), drained(3)]);
        assert_eq!(next_step(&all), None, "one has to lead");
        let alone = group(&[1], vec![drained(1)]);
        assert_eq!(next_step(&alone), None);
        let two = group(&[1], vec![drained(1), healthy(2)]);
        assert_eq!(next_step(&two), promote(&[2]), "the only voter hands over directly");
    }

    #[test]
    fn a_drain_waits_only_for_votes_that_can_be_handed_over() {
        let gives = |voters: &[u64], control_nodes: Vec<ControlNode>, number| {
            hands_over_vote(&group(voters, control_nodes), number)
        };
        let drained = |number| ControlNode { drained: true, ..healthy(number) };
        let three = || vec![healthy(1), healthy(2), healthy(3)];
        assert!(!gives(&[1], vec![healthy(1)], 1), "it is alone");
        assert!(gives(&[1], vec![healthy(1), healthy(2)], 1));
        assert!(gives(&[1, 2, 3], three(), 1), "another one can lead");
        assert!(!gives(&[1, 2, 3], three(), 2), "no other node can vote");
        let with = |spare| three().into_iter().chain([spare]).collect::<Vec<_>>();
        assert!(gives(&[1, 2, 3], with(healthy(4)), 2));
        assert!(!gives(&[1, 2, 3], with(healthy(4)), 4), "it does not vote");
        assert!(!gives(&[1, 2, 3], with(drained(4)), 2));
        // It keeps its vote until the change that removes it is complete.
        let changes = |to: &[u64], number| {
            let control_nodes = vec![healthy(1), healthy(2), drained(3), healthy(4)];
            let changes_to = Some(to.iter().copied().collect());
            hands_over_vote(&Group { changes_to, ..group(&[1, 2, 3, 4], control_nodes) }, number)
        };
        assert!(changes(&[1, 2, 4], 3) && !changes(&[1, 2, 4], 4));
        // A new leader has not heard from all nodes yet.
        let unknown = ControlNode { behind: None, ..healthy(4) };
        assert!(gives(&[1, 2, 3], with(unknown), 2));
        let gone = ControlNode { last_contact_ms: REACHABLE_MS, behind: None, ..healthy(4) };
        assert!(!gives(&[1, 2, 3], with(gone), 2));
    }
}
