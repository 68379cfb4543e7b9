//! The TCP sockets of this machine, as the kernel lists them for the current network namespace.
//!
//! Reading the list takes milliseconds, so an ordinary command must never need it.

use std::fs;
use std::net::{IpAddr, SocketAddr};

/// The state of a listener in `/proc/net/tcp`.
const LISTEN_STATE: &str = "0A";

/// A listener, or the server's end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpSocket {
    /// The other end; `None` for a listener.
    pub client: Option<SocketAddr>,
    /// The user who has created or accepted it.
    pub uid: u32,
    /// Its number among the open files of a process.
    pub inode: u64,
}

/// The sockets at this address that a process has open. A connection is missing until it is accepted.
pub fn sockets_at(at: SocketAddr) -> Vec<TcpSocket> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    let lines = tables.iter().flatten().flat_map(|table| table.lines().skip(1));
    lines.filter_map(|line| socket_at(line, at)).filter(|socket| socket.inode != 0).collect()
}

/// The socket in a line of the table, if it is at the address.
fn socket_at(line: &str, at: SocketAddr) -> Option<TcpSocket> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, state, _, _, _, uid, _, inode, ..] = words[..] else { return None };
    let local = address(local)?;
    let has_ip = local.ip().is_unspecified() || local.ip() == at.ip().to_canonical();
    if !has_ip || local.port() != at.port() {
        return None;
    }

    let client = if state == LISTEN_STATE { None } else { Some(address(remote)?) };
    Some(TcpSocket { client, uid: uid.parse().ok()?, inode: inode.parse().ok()? })
}

/// Reads an address in the kernel's format: 32-bit words in native byte order, and the port.
fn address(text: &str) -> Option<SocketAddr> {
    let (digits, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..digits.len()).step_by(8) {
        let word = u32::from_str_radix(digits.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }

    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(octets) => IpAddr::from(octets),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_listener_and_its_accepted_connections_are_listed_with_their_user() {
        for (bound, called) in
            [("127.0.0.1:0", "127.0.0.1"), ("[::]:0", "127.0.0.1"), ("[::1]:0", "::1")]
        {
            // IPv6 may be unavailable.
            let Ok(listener) = TcpListener::bind(bound) else { continue };
            let at =
                SocketAddr::new(called.parse().unwrap(), listener.local_addr().unwrap().port());
            let stream = TcpStream::connect(at).unwrap();
            let _accepted = listener.accept().unwrap();

            let listed = sockets_at(at);
            let uid = rustix::process::geteuid().as_raw();
            for client in [None, stream.local_addr().ok()] {
                let is_listed = listed.iter().any(|it| it.client == client && it.uid == uid);
                assert!(is_listed, "{bound}: {client:?} is not in {listed:?}");
            }
        }
    }
}
