//! The address by which other machines reach this one, for a socket that listens on all interfaces.
//!
//! It is the source address of the route to the cluster, and is looked up again while the node runs. No packet is
//! sent to find it, except to resolve names.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use system::routes::{is_assigned, source};
use tokio::sync::watch;

use crate::config::ClusterConfig;
use crate::contacts::Contacts;

/// How often the routes are looked at.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long the lookup of a name may take.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// To how many members the route is looked up.
const TARGETS_MAX: usize = 16;
/// Addresses that are reserved for documentation, so that the default routes lead to them.
const ANYWHERE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// `HOST:PORT` at which peers reach the listener of a node that joins at `member`.
pub(crate) async fn when_joining(config: &ClusterConfig, member: &str) -> String {
    if let Some(address) = &config.advertise {
        return address.clone();
    }
    let bound = config.peer;
    if !bound.ip().is_unspecified() {
        return bound.to_string();
    }
    let targets = resolve(&[member.to_owned()]).await;
    with_port(choose(None, &Routes::read(bound, &targets)), bound).to_string()
}

/// `HOST:PORT` at which other machines reach a socket, with its changes. `advertised` replaces the detection.
///
/// A task follows the changes until all receivers are dropped.
pub async fn follow(
    advertised: Option<String>,
    bound: SocketAddr,
    contacts: &Arc<Contacts>,
) -> watch::Receiver<String> {
    match advertised {
        Some(address) => watch::channel(address).1,
        None => detect(bound, contacts, |address| address.to_string()).await,
    }
}

/// The same for the host at which other machines reach the tasks of this node, whether it listens for peers or not.
pub async fn follow_task_host(
    config: &ClusterConfig,
    contacts: &Arc<Contacts>,
) -> watch::Receiver<String> {
    let any = SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0));
    let bound = if config.peer_address_given { config.peer } else { any };
    match &config.advertise {
        Some(address) => watch::channel(host_port::host(address).to_owned()).1,
        None => detect(bound, contacts, |address| address.ip().to_string()).await,
    }
}

async fn detect(
    bound: SocketAddr,
    contacts: &Arc<Contacts>,
    text: fn(SocketAddr) -> String,
) -> watch::Receiver<String> {
    if !bound.ip().is_unspecified() {
        return watch::channel(text(bound)).1;
    }

    let targets = resolve(&contacts.all_addresses()).await;
    let current = choose(None, &Routes::read(bound, &targets));
    let (address, receiver) = watch::channel(text(with_port(current, bound)));
    let follower = Follower { bound, contacts: contacts.clone(), targets, current, text, address };
    background::Essential.spawn("address detection", follower.run());
    receiver
}

/// The task that follows the changes.
struct Follower {
    bound: SocketAddr,
    contacts: Arc<Contacts>,
    /// The members' addresses. Names are not resolved at each check, as thousands of workers would do so.
    targets: Vec<IpAddr>,
    current: Option<Choice>,
    text: fn(SocketAddr) -> String,
    address: watch::Sender<String>,
}

impl Follower {
    async fn run(mut self) {
        let mut changes = self.contacts.watch();
        loop {
            let has_other_contacts = tokio::select! {
                () = self.address.closed() => return,
                _ = changes.changed() => true,
                () = tokio::time::sleep(CHECK_INTERVAL) => false,
            };
            let assigned = self.current.filter(|current| is_assigned(current.ip));
            if has_other_contacts || assigned != self.current {
                self.targets = resolve(&self.contacts.all_addresses()).await;
            }
            // A machine may be without any address for a moment, and nobody could be told so.
            let Some(next) = choose(assigned, &Routes::read(self.bound, &self.targets)) else {
                continue;
            };
            self.current = Some(next);
            let address = (self.text)(with_port(self.current, self.bound));
            if address != *self.address.borrow() {
                tracing::info!(address, "this node has a new address");
                self.address.send_replace(address);
            }
        }
    }
}

