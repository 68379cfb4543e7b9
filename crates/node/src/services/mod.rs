//! What clients can ask of a control node, with one service for each subject.
//!
//! A service borrows only the parts of the node that it needs, for the time of a request. It checks
//! the request, reads the state or commits a command, and keeps nothing. The rights of the caller are
//! checked before, by the API.

pub(crate) mod activity;
pub(crate) mod changes;
pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod jobs;
pub(crate) mod locks;
pub(crate) mod maintenance;
pub(crate) mod named_secrets;
pub(crate) mod nodes;
pub(crate) mod processors;
pub(crate) mod purge;
pub(crate) mod rerun;
pub(crate) mod run_control;
pub(crate) mod runs;
pub(crate) mod snapshots;
pub(crate) mod submit;
mod tasks_to_run;
pub(crate) mod token_uses;
pub(crate) mod tokens;
pub(crate) mod uploads;
