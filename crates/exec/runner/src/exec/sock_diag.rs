//! Asks the kernel for the TCP sockets that listen at one port, as `ss` does; see `sock_diag(7)`.
//!
//! This takes microseconds. A read of `/proc/net/tcp` takes milliseconds, because the kernel then
//! walks its whole table of connections.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const TCP_LISTEN: u32 = 10;
/// The sizes of `nlmsghdr`, and of that with `inet_diag_req_v2`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: usize = HEADER_BYTES + 56;
/// The kernel puts at most this much of a dump into one datagram.
const DATAGRAM_BYTES_MAX: usize = 32 << 10;

/// A listening TCP socket in the node's network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    pub(super) inode: u64,
    /// The user who has created it.
    pub(super) uid: u32,
}

/// Fails if the kernel lacks `tcp_diag`.
pub(super) fn listeners(port: u16) -> io::Result<Vec<Listener>> {
    let socket = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?;
    // Only the kernel can send to a socket that is connected to it.
    net::connect(&socket, &netlink::SocketAddrNetlink::new(0, 0))?;

    let mut found = Vec::new();
    for family in [libc::AF_INET, libc::AF_INET6] {
        net::send(&socket, &request(family as u8, port), SendFlags::empty())?;
        receive_dump(&socket, &mut found)?;
    }
    found.retain(|listener| listener.address.port() == port);
    Ok(found)
}

fn request(family: u8, port: u16) -> Vec<u8> {
    let flags = (libc::NLM_F_REQUEST | libc::NLM_F_DUMP) as u16;
    let mut request = Vec::new();
    request.extend((REQUEST_BYTES as u32).to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(flags.to_ne_bytes());
    request.resize(HEADER_BYTES, 0);

    request.extend([family, libc::IPPROTO_TCP as u8, 0, 0]);
    request.extend((1u32 << TCP_LISTEN).to_ne_bytes());
    request.extend(port.to_be_bytes());
    request.resize(REQUEST_BYTES, 0);
    request
}

fn receive_dump(socket: &OwnedFd, found: &mut Vec<Listener>) -> io::Result<()> {
    let malformed = || io::Error::from(io::ErrorKind::InvalidData);
    let mut datagram = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let (length, _) = net::recv(socket, &mut datagram[..], RecvFlags::empty())?;
        let mut rest = &datagram[..length];
        while !rest.is_empty() {
            let (kind, body) = next_message(&mut rest).ok_or_else(malformed)?;
            if kind == SOCK_DIAG_BY_FAMILY {
                found.push(listener(body).ok_or_else(malformed)?);
                continue;
            }

            // `NLMSG_DONE` and `NLMSG_ERROR` both begin with a negative error number, or 0.
            return match i32::from_ne_bytes(field(body, 0).ok_or_else(malformed)?) {
                0 => Ok(()),
                error => Err(io::Error::from_raw_os_error(-error)),
            };
        }
    }
}

/// Takes the kind and the body of the first message.
fn next_message<'a>(rest: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
    let length = u32::from_ne_bytes(field(rest, 0)?) as usize;
    let kind = u16::from_ne_bytes(field(rest, 4)?);
    let body = rest.get(HEADER_BYTES..length)?;
    *rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
    Some((kind, body))
}

/// Reads an `inet_diag_msg`.
fn listener(message: &[u8]) -> Option<Listener> {
    let [family] = field(message, 0)?;
    let port = u16::from_be_bytes(field(message, 4)?);
    let ip = match i32::from(family) {
        libc::AF_INET => IpAddr::from(field::<4>(message, 8)?),
        _ => IpAddr::from(field::<16>(message, 8)?).to_canonical(),
    };
    let uid = u32::from_ne_bytes(field(message, 64)?);
    let inode = u32::from_ne_bytes(field(message, 68)?);
    Some(Listener { address: SocketAddr::new(ip, port), inode: inode.into(), uid })
}

fn field<const BYTES: usize>(message: &[u8], offset: usize) -> Option<[u8; BYTES]> {
    message.get(offset..)?.first_chunk().copied()
}
