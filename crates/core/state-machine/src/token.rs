//! API tokens.
//!
//! Only hashes are stored. A token's text has 256 random bits, so it needs neither a salt nor a
//! slow hash, and it cannot be derived from the journal, a snapshot or the state.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::role::NODE_USER;
use model::{Narrowing, Role};
use proto::record::Rotation;

use crate::timers::Timer;

/// The SHA-256 of a token's text.
pub type TokenHash = [u8; 32];

/// A token, without its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The id shown in lists; part of the token's text.
    pub id: Arc<str>,
    /// The display name, unique among tokens.
    pub name: String,
    /// What the token allows.
    pub role: Role,
    /// The owner of runs submitted with this token.
    pub owner: String,
    /// The users that jobs may run as; if empty, only the node's own user.
    pub run_as: Vec<String>,
    /// Whether it may run commands inside of tasks.
    pub allow_exec: bool,
    /// The hash that a presented token is checked against.
    pub hash: TokenHash,
    /// When it was created, Unix milliseconds.
    pub created_ms: u64,
    /// When it expires, Unix milliseconds; 0 means never.
    pub expires_ms: u64,
    /// Who created it.
    pub creator: String,
    /// What it may not do although its role allows it.
    pub narrowing: Narrowing,
    /// The last time that it has got a new text.
    pub rotation: Option<Rotation>,
}

/// The valid tokens. Revoked and expired ones are removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tokens {
    by_id: OrdMap<Arc<str>, Arc<Token>>,
    names: OrdSet<Arc<str>>,
}

impl Token {
    /// Whether its jobs may run as this user. An empty name is the node's own user.
    pub(crate) fn allows_user(&self, user: &str) -> bool {
        self.run_as.iter().any(|own| own == user) || (self.run_as.is_empty() && user.is_empty())
    }

    /// The users that its own commands may run as, with a name for the node's own.
    pub fn users(&self) -> Vec<String> {
        let submits_commands = self.role >= Role::Submitter && !self.narrowing.is_only_jobs;
        if submits_commands && self.run_as.is_empty() {
            return vec![NODE_USER.to_owned()];
        }
        self.run_as.clone()
    }

    /// The number of its current text, from 0.
    pub fn generation(&self) -> u32 {
        self.rotation.as_ref().map_or(0, |rotation| rotation.count)
    }

    /// The hash of the text with this number, if that works at this time.
    pub fn hash_of(&self, generation: u32, now_ms: u64) -> Option<&[u8]> {
        if generation == self.generation() {
            return Some(&self.hash);
        }
        let old = self.rotation.as_ref().filter(|old| now_ms < old.old_until_ms)?;
        (old.count.checked_sub(1) == Some(generation)).then_some(&old.old_hash)
    }

    /// The timer for its expiry, if it expires.
    pub(crate) fn timer(&self) -> Option<Timer> {
        let at_ms = self.expires_ms;
        let id = self.id.clone();
        (at_ms > 0).then_some(Timer::Token { at_ms, id })
    }
}

impl Tokens {
    /// The maximum number of tokens.
    pub const MAX: usize = 10_000;

    /// Returns a token.
    pub fn get(&self, id: &str) -> Option<&Arc<Token>> {
        self.by_id.get(id)
    }

    /// All tokens, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Token>> {
        self.by_id.values()
    }

    /// The number of tokens.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are no tokens.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Adds a token. Its id and name must be unique.
    pub(crate) fn insert(&mut self, token: Token) {
        self.names.insert(token.name.as_str().into());
        self.by_id.insert(token.id.clone(), Arc::new(token));
    }

    pub(crate) fn remove(&mut self, id: &str) -> Option<Arc<Token>> {
        let token = self.by_id.remove(id)?;
        self.names.remove(token.name.as_str());
        Some(token)
    }

    pub(crate) fn is_consistent(&self) -> bool {
        let is_named = |token: &Arc<Token>| self.names.contains(token.name.as_str());
        self.by_id.len() == self.names.len() && self.iter().all(is_named)
    }
}
