//! Reads the membership from openraft's types.

use std::collections::BTreeSet;

use openraft::BasicNode;

use super::types::{Metrics, StoredMembership};
use crate::{GroupMember, Member, Membership};

/// Converts the membership in the metrics.
pub(crate) fn read(metrics: &Metrics, removed: bool) -> Membership {
    let stored = &metrics.membership_config;
    Membership {
        index: stored.log_id().map_or(0, |id| id.index),
        members: group_members(stored),
        sets: stored.membership().get_joint_config().clone(),
        removed,
    }
}

/// The members and their roles.
pub(crate) fn group_members(membership: &StoredMembership) -> Vec<GroupMember> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let role = |(number, node): (&u64, &BasicNode)| GroupMember {
        member: Member::decode(*number, &node.addr),
        number: *number,
        voter: voters.contains(number),
    };
    membership.nodes().map(role).collect()
}
