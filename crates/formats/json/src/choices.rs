//! What a client can offer to its user: the actions on a run, and the filters of the audit log.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

/// The number of elements that each action would reach now. It is `null` if the state of the run rules the action out.
/// The caller's rights are not considered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RunActions {
    /// The selected elements that have not ended, with the other members of their gangs.
    pub cancel: Option<u64>,
    /// The selected elements that would save a checkpoint and move.
    #[serde(rename = "move")]
    pub moving: Option<u64>,
    /// The elements of the whole run that have not started.
    pub hold: Option<u64>,
    /// The same, if the run is held.
    pub release: Option<u64>,
    /// The same, held or not.
    pub priority: Option<u64>,
    /// The selected elements, and all that depend on them.
    pub rerun: Option<u64>,
    /// The parameters that a rerun can change, with the values of the run. Empty if its details are hidden.
    pub params: BTreeMap<String, String>,
}

/// Values for the filters of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct AuditFilters {
    /// The actors of the latest 10,000 changes.
    pub actors: Vec<String>,
    /// All kinds of changes.
    pub actions: Vec<String>,
}
