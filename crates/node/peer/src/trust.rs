//! Which certificates are trusted: those of this cluster and incarnation that are valid now and not revoked.

use std::collections::BTreeMap;

use model::{ClusterId, Hint, NodeId};
use rustls::pki_types::CertificateDer;

use crate::identity::{CertificateInfo, Serial};

/// How many revocations are stored. Those of expired certificates are removed when space is needed.
pub const REVOKED_MAX: usize = 100_000;

/// The rules by which a node trusts other nodes' certificates.
#[derive(Clone, Debug)]
pub struct Trust {
    /// The cluster of this node.
    pub cluster: ClusterId,
    /// The current incarnation. Certificates of all others are rejected.
    pub incarnation: u16,
    /// The certificate of the cluster's authority.
    pub authority: CertificateDer<'static>,
    /// The revoked certificates (`None` for all of a node), and when each of them expires.
    revoked: BTreeMap<(NodeId, Option<Serial>), u64>,
}

/// Why a certificate is not trusted. The text is shown on both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is not the certificate of a Windlass node.
    #[error("the certificate does not belong to a node of a Windlass cluster")]
    Unreadable,
    /// It was signed by another authority, or is not valid for this purpose.
    #[error("the certificate was not issued by this cluster's authority")]
    UnknownAuthority,
    /// It belongs to another cluster.
    #[error("the certificate belongs to cluster {found}, but this cluster is {expected}")]
    Cluster {
        /// The cluster of this node.
        expected: ClusterId,
        /// The cluster of the certificate.
        found: ClusterId,
    },
    /// It was issued before a restore or a recovery, or after one that this node does not know of yet.
    #[error(
        "the certificate is for incarnation {found} of the cluster, which is in incarnation {expected}{hint}",
        hint = Hint("after a restore or a recovery, workers ask for a new certificate, and control nodes must join again")
    )]
    Incarnation {
        /// The incarnation known to this node.
        expected: u16,
        /// The incarnation of the certificate.
        found: u16,
    },
    /// It belongs to another node than the one that was called.
    #[error("the certificate belongs to node {found}, but node {expected} was called")]
    AnotherNode {
        /// The node that was called.
        expected: NodeId,
        /// The node that answered.
        found: NodeId,
    },
    /// The certificate, or all of its node's certificates, were revoked.
    #[error("the certificate {serial} of node {node} was revoked")]
    Revoked {
        /// The node.
        node: NodeId,
        /// The serial number of the certificate.
        serial: Serial,
    },
    /// It belongs to a worker, and only control nodes can admit nodes.
    #[error(
        "the certificate belongs to a worker, and only control nodes accept new nodes{hint}",
        hint = Hint("give the address of a control node")
    )]
    NotControl,
    /// It has expired.
    #[error(
        "the certificate has expired{hint}",
        hint = Hint("compare the clocks of the two machines; a node that was offline for a long time asks for a new one by itself")
    )]
    Expired,
    /// It is not valid yet.
    #[error(
        "the certificate is not valid yet{hint}",
        hint = Hint("compare the clocks of the two machines")
    )]
    NotYetValid,
}

impl Trust {
    /// Trusts the certificates issued by this authority in this incarnation.
    pub fn new(cluster: ClusterId, incarnation: u16, authority: CertificateDer<'static>) -> Trust {
        Trust { cluster, incarnation, authority, revoked: BTreeMap::new() }
    }

    /// Revokes one certificate of a node, or all of them if `serial` is `None`. They expire at `until_s`.
    ///
    /// Revocations that have expired at `now_s` are removed if space is needed. Returns false if there is
    /// still none.
    pub fn revoke(
        &mut self,
        node: NodeId,
        serial: Option<Serial>,
        until_s: u64,
        now_s: u64,
    ) -> bool {
        if self.revoked.len() >= REVOKED_MAX {
            self.revoked.retain(|_, until_s| *until_s >= now_s);
        }
        let known = self.revoked.contains_key(&(node, serial));
        if !known && self.revoked.len() >= REVOKED_MAX {
            return false;
        }
        self.revoked.insert((node, serial), until_s);
        true
    }

