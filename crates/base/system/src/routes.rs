//! What the kernel's routes say about the addresses of this machine. No packet is sent to find out.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// The address from which this machine would send to `target`.
pub fn source(target: &IpAddr) -> Option<IpAddr> {
    let any = match target {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((*target, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Whether this machine has the address. Binding to it would not tell: `ip_nonlocal_bind` allows any.
pub fn is_assigned(ip: IpAddr) -> bool {
    source(&ip) == Some(ip)
}

/// Whether this machine has lost the address `own`, and reaches `target` from another one.
///
/// An address that is gone without a successor does not count, because it mostly comes back.
pub fn is_replaced(own: IpAddr, target: IpAddr) -> bool {
    source(&target).is_some_and(|now| now != own) && !is_assigned(own)
}
