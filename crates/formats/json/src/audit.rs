//! The audit: who changed what.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::{at_ms, text};

/// A list of changes, latest first.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Audit {
    /// The changes.
    pub changes: Vec<Change>,
    /// The `--before` of the next page; `null` on the last page.
    pub next_before: Option<String>,
    /// The number of damaged sections in the audit files, which may have contained matching
    /// changes.
    pub damaged: u64,
}

impl Audit {
    /// Converts one or several pages.
    pub fn new(changes: &[api::Change], next_before: &str, damaged: u64) -> Audit {
        let changes = changes.iter().map(Change::from).collect();
        Audit { changes, next_before: text(next_before), damaged }
    }
}

/// A page of changes, as returned by the REST API.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AuditPage {
    /// The changes, latest first.
    pub changes: Vec<Change>,
    /// The `cursor` of the next page; `null` on the last page.
    pub next_cursor: Option<String>,
    /// The number of damaged sections in the audit files, which may have contained matching
    /// changes.
    pub damaged: u64,
}

/// A change, and who made it.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Change {
    /// The journal index of the change.
    pub index: u64,
    /// When it was made.
    pub at: Option<String>,
    /// What was done: `submit`, `rerun`, `cancel`, `hold`, `release`, `set-priority`, `set-timeout`, `approve`, `move`,
    /// `signal`, `requeue`, `purge`,
    /// `allow`, `deny`, `remove-rule`, `set-provider`, `remove-provider`, `log-in`, `log-out`,
    /// `create-token`, `rotate-token`, `revoke-token`, `expire-token`, `down`, `register-node`, `lose-node`,
    /// `create-join-token`, `admit-node`, `drain-node`, `resume-node`, `remove-node`,
    /// `cut-off-node`, `confirm-off`, `set-outlast`,
    /// `reset-time`, `restore`, `recover`, `apply-job`, `remove-job`, `pause-schedule`,
    /// `resume-schedule`, `run-schedule`, `backfill`, `mark-ticks`,
    /// `set-secret`, `remove-secret`, `set-lock`, `pause-triggers`, `resume-triggers`, `forget-keys`,
    /// `add-pool`, `remove-pool`, `start-machine`, `end-machine`,
    /// `set-receiver`, `remove-receiver`, `set-mail-server`, `remove-mail-server`, `test-alert`,
    /// `set-share`, `set-quota`, `preempt`, `add-node`, `exec` or `port-forward`.
    #[schema(example = "cancel")]
    pub action: String,
    /// What was changed.
    #[schema(example = "812/main[3]")]
    pub on: String,
    /// Who made it: `user:NAME`, `token:NAME`, or the part of the cluster that made it.
    #[schema(example = "token:ci")]
    pub actor: String,
    /// The reason they gave.
    pub reason: Option<String>,
    /// The id of the token that was used; `null` for the data directory's token, or if there was
    /// none.
    pub token: Option<String>,
    /// The address that the request came from; `null` if the cluster made the change itself.
    pub address: Option<String>,
}

impl From<&api::Change> for Change {
    fn from(change: &api::Change) -> Change {
        Change {
            index: change.index,
            at: at_ms(change.time_ms),
            action: change.action.clone(),
            on: change.on.clone(),
            actor: change.actor.clone(),
            reason: text(&change.reason),
            token: text(&change.token),
            address: text(&change.address),
        }
    }
}
