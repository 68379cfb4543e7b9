//! The request of a worker whose certificate is out of date, as a control node reads it.
//!
//! TLS would reject that certificate, so the worker sends it in the request, and signs its next key with the key of
//! the certificate. Nothing that the certificate says may be used before its signature is checked.

use proto::peer::ReadmitRequest;
use rustls::pki_types::CertificateDer;

use crate::token::{Secret, TokenId};
use crate::trust::{Refusal, Trust};
use crate::{CertificateInfo, PublicKey, verify};

/// A node that asks for a new certificate. It has proved that it holds both keys.
#[derive(Clone, Debug)]
pub struct ReturningNode {
    certificate: CertificateDer<'static>,
    unverified: CertificateInfo,
    /// The key of its certificate.
    pub old_key: PublicKey,
    /// The key to be certified.
    pub key: PublicKey,
    /// Its join token, if it has one.
    pub token: Option<(TokenId, Secret)>,
}

impl ReturningNode {
    /// Parses a request, and checks that the sender holds the keys.
    pub(crate) fn read(request: ReadmitRequest) -> Result<ReturningNode, &'static str> {
        let unreadable = "the request for a certificate cannot be read";
        let certificate = CertificateDer::from(request.certificate);
        let unverified = CertificateInfo::read(&certificate).ok_or(unreadable)?;
        let old_key = PublicKey::of(&certificate).ok_or(unreadable)?;
        let key = PublicKey::from_bytes(&request.public_key).ok_or(unreadable)?;

        let identity = unverified.identity;
        let is_proved = key.is_proved(&request.proof, identity.cluster, identity.node);
        if !is_proved || !old_key.has_endorsed(&key, &request.endorsement) {
            return Err("possession of the key is not proved");
        }

        let token_id = request.token_id.try_into().ok().map(TokenId);
        let token = token_id.zip(Secret::from_bytes(&request.secret));
        Ok(ReturningNode { certificate, unverified, old_key, key, token })
    }

    /// What its certificate says, if that is trusted in everything but its dates. It may be of an earlier incarnation.
    pub fn certified(&self, trust: &Trust) -> Result<CertificateInfo, Refusal> {
        let mut trust = trust.clone();
        trust.incarnation = trust.incarnation.min(self.unverified.identity.incarnation);
        let usage = webpki::KeyUsage::client_auth();
        verify::check(&trust, &self.certificate, usage, self.unverified.until_s)
    }
}

#[cfg(test)]
mod tests {
    use model::{ClusterId, NodeId};
    use uuid::Uuid;

    use super::*;
    use crate::{Authority, Identity, NodeKey, Roles, ca};

    const NOW_S: u64 = 4_000_000_000;

    #[test]
    fn it_takes_the_key_of_a_certificate_that_the_authority_has_issued_and_not_revoked() {
        let cluster = ClusterId(Uuid::from_u128(1));
        let node = NodeId(Uuid::from_u128(2));
        let identity = Identity { cluster, incarnation: 1, node, roles: Roles::WORKER };
        let [authority, stranger] = [(); 2].map(|()| Authority::create(cluster, NOW_S).unwrap());
        let [old, next] = [(); 2].map(|()| NodeKey::generate().unwrap());
        let read = |issuer: &Authority, endorser: &NodeKey| {
            let certificate = issuer.certify(&identity, &old.public(), ca::LIFE, NOW_S);
            ReturningNode::read(ReadmitRequest {
                certificate: certificate.unwrap().to_vec(),
                public_key: next.public().as_bytes().to_vec(),
                proof: next.prove(cluster, node).unwrap(),
                endorsement: endorser.endorse(&next.public()).unwrap(),
                ..ReadmitRequest::default()
            })
        };
        let mut trust = Trust::new(cluster, 1, authority.certificate().clone());

        let returning = read(&authority, &old).unwrap();
        assert_eq!(returning.certified(&trust).unwrap().identity, identity);
        assert_eq!(read(&authority, &next).unwrap_err(), "possession of the key is not proved");
        let foreign = read(&stranger, &old).unwrap().certified(&trust);
        assert_eq!(foreign, Err(Refusal::UnknownAuthority));

        trust.incarnation = 2;
        assert_eq!(returning.certified(&trust).unwrap().identity, identity);
        assert_eq!(read(&stranger, &old).unwrap().certified(&trust), foreign);
        trust.incarnation = 0;
        assert!(matches!(returning.certified(&trust), Err(Refusal::Incarnation { .. })));
        trust.incarnation = 1;

        // The revocation has outlived the certificate.
        trust.revoke(node, None, 1, NOW_S);
        assert!(matches!(returning.certified(&trust), Err(Refusal::Revoked { .. })));
    }
}
