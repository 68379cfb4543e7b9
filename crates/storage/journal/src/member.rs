//! The identity of a group member, and why a node that lost its disk rejoins under a new one.

use std::collections::hash_map::RandomState;
use std::fmt;
use std::hash::{BuildHasher, Hasher};

use splitmix::mix;

/// One journal directory of one node. This is what votes, learns and leads.
///
/// A forgotten vote, or an acknowledged entry that was lost, would break what the group has agreed on. So
/// every directory that joins a group draws a random `life` once, and gets a member number of its own from
/// it. A node that lost its directory rejoins as a different member, which has never voted for or
/// acknowledged anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// The node, as named in its certificate.
    pub node: u64,
    /// Identifies the directory among those the node has had; 0 for the one that created the group.
    pub life: u64,
}

impl Member {
    /// The number of this member within the group, as used in [`crate::LeaderId::node`].
    ///
    /// For the member that created the group it is the node's own number, otherwise a hash of `node` and
    /// `life`.
    pub fn number(self) -> u64 {
        match self.life {
            0 => self.node,
            life => mix(self.node ^ mix(life)),
        }
    }

    /// The text form that is stored in a membership.
    pub(crate) fn encode(self) -> String {
        format!("{:x}.{:x}", self.node, self.life)
    }

    /// Parses the text form. Groups created by versions without `life` have no such text, which means `life`
    /// 0.
    pub(crate) fn decode(number: u64, text: &str) -> Self {
        let founder = Self { node: number, life: 0 };
        let Some((node, life)) = text.split_once('.') else { return founder };
        match (u64::from_str_radix(node, 16), u64::from_str_radix(life, 16)) {
            (Ok(node), Ok(life)) => Self { node, life },
            _ => founder,
        }
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{:x}", self.node, self.life)
    }
}

/// A random number that is never 0.
pub(crate) fn random_id() -> u64 {
    RandomState::new().build_hasher().finish().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_life_has_its_own_number() {
        let numbers: std::collections::BTreeSet<_> = (0..100)
            .flat_map(|node| (0..100).map(move |life| Member { node, life }.number()))
            .collect();
        assert_eq!(numbers.len(), 10_000);
        assert_eq!(Member { node: 7, life: 0 }.number(), 7);
        assert_ne!(random_id(), random_id());
    }

    #[test]
    fn round_trips() {
        let member = Member { node: u64::MAX, life: 12 };
        assert_eq!(Member::decode(member.number(), &member.encode()), member);
        assert_eq!(Member::decode(7, ""), Member { node: 7, life: 0 });
    }
}
