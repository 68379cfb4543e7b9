//! Connects to a port as a task would: in the network of its container, or as its user.
//!
//! Only a process with a single thread can enter a container. It hands the connection to the daemon and
//! exits, so a connection costs no process while it lasts.

use std::ffi::OsString;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

use container::Network;
use model::Hinted;
use proto::supervisor::{Credentials, Description};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::{DumpableBehavior, Gid, Uid, set_dumpable_behavior};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use super::listener::{container_has_user, stranger_on_loopback};
use super::sock_diag::Listener;

/// The hidden command that connects from a container. Its arguments are the port, the address of the
/// attempt's server, and the uid of a stranger who listens on the node's loopback. The last two may be empty.
pub(crate) const CONNECT: &str = "__connect";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Connects to a port of a running attempt. It blocks.
pub fn connect(attempt: &Description, port: u16) -> io::Result<TcpStream> {
    let Some(listener) = Listener::of(attempt, port) else {
        return connect_at(attempt, None, port);
    };
    let stream = connect_at(attempt, Some(listener.address.ip()), port)?;
    if listener.is_replaced() {
        return Err(io::Error::other(format!("it has stopped listening at its port {port}")));
    }
    Ok(stream)
}

/// Connects to `host`, or without one to loopback.
fn connect_at(attempt: &Description, host: Option<IpAddr>, port: u16) -> io::Result<TcpStream> {
    if attempt.has_shim {
        return connect_in_container(attempt, host, port);
    }

    let require_no_stranger = || match stranger(attempt, host, port) {
        Some(uid) => Err(io::Error::other(port_taken(port, uid))),
        None => Ok(()),
    };
    require_no_stranger()?;
    let stream = match &attempt.user {
        Some(user) => connect_as(user, host, port)?,
        None => open(host, port).map_err(io::Error::other)?,
    };
    // One may have taken the port meanwhile.
    require_no_stranger()?;
    Ok(stream)
}

/// The other user whose server the connection would reach in the node's network. A `host` is known to be the attempt's.
fn stranger(attempt: &Description, host: Option<IpAddr>, port: u16) -> Option<u32> {
    if host.is_some() { None } else { stranger_on_loopback(attempt, port) }
}

fn port_taken(port: u16, uid: u32) -> Hinted {
    Hinted::new(
        format!(
            "the server at port {port} of its node belongs to another user (uid {uid}), and not to the task"
        ),
        "let the task listen at another port; `run --port` gives it a free one",
    )
}

/// Firewalls and servers can tell whose socket connects, so it must not be root's.
///
/// Linux keeps ids for each thread, and this one ends afterwards. Its real and saved ids stay those of
/// the node, so the user can neither signal nor trace it.
fn connect_as(user: &Credentials, host: Option<IpAddr>, port: u16) -> io::Result<TcpStream> {
    let as_user = || {
        set_thread_groups(&[])?;
        set_thread_res_gid(None, Gid::from_raw(user.gid), None)?;
        set_thread_res_uid(None, Uid::from_raw(user.uid), None)?;
        // A change of ids marks the whole process, which could then leave no core dump.
        set_dumpable_behavior(DumpableBehavior::Dumpable)?;
        open(host, port).map_err(io::Error::other)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("connect".to_owned());
        let ended = thread.spawn_scoped(scope, as_user)?.join();
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn connect_in_container(
    attempt: &Description,
    host: Option<IpAddr>,
    port: u16,
) -> io::Result<TcpStream> {
    // Only the other process learns whether the container uses the node's network.
    let stranger_uid = stranger(attempt, host, port).map(|uid| uid.to_string()).unwrap_or_default();
    let host = host.map(|host| host.to_string()).unwrap_or_default();
    let (own, other) = UnixStream::pair()?;
    let mut command = Command::new("/proc/self/exe");
    command.arg0("windlass").args([CONNECT, &port.to_string(), &host, &stranger_uid]);
    command.env_clear().envs(super::command::variables(attempt));
    let mut child = command.stdout(OwnedFd::from(other)).spawn()?;
    drop(command);
    own.set_read_timeout(Some(3 * CONNECT_TIMEOUT))?;
    let mut why = [0; 1024];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received =
        recvmsg(&own, &mut [IoSliceMut::new(&mut why)], &mut control, RecvFlags::CMSG_CLOEXEC);
    let _ = child.kill();
    child.wait()?;
    let length = received?.bytes;
    let stream = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut all) => all.next(),
        _ => None,
    });
    stream
        .map(TcpStream::from)
        .ok_or_else(|| io::Error::other(String::from_utf8_lossy(&why[..length])))
}

