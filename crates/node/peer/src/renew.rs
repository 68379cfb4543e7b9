//! Automatic renewal of a node's certificate: after two thirds of its lifetime, and whenever it is out of date.
//!
//! Each renewal uses a new key. The new certificate is stored on disk before it is presented, so that a crash
//! does not lose it.

use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use proto::peer::{RenewRequest, renew_reply};
use rustls::pki_types::CertificateDer;
use tokio::time::Instant;

use crate::ca::Authority;
use crate::clock::check_time;
use crate::credentials::Credentials;
use crate::dial::{Dialer, Lane, answer_within, with_deadline};
use crate::files::{IdentityFiles, OwnCertificate};
use crate::service::{Refused, ResponseFuture};
use crate::{JoinToken, NodeKey, readmit, verify};

/// The timeout of a renewal.
const RENEW_TIMEOUT: Duration = Duration::from_secs(20);
/// The longest interval between checks. It is short because the clock may be set at any time.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// The limits of the interval between attempts while the certificate is valid.
const RETRY_INTERVAL_MIN: Duration = Duration::from_millis(200);
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(600);

/// A certificate, or why there is none.
type Issued = Result<CertificateDer<'static>, Refused>;

/// Issues certificates for new keys of this node.
pub trait Certifier: Send + Sync + 'static {
    /// Returns a certificate for the key. `files` are those of this node.
    fn certify<'a>(
        &'a self,
        key: &'a NodeKey,
        files: &'a IdentityFiles,
    ) -> ResponseFuture<'a, Issued>;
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
    /// The certificate is out of date, and the cluster issues no other until the operator acts.
    Refused(String),
}

impl Renewer {
    /// Checks repeatedly and renews the certificate when necessary. Can be dropped at any time.
    pub async fn run(self) {
        let mut next_try = Instant::now();
        let mut has_logged_refusal = false;
        loop {
            let is_due = Instant::now() >= next_try;
            // A node with a certificate that is out of date is cut off, so it does not wait.
            if is_due || self.credentials.is_out_of_date() {
                let outcome = self.check().await;
                let until_s = self.credentials.certified().until_s;
                match &outcome {
                    RenewalOutcome::Renewed => {
                        has_logged_refusal = false;
                        tracing::info!(until_s, "the node's certificate was renewed");
                    }
                    // It says what the operator has to do, so it does not wait behind another failure.
                    RenewalOutcome::Refused(why) if is_due || !has_logged_refusal => {
                        has_logged_refusal = true;
                        tracing::warn!(why, until_s, "the node's certificate cannot be renewed");
                    }
                    RenewalOutcome::Failed(why) if is_due => {
                        tracing::warn!(why, until_s, "the node's certificate cannot be renewed");
                    }
                    _ => {}
                }
                if is_due && outcome != RenewalOutcome::Fresh {
                    next_try = Instant::now() + self.retry_interval();
                }
            }
            tokio::time::sleep(self.retry_interval().min(CHECK_INTERVAL_MAX)).await;
        }
    }

    /// Renews the certificate if that is due.
    pub async fn check(&self) -> RenewalOutcome {
        let now_s = self.credentials.clock().now_s();
        let certified = self.credentials.certified();
        // After a restore or a recovery, certificates of the previous incarnation are no longer valid.
        let counts = certified.identity.incarnation == self.credentials.trust().incarnation;
        let is_fresh = (certified.from_s..certified.renew_at_s()).contains(&now_s);
        if counts && is_fresh && !self.credentials.is_renewal_wanted() {
            return RenewalOutcome::Fresh;
        }
        match self.renew().await {
            Ok(()) => RenewalOutcome::Renewed,
            Err(Refused::Forbidden(why)) => RenewalOutcome::Refused(why),
            Err(failed) => RenewalOutcome::Failed(failed.to_string()),
        }
    }

    /// There are at least twenty attempts between the time when renewal is due and the end of the certificate.
    fn retry_interval(&self) -> Duration {
        let certified = self.credentials.certified();
        let life = Duration::from_secs(certified.until_s.saturating_sub(certified.from_s));
        (life / 60).clamp(RETRY_INTERVAL_MIN, RETRY_INTERVAL_MAX)
    }

