//! The proxy through which a machine reaches the outside.
//!
//! Like the authorities of the system it is a fact of the machine, so it holds for all clients of the
//! process. Every request is tunnelled with `CONNECT`.

use std::io;
use std::net::IpAddr;
use std::sync::OnceLock;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::Uri;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const ANSWER_BYTES_MAX: usize = 16 << 10;

static OF_PROCESS: OnceLock<Proxy> = OnceLock::new();

/// An HTTP proxy, and the hosts that are called without it.
#[derive(Clone, Default)]
pub struct Proxy {
    /// `HOST:PORT`
    address: String,
    /// Empty, or a whole line of a header.
    authorization: String,
    direct: Vec<Direct>,
}

#[derive(Clone)]
enum Direct {
    /// A name and all below it.
    Domain(String),
    /// An address, and how many of its bits count.
    Network(IpAddr, u32),
}

impl std::fmt::Debug for Proxy {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.address)
    }
}

impl Proxy {
    /// `login` is `USER:PASSWORD`. `direct` has names, addresses and networks. An error never repeats the URL.
    pub fn new(url: &str, login: Option<&str>, direct: &[String]) -> Result<Proxy, String> {
        if url.contains('@') {
            return Err(
                "it takes no user or password, since `ps` shows it: use `--proxy-login`".into()
            );
        }
        let is_plain = |url: &Uri| {
            url.scheme_str() == Some("http") && url.path_and_query().is_none_or(|rest| rest == "/")
        };
        let url = url.parse().ok().filter(is_plain).filter(|url: &Uri| url.port_u16().is_some());
        let address = url.and_then(|url| Some(url.authority()?.to_string()));
        let encoded = login.map(|login| BASE64_STANDARD.encode(login));
        let direct = direct.iter().flat_map(|list| list.split(',')).map(str::trim);
        Ok(Proxy {
            address: address.ok_or("expected `http://HOST:PORT`")?,
            authorization: encoded
                .map(|it| format!("Proxy-Authorization: Basic {it}\r\n"))
                .unwrap_or_default(),
            direct: direct
                .filter(|one| !one.is_empty())
                .map(Direct::parse)
                .collect::<Result<_, _>>()?,
        })
    }

    /// Makes all clients that are made from now on use it. Only the first call counts.
    pub fn use_in_this_process(self) {
        let _ = OF_PROCESS.set(self);
    }

    pub(crate) fn of_process() -> Option<&'static Proxy> {
        OF_PROCESS.get()
    }

    /// Whether requests to this host go through it. Those to this machine and to metadata services never do.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let is_local = match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
            Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_link_local(),
            Ok(IpAddr::V6(address)) => {
                address.is_loopback()
                    || address.is_unicast_link_local()
                    || address.segments()[..2] == [0xfd00, 0xec2]
            }
            Err(_) => is_below(&host, "localhost"),
        };
        !is_local && !self.direct.iter().any(|direct| direct.has(&host))
    }

    /// A connection to `HOST:PORT`.
    pub(crate) async fn tunnel(&self, target: &str) -> io::Result<TcpStream> {
        let Proxy { address, authorization, .. } = self;
        let failed = |what: String| io::Error::other(format!("the proxy `{address}` {what}"));
        let answered = async {
            let mut stream = TcpStream::connect(address).await?;
            let request =
                format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{authorization}\r\n");
            stream.write_all(request.as_bytes()).await?;
            // Byte by byte, since what follows belongs to the tunnel.
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") && head.len() < ANSWER_BYTES_MAX {
                head.push(stream.read_u8().await?);
            }
            io::Result::Ok((stream, head))
        };
        let (stream, head) = answered.await.map_err(|error| failed(format!("fails: {error}")))?;
        let status = head.split(|byte| *byte == b' ').nth(1).and_then(|word| word.get(..3));
        match status.and_then(|status| http::StatusCode::from_bytes(status).ok()) {
            Some(status) if status.is_success() && head.len() < ANSWER_BYTES_MAX => Ok(stream),
            Some(status) => Err(failed(format!("answers {status} to `CONNECT {target}`"))),
            None => Err(failed("does not speak HTTP".to_owned())),
        }
    }
}

impl Direct {
    fn parse(text: &str) -> Result<Direct, String> {
        let (address, bits) =
            text.split_once('/').map_or((text, None), |(a, bits)| (a, Some(bits)));
        let name = text.trim_start_matches("*.").trim_matches('.');
        let is_name = !name.is_empty()
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b));
        let network = address.parse::<IpAddr>().ok().and_then(|address| {
            let all = if address.is_ipv4() { 32 } else { 128 };
            let bits =
                bits.map_or(Some(all), |bits| bits.parse().ok().filter(|bits| *bits <= all))?;
            Some(Direct::Network(address, bits))
        });
        let found = network.or_else(|| is_name.then(|| Direct::Domain(name.to_ascii_lowercase())));
        found.ok_or_else(|| {
            format!("`{text}` in `--no-proxy` is not a host name, address or network such as `10.0.0.0/8`")
        })
    }

    fn has(&self, host: &str) -> bool {
        match (self, host.parse()) {
            (Direct::Domain(domain), _) => is_below(host, domain),
            (Direct::Network(IpAddr::V4(net), bits), Ok(IpAddr::V4(one))) => {
                (net.to_bits() ^ one.to_bits()).leading_zeros() >= *bits
            }
            (Direct::Network(IpAddr::V6(net), bits), Ok(IpAddr::V6(one))) => {
                (net.to_bits() ^ one.to_bits()).leading_zeros() >= *bits
            }
            (Direct::Network(..), _) => false,
        }
    }
}

fn is_below(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_metadata_and_the_exceptions_are_called_directly() {
        let proxy = Proxy::new("http://p:3128", None, &[".lan, 10.0.0.0/8".into()]).unwrap();
        for host in [
            "localhost",
            "127.0.0.2",
            "::1",
            "169.254.169.254",
            "fd00:ec2::254",
            "LOKI.lan.",
            "10.1.2.3",
        ] {
            assert!(!proxy.is_for(host), "{host}");
        }
        assert!(["example.org", "plan", "11.0.0.1"].iter().all(|host| proxy.is_for(host)));
    }

    #[test]
    fn a_mistake_is_refused_and_no_password_is_repeated() {
        for url in
            ["p:3128", "https://p:3128", "http://p", "http://p:1/path", "http://u:hidden@p:1"]
        {
            assert!(!Proxy::new(url, None, &[]).unwrap_err().contains("hidden"), "{url}");
        }
        assert!(["10.0.0.0/33", "*", "a:80"].iter().all(|one| Direct::parse(one).is_err()));
    }
}