pub(crate) fn main(mut words: impl Iterator<Item = OsString>) -> ExitCode {
    let port = words.next().and_then(|port| port.to_str()?.parse().ok()).unwrap_or(0);
    let host: Option<IpAddr> = words.next().and_then(|host| host.to_str()?.parse().ok());
    let stranger_uid: Option<u32> = words.next().and_then(|uid| uid.to_str()?.parse().ok());
    let connected = container::enter_network().and_then(|network| match network {
        Network::Entered => open(host, port),
        Network::At(address) => open(Some(address), port),
        Network::Shared { first_pid } => {
            if let Some(uid) = stranger_uid
                && !first_pid.is_some_and(|pid| container_has_user(pid, uid))
            {
                return Err(port_taken(port, uid).to_string());
            }
            open(host, port)
        }
    });
    let streams = Vec::from_iter(connected.iter().map(AsFd::as_fd));
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&streams));
    let said = connected.as_ref().err().map_or("connected", String::as_str);
    match sendmsg(io::stdout(), &[IoSlice::new(said.as_bytes())], &mut control, SendFlags::empty())
    {
        Ok(_) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn open(address: Option<IpAddr>, port: u16) -> Result<TcpStream, String> {
    let at = |address: IpAddr| TcpStream::connect_timeout(&(address, port).into(), CONNECT_TIMEOUT);
    // A server that listens at `localhost` may have taken either.
    let on_loopback = || {
        at(Ipv4Addr::LOCALHOST.into())
            .or_else(|first| at(Ipv6Addr::LOCALHOST.into()).or(Err(first)))
    };
    address.map_or_else(on_loopback, at).map_err(|error| match error.kind() {
        io::ErrorKind::ConnectionRefused => format!("nothing listens at its port {port}"),
        _ => format!("its port {port} does not answer: {error}"),
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// An attempt that consists of these processes, and the directory that stands for its cgroup.
    fn attempt_with(user: Option<Credentials>, pids: &[u32]) -> (Description, tempfile::TempDir) {
        let cgroup = tempfile::tempdir().unwrap();
        let lines = Vec::from_iter(pids.iter().map(|pid| format!("{pid}\n")));
        std::fs::write(cgroup.path().join("cgroup.procs"), lines.concat()).unwrap();
        let cgroups = vec![cgroup.path().display().to_string()];
        (Description { user, cgroups, ..Description::default() }, cgroup)
    }

    /// The program of this test has no command `__connect`, so no process can have made the connection.
    fn owner_of_connection(user: Option<Credentials>) -> (u32, u32) {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        let (attempt, _cgroup) = attempt_with(user, &[std::process::id()]);
        let stream = connect_at(&attempt, None, address.port()).unwrap();
        assert_eq!(stream.peer_addr().unwrap(), address);
        let socket = rustix::fs::fstat(&stream).unwrap();
        (socket.st_uid, socket.st_gid)
    }

    #[test]
    fn the_server_of_another_user_is_refused() {
        let other = Credentials {
            uid: rustix::process::geteuid().as_raw() + 1,
            gid: 0,
            groups: Vec::new(),
        };
        let (of_other, _other_cgroup) = attempt_with(Some(other), &[]);
        let (of_same, _same_cgroup) = attempt_with(None, &[]);
        for bound in ["127.0.0.1:0", "0.0.0.0:0", "[::1]:0", "[::]:0"] {
            // IPv6 may be unavailable.
            let Ok(server) = TcpListener::bind(bound) else { continue };
            let port = server.local_addr().unwrap().port();
            let error = connect(&of_other, port).unwrap_err().to_string();
            assert!(error.contains("belongs to another user"), "{bound}: {error}");
            connect(&of_same, port).unwrap();
        }
    }

    #[test]
    fn a_connection_needs_no_process() {
        assert_eq!(owner_of_connection(None).0, rustix::process::geteuid().as_raw());
    }

    #[test]
    fn a_connection_belongs_to_the_user_of_the_task() {
        if !rustix::process::geteuid().is_root() {
            return testkit::skip(testkit::needs::ROOT);
        }
        let user = Credentials { uid: 4001, gid: 4002, groups: Vec::new() };
        assert_eq!(owner_of_connection(Some(user)), (4001, 4002));
        assert_eq!(owner_of_connection(None).0, 0);
    }
}
