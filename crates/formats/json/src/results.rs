//! The results of the elements of a run.

use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// The results of elements.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Results {
    /// One for each element, in the order that was asked for.
    pub results: Vec<ResultRow>,
}

/// An element with its item and its result.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ResultRow {
    /// Its id.
    #[schema(example = "812/main[37]")]
    pub id: String,
    /// Its item: as JSON if it is that, otherwise as a text; `null` if it has none.
    #[schema(value_type = Value)]
    pub item: Value,
    /// Its state.
    pub state: String,
    /// How long its last attempt ran, in milliseconds; `null` unless that has ended.
    pub took_ms: Option<u64>,
    /// What that has written to `$WINDLASS_RESULT`, in the same way as `item`.
    #[schema(value_type = Value)]
    pub result: Value,
}
