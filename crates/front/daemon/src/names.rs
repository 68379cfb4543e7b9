//! The names and addresses of this machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use peer::server::NAMES_MAX;
use rustls::pki_types::ServerName;

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// The host name.
pub fn machine_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The names for a certificate: `extra_names`, the host name and the listen address. For an unspecified address these
/// are all addresses of the machine, including loopback.
pub(crate) fn names(
    listen_ip: IpAddr,
    extra_names: &[ServerName<'static>],
) -> Vec<ServerName<'static>> {
    let mut names = extra_names.to_vec();
    // The host name may not be a valid DNS name.
    names.extend(ServerName::try_from(machine_name()));
    if listen_ip.is_unspecified() {
        names.extend(all_addresses(listen_ip.is_ipv6()))
    } else {
        names.push(ServerName::IpAddress(listen_ip.into()))
    }
    let mut seen = std::collections::BTreeSet::new();
    names.retain(|name| seen.insert(name.to_str().into_owned()));
    names.truncate(NAMES_MAX);
    names
}

fn all_addresses(with_ipv6: bool) -> Vec<ServerName<'static>> {
    let mut ips = vec![IpAddr::V4(Ipv4Addr::LOCALHOST)];
    if with_ipv6 {
        ips.push(IpAddr::V6(Ipv6Addr::LOCALHOST));
    }

    let mut others: Vec<_> =
        interfaces().into_iter().filter(|ip| with_ipv6 || ip.is_ipv4()).collect();
    // Sort them, since the order of interfaces may change.
    others.sort();
    ips.extend(others);

    let localhost = ServerName::try_from("localhost").into_iter();
    localhost.chain(ips.into_iter().map(|ip| ServerName::IpAddress(ip.into()))).collect()
}

/// Addresses of all interfaces, except link-local ones.
fn interfaces() -> Vec<IpAddr> {
    let all = if_addrs::get_if_addrs().inspect_err(|error| {
        tracing::warn!(target: LOG_TARGET, %error, "cannot list the addresses of this machine: name them with `--api-name`");
    });
    let all = all.unwrap_or_default().into_iter();
    all.filter(|one| !one.is_link_local()).map(|one| one.ip()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(listen_ip: &str, extra_names: &[&'static str]) -> Vec<String> {
        let extra_names: Vec<_> =
            extra_names.iter().map(|name| ServerName::try_from(*name).unwrap()).collect();
        let names = names(listen_ip.parse().unwrap(), &extra_names);
        names.iter().map(|name| name.to_str().into_owned()).collect()
    }

    #[test]
    fn names_include_the_address_the_host_and_extra_names() {
        let names = texts("10.0.0.5", &["alpha.example", "10.0.0.5"]);
        assert_eq!(names[..2], ["alpha.example", "10.0.0.5"]);
        assert!(names.len() <= 3, "{names:?}");
        assert!(!names.iter().any(|name| name == "localhost"), "{names:?}");
    }

    #[test]
    fn an_unspecified_address_stands_for_all_without_duplicates() {
        let names = texts("0.0.0.0", &["alpha.example"]);
        for name in ["alpha.example", "localhost", "127.0.0.1"] {
            assert_eq!(names.iter().filter(|one| *one == name).count(), 1, "{names:?}");
        }
        assert!(!names.iter().any(|name| name == "::1" || name == "0.0.0.0"), "{names:?}");
        assert!(texts("::", &[]).iter().any(|name| name == "::1"));
    }
}
