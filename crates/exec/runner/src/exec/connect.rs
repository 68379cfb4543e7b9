//! The process that connects to a port as a task would: in the network of its container, or as its user.
//!
//! It hands the connection to the daemon and exits, so a connection costs no process while it lasts.

use std::ffi::OsString;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

use proto::supervisor::Description;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

use super::listener::Listener;

/// The hidden command that runs this process. Its arguments are the port, the address of the attempt's
/// server or an empty word, and [`CONTAINED`] if that applies.
pub(crate) const CONNECT: &str = "__connect";
const CONTAINED: &str = "contained";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Connects to a port of a running attempt. It blocks.
pub fn connect(attempt: &Description, port: u16) -> io::Result<TcpStream> {
    let Some(listener) = Listener::of(attempt, port) else { return connect_at(attempt, "", port) };
    let stream = connect_at(attempt, &listener.address.ip().to_string(), port)?;
    if listener.is_replaced() {
        return Err(io::Error::other(format!("it has stopped listening at its port {port}")));
    }
    Ok(stream)
}

/// Connects to `host`, or to loopback if that is empty.
fn connect_at(attempt: &Description, host: &str, port: u16) -> io::Result<TcpStream> {
    let (own, other) = UnixStream::pair()?;
    let mut command = Command::new("/proc/self/exe");
    command.arg0("windlass").args([CONNECT, &port.to_string(), host]).env_clear();
    if attempt.has_shim {
        command.arg(CONTAINED).envs(super::command::variables(attempt));
    } else if let Some(user) = &attempt.user {
        command.uid(user.uid).gid(user.gid);
    }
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
    let is_contained = words.next().is_some_and(|word| word == CONTAINED);
    let address = if is_contained { container::enter_network() } else { Ok(None) };
    let connected = address.and_then(|address| open(address.or(host), port));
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
