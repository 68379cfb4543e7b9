//! Runs that have ended.

use serde::Serialize;
use utoipa::ToSchema;

use crate::element::Element;
use crate::run::Run;

/// A list of runs that have ended.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct History {
    /// The runs, latest first.
    pub runs: Vec<PastRun>,
    /// The `--before` of the next page; `null` on the last page.
    pub next_before: Option<u64>,
}

/// A run that has ended, with totals for its attempts.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct PastRun {
    /// A summary of the run.
    #[serde(flatten)]
    pub run: Run,
    /// The number of attempts of all its elements; `null` for runs with more than 100 elements.
    pub attempts: Option<u64>,
    /// Their total CPU time, in microseconds; `null` for runs with more than 100 elements.
    pub cpu_us: Option<u64>,
    /// The highest peak memory of an attempt with all its processes, in bytes; `null` for runs with
    /// more than 100 elements, and if it was not measured.
    pub memory_peak_bytes: Option<u64>,
    /// What they have read from block devices, in bytes; `null` for runs with more than 100 elements.
    pub read_bytes: Option<u64>,
    /// What they have written, in bytes; `null` for runs with more than 100 elements.
    pub written_bytes: Option<u64>,
    /// Its first 100 elements with their attempts; only with `--attempts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_elements: Option<Vec<Element>>,
}
