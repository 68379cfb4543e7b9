//! Transports output from the node that stores it to a reader on any node.
//!
//! ```text
//! worker                                           control node
//! LocalOutput ─▶ OutputServer ─▶ Outbound ═══════▶ Inbound ─▶ RemoteOutput ─┐
//!                                         session  LocalOutput (its own) ───┼─▶ OutputMerger
//!                                                  ControlPeers ────────────┤
//!                                                  Forwarded (archives) ────┤
//!                                                  HandedOver, Tails ───────┘
//! ```
//!
//! Every source is read through an [`OutputReader`]. If it is interrupted, the reader starts a new
//! one from the positions it has reached; no other component keeps state for a reader. Output must
//! never delay the messages that the cluster depends on: it is sent only when nothing else is
//! waiting, and a slow reader delays no other.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]

mod budget;
mod chunk;
mod control_peers;
mod forwarded;
mod grep;
mod handover;
mod inbound;
mod live;
mod local;
pub mod logs;
mod merger;
mod messages;
mod outbound;
mod peer_client;
mod processors;
mod reader;
mod remote;
mod request;
mod serve;
mod sources;
mod tails;
mod unreachable;
mod wire;

pub use budget::BufferPermit;
use budget::ReaderBudget;
pub use chunk::{Chunk, Gap, Streams};
#[cfg(test)]
pub(crate) use control_peers::ControlPeers;
use forwarded::Forwarded;
pub use grep::Pattern;
pub use handover::{CopyError, Uncopied};
pub use inbound::Inbound;
pub use live::LiveOutput;
pub use local::LocalOutput;
use merger::{Finished, OutputMerger, Step};
pub use outbound::Outbound;
pub use peer_client::{Contacts, PeerClient};
pub use processors::ProcessorLogs;
#[cfg(test)]
pub(crate) use reader::{OutputReader, ReadError};
pub use remote::{RemoteOutput, Takeover};
use request::{EndedAttempt, LISTED_MAX, OutputIndex, ReadRequest};
pub use segments::Skipped;
pub use serve::OutputServer;
pub use sources::OutputSources;
pub use tails::{HandedOver, TailReplicator, Tails, send_tails};
use unreachable::UnreachableNode;

/// For `--log`, this crate is a part of `node`.
const LOG_TARGET: &str = "node::output";

#[cfg(test)]
mod tests;
