//! Automatic renewal of a node's certificate, after two thirds of its lifetime.
//!
//! Each renewal uses a new key. The new certificate is stored on disk before it is presented, so that a crash
//! does not lose it.

use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use proto::peer::{RenewRequest, renew_reply};
use rustls::pki_types::CertificateDer;

use crate::ca::Authority;
use crate::credentials::Credentials;
use crate::dial::{Dialer, Lane, answer_within, with_deadline};
use crate::files::{IdentityFiles, OwnCertificate};
use crate::service::ResponseFuture;
use crate::{Error, NodeKey, PublicKey, verify};

/// The timeout of a renewal.
const RENEW_TIMEOUT: Duration = Duration::from_secs(20);
/// The limits of the interval between checks.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(200);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(600);

/// Issues certificates for new keys of this node.
pub trait Certifier: Send + Sync + 'static {
    /// Returns a certificate for the key, or the reason why there is none.
    fn certify(&self, key: &NodeKey)
    -> ResponseFuture<'_, Result<CertificateDer<'static>, String>>;
}

/// Renews this node's certificate for as long as it runs.
pub struct Renewer {
    /// Where the renewed certificate is presented.
    pub credentials: Arc<Credentials>,
    /// Where it is stored.
    pub files: IdentityFiles,
    /// Issues the certificates.
    pub certify: Arc<dyn Certifier>,
}

/// The result of a check.
#[derive(Debug, PartialEq, Eq)]
pub enum RenewalOutcome {
    /// No renewal is due yet.
    Fresh,
    /// The certificate was renewed.
    Renewed,
    /// The renewal failed; it will be tried again.
    Failed(String),
}

impl Renewer {
    /// Checks repeatedly and renews the certificate when necessary. Can be dropped at any time.
    pub async fn run(self) {
        loop {
            match self.check().await {
                RenewalOutcome::Fresh => {}
                RenewalOutcome::Renewed => {
                    let until_s = self.credentials.certified().until_s;
                    tracing::info!(until_s, "the node's certificate was renewed");
                }
                RenewalOutcome::Failed(why) => {
                    let until_s = self.credentials.certified().until_s;
                    tracing::warn!(why, until_s, "the node's certificate cannot be renewed");
                }
            }
            let certified = self.credentials.certified();
            // There are about twenty attempts between the time when renewal is due and the end of the
            // certificate.
            let life = Duration::from_secs(certified.until_s.saturating_sub(certified.from_s));
            tokio::time::sleep((life / 60).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX)).await;
        }
    }

    /// Renews the certificate if that is due.
    pub async fn check(&self) -> RenewalOutcome {
        let now_s = self.credentials.clock().now_s();
        let certified = self.credentials.certified();
        // After a restore or a recovery, certificates of the previous incarnation are no longer valid.
        let counts = certified.identity.incarnation == self.credentials.trust().incarnation;
        if counts && now_s < certified.renew_at_s() {
            return RenewalOutcome::Fresh;
        }
        match self.renew(now_s).await {
            Ok(()) => RenewalOutcome::Renewed,
            Err(why) => RenewalOutcome::Failed(why),
        }
    }

    async fn renew(&self, now_s: u64) -> Result<(), String> {
        let text = |error: Error| error.to_string();
        let key = NodeKey::generate().map_err(text)?;
        let certificate = self.certify.certify(&key).await?;
        let trust = self.credentials.trust();
        let usage = webpki::KeyUsage::client_auth();
        let certified = verify::check(&trust, &certificate, usage, now_s);
        let certified = certified.map_err(|refusal| refusal.to_string())?;
        if certified.identity.node != self.credentials.node() {
            return Err("the new certificate belongs to another node".to_owned());
        }
        let own = OwnCertificate::new(certificate, key).map_err(text)?;
        self.files.save_own(&own).map_err(text)?;
        self.credentials.renew(&own).map_err(text)
    }
}

/// Used by control nodes, which have the authority and issue their own certificates.
pub struct LocalCertifier {
    /// The authority.
    pub authority: Arc<Authority>,
    /// The node's current identity.
    pub credentials: Arc<Credentials>,
    /// The lifetime of new certificates.
    pub life: Duration,
}

impl Certifier for LocalCertifier {
    fn certify(
        &self,
        key: &NodeKey,
    ) -> ResponseFuture<'_, Result<CertificateDer<'static>, String>> {
        let mut identity = self.credentials.certified().identity;
        identity.incarnation = self.credentials.trust().incarnation;
        let now_s = self.credentials.clock().now_s();
        let certificate = self.authority.certify(&identity, &key.public(), self.life, now_s);
        Box::pin(std::future::ready(certificate.map_err(|error| error.to_string())))
    }
}

/// Used by workers: asks the control nodes, one after the other.
pub struct RemoteCertifier {
    /// Calls the control nodes.
    pub dialer: Arc<Dialer>,
    /// The node's current identity.
    pub credentials: Arc<Credentials>,
}

impl Certifier for RemoteCertifier {
    fn certify(
        &self,
        key: &NodeKey,
    ) -> ResponseFuture<'_, Result<CertificateDer<'static>, String>> {
        let identity = self.credentials.certified().identity;
        let proof = key.prove(identity.cluster, identity.node);
        let key = key.public();
        Box::pin(async move {
            let proof = proof.map_err(|error| error.to_string())?;
            let mut last = "no control node is known".to_owned();
            for node in self.dialer.nodes() {
                match self.request_certificate(node, &key, &proof).await {
                    Ok(certificate) => return Ok(certificate),
                    Err(why) => last = why,
                }
            }
            Err(last)
        })
    }
}

impl RemoteCertifier {
    async fn request_certificate(
        &self,
        node: NodeId,
        key: &PublicKey,
        proof: &[u8],
    ) -> Result<CertificateDer<'static>, String> {
        let client = self.dialer.client(node, Lane::Bulk);
        let mut client = client.map_err(|error| error.to_string())?;
        let request = RenewRequest { public_key: key.as_bytes().to_vec(), proof: proof.to_vec() };
        let call = client.renew(with_deadline(request, RENEW_TIMEOUT));
        let reply = answer_within(RENEW_TIMEOUT, node, call).await;
        match reply.map_err(|error| error.to_string())?.outcome {
            Some(renew_reply::Outcome::Certificate(der)) => Ok(CertificateDer::from(der)),
            Some(renew_reply::Outcome::Refused(why)) => Err(why),
            None => Err("its answer cannot be read".to_owned()),
        }
    }
}