/// An address of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Choice {
    ip: IpAddr,
    /// A member is reached from it, by another route than the default one.
    is_specific: bool,
}

/// The addresses of this machine that other machines could call, by how they were found.
#[derive(Debug)]
struct Routes {
    to_members: Vec<IpAddr>,
    by_default: Option<IpAddr>,
    /// That of any interface, if there is no route.
    any: Option<IpAddr>,
}

impl Routes {
    fn read(bound: SocketAddr, targets: &[IpAddr]) -> Routes {
        // A socket of IPv6 accepts IPv4 too.
        let is_usable = |ip: &IpAddr| (bound.is_ipv6() || ip.is_ipv4()) && is_for_others(*ip);
        let to_members: Vec<_> = targets.iter().filter_map(source).filter(is_usable).collect();
        let by_default = ANYWHERE.iter().filter_map(source).find(is_usable);
        let has_route = by_default.is_some() || !to_members.is_empty();
        let others = if has_route { Vec::new() } else { interfaces() };
        let any = others.into_iter().filter(is_usable).min_by_key(IpAddr::is_ipv6);
        Routes { to_members, by_default, any }
    }
}

/// Chooses the address to advertise. `current` is the last choice, if the machine still has that address.
///
/// The default route comes last, because it also leads to members' addresses that are outdated. A specific address is
/// kept: two nodes with two networks could otherwise follow each other back and forth.
fn choose(current: Option<Choice>, routes: &Routes) -> Option<Choice> {
    if let Some(current) = current.filter(|current| current.is_specific) {
        return Some(current);
    }
    if let Some(ip) = routes.to_members.iter().find(|ip| Some(**ip) != routes.by_default) {
        return Some(Choice { ip: *ip, is_specific: true });
    }
    routes.by_default.or(routes.any).map(|ip| Choice { ip, is_specific: false })
}

fn with_port(choice: Option<Choice>, bound: SocketAddr) -> SocketAddr {
    let ip = choice.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |choice| choice.ip);
    SocketAddr::new(ip, bound.port())
}

/// One address for each `HOST:PORT`: the first to which there is a route, and one of IPv4 if possible.
async fn resolve(addresses: &[String]) -> Vec<IpAddr> {
    let lookups = addresses.iter().take(TARGETS_MAX).cloned().map(|address| async move {
        let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await;
        let ips = found.ok()?.ok()?.map(|address| address.ip());
        ips.min_by_key(|ip| (source(ip).is_none(), ip.is_ipv6()))
    });
    join_all(lookups).await.into_iter().flatten().collect()
}

fn interfaces() -> Vec<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    interfaces.iter().map(if_addrs::Interface::ip).collect()
}

fn is_for_others(ip: IpAddr) -> bool {
    let needs_scope = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    !ip.is_loopback() && !ip.is_unspecified() && !needs_scope
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLIC: &str = "203.0.113.2";
    const PRIVATE: &str = "10.9.0.2";

    fn chosen(current: Option<Choice>, to_members: &[&str]) -> Choice {
        let to_members = to_members.iter().map(|ip| ip.parse().unwrap()).collect();
        choose(current, &Routes { to_members, by_default: PUBLIC.parse().ok(), any: None }).unwrap()
    }

    #[test]
    fn the_route_to_a_member_comes_before_the_default_route() {
        let alone = chosen(None, &[]);
        assert_eq!(alone.ip.to_string(), PUBLIC);
        assert_eq!(chosen(Some(alone), &[PUBLIC, PRIVATE]).ip.to_string(), PRIVATE);
        assert_eq!(chosen(Some(alone), &["fd00::2"]).ip.to_string(), "fd00::2");
    }

    #[test]
    fn a_specific_address_stays_while_the_machine_has_it() {
        let private = chosen(None, &[PRIVATE]);
        assert_eq!(chosen(Some(private), &[PUBLIC, "fd00::2"]), private);
    }
}
