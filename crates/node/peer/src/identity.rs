//! The content of a node's certificate, and its encoding.
//!
//! It is stored as a single subject alternative name, a URI, because all certificate tools can display that:
//! `windlass://CLUSTER/INCARNATION/NODE?roles=control,worker&from=SECONDS&until=SECONDS`. The times repeat
//! the validity of the certificate, which TLS enforces, so that they can be read without a full certificate
//! parser.

use std::fmt;
use std::str::FromStr;

pub use model::Roles;
use model::{ClusterId, NodeId};
use rustls::pki_types::CertificateDer;
use uuid::Uuid;

const SCHEME: &str = "windlass://";

/// Identifies a node within its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// Its cluster.
    pub cluster: ClusterId,
    /// The incarnation of the cluster in which the certificate was issued.
    pub incarnation: u16,
    /// The id of the node; never an address.
    pub node: NodeId,
    /// The roles it may take.
    pub roles: Roles,
}

/// The random serial number of a certificate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Serial(pub [u8; 16]);

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&hex::encode(self.0))
    }
}

impl fmt::Debug for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Serial({self})")
    }
}

/// The content of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The node that it was issued to.
    pub identity: Identity,
    /// Its serial number.
    pub serial: Serial,
    /// Valid from, in seconds since 1970.
    pub from_s: u64,
    /// Valid until, in seconds since 1970.
    pub until_s: u64,
}

impl CertificateInfo {
    /// Parses a certificate without checking its signature, which the caller must do before trusting the
    /// result. Returns `None` if it is not a node's certificate.
    pub fn read(certificate: &CertificateDer<'_>) -> Option<CertificateInfo> {
        let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
        let mut names = certificate.valid_uri_names();
        let (Some(name), None) = (names.next(), names.next()) else {
            return None;
        };
        let serial = certificate.serial().try_into().ok()?;
        let (identity, from_s, until_s) = parse(name)?;
        Some(CertificateInfo { identity, serial: Serial(serial), from_s, until_s })
    }

    /// Whether it has expired at this time, or is not valid yet.
    pub fn is_out_of_date(&self, now_s: u64) -> bool {
        !(self.from_s..=self.until_s).contains(&now_s)
    }

    /// When it should be renewed: after two thirds of its lifetime, in seconds since 1970.
    pub fn renew_at_s(&self) -> u64 {
        self.from_s + self.until_s.saturating_sub(self.from_s) / 3 * 2
    }
}

/// Encodes the content as a URI.
pub(crate) fn uri(identity: &Identity, from_s: u64, until_s: u64) -> String {
    let Identity { cluster, incarnation, node, roles } = identity;
    format!("{SCHEME}{cluster}/{incarnation}/{node}?roles={roles}&from={from_s}&until={until_s}")
}

fn parse(text: &str) -> Option<(Identity, u64, u64)> {
    let (path, query) = text.strip_prefix(SCHEME)?.split_once('?')?;
    let mut path = path.split('/');
    let cluster = ClusterId(Uuid::from_str(path.next()?).ok()?);
    let incarnation = path.next()?.parse().ok()?;
    let node = NodeId(Uuid::from_str(path.next()?).ok()?);
    let mut query = query.split('&');
    let roles = query.next()?.strip_prefix("roles=")?.parse().ok()?;
    let from_s = query.next()?.strip_prefix("from=")?.parse().ok()?;
    let until_s = query.next()?.strip_prefix("until=")?.parse().ok()?;
    let ends = path.next().is_none() && query.next().is_none();
    ends.then_some((Identity { cluster, incarnation, node, roles }, from_s, until_s))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_uri_has_one_valid_form() {
        let identity = Identity {
            cluster: ClusterId(Uuid::from_u128(7)),
            incarnation: 3,
            node: NodeId(Uuid::from_u128(9)),
            roles: Roles::BOTH,
        };
        let text = uri(&identity, 1, 20);
        assert_eq!(parse(&text), Some((identity, 1, 20)));
        for other in ["", "windlass://", "https://x/3/y?roles=worker&from=1&until=2"] {
            assert_eq!(parse(other), None, "{other}");
        }
        assert_eq!(parse(&format!("{text}&x=1")), None);
        assert_eq!(parse(&text.replace("control,worker", "none")), None);
        assert_eq!(parse(&text.replace("/3/", "/70000/")), None);
    }
}
