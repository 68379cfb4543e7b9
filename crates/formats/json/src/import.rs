//! What was made of the file of another scheduler.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// What was made of the file of another scheduler.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Import {
    /// The jobs, in the order of the file.
    pub jobs: Vec<ImportedJob>,
    /// What was made of each line or field.
    pub notes: Vec<ImportNote>,
}

/// A job that was made from the file of another scheduler.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ImportedJob {
    /// The file that it was made from.
    pub file: String,
    /// The line that it was made from.
    pub line: u32,
    /// The version under which it is registered; `null` in a dry run.
    pub version: Option<u64>,
    /// The job as a job file.
    #[schema(value_type = Object)]
    pub definition: Value,
    /// What it reads from standard input; `null` for nothing.
    pub stdin: Option<String>,
    /// The text of each file that travels with it, by its path.
    pub files: BTreeMap<String, String>,
    /// Whether the import pauses its schedules.
    pub paused: bool,
}

/// What was made of a line or a field.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ImportNote {
    /// The name of the file.
    pub file: String,
    /// The line; `null` if the note is about the whole file.
    pub line: Option<u32>,
    /// The field or the variable that it is about, or `job`.
    pub subject: String,
    /// `taken`, `warning` or `refused`.
    pub verdict: String,
    /// A description.
    pub text: String,
    /// The flag that settles a refusal; `null` if there is none.
    pub flag: Option<String>,
}
