//! When this node last accepted each token. This is not replicated, since every use would need a
//! commit.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Last use by token id.
#[derive(Debug, Default)]
pub struct TokenUses(Mutex<BTreeMap<Arc<str>, u64>>);

impl TokenUses {
    pub(crate) fn record(&self, id: &Arc<str>, now_ms: u64) {
        let mut uses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Only valid ids get here, and each listing removes those of revoked tokens.
        if uses.len() < 2 * state_machine::Tokens::MAX || uses.contains_key(id) {
            uses.insert(id.clone(), now_ms);
        }
    }

    pub(crate) fn of(&self, id: &str) -> u64 {
        let uses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        uses.get(id).copied().unwrap_or(0)
    }

    pub(crate) fn retain(&self, is_there: impl Fn(&str) -> bool) {
        let mut uses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        uses.retain(|id, _| is_there(id));
    }
}
