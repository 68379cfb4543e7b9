//! The Unix socket beside a node's port, at which the users of its machine need no token.
//!
//! Its name is abstract, so it needs no directory and goes with the node. Any user can take such a name, so a client
//! checks who listens before it sends anything.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;

/// The name of the socket of the node at this address.
pub fn address(addr: &str) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name(addr))
}

pub(crate) fn name(addr: &str) -> String {
    format!("windlass/{addr}")
}
