//! Everything that makes several nodes one cluster.
//!
//! ```text
//!  config         how the node takes part in its cluster
//!  identity       who this node is: loaded, joined, or the first node of a new cluster
//!  renewal        keeps its certificate valid
//!  after_restore  brings a worker into the incarnation that has replaced its own
//!  address        the address by which other machines reach it, and its changes
//!  peer_listener  the listener for peers, open only if the node expects any
//!  contacts       the addresses of the control nodes, stored for the next start
//!  heard          what this node has heard of the members
//!  gossip         tells other members who is there, where, and how busy
//!  health         clocks and disks of the voters, and whether this node may lead
//!  leader         finds the leader and sends requests to it
//!  reverted       finds out that this control node runs on an older copy of its data
//!  leader_hook    runs the operator's command when this node becomes the leader
//!  wire           the leader's answers as messages
//!  read, commit   linearizable reads and changes of the state, at any control node
//!  verify         compares the states of the control nodes
//!  vitals         what each node measures about itself, for `doctor`
//!  peers          what a control node does for other nodes, and for those that join
//!  session        the connection between a worker and the leader
//!  api_proxy      forwards API requests from a worker-only node
//!  holders        who holds copies of what is kept outside the journal, and how many must
//!  pieces         how such data is sent
//!  files          uploads, artifacts and lists of items
//!  output_owners  whose output the nodes store
//!  copies         sends lists, history and tails of output to other control nodes
//!  repair         copies what other control nodes have and this one lacks, and says what is missing
//!  snapshot       the whole cluster in one file
//!  store          the etcd that stores the journal, if there is one
//!  control_input  what the control part is sent
//!  publish_pace   how often the state is published
//! ```
//!
//! An address must never be taken for an identity, and a node that has joined a cluster must never
//! create one.
//!
//! It must never take an address for an identity, or know that Raft is behind the journal.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]
#![expect(
    missing_docs,
    reason = "`node` wires the parts field by field; their types say what they are"
)]

pub mod address;
pub mod after_restore;
pub mod api_proxy;
pub mod callers;
pub mod clock_check;
pub mod commit;
mod config;
mod connections;
pub mod contacts;
pub mod control_input;
pub mod copies;
pub mod files;
pub mod gossip;
pub mod health;
pub mod heard;
pub mod holders;
pub mod hook;
pub mod identity;
pub mod leader;
pub mod leader_hook;
pub mod output_owners;
pub mod peer_listener;
pub mod peers;
mod pieces;
pub mod publish_pace;
pub mod read;
pub mod renewal;
pub mod repair;
mod required_level;
pub mod reverted;
pub mod session;
pub mod snapshot;
pub mod store;
pub mod verify;
pub mod vitals;
pub(crate) mod wire;

pub use config::{ClusterConfig, Join};
