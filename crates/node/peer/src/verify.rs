//! The TLS configuration between nodes: only TLS 1.3, no session resumption (so that every handshake checks
//! the certificates), and only certificates issued by the cluster's own authority.

use std::sync::Arc;
use std::time::Duration;

use model::{ClusterId, NodeId};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ClientConfig, ResolvesClientCert, Resumption};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert, ServerConfig};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    AlertDescription, CertificateError, DigitallySignedStruct, DistinguishedName, OtherError,
    SignatureScheme,
};
use webpki::KeyUsage;

use crate::ca::fingerprint;
use crate::credentials::Credentials;
use crate::trust::{Refusal, Trust};
use crate::{CertificateInfo, JoinToken};

/// The protocol by which a connection says that it is the journal's. It is HTTP/2 too.
const URGENT: &[u8] = b"windlass-journal";
/// A protocol that control nodes offer and no server chooses. It only decides in which line the handshake waits.
const OF_CONTROL_NODE: &[u8] = b"windlass-control";

/// The configuration of the server. Clients may have no certificate, but if they present one it must be
/// trusted.
pub(crate) fn server(credentials: &Arc<Credentials>) -> Result<Arc<ServerConfig>, rustls::Error> {
    let verifier = Arc::new(PeerVerifier { credentials: credentials.clone(), expected: None });
    let mut config = ServerConfig::builder_with_provider(credentials.provider().clone())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier.clone())
        .with_cert_resolver(verifier);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![URGENT.to_vec(), b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// The configuration of a client that accepts only the expected node as the server, or else any member.
pub(crate) fn client(
    credentials: &Arc<Credentials>,
    expected: Option<NodeId>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let verifier = Arc::new(PeerVerifier { credentials: credentials.clone(), expected });
    let config = ClientConfig::builder_with_provider(for_client(credentials.provider()))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier.clone())
        .with_client_cert_resolver(verifier);
    let mut config = finish(config);
    if credentials.certified().identity.roles.control {
        Arc::make_mut(&mut config).alpn_protocols.push(OF_CONTROL_NODE.to_vec());
    }
    Ok(config)
}

/// Whether a caller says that it is a control node. Its certificate has not been seen yet.
pub(crate) fn claims_control(hello: &rustls::server::ClientHello<'_>) -> bool {
    hello.alpn().into_iter().flatten().any(|protocol| [URGENT, OF_CONTROL_NODE].contains(&protocol))
}

/// The same for a connection of the journal.
pub(crate) fn as_urgent(mut config: Arc<ClientConfig>) -> Arc<ClientConfig> {
    Arc::make_mut(&mut config).alpn_protocols.insert(0, URGENT.to_vec());
    config
}

/// Whether the client had such a configuration.
pub(crate) fn is_urgent(connection: &rustls::ServerConnection) -> bool {
    connection.alpn_protocol() == Some(URGENT)
}

/// Whom a machine that wants to join accepts as the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Accept {
    /// Any member. The token must not be sent on such a connection.
    AnyMember,
    ControlNode,
}

/// The cluster that a machine without a valid certificate expects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pin {
    cluster: ClusterId,
    /// The hash of the authority's certificate.
    authority: [u8; 32],
}

impl From<&JoinToken> for Pin {
    fn from(token: &JoinToken) -> Pin {
        Pin { cluster: token.cluster, authority: token.authority }
    }
}

impl From<&Trust> for Pin {
    fn from(trust: &Trust) -> Pin {
        Pin { cluster: trust.cluster, authority: fingerprint(&trust.authority) }
    }
}

/// The configuration of a machine that wants to join. The server has to present the pinned authority.
pub(crate) fn joiner(
    pin: Pin,
    accept: Accept,
    now_s: u64,
) -> Result<(Arc<ClientConfig>, Arc<PinnedVerifier>), rustls::Error> {
    let provider = tls_client::provider();
    let pinned = Arc::new(PinnedVerifier {
        pin,
        accept,
        now_s,
        provider: provider.clone(),
        found: std::sync::Mutex::new(None),
    });
    let config = ClientConfig::builder_with_provider(for_client(&provider))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(pinned.clone())
        .with_no_client_auth();
    Ok((finish(config), pinned))
}

