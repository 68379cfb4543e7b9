//! Authentication and communication between the nodes of a cluster.
//!
//! Each cluster has its own certificate authority ([`Authority`]). It issues certificates that state a node's
//! cluster, incarnation, id and roles, and a node's claims about itself are trusted only as far as its
//! certificate confirms them. A new machine joins with a [`JoinToken`], which identifies the authority, so
//! that the machine can verify the cluster before it sends anything. See `docs/adr/0016-peers.md` for the
//! design and its reasons.
//!
//! This crate must never log or print a private key or a token's secret, treat an address as an identity, or
//! keep a connection open after its certificate has become invalid.

#![deny(unsafe_code)]

mod error;
mod random;

mod adapter;
mod api_proxy;
mod calls;
mod connect;
mod connection;
mod copies;
mod credentials;
mod dial;
mod door;
mod exec;
mod handshakes;
mod join;
mod join_service;
mod journal_transport;
mod limits;
mod listen;
mod output;
mod raft_stream;
mod readmit;
mod refusal_log;
mod streams;
mod threads;
mod verify;

pub mod ca;
pub mod call_back;
pub mod clock;
pub mod files;
pub mod identity;
pub mod key;
pub mod renew;
pub mod returning;
pub mod seal;
pub mod server;
pub mod service;
#[doc(hidden)]
pub mod simulated;
pub mod token;
pub mod trust;

pub use ca::Authority;
pub use clock::Clock;
pub use connect::identify;
pub use credentials::Credentials;
pub use dial::{CallError, Dialer, Lane};
pub use door::control_nodes_at;
pub use error::Error;
pub use identity::{CertificateInfo, Identity, Roles, Serial};
pub use join::{JoinError, JoinInfo, Joined, join};
pub use journal_transport::{JournalTransport, journal_number};
pub use key::{NodeKey, PublicKey};
pub use listen::{Listener, Refusals};
pub use readmit::Readmitted;
pub use rustls::pki_types::CertificateDer;
pub use service::Service;
pub use token::{Fault as JoinTokenFault, JoinToken};
pub use trust::{Refusal, Trust};
pub use verify::is_about_dates;
