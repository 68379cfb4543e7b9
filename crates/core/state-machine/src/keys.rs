//! Idempotency keys and the runs they created, kept for a day.
//!
//! Keys are stored as hashes, because clients may send long keys and there may be millions of them.
//! Owners share the room for keys by the same rule as the queue.

use imbl::{OrdMap, Vector};
use model::{RunId, level};
use sha2::{Digest, Sha256};

use crate::cluster_time::Shift;
use crate::queue_limits;

/// The runs created with each key.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdempotencyKeys {
    by_key: OrdMap<KeyHash, KeyAnswer>,
    /// The keys in order of insertion, which is also their order in time.
    in_order: Vector<KeyHash>,
    /// The number of keys of each owner who has any.
    counts: OrdMap<OwnerHash, u64>,
}

/// The first 8 bytes of the SHA-256 of an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnerHash(pub(crate) u64);

impl OwnerHash {
    /// Stands for all owners below [`level::KEYS_BY_OWNER`].
    const UNKNOWN: Self = Self(0);

    pub(crate) fn of(owner: &str, level: u32) -> Self {
        if level < level::KEYS_BY_OWNER {
            return Self::UNKNOWN;
        }
        let hash = Sha256::digest(owner);
        let (start, _) = hash.split_first_chunk().expect("a SHA-256 has 32 bytes");
        Self(u64::from_le_bytes(*start))
    }
}

/// The first half of the SHA-256 of the owner and their key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyHash(pub(crate) [u8; 16]);

impl KeyHash {
    pub(crate) fn of(owner: &str, key: &str) -> Self {
        let hash = Sha256::new().chain_update(owner).chain_update([0]).chain_update(key).finalize();
        let (half, _) = hash.split_first_chunk().expect("a SHA-256 has 32 bytes");
        Self(*half)
    }
}

/// The first half of the hash of the submitted payload.
pub(crate) type PayloadHash = [u8; 16];

/// What a key was first used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyAnswer {
    pub(crate) payload_hash: PayloadHash,
    pub(crate) run: RunId,
    pub(crate) at_ms: u64,
    pub(crate) owner: OwnerHash,
}

impl IdempotencyKeys {
    /// The maximum number of keys. One owner gets at most 4,000,000 of them, which was the limit
    /// of all together below [`level::KEYS_BY_OWNER`].
    const MAX: u64 = 5_000_000;
    /// How long a key is kept, in milliseconds: a day and an hour.
    const RETENTION_MS: u64 = 25 * 3_600_000;
    /// The maximum number of expired keys that one submit removes.
    const FORGOTTEN_PER_SUBMIT_MAX: usize = 8;

    pub(crate) fn get(&self, key: KeyHash) -> Option<&KeyAnswer> {
        self.by_key.get(&key)
    }

    /// Whether there is no room for another key of `owner`.
    pub(crate) fn is_full_for(&self, owner: OwnerHash) -> bool {
        self.exceeds_share(owner, Self::MAX)
    }

    fn exceeds_share(&self, owner: OwnerHash, max: u64) -> bool {
        let own = self.counts.get(&owner).copied().unwrap_or_default();
        queue_limits::is_too_much(own, self.by_key.len() as u64, max)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (KeyHash, &KeyAnswer)> {
        let known =
            |key: &KeyHash| (*key, self.by_key.get(key).expect("both tables have the same keys"));
        self.in_order.iter().map(known)
    }

    /// Adds a new key.
    pub(crate) fn insert(&mut self, key: KeyHash, answer: KeyAnswer) {
        self.by_key.insert(key, answer);
        self.in_order.push_back(key);
        *self.counts.entry(answer.owner).or_default() += 1;
    }

    /// Removes a few expired keys.
    pub(crate) fn remove_expired(&mut self, now_ms: u64) {
        for _ in 0..Self::FORGOTTEN_PER_SUBMIT_MAX {
            let Some(key) = self.in_order.front() else { return };
            let KeyAnswer { at_ms, owner, .. } = self.by_key[key];
            if at_ms.saturating_add(Self::RETENTION_MS) >= now_ms {
                return;
            }
            self.by_key.remove(key);
            self.in_order.pop_front();

            self.counts[&owner] -= 1;
            if self.counts[&owner] == 0 {
                self.counts.remove(&owner);
            }
        }
    }

    pub(crate) fn shift(&mut self, shift: Shift) {
        let shifted = |(key, answer): (&KeyHash, &KeyAnswer)| {
            (*key, KeyAnswer { at_ms: shift.past(answer.at_ms), ..*answer })
        };
        self.by_key = self.by_key.iter().map(shifted).collect();
    }

    pub(crate) fn is_consistent(&self) -> bool {
        self.by_key.len() == self.in_order.len()
            && self.counts.values().sum::<u64>() == self.by_key.len() as u64
            && self.in_order.iter().all(|key| self.by_key.contains_key(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds keys to a table with room for 50 until one is refused, and returns their number.
    fn fill(keys: &mut IdempotencyKeys, name: &str, level: u32) -> u32 {
        let owner = OwnerHash::of(name, level);
        let answer = KeyAnswer { payload_hash: [0; 16], run: RunId(1), at_ms: 0, owner };
        let mut count = 0;
        while !keys.exceeds_share(owner, 50) {
            keys.insert(KeyHash::of(name, &count.to_string()), answer);
            count += 1;
        }
        count
    }

    #[test]
    fn one_owner_leaves_room_for_the_keys_of_others() {
        let mut keys = IdempotencyKeys::default();
        assert_eq!(fill(&mut keys, "ann", level::HIGHEST), 40);
        assert_eq!(fill(&mut keys, "bob", level::HIGHEST), 8);
        assert!(keys.is_consistent(), "equal keys of two owners are different entries");

        for _ in 0..6 {
            keys.remove_expired(IdempotencyKeys::RETENTION_MS + 1);
        }
        assert!(keys.counts.is_empty());
    }

    #[test]
    fn older_levels_keep_their_common_limit() {
        assert!(!queue_limits::is_too_much(3_999_999, 3_999_999, IdempotencyKeys::MAX));
        assert!(queue_limits::is_too_much(4_000_000, 4_000_000, IdempotencyKeys::MAX));

        let mut keys = IdempotencyKeys::default();
        assert_eq!(fill(&mut keys, "ann", 12), 40);
        assert_eq!(fill(&mut keys, "bob", 12), 0);
        assert_eq!(fill(&mut keys, "bob", level::HIGHEST), 8);
    }
}
