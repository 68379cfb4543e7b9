//! Which addresses a webhook may go to.
//!
//! Services on the machine itself often trust whoever can reach them, and link-local addresses are
//! where clouds hand out the credentials of a machine.

use std::net::{IpAddr, Ipv6Addr};

/// The metadata service of EC2 over IPv6, which is not link-local.
const EC2_METADATA: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);

/// Says what an address is, if no webhook may go there.
pub(crate) fn refusal(address: IpAddr, allow_loopback: bool) -> Option<&'static str> {
    let address = address.to_canonical();
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local() || address == EC2_METADATA,
    };
    if is_link_local {
        return Some("a link-local address, which webhooks are not allowed to call");
    }
    let is_loopback = address.is_loopback() || address.is_unspecified();
    (is_loopback && !allow_loopback)
        .then_some("the leader's own machine, which only the jobs of operators may call")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_local_addresses_are_refused_and_loopback_needs_a_right() {
        let allowed =
            |text: &str| [false, true].map(|right| refusal(text.parse().unwrap(), right).is_none());
        for address in ["169.254.7.7", "::ffff:169.254.7.7", "fe80::7", &EC2_METADATA.to_string()] {
            assert_eq!(allowed(address), [false, false], "{address}");
        }
        for address in ["127.0.0.2", "::1", "0.0.0.0", "::", "::ffff:127.0.0.1"] {
            assert_eq!(allowed(address), [false, true], "{address}");
        }
        for address in ["10.0.0.5", "192.0.2.1", "2001:db8::1"] {
            assert_eq!(allowed(address), [true, true], "{address}");
        }
    }
}
