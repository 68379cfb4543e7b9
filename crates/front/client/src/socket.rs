//! The Unix socket beside a node's port, at which the users of its machine need no token.
//!
//! Its name is abstract, so it needs no directory and goes with the node. Any user can take such a name, so a client
//! checks who listens before it sends anything.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;

use tokio::net::UnixStream;
use users::Key;

use crate::transport::ConnectionError;

/// The name of the socket of the node at this address.
pub fn address(addr: &str) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name(addr))
}

fn name(addr: &str) -> String {
    format!("windlass/{addr}")
}

/// Connects, if root, the caller or `owner` listens.
pub(crate) async fn connect(addr: &str, owner: Option<&str>) -> io::Result<UnixStream> {
    let stream = UnixStream::connect(format!("\0{}", name(addr))).await?;
    let listener = Key::Uid(stream.peer_cred()?.uid());
    if [Key::Uid(0), Key::own()].contains(&listener) {
        return Ok(stream);
    }
    match tokio::task::spawn_blocking(move || listener.look_up()).await?.map(|user| user.name) {
        Ok(name) if Some(name.as_str()) == owner => Ok(stream),
        other => Err(io::Error::other(ConnectionError::SocketOwner(other.ok()))),
    }
}
