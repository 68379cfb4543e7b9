//! Splits `HOST:PORT`, also with the brackets of IPv6. A host comes back without them.
//!
//! Which hosts and ports are allowed is up to the caller. This crate must never resolve a name.

use std::net::Ipv6Addr;

/// The parts of an address that has to have a port.
pub fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((without_brackets(host)?, port.parse().ok()?))
}

/// The parts of what somebody has typed, who may have left out the port. An address of IPv6 has a port
/// only with brackets: `fd00::5:1` is a host.
pub fn parse(text: &str) -> Option<(&str, Option<u16>)> {
    if !text.contains(':') || text.ends_with(']') || text.parse::<Ipv6Addr>().is_ok() {
        return Some((without_brackets(text)?, None));
    }
    let (host, port) = split(text)?;
    (text.starts_with('[') || !host.contains(':')).then_some((host, Some(port)))
}

/// The host of an address that was checked before, or of a URL.
pub fn host(address: &str) -> &str {
    split(address).map(|(host, _)| host).or(without_brackets(address)).unwrap_or(address)
}

/// The reverse of [`split`].
pub fn join(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn without_brackets(host: &str) -> Option<&str> {
    let bare = host.strip_prefix('[').map_or(Some(host), |rest| rest.strip_suffix(']'))?;
    (!bare.is_empty()).then_some(bare)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_split_and_joined_again() {
        for (address, name) in
            [("a.lan:7", "a.lan"), ("10.0.0.5:7", "10.0.0.5"), ("[::1]:7", "::1")]
        {
            assert_eq!((split(address), parse(address)), (Some((name, 7)), Some((name, Some(7)))));
            assert_eq!((host(address), join(name, 7).as_str()), (name, address));
        }
    }

    #[test]
    fn the_port_may_be_left_out() {
        for (text, name) in [("a.lan", "a.lan"), ("[::1]", "::1"), ("fd00::5:1", "fd00::5:1")] {
            assert_eq!(parse(text), Some((name, None)));
        }
        assert_eq!((split("a.lan"), split("[::1]"), host("[::1]")), (None, None, "::1"));
    }

    #[test]
    fn what_is_no_address_is_refused() {
        for text in ["", ":7", "a:", "::1:17400", "a:65536", "a:b", "[::1", "[::1]7", "[]:7"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