    pub(crate) fn is_revoked(&self, node: NodeId) -> bool {
        self.revoked.contains_key(&(node, None))
    }

    /// Checks the content of a certificate. The caller must check its signature.
    pub fn check(&self, certified: &CertificateInfo, now_s: u64) -> Result<(), Refusal> {
        let CertificateInfo { identity, serial, from_s, until_s } = *certified;
        if identity.cluster != self.cluster {
            return Err(Refusal::Cluster { expected: self.cluster, found: identity.cluster });
        }
        if identity.incarnation != self.incarnation {
            return Err(Refusal::Incarnation {
                expected: self.incarnation,
                found: identity.incarnation,
            });
        }
        let node = identity.node;
        if [None, Some(serial)].iter().any(|serial| self.revoked.contains_key(&(node, *serial))) {
            return Err(Refusal::Revoked { node, serial });
        }
        match now_s {
            now_s if now_s > until_s => Err(Refusal::Expired),
            now_s if now_s < from_s => Err(Refusal::NotYetValid),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::identity::{Identity, Roles};

    fn certified(node: u128) -> CertificateInfo {
        let identity = Identity {
            cluster: ClusterId(Uuid::from_u128(1)),
            incarnation: 2,
            node: NodeId(Uuid::from_u128(node)),
            roles: Roles::BOTH,
        };
        CertificateInfo { identity, serial: Serial([node as u8; 16]), from_s: 100, until_s: 200 }
    }

    fn trust() -> Trust {
        Trust::new(ClusterId(Uuid::from_u128(1)), 2, CertificateDer::from(vec![]))
    }

    #[test]
    fn cluster_incarnation_and_validity_are_checked() {
        let trust = trust();
        let good = certified(5);
        let refused = |change: fn(&mut CertificateInfo), now_s| {
            let mut one = good;
            change(&mut one);
            trust.check(&one, now_s).unwrap_err()
        };
        assert_eq!(trust.check(&good, 100).and(trust.check(&good, 200)), Ok(()));
        let cluster = refused(|one| one.identity.cluster = ClusterId(Uuid::nil()), 150);
        assert!(matches!(cluster, Refusal::Cluster { .. }));
        for incarnation in [1, 3] {
            let mut one = good;
            one.identity.incarnation = incarnation;
            let refusal = Refusal::Incarnation { expected: 2, found: incarnation };
            assert_eq!(trust.check(&one, 150), Err(refusal));
        }
        assert_eq!(refused(|_| (), 201), Refusal::Expired);
        assert_eq!(refused(|_| (), 99), Refusal::NotYetValid);
    }

    #[test]
    fn revokes_a_certificate_or_a_node() {
        let mut trust = trust();
        let one = certified(5);
        let other = certified(6);
        let renewed = CertificateInfo { serial: Serial([77; 16]), ..one };
        assert!(trust.revoke(one.identity.node, Some(one.serial), 200, 100));
        assert!(matches!(trust.check(&one, 150), Err(Refusal::Revoked { .. })));
        assert_eq!(trust.check(&renewed, 150).and(trust.check(&other, 150)), Ok(()));
        assert!(trust.revoke(other.identity.node, None, 200, 100));
        assert!(matches!(trust.check(&other, 150), Err(Refusal::Revoked { .. })));
    }

    #[test]
    fn revocations_are_limited_and_expire() {
        let mut trust = trust();
        for node in 0..REVOKED_MAX as u128 {
            assert!(trust.revoke(NodeId(Uuid::from_u128(node)), None, 200, 100));
        }
        let more = NodeId(Uuid::from_u128(u128::MAX));
        assert!(!trust.revoke(more, None, 300, 200));
        assert!(
            trust.revoke(NodeId(Uuid::from_u128(3)), None, 300, 200),
            "existing revocations are kept"
        );
        assert!(trust.revoke(more, None, 300, 201));
        assert_eq!(trust.revoked.len(), 2);
    }
}
