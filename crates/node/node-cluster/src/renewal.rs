//! Keeps a node's certificates valid across long absences and wrong clocks.
//!
//! A node must never give up because of its own clock alone: that may be corrected while the node runs.

use std::sync::Arc;
use std::time::Duration;

use node_base::error::StartError;
use peer::clock::check_time;
use peer::renew::{Certifier, LocalCertifier, RemoteCertifier, RenewalOutcome, Renewer};

use crate::config::ClusterConfig;
use crate::identity::NodeIdentity;

/// How often a clock that is certainly wrong is read again.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a start waits for a new certificate. After that, the node asks for it while it runs.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns once the clock is not certainly wrong, so that certificates can be issued.
pub async fn wait_for_clock() {
    if let Err(error) = check_time(system::now_s()) {
        tracing::warn!("the node waits until it can make its certificates: {error}");
    }
    while check_time(system::now_s()).is_err() {
        tokio::time::sleep(CLOCK_INTERVAL).await;
    }
}

/// Replaces the certificates that are out of date. It fails only if the cluster refuses that.
pub async fn at_start(this_node: &NodeIdentity, config: &ClusterConfig) -> Result<(), StartError> {
    let now_s = this_node.credentials.clock().now_s();
    if let Some(authority) = &this_node.authority
        && let Err(error) = this_node.files.keep_authority_in_date(authority, now_s)
    {
        tracing::warn!(%error, "the certificate of the cluster's authority cannot be renewed");
    }
    if !this_node.credentials.is_out_of_date() {
        return Ok(());
    }

    match tokio::time::timeout(START_TIMEOUT, renewer(this_node, config).check()).await {
        Ok(RenewalOutcome::Refused(why)) => Err(peer::Error::NotRenewed { why }.into()),
        // The renewer of the running node tries again, and logs why it fails.
        _ => Ok(()),
    }
}

/// What renews the node's certificate: the node itself if it has the authority, and otherwise a control node.
pub fn renewer(this_node: &NodeIdentity, config: &ClusterConfig) -> Renewer {
    let credentials = this_node.credentials.clone();
    let certify: Arc<dyn Certifier> = match this_node.authority.clone() {
        Some(authority) => {
            Arc::new(LocalCertifier { authority, credentials, life: config.certificate_life })
        }
        None => Arc::new(RemoteCertifier {
            dialer: this_node.dialer.clone(),
            credentials,
            seeds: this_node.contacts.seeds().to_vec(),
            token: config.join.as_ref().map(|join| join.token.clone()),
        }),
    };
    Renewer { credentials: this_node.credentials.clone(), files: this_node.files.clone(), certify }
}
