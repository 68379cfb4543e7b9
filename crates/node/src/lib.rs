//! Runs a node: performs the effects that the reactors decide on.
//!
//! The reactors have no clock, socket, disk or thread. Everything that needs one is here: the
//! journal's tasks, the supervisor's socket, the history writer, timers. Programs talk to a node
//! through a [`Handle`].
//!
//! This crate must not decide anything: placement, changes of state and retries come from the
//! reactors. It must not serve state that is not applied: a node whose journal has failed stops.

mod clock;
mod cluster;
mod control;
mod control_input;
mod data_dir;
mod disk;
mod error;
mod exec;
mod executor;
#[doc(hidden)]
pub mod fuzz;
mod handle;
mod history_writer;
mod host_change;
mod info;
mod journal_snapshot;
mod lock;
mod memory;
pub mod metrics;
mod parts;
mod processors;
mod publish;
mod publish_pace;
mod random;
mod run_filter;
mod secrets;
mod services;
mod start;
mod stopping;
mod task_token;
pub mod traces;
mod upkeep;
mod webhooks;
mod worker;

pub use cluster::peers::{AuthorityCertificate, ClusterStatus, MemberStatus, NewJoinToken, Vote};
pub use cluster::{
    ClusterConfig, Join, api_proxy, reachable_address, recovery, snapshot as cluster_snapshot,
};
pub use error::StartError;
pub use exec::ExecStreams;
pub use files::lists::StoredList;
pub use handle::Handle;
pub use history::{Change, ChangeFilter, Position, TickFilter};
#[cfg(feature = "noop-workers")]
pub use info::NoopWorkers;
pub use info::{ApiCertificate, Config, Info, LocalApi, StopReason, StorageConfig};
pub use lock::lock_holder;
/// The record format level that this version writes.
pub use machine::LEVEL;
pub use model::Refused;
pub use output::logs::{Logs, LogsRequest};
pub use output::{Chunk, Streams};
pub use peer::JoinToken;
pub use peer::ca::LIFE as CERTIFICATE_LIFE;
pub use peer::token::LIFE as JOIN_TOKEN_LIFE;
pub use query::{self, View, events};
/// Whether a clock that differs from the median by this many milliseconds counts as wrong.
pub use reactor::clock_skew::is_wrong as clock_is_wrong;
/// After how many milliseconds of silence a voter is replaced by another node.
pub use reactor::voters::REPLACE_VOTER_AFTER_MS as VOTER_AWAY_MS;
pub use services::changes::{ChangeBatch, ChangeStream};
pub use services::files::FileService;
pub use services::jobs::{Author, JobToApply};
pub use services::nodes::NodeDetail;
pub use services::run_control::{Canceled, Held, Released};
pub use services::snapshots::SnapshotStream;
pub use services::submit::Submitted;
pub use services::tokens::{NewToken, TokenStatus};
pub use services::uploads::ListUpload;
#[doc(hidden)]
pub use start::simulated;
pub use start::{Node, NodeHandle, WorkerHandle, start};
pub use task_token::TaskCaller;
