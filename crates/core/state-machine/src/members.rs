//! The members of the cluster and the join tokens that admit new ones.
//!
//! A member has been certified. Whether it has ever opened a session is recorded in
//! [`crate::Node`]. Of a join token's secret only the hash is stored. Removed nodes are remembered
//! until all certificates they may still hold have expired.

use std::sync::Arc;

use imbl::OrdMap;
use model::{NodeId, Roles};

use crate::node::Drain;

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its display name.
    pub name: String,
    /// The roles it takes.
    pub roles: Roles,
    /// The address of its listener for peers, `HOST:PORT`; empty if it has none.
    pub address: String,
    /// The address of its API, `HOST:PORT`; empty if it is only reachable on its own machine.
    pub api_address: String,
    /// Which of its journals belongs to the Raft group; `None` if there is none yet.
    pub journal_life: Option<u64>,
    /// When it joined, Unix milliseconds.
    pub joined_ms: u64,
    /// The drain of a member without a worker part. Otherwise the drain is stored in
    /// [`crate::Node`].
    pub drain: Option<Drain>,
    /// The SHA-256 of the public key that it joined with, or last had certified by another node.
    /// `None` if that was before [`model::level::MEMBER_KEYS`].
    pub key_hash: Option<[u8; 32]>,
}

/// The public part of a join token, by which it is looked up.
pub type JoinTokenId = [u8; 8];

/// A join token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinToken {
    /// The SHA-256 of its secret.
    pub secret_hash: [u8; 32],
    /// The roles that nodes may join with.
    pub roles: Roles,
    /// When it expires, Unix milliseconds.
    pub expires_ms: u64,
    /// The maximum number of nodes it admits.
    pub uses_max: u32,
    /// The nodes it has admitted, each with the hash of its key.
    pub used_by: Vec<(NodeId, [u8; 32])>,
}

/// The members, the join tokens and the revoked nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    by_id: OrdMap<NodeId, Arc<Member>>,
    join_tokens: OrdMap<JoinTokenId, Arc<JoinToken>>,
    /// Removed nodes, and until when they are remembered, Unix milliseconds.
    revoked: OrdMap<NodeId, u64>,
    /// The worker-only members of earlier incarnations that have neither come back nor been removed.
    former_workers: OrdMap<NodeId, Arc<Member>>,
}

impl Members {
    /// The maximum number of join tokens.
    pub const TOKENS_MAX: usize = 1_000;
    /// The maximum number of nodes that one join token may admit.
    pub const USES_MAX: u32 = 1_000;
    /// The maximum number of removed nodes that are remembered.
    pub const REVOKED_MAX: usize = 100_000;
    /// How long a removed node is remembered, in milliseconds: longer than any certificate is
    /// valid.
    pub const REVOKED_MS: u64 = 366 * 24 * 3600 * 1000;

    /// The maximum number of members at this level.
    pub(crate) fn max(level: u32) -> usize {
        if level >= model::level::MANY_MEMBERS { 20_000 } else { 10_000 }
    }

    /// A member.
    pub fn get(&self, node: NodeId) -> Option<&Arc<Member>> {
        self.by_id.get(&node)
    }

    /// All members, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &Arc<Member>)> {
        self.by_id.iter().map(|(node, member)| (*node, member))
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are no members: the cluster is new, or was recovered.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// A join token.
    pub fn join_token(&self, id: JoinTokenId) -> Option<&Arc<JoinToken>> {
        self.join_tokens.get(&id)
    }

    /// All join tokens, ordered by id.
    pub fn join_tokens(&self) -> impl Iterator<Item = (JoinTokenId, &Arc<JoinToken>)> {
        self.join_tokens.iter().map(|(id, token)| (*id, token))
    }

    /// The nodes whose certificates are revoked, and until when they have to be remembered.
    pub fn revoked(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.revoked.iter().map(|(node, until_ms)| (*node, *until_ms))
    }

    /// A worker from before a restore or a recovery. It is no member, but may become one without a
    /// join token.
    pub fn former_worker(&self, node: NodeId) -> Option<&Arc<Member>> {
        self.former_workers.get(&node)
    }

    /// All such workers, ordered by id.
    pub fn former_workers(&self) -> impl Iterator<Item = (NodeId, &Arc<Member>)> {
        self.former_workers.iter().map(|(node, member)| (*node, member))
    }

    /// Whether both share the same data in memory. This is cheap; `false` does not mean that they
    /// differ.
    pub fn ptr_eq(&self, other: &Members) -> bool {
        self.by_id.ptr_eq(&other.by_id) && self.revoked.ptr_eq(&other.revoked)
    }

    pub(crate) fn set(&mut self, node: NodeId, member: Member) {
        self.former_workers.remove(&node);
        self.by_id.insert(node, Arc::new(member));
    }

    pub(crate) fn add_former_worker(&mut self, node: NodeId, member: Arc<Member>) {
        self.former_workers.insert(node, member);
    }

    pub(crate) fn remove_former_worker(&mut self, node: NodeId) {
        self.former_workers.remove(&node);
    }

    /// Sets or clears the drain of a member; returns the previous one.
    pub(crate) fn set_drain(&mut self, node: NodeId, drain: Option<Drain>) -> Option<Drain> {
        let had = &self.get(node)?.drain;
        if *had == drain {
            return drain;
        }
        let member = self.by_id.get_mut(&node).map(Arc::make_mut)?;
        std::mem::replace(&mut member.drain, drain)
    }

    /// Whether another removal can be recorded, counting those that have expired as free.
    pub(crate) fn can_revoke(&self, now_ms: u64) -> bool {
        let kept = || self.revoked.values().filter(|until_ms| **until_ms > now_ms).count();
        self.revoked.len() < Self::REVOKED_MAX || kept() < Self::REVOKED_MAX
    }

    /// Removes a member and revokes its certificates.
    pub(crate) fn revoke(&mut self, node: NodeId, now_ms: u64) -> Option<Arc<Member>> {
        if self.revoked.len() >= Self::REVOKED_MAX {
            let kept = self.revoked.iter().filter(|(_, until_ms)| **until_ms > now_ms);
            self.revoked = kept.map(|(node, until_ms)| (*node, *until_ms)).collect();
        }
        self.revoked.insert(node, now_ms.saturating_add(Self::REVOKED_MS));
        self.by_id.remove(&node)
    }

    /// Removes everything, for a new incarnation.
    pub(crate) fn clear(&mut self) {
        *self = Members::default();
    }

    /// Whether the node was removed or cut off, so that it can never connect again.
    pub fn is_revoked(&self, node: NodeId) -> bool {
        self.revoked.contains_key(&node)
    }

    pub(crate) fn insert_token(&mut self, id: JoinTokenId, token: JoinToken) {
        self.join_tokens.insert(id, Arc::new(token));
    }

    pub(crate) fn token_mut(&mut self, id: JoinTokenId) -> Option<&mut JoinToken> {
        self.join_tokens.get_mut(&id).map(Arc::make_mut)
    }

    pub(crate) fn remove_token(&mut self, id: JoinTokenId) {
        self.join_tokens.remove(&id);
    }

    /// Restores a revoked node from a snapshot.
    pub(crate) fn restore_revoked(&mut self, node: NodeId, until_ms: u64) {
        self.revoked.insert(node, until_ms);
    }

    pub(crate) fn is_consistent(&self) -> bool {
        let has_left =
            |node| self.revoked.contains_key(node) || self.former_workers.contains_key(node);
        !self.by_id.keys().any(has_left)
    }
}
