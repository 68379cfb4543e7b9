//! The part of a control node in its cluster, once it has its state: what it does for other control
//! nodes and for nodes that join.
//!
//! ```text
//!  service          answers peers: journal messages, sessions, requests, certificates
//!  admit            admits nodes that have a join token
//!  member_watcher   applies changes of the committed members
//!  announce         announces this node to the cluster
//!  voters           manages the voters, on the leader
//!  status           the status of the cluster
//!  survival  the failures that the cluster survives
//! ```
//!
//! No node may be admitted before the use of its token is committed.

pub(crate) mod admit;
pub(crate) mod announce;
pub(crate) mod member_watcher;
pub(crate) mod service;
pub(crate) mod status;
mod survival;
pub(crate) mod voters;

pub use admit::NewJoinToken;
pub use status::{AuthorityCertificate, ClusterStatus, MemberStatus, Vote};
