//! The messages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The id whose status is asked for to see whether a processor answers. No job has it.
pub const PROBE_ID: &str = "probe";

/// Whether a text may be the id of a job. It is safe as the name of a file, and in a URL.
pub fn is_request_id(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (1..=100).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// The body of `POST job/new`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Job {
    /// They run in order, until one fails.
    pub commands: Vec<Command>,
    /// Variables for all of them.
    pub environment: BTreeMap<String, String>,
    /// The id of the job.
    pub request_id: String,
    /// The time between SIGTERM and SIGKILL when it is killed. Left out for 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_seconds: Option<u32>,
}

/// A program and its arguments.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// The words. No shell reads them.
    pub exec: Vec<String>,
}

/// The response to `GET job/ID/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// How far the job is.
    pub state: State,
    /// How it has ended.
    #[serde(default)]
    pub status: Verdict,
    /// The exit code of its last command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<u8>,
    /// `false` for a stopped job that never ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<bool>,
    /// Whether it is gone without its end being known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
    /// The size of the log of a stopped job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_bytes: Option<u64>,
    /// An explanation for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// How far a job is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It has not started.
    Queued,
    /// It may have processes.
    Running,
    /// It has none, and never will.
    Stopped,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// It has not ended.
    #[default]
    Unknown,
    /// It has succeeded.
    Good,
    /// It has not.
    Error,
}
