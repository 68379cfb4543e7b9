//! Idempotency keys and the runs they created, kept for a day.
//!
//! Keys are stored as hashes, because clients may send long keys and there may be millions of them.

use imbl::{OrdMap, Vector};
use model::RunId;
use sha2::{Digest, Sha256};

use crate::cluster_time::Shift;

/// The runs created with each key.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdempotencyKeys {
    by_key: OrdMap<KeyHash, KeyAnswer>,
    /// The keys in order of insertion, which is also their order in time.
    in_order: Vector<KeyHash>,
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
}

impl IdempotencyKeys {
    /// The maximum number of keys.
    pub(crate) const MAX: usize = 4_000_000;
    /// How long a key is kept, in milliseconds: a day and an hour.
    const RETENTION_MS: u64 = 25 * 3_600_000;
    /// The maximum number of expired keys that one submit removes.
    const FORGOTTEN_PER_SUBMIT_MAX: usize = 8;

    pub(crate) fn get(&self, key: KeyHash) -> Option<&KeyAnswer> {
        self.by_key.get(&key)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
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
    }

    /// Removes a few expired keys.
    pub(crate) fn remove_expired(&mut self, now_ms: u64) {
        for _ in 0..Self::FORGOTTEN_PER_SUBMIT_MAX {
            let Some(key) = self.in_order.front() else { return };
            let at_ms = self.by_key.get(key).map_or(0, |answer| answer.at_ms);
            if at_ms.saturating_add(Self::RETENTION_MS) >= now_ms {
                return;
            }
            self.by_key.remove(key);
            self.in_order.pop_front();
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
            && self.in_order.iter().all(|key| self.by_key.contains_key(key))
    }
}
