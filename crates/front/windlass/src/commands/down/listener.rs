//! Finds the process of a node on this machine.
//!
//! A node reports its pid as seen in its own pid namespace. To a client outside of its container or on another machine
//! the same number may belong to an unrelated process, and waiting for that one would be pointless. The process
//! therefore has to own the socket at which the node responded.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};

use system::process::Process;
use tokio::net::TcpStream;

/// The listening state in `/proc/net/tcp`.
const LISTEN_STATE: &str = "0A";
/// The commands that run a node.
const NODES: [&[u8]; 2] = [b"up", b"join"];

/// The process with this pid, if it listens at the address.
pub(super) async fn listener(address: &str, pid: u32) -> Option<Process> {
    // Open the pidfd first, so that the pid cannot be reused during the checks.
    let process = Process::open(pid)?;
    let stream = TcpStream::connect(address).await.ok()?;
    let from = stream.local_addr().ok()?;
    let at = stream.peer_addr().ok()?;
    // A connection within one machine has the same address at both ends.
    let is_here = at.ip().is_loopback() || at.ip() == from.ip();
    (is_here && owns_socket(pid, &sockets_at(at))).then_some(process)
}

/// The inodes of sockets listening at this address in the current network namespace.
fn sockets_at(at: SocketAddr) -> Vec<String> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    let lines = tables.iter().flatten().flat_map(|table| table.lines().skip(1));
    lines.filter_map(|line| socket_at(line, at)).collect()
}

/// The inode in a line of the table, if it belongs to a socket listening at the address.
fn socket_at(line: &str, at: SocketAddr) -> Option<String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [_, local, _, state, _, _, _, _, _, inode, ..] = words[..] else { return None };
    let (address, port) = local.split_once(':')?;
    let is_there = address.bytes().all(|digit| digit == b'0') || address == proc_format(at.ip());
    let listens = state == LISTEN_STATE && u16::from_str_radix(port, 16) == Ok(at.port());
    (is_there && listens).then(|| inode.to_owned())
}

/// An address in the kernel's format: 32-bit words in native byte order.
fn proc_format(address: IpAddr) -> String {
    let bytes = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let (words, _) = bytes.as_chunks::<4>();
    words.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))).collect()
}

/// Whether the process owns one of these sockets. For processes of other users only the command line can be checked.
fn owns_socket(pid: u32, inodes: &[String]) -> bool {
    let sockets: Vec<String> = inodes.iter().map(|inode| format!("socket:[{inode}]")).collect();
    let is_one = |file: fs::DirEntry| {
        let target = fs::read_link(file.path()).ok();
        target.is_some_and(|target| sockets.iter().any(|socket| target.as_os_str() == &**socket))
    };
    match fs::read_dir(format!("/proc/{pid}/fd")) {
        Ok(files) => files.flatten().any(is_one),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            !sockets.is_empty() && line.split(|byte| *byte == 0).any(|word| NODES.contains(&word))
        }
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[tokio::test]
    async fn only_the_listening_process_is_the_node() {
        for bound in ["127.0.0.1:0", "0.0.0.0:0", "[::1]:0", "[::]:0"] {
            // IPv6 may be unavailable.
            let Ok(socket) = std::net::TcpListener::bind(bound) else { continue };
            let mut at = socket.local_addr().unwrap();
            if at.ip().is_unspecified() {
                at.set_ip(IpAddr::from([127, 0, 0, 1]));
            }
            let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
            let at = at.to_string();
            let own = listener(&at, std::process::id()).await;
            let others = listener(&at, other.id()).await;
            drop(other.stdin.take());
            other.wait().unwrap();
            assert!(own.is_some(), "{bound}");
            assert!(others.is_none(), "{bound}: the process does not listen there");
        }
    }
}