/// Offers only X25519, which is as strong as the keys of nodes. A server of rustls chooses P-384 if it is offered at
/// all, and `ring` has only slow code for that.
fn for_client(provider: &CryptoProvider) -> Arc<CryptoProvider> {
    let mut provider = provider.clone();
    provider.kx_groups.retain(|group| group.name() == rustls::NamedGroup::X25519);
    Arc::new(provider)
}

fn finish(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

/// Checks the signature and the content of a certificate.
pub(crate) fn check(
    trust: &Trust,
    certificate: &CertificateDer<'_>,
    usage: KeyUsage,
    now_s: u64,
) -> Result<CertificateInfo, Refusal> {
    is_signed(&trust.authority, certificate, usage, now_s)?;
    let certified = CertificateInfo::read(certificate).ok_or(Refusal::Unreadable)?;
    trust.check(&certified, now_s)?;
    Ok(certified)
}

fn is_signed(
    authority: &CertificateDer<'_>,
    certificate: &CertificateDer<'_>,
    usage: KeyUsage,
    now_s: u64,
) -> Result<(), Refusal> {
    let anchor = webpki::anchor_from_trusted_cert(authority).map_err(|_| Refusal::Unreadable)?;
    let anchors = [anchor];
    let end = webpki::EndEntityCert::try_from(certificate).map_err(|_| Refusal::Unreadable)?;
    let at = UnixTime::since_unix_epoch(Duration::from_secs(now_s));
    let algorithms = &[webpki::ring::ECDSA_P256_SHA256];
    let verified = end.verify_for_usage(algorithms, &anchors, &[], at, usage, None, None);
    match verified {
        Ok(_) => Ok(()),
        Err(webpki::Error::CertExpired { .. }) => Err(Refusal::Expired),
        Err(webpki::Error::CertNotValidYet { .. }) => Err(Refusal::NotYetValid),
        Err(_) => Err(Refusal::UnknownAuthority),
    }
}

/// Converts a refusal for TLS, which determines the alert that the other side receives.
fn tls_error(refusal: Refusal) -> rustls::Error {
    let error = match refusal {
        Refusal::Expired => CertificateError::Expired,
        Refusal::NotYetValid => CertificateError::NotValidYet,
        Refusal::Revoked { .. } => CertificateError::Revoked,
        Refusal::UnknownAuthority => CertificateError::UnknownIssuer,
        Refusal::Unreadable => CertificateError::BadEncoding,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    };
    rustls::Error::InvalidCertificate(error)
}

/// Whether the other side reports that this node's certificate was revoked. This can be trusted only after
/// the handshake, because earlier alerts are not authenticated.
pub(crate) fn is_revoked(error: &std::io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::AlertReceived(AlertDescription::CertificateRevoked)))
}

/// Describes a connection error, with our own messages for TLS errors.
pub(crate) fn describe(error: &std::io::Error) -> String {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match tls {
        Some(error) => explain(error),
        None => error.to_string(),
    }
}

/// Describes a TLS error for the operator, whichever side has caused it.
pub(crate) fn explain(error: &rustls::Error) -> String {
    let refuses = |why: &str| format!("the other side refuses this node's certificate: {why}");
    match error {
        rustls::Error::InvalidCertificate(error) => match error {
            CertificateError::Expired => Refusal::Expired.to_string(),
            CertificateError::NotValidYet => Refusal::NotYetValid.to_string(),
            CertificateError::Revoked => "the certificate was revoked".to_owned(),
            CertificateError::UnknownIssuer => Refusal::UnknownAuthority.to_string(),
            CertificateError::BadEncoding => Refusal::Unreadable.to_string(),
            CertificateError::Other(OtherError(refusal)) => refusal.to_string(),
            other => other.to_string(),
        },
        rustls::Error::AlertReceived(alert) => refuses(match alert {
            AlertDescription::CertificateExpired => EXPIRED_FOR_PEER,
            AlertDescription::CertificateRevoked => "it was revoked",
            AlertDescription::UnknownCA => "it does not belong to the other side's cluster",
            AlertDescription::CertificateUnknown => {
                "it belongs to another cluster or incarnation, or not to the node that was called"
            }
            AlertDescription::BadCertificate => "it is not a node certificate",
            other => return format!("the other side ends the handshake: {other:?}"),
        }),
        rustls::Error::InvalidMessage(_) => "the other side does not use TLS".to_owned(),
        other => other.to_string(),
    }
}

