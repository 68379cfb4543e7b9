//! Finds the process of a node on this machine.
//!
//! A node reports its pid as seen in its own pid namespace. To a client outside of its container or on another machine
//! the same number may belong to an unrelated process, and waiting for that one would be pointless. The process
//! therefore has to own the socket at which the node responded.

use std::fs;
use std::io;

use client::tcp_table::sockets_at;
use system::process::Process;
use tokio::net::TcpStream;

/// The commands that run a node.
const NODES: [&[u8]; 2] = [b"up", b"join"];

/// The process with this pid, if it listens at the address.
pub(crate) async fn listener(address: &str, pid: u32) -> Option<Process> {
    // Open the pidfd first, so that the pid cannot be reused during the checks.
    let process = Process::open(pid)?;
    let stream = TcpStream::connect(address).await.ok()?;
    let from = stream.local_addr().ok()?;
    let at = stream.peer_addr().ok()?;
    // A connection within one machine has the same address at both ends.
    let is_here = at.ip().is_loopback() || at.ip() == from.ip();
    let listeners = sockets_at(at).into_iter().filter(|socket| socket.client.is_none());
    let inodes: Vec<u64> = listeners.map(|socket| socket.inode).collect();
    (is_here && owns_socket(pid, &inodes)).then_some(process)
}

/// Whether the process owns one of these sockets. For processes of other users only the command line can be checked.
fn owns_socket(pid: u32, inodes: &[u64]) -> bool {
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
    use std::net::IpAddr;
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
