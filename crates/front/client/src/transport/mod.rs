//! How to reach a node: plain text on this machine, TLS to any other.
//!
//! A token must not cross the network unencrypted, nor be sent to a server that is not the intended node.
//! With TLS a certificate says who the server is, and in plain text the kernel does (see `local_peer`).
//!
//! ```text
//!  no token, a local node           its Unix socket
//!  https://                         TLS
//!  http://                          plain text, loopback only
//!  no scheme, local node            as published by the node (see `token`, `pin`)
//!  no scheme, with --ca             TLS
//!  no scheme                        plain text on loopback, otherwise TLS
//! ```

mod connection_error;
mod connector;
mod local_peer;
mod protocol_check;
mod response_timer;
mod selection;
mod verifier;

pub(crate) use connection_error::{connection_error, is_permanent, is_unresponsive};
pub(crate) use connector::Connector;
pub(crate) use local_peer::NodeUsers;
pub(crate) use response_timer::{PING_INTERVAL, WatchedNode};
pub(crate) use selection::Transport;