const EXPIRED_FOR_PEER: &str = "it has expired, or a clock is wrong";

/// Whether a connection has failed because either side finds the other's certificate out of date.
/// `why` is the error of [`identify`](crate::identify), whose words come from the function above.
pub fn is_about_dates(why: &str) -> bool {
    let refusals = [Refusal::Expired, Refusal::NotYetValid];
    why.contains(EXPIRED_FOR_PEER) || refusals.iter().any(|one| why.contains(&one.to_string()))
}

/// Checks the certificates of other nodes, and presents this node's own.
#[derive(Debug)]
struct PeerVerifier {
    credentials: Arc<Credentials>,
    /// The node that is being called; `None` on the server, and if any member will do.
    expected: Option<NodeId>,
}

impl PeerVerifier {
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        usage: KeyUsage,
    ) -> Result<(), rustls::Error> {
        let now_s = self.credentials.clock().now_s();
        let trust = self.credentials.trust();
        let certified = check(&trust, certificate, usage, now_s).map_err(|refusal| {
            if let Refusal::Incarnation { found, .. } = refusal {
                self.credentials.note_incarnation(found);
            }
            tls_error(refusal)
        })?;
        let found = certified.identity.node;
        match self.expected.filter(|expected| *expected != found) {
            Some(expected) => Err(tls_error(Refusal::AnotherNode { expected, found })),
            None => Ok(()),
        }
    }
}

/// Verifies the signature of the handshake; shared by all verifiers.
macro_rules! signatures {
    ($provider:expr) => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(rustls::Error::General("only TLS 1.3 is supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            let provider: fn(&Self) -> &CryptoProvider = $provider;
            let algorithms = &provider(self).signature_verification_algorithms;
            rustls::crypto::verify_tls13_signature(message, certificate, signed, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ECDSA_NISTP256_SHA256]
        }
    };
}

impl ClientCertVerifier for PeerVerifier {
    /// Joining machines have no certificate yet; they can only call `Join`.
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check(certificate, KeyUsage::client_auth())?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!(|verifier| verifier.credentials.provider());
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(certificate, KeyUsage::server_auth())?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!(|verifier| verifier.credentials.provider());
}

impl ResolvesServerCert for PeerVerifier {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.credentials.presented())
    }
}

impl ResolvesClientCert for PeerVerifier {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.credentials.presented())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Accepts a node whose certificate was issued by the pinned authority.
#[derive(Debug)]
pub(crate) struct PinnedVerifier {
    pin: Pin,
    accept: Accept,
    now_s: u64,
    provider: Arc<CryptoProvider>,
    found: std::sync::Mutex<Option<(CertificateDer<'static>, CertificateInfo)>>,
}

impl PinnedVerifier {
    /// The authority's certificate and the server's; `None` before the handshake.
    pub(crate) fn found(&self) -> Option<(CertificateDer<'static>, CertificateInfo)> {
        self.found.lock().expect("no holder of the lock panics").clone()
    }

    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        authority: Option<&CertificateDer<'_>>,
    ) -> Result<(), Refusal> {
        let authority = authority.filter(|authority| fingerprint(authority) == self.pin.authority);
        let authority = authority.ok_or(Refusal::UnknownAuthority)?;
        is_signed(authority, certificate, KeyUsage::server_auth(), self.now_s)?;
        let certified = CertificateInfo::read(certificate).ok_or(Refusal::Unreadable)?;
        let incarnation = certified.identity.incarnation;
        let authority = authority.clone().into_owned();
        let trust = Trust::new(self.pin.cluster, incarnation, authority.clone());
        trust.check(&certified, self.now_s)?;
        // A worker has a certificate of the same authority, but cannot admit nodes.
        if self.accept == Accept::ControlNode && !certified.identity.roles.control {
            return Err(Refusal::NotControl);
        }
        *self.found.lock().expect("no holder of the lock panics") = Some((authority, certified));
        Ok(())
    }
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(certificate, others.first()).map_err(tls_error)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!(|pinned| &pinned.provider);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_offers_only_the_quick_key_exchange() {
        let offered = for_client(&tls_client::provider());
        let groups = Vec::from_iter(offered.kx_groups.iter().map(|group| group.name()));
        assert_eq!(groups, [rustls::NamedGroup::X25519]);
    }
}
