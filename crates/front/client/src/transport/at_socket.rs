//! Connects to a node at its socket.

use std::io;

use tokio::net::UnixStream;
use users::Key;

use super::connection_error::ConnectionError;
use crate::socket::name;

/// Connects, if root, the caller or `owner` listens.
pub(super) async fn connect(addr: &str, owner: Option<&str>) -> io::Result<UnixStream> {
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
