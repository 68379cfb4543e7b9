//! The audit log, which records who changed what.

use crate::bytes::{Decoder, Encoder};
use crate::log::{Filter, Record};

/// A change recorded in the audit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// When it was made, Unix milliseconds.
    pub time_ms: u64,
    /// The kind of change: `submit`, `cancel`, …
    pub action: String,
    /// What was changed.
    pub on: String,
    /// Who changed it.
    pub actor: String,
    /// The reason they gave.
    pub reason: String,
    /// The id of the token; empty for the data directory's own, or if there was none.
    pub token: String,
    /// The address of the caller; empty if the cluster itself made the change.
    pub address: String,
}

/// A filter for changes; a field that is not set matches every change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeFilter {
    /// Made at this time or later, Unix milliseconds.
    pub since_ms: u64,
    /// By this actor. A name without a kind, such as `ci`, also matches `token:ci` and `user:ci`.
    pub actor: Option<String>,
    /// Of this kind.
    pub action: Option<String>,
}

impl Change {
    fn texts(&self) -> [&String; 6] {
        [&self.action, &self.on, &self.actor, &self.reason, &self.token, &self.address]
    }
}

impl Record for Change {
    const NAME: &'static str = "audit";

    fn time_ms(&self) -> u64 {
        self.time_ms
    }

    fn heap_bytes(&self) -> usize {
        self.texts().iter().map(|text| text.len() + 8).sum()
    }

    fn encode(&self, to: &mut Encoder) {
        for text in self.texts().iter() {
            to.text(text);
        }
    }

    fn decode(time_ms: u64, from: &mut Decoder<'_>) -> Option<Change> {
        Some(Change {
            time_ms,
            action: from.text()?,
            on: from.text()?,
            actor: from.text()?,
            reason: from.text()?,
            token: from.text()?,
            address: from.text()?,
        })
    }

    fn skip<'a>(from: &mut Decoder<'a>) -> Option<&'a [u8]> {
        let _action = from.bytes()?;
        let _on = from.bytes()?;
        let actor = from.bytes()?;
        let _reason = from.bytes()?;
        let _token = from.bytes()?;
        let _address = from.bytes()?;
        Some(actor)
    }
}

impl Filter<Change> for ChangeFilter {
    fn since_ms(&self) -> u64 {
        self.since_ms
    }

    fn key(&self) -> Option<&str> {
        self.actor.as_deref().filter(|actor| actor.contains(':'))
    }

    fn matches(&self, change: &Change) -> bool {
        let name = change.actor.split_once(':').map(|(_, name)| name);
        let is_actor =
            |wanted: &str| wanted == change.actor || (self.key().is_none() && Some(wanted) == name);
        self.actor.as_deref().is_none_or(is_actor)
            && self.action.as_ref().is_none_or(|wanted| *wanted == change.action)
    }
}
