//! Finds the address at which an attempt's own server listens.
//!
//! Trying the node's addresses in turn could reach another user's server. So an address counts only
//! if a process of the attempt has the listening socket open. On loopback, a server of the attempt's
//! user counts too, which spares most connections the search among its processes.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use proto::supervisor::Description;

use super::sock_diag::{self, Listener};

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// The addresses of the listeners that a connection to loopback can reach, in the order in which it does.
const REACHED_BY_LOOPBACK: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
    IpAddr::V6(Ipv6Addr::UNSPECIFIED),
];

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

/// The user whose server a connection to the node's loopback would reach, if it is neither one of the
/// attempt nor of the attempt's user.
pub(super) fn stranger_on_loopback(attempt: &Description, port: u16) -> Option<u32> {
    let mut reached = at_port(port);
    let has_listener = |ip: &IpAddr| reached.iter().any(|listener| listener.address.ip() == *ip);
    let ip = REACHED_BY_LOOPBACK.into_iter().find(has_listener)?;

    let own_uid = match &attempt.user {
        Some(user) => user.uid,
        None => rustix::process::geteuid().as_raw(),
    };
    reached.retain(|listener| listener.address.ip() == ip && listener.uid != own_uid);
    if reached.is_empty() {
        return None;
    }

    // A task of root may have started its server as another user.
    let own = socket_inodes(attempt);
    reached.iter().find(|listener| !own.contains(&listener.inode)).map(|listener| listener.uid)
}

/// Whether a process of the container that began with `first_pid` runs as this user. An image may
/// choose its own users, and the node may have no right to list their sockets.
pub(super) fn container_has_user(first_pid: i32, uid: u32) -> bool {
    let uid_of = |pid: i32| -> Option<u32> {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
        ids.split_whitespace().next()?.parse().ok()
    };
    let is_user = |pid: i32| uid_of(pid) == Some(uid);
    is_user(first_pid) || crate::containment::processes_of(first_pid, None).into_iter().any(is_user)
}

fn at_port(port: u16) -> Vec<Listener> {
    sock_diag::listeners(port).unwrap_or_else(|_| in_tables(port))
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
    let [_, local, _, LISTEN, _, _, _, uid, _, inode, ..] = fields[..] else { return None };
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
    Some(Listener { address, inode: inode.parse().ok()?, uid: uid.parse().ok()? })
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
    fn a_container_has_only_the_users_of_its_processes() {
        let mut first = std::process::Command::new("sleep").arg("600").spawn().unwrap();
        let uid = rustix::process::getuid().as_raw();
        let has = [uid, uid + 1].map(|uid| container_has_user(first.id().cast_signed(), uid));
        first.kill().unwrap();
        first.wait().unwrap();
        assert_eq!(has, [true, false]);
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
            listed.retain(|other| other.address == address);
            let listener = Listener { address, inode, uid: rustix::process::geteuid().as_raw() };
            assert_eq!(listed, [listener]);
            assert!(in_tables(address.port()).contains(&listener));
        }
    }
}
