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

/// The elements of a run, with a column for each field of their items and results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResultTable {
    /// Up to 16 fields of items, and then as many of results.
    pub columns: Vec<ResultColumn>,
    /// The elements, in the order that was asked for.
    pub rows: Vec<ResultTableRow>,
    /// `false` if there are more elements. Only the first 10,000, or about 32 MiB, are read and sorted.
    pub complete: bool,
    /// Whether some fields have no column.
    pub more_fields: bool,
}

/// A field of items or of results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResultColumn {
    /// Its name, as in `windlass results`.
    pub name: String,
    /// Whether it is a field of results.
    pub of_result: bool,
    /// Whether each value is a number, `NaN` or missing.
    pub numeric: bool,
}

/// An element in a table of results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResultTableRow {
    /// Its index in its array.
    pub index: u32,
    /// Its state.
    pub state: String,
    /// How long its last attempt ran, in milliseconds; `null` unless that has ended.
    pub took_ms: Option<u64>,
    /// For each column, its value as it was written; `null` if it has none.
    pub values: Vec<Option<String>>,
}
