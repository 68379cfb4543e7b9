//! A node's key pair. It is generated on the node, and the private key never leaves it.

use std::fmt;

use model::{ClusterId, NodeId};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, SigningKey};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use sha2::{Digest, Sha256};

use crate::Error;

/// The length of an uncompressed P-256 point.
const PUBLIC_KEY_BYTES: usize = 65;

/// A node's private key (ECDSA, P-256).
pub struct NodeKey(KeyPair);

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeKey")
    }
}

impl NodeKey {
    /// Generates a new key.
    pub fn generate() -> Result<NodeKey, Error> {
        Ok(NodeKey(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?))
    }

    /// Parses a key in DER format.
    pub fn from_der(der: &PrivateKeyDer<'_>) -> Result<NodeKey, Error> {
        Ok(NodeKey(KeyPair::from_der_and_sign_algo(der, &PKCS_ECDSA_P256_SHA256)?))
    }

    /// The key in PKCS#8 format. Use it only to store the key and for TLS.
    pub fn to_der(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.0.serialize_der()))
    }

    /// The public key.
    pub fn public(&self) -> PublicKey {
        let bytes = self.0.public_key_raw().try_into();
        PublicKey(bytes.expect("a point of P-256 has 65 bytes"))
    }

    /// Signs a proof that the requester of a certificate holds its key.
    pub fn prove(&self, cluster: ClusterId, node: NodeId) -> Result<Vec<u8>, Error> {
        Ok(self.0.sign(&statement(cluster, node, &self.public()))?)
    }

    /// Signs that `next` is to replace this key.
    pub(crate) fn endorse(&self, next: &PublicKey) -> Result<Vec<u8>, Error> {
        Ok(self.0.sign(&succession(next))?)
    }

    pub(crate) fn pair(&self) -> &KeyPair {
        &self.0
    }
}

/// The public half of a node's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicKey([u8; PUBLIC_KEY_BYTES]);

impl PublicKey {
    /// Parses a public key; `None` if its length or format is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Option<PublicKey> {
        let bytes: [u8; PUBLIC_KEY_BYTES] = bytes.try_into().ok()?;
        (bytes[0] == 4).then_some(PublicKey(bytes))
    }

    /// The key that a certificate is for; `None` if that is of another kind.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<PublicKey> {
        let info = webpki::EndEntityCert::try_from(certificate).ok()?.subject_public_key_info();
        let key = PublicKey::from_bytes(info.last_chunk::<PUBLIC_KEY_BYTES>()?)?;
        (key.subject_public_key_info() == info.as_ref()).then_some(key)
    }

    /// The hash that the cluster stores.
    pub fn hash(&self) -> [u8; 32] {
        Sha256::digest(self.0).into()
    }

    /// Whether the matching private key has signed that `next` is to replace it.
    pub(crate) fn has_endorsed(&self, next: &PublicKey, endorsement: &[u8]) -> bool {
        let algorithm = webpki::ring::ECDSA_P256_SHA256;
        algorithm.verify_signature(&self.0, &succession(next), endorsement).is_ok()
    }

    /// The encoded key.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether this proof was made with the matching private key, for this cluster and node.
    pub fn is_proved(&self, proof: &[u8], cluster: ClusterId, node: NodeId) -> bool {
        let algorithm = webpki::ring::ECDSA_P256_SHA256;
        algorithm.verify_signature(&self.0, &statement(cluster, node, self), proof).is_ok()
    }
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// The signed data. It starts with text that does not occur in TLS handshakes, so that a signature cannot be
/// used for both.
fn statement(cluster: ClusterId, node: NodeId, key: &PublicKey) -> Vec<u8> {
    let purpose = b"windlass: this key asks for a certificate, 1\n";
    [&purpose[..], &cluster.to_bytes(), &node.to_bytes(), &key.0].concat()
}

/// The same for a key that names its successor.
fn succession(next: &PublicKey) -> Vec<u8> {
    [&b"windlass: this key is replaced by the following, 1\n"[..], &next.0].concat()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn proof_is_bound_to_key_node_and_cluster() {
        let cluster = ClusterId(Uuid::from_u128(1));
        let node = NodeId(Uuid::from_u128(2));
        let [key, other] = [(); 2].map(|()| NodeKey::generate().unwrap());
        let proof = key.prove(cluster, node).unwrap();
        assert!(key.public().is_proved(&proof, cluster, node));
        assert!(!other.public().is_proved(&proof, cluster, node));
        assert!(!key.public().is_proved(&proof, ClusterId(Uuid::nil()), node));
        assert!(!key.public().is_proved(&proof, cluster, NodeId(Uuid::nil())));
        assert!(!key.public().is_proved(b"", cluster, node));
        let read = NodeKey::from_der(&key.to_der()).unwrap();
        assert_eq!(read.public(), key.public());
        assert_eq!(PublicKey::from_bytes(key.public().as_bytes()), Some(key.public()));
        assert_eq!(PublicKey::from_bytes(&[0; 65]), None);
        assert_eq!(format!("{key:?}"), "NodeKey");
    }
}
