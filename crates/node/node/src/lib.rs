//! Starts a node: puts its parts together, and runs the loops that perform what the reactors decide.
//!
//! The reactors have no clock, socket, disk or thread. What needs one is in this crate and in those
//! that it puts together: `node-base`, `node-cluster`, `node-worker` and `node-services`.
//!
//! This crate must not decide anything: placement, changes of state and retries come from the
//! reactors. It must not serve state that is not applied: a node whose journal has failed stops.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]

mod alerts;
mod config;
mod control;
mod etcd;
#[doc(hidden)]
pub mod fuzz;
mod journal_snapshot;
mod legacy_ticks;
mod pools;
mod processors;
mod publish;
mod recall_ticks;
pub mod recovery;
mod retention;
mod start;
mod upkeep;
mod watches;

#[cfg(feature = "noop-workers")]
pub use config::NoopWorkers;
pub use config::{ApiCertificate, Config, LocalApi, StorageConfig};
pub use etcd::EtcdSettings;
pub use http_client::Proxy;
pub use node_base::data_dir::holds_node;
pub use node_base::error::StartError;
pub use node_base::failed_start;
pub use node_base::info::Info;
pub use node_base::lock::lock_holder;
pub use node_base::metrics::DROPPED_LOG_LINES;
pub use node_base::stopping::StopReason;
pub use node_base::task_token::namespace as namespace_of_task;
pub use node_cluster::hook::HookConfig;
pub use node_cluster::{ClusterConfig, Join, snapshot as cluster_snapshot};
pub use node_services::doctor::examine_machine;
pub use node_services::{Handle, View, WorkerHandle, events};
/// The record format level that this version writes.
pub use output_forwarding::Destination;
pub use peer::JoinToken;
pub use peer::ca::{GRACE as CERTIFICATE_GRACE, LIFE as CERTIFICATE_LIFE};
pub use peer::token::LIFE as JOIN_TOKEN_LIFE;
/// Whether a clock that differs from the median by this many milliseconds counts as wrong.
pub use reactor::clocks::voters::is_wrong as clock_is_wrong;
/// After how many milliseconds of silence a voter is replaced by another node.
pub use reactor::voters::REPLACE_VOTER_AFTER_MS as VOTER_AWAY_MS;
#[doc(hidden)]
pub use start::simulated;
pub use start::{Node, NodeHandle, start};
