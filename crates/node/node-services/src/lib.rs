//! What clients can ask of a control node, with one service for each subject.
//!
//! A service borrows only the parts of the node that it needs, for the time of a request. It checks
//! the request, reads the state or commits a command, and keeps nothing. The rights of the caller are
//! checked before, by the API.

#![expect(
    missing_docs,
    reason = "`node` wires the parts field by field; their types say what they are"
)]

pub mod access;
pub mod actions;
pub mod activity;
pub mod alerts;
mod awaited;
pub mod changes;
mod cluster_gauges;
pub mod cluster_time;
pub mod consequences;
pub mod doctor;
pub mod exec;
pub mod feed;
pub mod files;
mod handle;
pub mod hearsay;
mod items;
pub mod jobs;
mod keep;
pub mod locks;
pub mod maintenance;
pub mod moves;
pub mod named_secrets;
pub mod nodes;
pub mod outages;
mod partial_drains;
pub mod parts;
pub mod pools;
pub mod processors;
pub mod purge;
pub mod rerun;
mod rerun_chains;
mod rerun_uploads;
pub mod run_control;
pub mod run_filter;
pub mod runs;
pub mod sharing;
mod signals;
pub mod snapshots;
pub mod submit;
mod tasks_to_run;
pub mod token_uses;
pub mod tokens;
pub mod triggers;
pub mod uploads;
mod worker_handle;

pub use self::files::FileService;
pub use ::files::lists::StoredList;
pub use changes::{ChangeBatch, ChangeStream};
pub use handle::Handle;
pub use history::{Change, ChangeFilter, Position, TickFilter};
pub use jobs::{Author, JobToApply, chains, sources};
pub use model::Refused;
pub use node_base::info::Info;
pub use node_base::task_token::TaskCaller;
pub use node_base::{metrics, traces};
pub use node_cluster::api_proxy;
pub use node_cluster::peers::{
    AuthorityCertificate, ClusterStatus, MemberStatus, NewJoinToken, Vote,
};
pub use node_cluster::session::tickets::ExecStreams;
pub use node_cluster::store::StoreStatus;
pub use nodes::NodeDetail;
pub use output_reader::logs::{Logs, LogsRequest, Start};
pub use output_reader::{Chunk, Pattern, Skipped, Streams};
pub use peer::token::LIFE as JOIN_TOKEN_LIFE;
pub use query::{self, View, events};
pub use snapshots::SnapshotStream;
pub use state_machine::{Action, Token};
pub use submit::Submitted;
pub use tokens::{NewToken, TokenText};
pub use uploads::ListUpload;
pub use worker_handle::WorkerHandle;
