//! Node addresses in a canonical form, which is also the key for finding a token.

use std::net::SocketAddr;

use crate::failure::Failure;

/// The default address of the API.
pub const DEFAULT: &str = "127.0.0.1:7400";
const DEFAULT_PORT: u16 = 7400;

/// The URL scheme of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Plain text.
    Http,
    /// TLS.
    Https,
}

/// A node address and its optional scheme.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// Canonical `HOST:PORT`.
    pub text: String,
    /// `None` if the address does not name one.
    pub scheme: Option<Scheme>,
}

impl Address {
    /// Parses `HOST:PORT`, `http://HOST:PORT` or `https://HOST:PORT`.
    pub fn parse(text: &str) -> Result<Address, Failure> {
        let text = text.trim();
        let (scheme, rest) = match text.split_once("://") {
            None => (None, text),
            Some(("http", rest)) => (Some(Scheme::Http), rest),
            Some(("https", rest)) => (Some(Scheme::Https), rest),
            Some(_) => return Err(fault(text)),
        };
        if rest.contains("://") {
            return Err(fault(text));
        }
        Ok(Address { text: normalize(rest)?, scheme })
    }

    /// The host without the port, and without the brackets of an IPv6 address.
    pub fn host(&self) -> &str {
        host_port::host(&self.text)
    }

    /// Whether this is a loopback address. Names are never treated as loopback, since they may resolve to any machine.
    pub fn is_loopback(&self) -> bool {
        self.host().parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

/// The canonical `HOST:PORT`: `localhost` becomes `127.0.0.1:7400`.
pub fn normalize(text: &str) -> Result<String, Failure> {
    let text = text.trim().trim_start_matches("http://").trim_end_matches('/');
    if let Ok(addr) = text.parse::<SocketAddr>() {
        return Ok(addr.to_string());
    }
    let (host, port) = host_port::parse(text).ok_or_else(|| fault(text))?;
    let port = port.unwrap_or(DEFAULT_PORT);
    if let Ok(ip) = host.parse() {
        return Ok(SocketAddr::new(ip, port).to_string());
    }
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-".contains(c);
    if !host.chars().all(is_allowed) {
        return Err(fault(text));
    }
    let host = if host.eq_ignore_ascii_case("localhost") { "127.0.0.1" } else { host };
    Ok(format!("{host}:{port}"))
}

fn fault(text: &str) -> Failure {
    Failure::usage(format!("`{text}` is not the address of a node"))
        .hint(format!("write HOST:PORT, such as `{DEFAULT}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_addresses_have_one_form() {
        for text in
            ["127.0.0.1:7400", "localhost", "127.0.0.1", "localhost:7400", "http://localhost/"]
        {
            assert_eq!(normalize(text).ok().as_deref(), Some("127.0.0.1:7400"), "{text}");
        }
        assert_eq!(normalize("[::1]:80").ok().as_deref(), Some("[::1]:80"));
        assert_eq!(normalize("::1").ok().as_deref(), Some("[::1]:7400"));
        assert_eq!(normalize("node-a.lan:1").ok().as_deref(), Some("node-a.lan:1"));
        for text in ["", ":7400", "a:b", "a b:1", "a:99999", "a/b"] {
            assert!(normalize(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_scheme_may_precede_the_address() {
        let read = |text| Address::parse(text).unwrap();
        let address = read("https://alpha");
        assert_eq!((&*address.text, address.scheme), ("alpha:7400", Some(Scheme::Https)));
        assert_eq!((address.host(), address.is_loopback()), ("alpha", false));
        let address = read("http://[::1]:80/");
        assert_eq!((&*address.text, address.scheme), ("[::1]:80", Some(Scheme::Http)));
        assert_eq!((address.host(), address.is_loopback()), ("::1", true));
        assert_eq!(read("localhost").scheme, None);
        assert!(read("localhost").is_loopback() && !read("10.0.0.5").is_loopback());
        assert!(!read("127.0.0.1.evil.example").is_loopback());
        for text in ["ftp://a", "https://", "https://http://a", "https://a/b", "https://u@a"] {
            assert!(Address::parse(text).is_err(), "{text}");
        }
    }
}