    async fn renew(&self) -> Result<(), Refused> {
        let clock = self.credentials.clock();
        check_time(clock.now_s()).map_err(failed)?;
        let key = self.files.next_key().map_err(failed)?;
        let certificate = self.certify.certify(&key, &self.files).await?;

        let trust = self.credentials.trust();
        let usage = webpki::KeyUsage::client_auth();
        let certified = verify::check(&trust, &certificate, usage, clock.now_s());
        if certified.map_err(failed)?.identity.node != self.credentials.node() {
            return Err(failed("the new certificate belongs to another node"));
        }

        let own = OwnCertificate::new(certificate, key).map_err(failed)?;
        self.files.save_own(&own).map_err(failed)?;
        self.credentials.renew(&own).map_err(failed)?;
        self.files.remove_next_key().map_err(failed)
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
    fn certify<'a>(
        &'a self,
        key: &'a NodeKey,
        files: &'a IdentityFiles,
    ) -> ResponseFuture<'a, Issued> {
        Box::pin(async move {
            let now_s = self.credentials.clock().now_s();
            files.keep_authority_in_date(&self.authority, now_s).map_err(failed)?;
            let mut identity = self.credentials.certified().identity;
            identity.incarnation = self.credentials.trust().incarnation;
            self.authority.certify(&identity, &key.public(), self.life, now_s).map_err(failed)
        })
    }
}

/// Used by workers: asks the control nodes, one after the other.
pub struct RemoteCertifier {
    /// Calls the control nodes.
    pub dialer: Arc<Dialer>,
    /// The node's current identity.
    pub credentials: Arc<Credentials>,
    /// Addresses of members, at which a node whose certificate is out of date asks first.
    pub seeds: Vec<String>,
    /// The join token that such a node shows.
    pub token: Option<JoinToken>,
}

impl Certifier for RemoteCertifier {
    fn certify<'a>(
        &'a self,
        key: &'a NodeKey,
        files: &'a IdentityFiles,
    ) -> ResponseFuture<'a, Issued> {
        Box::pin(async move {
            if self.credentials.is_out_of_date() {
                self.ask_for_readmission(key, files).await
            } else {
                self.ask_for_renewal(key).await
            }
        })
    }
}

impl RemoteCertifier {
    async fn ask_for_renewal(&self, key: &NodeKey) -> Issued {
        let identity = self.credentials.certified().identity;
        let proof = key.prove(identity.cluster, identity.node).map_err(failed)?;
        let request = RenewRequest { public_key: key.public().as_bytes().to_vec(), proof };
        let mut answer = Err(failed("no control node is known"));
        for node in self.dialer.nodes() {
            answer = self.send_renewal(node, request.clone()).await;
            if answer.is_ok() {
                break;
            }
        }
        answer
    }

    async fn send_renewal(&self, node: NodeId, request: RenewRequest) -> Issued {
        let mut client = self.dialer.client(node, Lane::Bulk).map_err(failed)?;
        let call = client.renew(with_deadline(request, RENEW_TIMEOUT));
        let reply = answer_within(RENEW_TIMEOUT, node, call).await;
        match reply.map_err(failed)?.outcome {
            Some(renew_reply::Outcome::Certificate(der)) => Ok(CertificateDer::from(der)),
            Some(renew_reply::Outcome::Refused(why)) => Err(failed(why)),
            None => Err(failed("its answer cannot be read")),
        }
    }

    async fn ask_for_readmission(&self, key: &NodeKey, files: &IdentityFiles) -> Issued {
        let old = files.own().map_err(failed)?;
        let old = old.ok_or_else(|| failed("the node's certificate is missing on disk"))?;
        let request = readmit::request(&old, key, self.token.as_ref()).map_err(failed)?;
        let mut answer = Err(failed("no control node is known"));
        for address in [self.seeds.clone(), self.dialer.addresses()].concat() {
            answer = readmit::send(&address, &request, &self.credentials).await;
            if !matches!(answer, Err(Refused::Unavailable(_))) {
                break;
            }
        }
        answer
    }
}

/// A failure after which the next attempt may succeed.
fn failed(why: impl std::fmt::Display) -> Refused {
    Refused::Unavailable(why.to_string())
}
