//! Finds the address at which an attempt's own server listens.
//!
//! Trying the node's addresses in turn could reach another user's server. So an address counts only
//! if a process of the attempt has the listening socket open.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use proto::supervisor::Description;

use super::sock_diag;

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// A listening TCP socket in the node's network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    inode: u64,
}

impl Listener {
    /// The attempt's socket at this port, if it is bound to one address.
    pub(super) fn of(attempt: &Description, port: u16) -> Option<Listener> {
        let mut all = at_port(port);
        all.retain(|listener| !listener.address.ip().is_unspecified());
        // The caller tries that address anyway.
        if all.iter().all(|listener| listener.address.ip() == Ipv4Addr::LOCALHOST) {
            return None;
        }

        // With `SO_REUSEPORT`, several sockets share the connections to one address.
        let own = socket_inodes(attempt);
        let is_own = |listener: &Listener| {
            all.iter().all(|other| other.address != listener.address || own.contains(&other.inode))
        };
        all.iter().copied().filter(is_own).max_by_key(|own| own.address.ip().is_loopback())
    }

    /// Whether another server has taken its address since it was found. That it is closed proves
    /// nothing, since a debugger stops listening as soon as it has one connection.
    pub(super) fn is_replaced(&self) -> bool {
        let now = at_port(self.address.port());
        let takes_address =
            |other: &Listener| other.address == self.address || other.address.ip().is_unspecified();
        !now.contains(self) && now.iter().any(takes_address)
    }
}

fn at_port(port: u16) -> Vec<Listener> {
    match sock_diag::listeners(port) {
        Ok(all) => all.into_iter().map(|(address, inode)| Listener { address, inode }).collect(),
        Err(_) => in_tables(port),
    }
}

/// For a kernel without `tcp_diag`, and for a sandbox that forbids netlink.
fn in_tables(port: u16) -> Vec<Listener> {
    let mut found = Vec::new();
    // The kernel may skip a line if another socket is closed during the read, so each table is read twice.
    for table in ["/proc/net/tcp", "/proc/net/tcp6"].repeat(2) {
        let Ok(file) = File::open(table) else { continue };
        // The kernel lists all listening sockets before the connections, which may be very many.
        let listeners = BufReader::new(file).lines().skip(1).map_while(|line| parse(&line.ok()?));
        found.extend(listeners.filter(|listener| listener.address.port() == port));
    }
    found
}

/// Parses a line of the kernel's table; `None` unless its socket listens.
fn parse(line: &str) -> Option<Listener> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = fields[..] else { return None };
    let (host, port) = local.split_once(':')?;

    // The address is printed as words of 32 bits in the machine's byte order.
    let mut bytes = Vec::new();
    for at in (0..host.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(host.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(&bytes[..]).ok()?).to_canonical(),
    };
    let address = SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?);
    Some(Listener { address, inode: inode.parse().ok()? })
}

/// The sockets that the processes of an attempt have open.
fn socket_inodes(attempt: &Description) -> HashSet<u64> {
    let inode = |file: fs::DirEntry| -> Option<u64> {
        let target = fs::read_link(file.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    };

    let cgroup = attempt.cgroups.first().map(Path::new);
    let mut inodes = HashSet::new();
    for pid in crate::containment::processes_of(attempt.pid.cast_signed(), cgroup) {
        let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else { continue };
        inodes.extend(files.flatten().filter_map(inode));
    }
    inodes
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_a_server_of_the_attempt_is_found() {
        let server = TcpListener::bind("127.0.1.1:0").unwrap();
        let address = server.local_addr().unwrap();

        let cgroup = tempfile::tempdir().unwrap();
        let attempt = Description {
            cgroups: vec![cgroup.path().display().to_string()],
            ..Description::default()
        };
        let found_with = |pids: String| {
            fs::write(cgroup.path().join("cgroup.procs"), pids).unwrap();
            Listener::of(&attempt, address.port()).map(|listener| listener.address)
        };
        assert_eq!(found_with(format!("{}\n", std::process::id())), Some(address));
        assert_eq!(found_with(String::new()), None);
    }

    #[test]
    fn netlink_lists_the_same_listeners_as_the_tables() {
        for bound in ["127.0.1.1:0", "0.0.0.0:0", "[::1]:0", "[::]:0", "[::ffff:127.0.1.1]:0"] {
            // IPv6 may be unavailable.
            let Ok(server) = TcpListener::bind(bound) else { continue };
            let address = server.local_addr().unwrap();
            let _connection = TcpStream::connect(address).unwrap();
            let inode = rustix::fs::fstat(&server).unwrap().st_ino;
            let address = SocketAddr::new(address.ip().to_canonical(), address.port());

            // Another test may have the same port at another address.
            let mut listed = sock_diag::listeners(address.port()).unwrap();
            listed.retain(|(other, _)| *other == address);
            assert_eq!(listed, [(address, inode)]);
            assert!(in_tables(address.port()).contains(&Listener { address, inode }));
        }
    }
}
