//! The names of a listener: what a request may name as its host, and a page as its origin.
//!
//! With TLS these are the names in the certificate, at any port, because the port may be forwarded.
//! A browser that was lured here by another name has already rejected the certificate. If its user
//! overrode that, or if the client does not verify certificates, the request is denied here.

use std::net::SocketAddr;

use crate::tls::SharedCertificate;

/// The host names of a listener.
#[derive(Clone)]
pub(crate) struct HostNames {
    /// Names such as `127.0.0.1:7400`, which are valid whatever the certificate says.
    listed: Vec<String>,
    /// With TLS, the certificate whose names are valid as well.
    pub(crate) certificate: Option<SharedCertificate>,
    /// The scheme and the authority under which a reverse proxy serves this listener.
    public: Option<String>,
}

impl HostNames {
    pub(crate) fn of(listening: SocketAddr, certificate: Option<SharedCertificate>) -> HostNames {
        let ip = listening.ip();
        let port = listening.port();
        let mut listed = vec![listening.to_string()];
        if ip.is_loopback() || ip.is_unspecified() {
            listed.extend(["localhost", "127.0.0.1", "[::1]"].map(|n| format!("{n}:{port}")));
        }
        HostNames { listed, certificate, public: None }
    }

    /// Also the name in this URL, if browsers reach the dashboard at its root.
    pub(crate) fn with_public_url(self, url: Option<&str>) -> HostNames {
        let origin = |url: &str| {
            let (scheme, authority) =
                url.split_once("://").filter(|(_, rest)| !rest.contains('/'))?;
            let usual_port = if scheme.eq_ignore_ascii_case("https") { ":443" } else { ":80" };
            Some(
                format!("{scheme}://{}", authority.strip_suffix(usual_port).unwrap_or(authority))
                    .to_ascii_lowercase(),
            )
        };
        HostNames { public: url.and_then(origin), ..self }
    }

    /// nginx's `$host` has no port.
    fn is_public(&self, authority: &[u8]) -> bool {
        let own =
            self.public.as_ref().and_then(|origin| host(origin.split_once("://")?.1.as_bytes()));
        own.zip(host(authority)).is_some_and(|(own, named)| own.eq_ignore_ascii_case(named))
    }

    /// How a browser reaches the listener: its public origin, or else its scheme.
    pub(crate) fn base(&self) -> &str {
        self.public.as_deref().unwrap_or(if self.certificate.is_some() { "https" } else { "http" })
    }

    fn is_listed(&self, authority: &[u8]) -> bool {
        self.listed.iter().any(|own| own.as_bytes().eq_ignore_ascii_case(authority))
    }

    /// Whether this authority names the listener.
    pub(super) fn is_own(&self, authority: &[u8]) -> bool {
        let certificate = || self.certificate.as_ref().zip(host(authority));
        self.is_listed(authority)
            || self.is_public(authority)
            || certificate().is_some_and(|(certificate, host)| certificate.is_for(host))
    }

    /// Whether an origin is a page of this listener, for a request that named these hosts.
    pub(super) fn is_own_origin(&self, origin: &[u8], hosts: &[&[u8]]) -> bool {
        match &self.certificate {
            _ if self.public.as_ref().is_some_and(|public| public.as_bytes() == origin) => true,
            None => origin.strip_prefix(b"http://").is_some_and(|one| self.is_listed(one)),
            // Another port of this machine may belong to somebody else, so the name alone proves
            // nothing.
            Some(_) => origin
                .strip_prefix(b"https://")
                .is_some_and(|one| hosts.iter().all(|host| host.eq_ignore_ascii_case(one))),
        }
    }
}

/// The host of `HOST`, `HOST:PORT` or `[HOST]:PORT`; `None` for any other form, in particular with
/// user info.
fn host(authority: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(authority).ok()?;
    let (host, _) = host_port::parse(text)?;
    let is_plain = !text.contains('+') && (text.starts_with('[') || !host.contains(':'));
    is_plain.then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A listener beyond loopback, with a certificate.
    fn secured() -> (HostNames, SharedCertificate) {
        let names = ["alpha.example", "*.wild.example", "10.0.0.5", "fd00::5"];
        let certificate = SharedCertificate::new(crate::tls::of(&names));
        (HostNames::of("0.0.0.0:7400".parse().unwrap(), Some(certificate.clone())), certificate)
    }

    #[test]
    fn names_in_the_certificate_are_accepted_at_any_port() {
        let (names, _) = secured();
        for host in [
            "alpha.example:7400",
            "ALPHA.example",
            "alpha.example:443",
            "x.wild.example:1",
            "10.0.0.5:7400",
            "[fd00::5]:7400",
            "localhost:7400",
            "127.0.0.1:7400",
        ] {
            assert!(names.is_own(host.as_bytes()), "{host}");
        }
    }

    /// Names that an attacker could point at the node, and names that merely look like the node's.
    #[test]
    fn names_that_an_attacker_points_here_are_not_accepted() {
        let (names, _) = secured();
        for host in [
            "evil.example:7400",
            "alpha.example.evil.example:7400",
            "wild.example:7400",
            "a.b.wild.example:7400",
            "10.0.0.6:7400",
            "alpha.example@evil.example",
            "evil.example@alpha.example",
            "alpha.example:x",
            "alpha.example:7400/",
            "[10.0.0.5]x",
            "",
        ] {
            assert!(!names.is_own(host.as_bytes()), "{host}");
        }
    }

    #[test]
    fn names_of_a_replaced_certificate_are_no_longer_accepted() {
        let (names, certificate) = secured();
        certificate.replace(crate::tls::of(&["beta.example"]));
        assert!(!names.is_own(b"alpha.example:7400"));
        assert!(names.is_own(b"beta.example:7400"));
    }

    #[test]
    fn over_tls_the_origin_must_have_the_same_name_and_port() {
        let (names, _) = secured();
        let called: [&[u8]; 1] = [b"alpha.example:7400"];
        assert!(names.is_own_origin(b"https://alpha.example:7400", &called));
        for origin in [
            "http://alpha.example:7400",
            "https://alpha.example:8443",
            "https://alpha.example",
            "https://x.wild.example:7400",
            "https://10.0.0.5:7400",
            "https://evil.example:7400",
            "null",
        ] {
            assert!(!names.is_own_origin(origin.as_bytes(), &called), "{origin}");
        }
    }

    #[test]
    fn without_tls_only_the_address_and_localhost_are_accepted() {
        let names = HostNames::of("127.0.0.1:7400".parse().unwrap(), None);
        let called: [&[u8]; 1] = [b"localhost:7400"];
        assert!(!names.is_own(b"alpha.example:7400"));
        assert!(names.is_own_origin(b"http://localhost:7400", &called));
        assert!(!names.is_own_origin(b"https://localhost:7400", &called));
    }

    #[test]
    fn a_public_url_adds_its_host_and_only_its_own_origin() {
        let names = HostNames::of("127.0.0.1:7400".parse().unwrap(), None)
            .with_public_url(Some("https://Jobs.example:443"));
        assert!(
            names.is_own(b"jobs.example")
                && names.is_own(b"127.0.0.1:7400")
                && !names.is_own(b"example")
        );
        let is_own = |origin: &str| names.is_own_origin(origin.as_bytes(), &[b"jobs.example"]);
        assert!(is_own("https://jobs.example"));
        assert!(!is_own("http://jobs.example") && !is_own("https://jobs.example:8443"));
    }
}
