//! Where a journal is: `etcd://HOST:2379,HOST:2379/PREFIX`.

use std::fmt;
use std::net::Ipv6Addr;

const DEFAULT_PORT: u16 = 2379;
const ENDPOINTS_MAX: usize = 16;
const PREFIX_BYTES_MAX: usize = 200;

/// The endpoints of an etcd, and the prefix of one journal's keys. `etcds://` asks for TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub(crate) tls: bool,
    endpoints: Vec<String>,
    prefix: String,
}

impl Address {
    /// Each as `HOST:PORT`.
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// Without a slash at either end.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "etcds" } else { "etcd" };
        write!(f, "{scheme}://{}/{}", self.endpoints.join(","), self.prefix)
    }
}

/// The error says what is wrong with the text.
pub(crate) fn parse(text: &str) -> Result<Address, String> {
    let (tls, rest) = match text.split_once("://") {
        Some(("etcd", rest)) => (false, rest),
        Some(("etcds", rest)) => (true, rest),
        _ => return Err("it does not begin with `etcd://` or `etcds://`".to_owned()),
    };
    // Nothing of such an address is quoted, since it may contain a password.
    if rest.contains('@') {
        return Err("it contains `@`, but user and password are given separately".to_owned());
    }
    let (hosts, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let endpoints = hosts.split(',').map(endpoint).collect::<Result<Vec<_>, _>>()?;
    if endpoints.len() > ENDPOINTS_MAX {
        return Err(format!("it has more than {ENDPOINTS_MAX} endpoints"));
    }
    let prefix = prefix.strip_suffix('/').unwrap_or(prefix);
    if prefix.is_empty() {
        return Err("it has no prefix".to_owned());
    }
    if prefix.len() > PREFIX_BYTES_MAX {
        return Err(format!("its prefix is longer than {PREFIX_BYTES_MAX} bytes"));
    }
    if !prefix.split('/').all(is_name) {
        return Err(format!(
            "the prefix `{prefix}` is not made of letters, digits, `.`, `_` and `-`, with `/` between its parts"
        ));
    }
    Ok(Address { tls, endpoints, prefix: prefix.to_owned() })
}

fn endpoint(text: &str) -> Result<String, String> {
    let is_host = |host: &str| {
        if text.starts_with('[') { host.parse::<Ipv6Addr>().is_ok() } else { is_name(host) }
    };
    match host_port::parse(text) {
        Some((host, port)) if is_host(host) && port != Some(0) => {
            Ok(host_port::join(host, port.unwrap_or(DEFAULT_PORT)))
        }
        _ => Err(format!("`{text}` is not HOST or HOST:PORT")),
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_completed() {
        for (text, complete) in [
            ("etcd://a:1,b/prod", "etcd://a:1,b:2379/prod"),
            ("etcds://[::1],[::2]:7/team/prod/", "etcds://[::1]:2379,[::2]:7/team/prod"),
        ] {
            assert_eq!(parse(text).unwrap().to_string(), complete);
        }
    }

    #[test]
    fn a_wrong_address_is_explained() {
        for (text, fault) in [
            ("http://a/p", "does not begin with"),
            ("etcd://a", "no prefix"),
            ("etcd://a/", "no prefix"),
            ("etcd://a//p", "the prefix `/p`"),
            ("etcd://a/p?tls=1", "the prefix `p?tls=1`"),
            ("etcd://a,/p", "`` is not HOST"),
            ("etcd://a:99999/p", "`a:99999` is not HOST"),
            ("etcd://::1/p", "`::1` is not HOST"),
            ("etcd://ada:hid/den@a/p", "given separately"),
        ] {
            let found = parse(text).unwrap_err();
            assert!(found.contains(fault) && !found.contains("hid"), "{text}: {found}");
        }
    }
}
