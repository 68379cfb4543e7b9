//! Connects to a node on this machine without TLS, and makes sure of who listens there.
//!
//! Any user can take the name of a node's socket, or the port of a node that has crashed. So nothing must be sent
//! before the kernel has said that the listener belongs to a user who may run the node.

use std::io;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::net::{TcpStream, UnixStream};
use users::Key;

use super::connection_error::ConnectionError;
use crate::socket::name;
use crate::tcp_table::sockets_at;

/// The users besides root and the caller who may run the node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeUsers {
    /// The one whom the caller has named.
    pub(crate) named: Option<String>,
    /// The owner of the file in which the node has left its token.
    pub(crate) of_token: Option<u32>,
}

impl NodeUsers {
    /// Fails with `stranger`, and the user's name if there is one, unless this user may run the node.
    async fn check(
        &self,
        uid: u32,
        stranger: fn(Option<String>) -> ConnectionError,
    ) -> io::Result<()> {
        let user = Key::Uid(uid);
        if uid == 0 || user == Key::own() || self.of_token == Some(uid) {
            return Ok(());
        }
        match tokio::task::spawn_blocking(move || user.look_up()).await?.map(|user| user.name) {
            Ok(name) if self.named.as_ref() == Some(&name) => Ok(()),
            other => Err(io::Error::other(stranger(other.ok()))),
        }
    }
}

/// Connects to the node's socket, if one of these users listens there.
pub(super) async fn connect_to_socket(addr: &str, users: &NodeUsers) -> io::Result<UnixStream> {
    let stream = UnixStream::connect(format!("\0{}", name(addr))).await?;
    users.check(stream.peer_cred()?.uid(), ConnectionError::SocketOwner).await?;
    Ok(stream)
}

/// Connects to the node's port, if one of these users listens there.
pub(super) async fn connect_to_port(addr: &str, users: &NodeUsers) -> io::Result<TcpStream> {
    // A node has its port for as long as it has its socket, which takes only microseconds to ask.
    let socket = connect_to_socket(addr, users).await;
    let stream = TcpStream::connect(addr).await?;
    if socket.is_ok_and(|socket| is_open(&socket)) {
        return Ok(stream);
    }

    // A tunnel has no socket, and neither has a node whose socket somebody has taken.
    let (client, server) = (stream.local_addr()?, stream.peer_addr()?);
    let mut sockets = tokio::task::spawn_blocking(move || sockets_at(server)).await?;
    sockets.retain(|socket| socket.client.is_none_or(|other| other == client));
    if sockets.is_empty() {
        return Err(io::Error::other(ConnectionError::PortOwner(None)));
    }
    for socket in sockets {
        users.check(socket.uid, ConnectionError::PortOwner).await?;
    }
    Ok(stream)
}

/// Whether the other end has not hung up, which `poll` reports without being asked.
fn is_open(socket: &UnixStream) -> bool {
    poll(&mut [PollFd::new(socket, PollFlags::empty())], Some(&Timespec::default())) == Ok(0)
}
