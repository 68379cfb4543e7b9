//! The audit: who changed what.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::text;
use crate::generated::Change;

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
