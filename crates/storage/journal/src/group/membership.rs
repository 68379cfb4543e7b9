//! The members of the group, and whether some of them are a majority.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{Index, Member};

/// The members of the group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Membership {
    /// The entry that contains this membership; 0 for the first one, and for a member that has not received
    /// any yet.
    pub index: Index,
    /// All members, by number.
    pub members: Vec<GroupMember>,
    /// The sets of voters, by number. A decision needs a majority of each set. There are two sets, the old
    /// and the new voters, while a change is in progress or if it was interrupted.
    pub sets: Vec<BTreeSet<u64>>,
    /// This member has been removed from the group. Its journal stays as it is and receives nothing new.
    pub removed: bool,
}

impl Membership {
    /// The members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &GroupMember> {
        self.members.iter().filter(|role| role.voter)
    }

    /// Whether the members for which `holds` returns true include a majority of each set of voters.
    pub fn is_majority(&self, holds: impl Fn(&Member) -> bool) -> bool {
        let has_majority = |set: &BTreeSet<u64>| {
            let voters = self.voters().filter(|role| set.contains(&role.number));
            voters.filter(|role| holds(&role.member)).count() * 2 > set.len()
        };
        self.sets.iter().all(has_majority)
    }

    /// The new voters, if a change has begun but not ended. If the leader fails during a change, it is not
    /// completed automatically: the next leader has to `promote` these voters again.
    pub fn changes_to(&self) -> Option<&BTreeSet<u64>> {
        if self.sets.len() > 1 { self.sets.last() } else { None }
    }
}

/// A member and its role in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupMember {
    /// The node and its directory.
    pub member: Member,
    /// The number that identifies it in leader ids and in membership changes.
    pub number: u64,
    /// Whether it votes; otherwise it is a learner.
    pub voter: bool,
}

/// The replication state of another member, as seen by the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The number of the member.
    pub number: u64,
    /// How many entries it lags behind; `None` until it has reported its position to this leader.
    pub behind: Option<u64>,
    /// The time since it last answered this leader; before its first answer, the time since this leader was
    /// elected.
    pub silent: Duration,
    /// It has lost entries that it had acknowledged, and no longer counts towards a majority.
    pub lost: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joint_quorum_needs_a_majority_of_each_set() {
        let role = |node: u64| GroupMember {
            member: Member { node, life: 1 },
            number: 10 + node,
            voter: true,
        };
        let sets = |sets: &[&[u64]]| Membership {
            members: (1..=5).map(role).collect(),
            sets: sets.iter().map(|set| set.iter().map(|node| 10 + node).collect()).collect(),
            ..Membership::default()
        };
        let check = |membership: &Membership, nodes: &[u64], expected: bool| {
            assert_eq!(membership.is_majority(|member| nodes.contains(&member.node)), expected);
        };
        let three = sets(&[&[1, 2, 3]]);
        check(&three, &[1], false);
        check(&three, &[1, 3], true);
        check(&three, &[1, 4, 5], false);
        let changing = sets(&[&[1], &[1, 2, 3]]);
        check(&changing, &[2, 3], false);
        check(&changing, &[1, 2], true);
        check(&sets(&[&[1, 2]]), &[1], false);
        check(&Membership::default(), &[], true);
    }
}
