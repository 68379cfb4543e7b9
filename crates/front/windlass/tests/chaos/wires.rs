//! Checks the simulated network itself: connections are cut in one direction only, and NAT blocks connections from
//! outside.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use crate::network::{Host, Network};

const PORT: u16 = 7401;
/// Packets that do not arrive within this time are considered lost.
const AT_ONCE: Duration = Duration::from_secs(1);
/// Packets that do arrive may be delayed on a busy machine.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn connections_are_cut_in_one_direction_and_restored() {
    let network = Network::new();
    let (a, b) = (network.host(1), network.host(2));
    assert!(is_reachable(&a, &b) && is_reachable(&b, &a));
    network.cut(BTreeSet::from([(a.addr, b.addr)]));
    assert!(is_unreachable(&a, &b) && is_reachable(&b, &a));
    network.cut(BTreeSet::from([(a.addr, b.addr), (b.addr, a.addr)]));
    assert!(is_unreachable(&a, &b) && is_unreachable(&b, &a));
    network.cut(BTreeSet::new());
    assert!(is_reachable(&a, &b) && is_reachable(&b, &a));
}

#[test]
fn nat_only_allows_outgoing_connections() {
    let network = Network::new();
    let (open, hidden) = (network.host(1), network.host_behind_nat(2));
    let _inside = hidden.within(|| TcpListener::bind(("0.0.0.0", PORT)).unwrap());
    let listener = open.within(|| TcpListener::bind(("0.0.0.0", PORT)).unwrap());
    let connect =
        |from: &Host, to: SocketAddr| from.within(|| TcpStream::connect_timeout(&to, AT_ONCE));
    assert!(connect(&open, (hidden.addr, PORT).into()).is_err(), "through the router");
    assert!(connect(&open, ([198, 51, 100, 2], PORT).into()).is_err(), "directly");
    let out = connect(&hidden, (open.addr, PORT).into());
    assert!(out.is_ok(), "{out:?}");
    let (_, seen) = listener.accept().unwrap();
    assert_eq!(seen.ip(), hidden.addr, "it has the router's address");
}

/// Whether a packet from the first machine arrives at the other.
fn is_reachable(from: &Host, to: &Host) -> bool {
    arrives(from, to, ARRIVAL_TIMEOUT)
}

fn is_unreachable(from: &Host, to: &Host) -> bool {
    !arrives(from, to, AT_ONCE)
}

fn arrives(from: &Host, to: &Host, within: Duration) -> bool {
    let socket = |host: &Host| host.within(|| UdpSocket::bind((host.addr, 0)).unwrap());
    let (mouth, ear) = (socket(from), socket(to));
    ear.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let begun = Instant::now();
    while begun.elapsed() < within {
        mouth.send_to(b"word", ear.local_addr().unwrap()).unwrap();
        if ear.recv(&mut [0; 8]).is_ok() {
            return true;
        }
    }
    false
}
