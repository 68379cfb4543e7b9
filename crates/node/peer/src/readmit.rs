//! Asks for a new certificate, from the side of a worker whose own is out of date.

use std::time::Duration;

use model::NodeId;
use proto::peer::{ReadmitRequest, readmit_reply};
use rustls::pki_types::CertificateDer;

use crate::credentials::Credentials;
use crate::dial::{answer_within, with_deadline};
use crate::files::OwnCertificate;
use crate::service::Refused;
use crate::verify::{Accept, Pin};
use crate::{Error, JoinToken, NodeKey, door};

/// The timeout for one control node.
const READMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// The request to certify `key` in place of the key of `old`.
pub(crate) fn request(
    old: &OwnCertificate,
    key: &NodeKey,
    token: Option<&JoinToken>,
) -> Result<ReadmitRequest, Error> {
    let identity = old.certified.identity;
    Ok(ReadmitRequest {
        certificate: old.certificate.to_vec(),
        public_key: key.public().as_bytes().to_vec(),
        proof: key.prove(identity.cluster, identity.node)?,
        endorsement: old.key.endorse(&key.public())?,
        token_id: token.map(|token| token.id.0.to_vec()).unwrap_or_default(),
        secret: token.map(|token| token.secret.as_bytes().to_vec()).unwrap_or_default(),
    })
}

/// Sends the request through the member at `address`. A worker only names the control nodes.
pub(crate) async fn send(
    address: &str,
    request: &ReadmitRequest,
    credentials: &Credentials,
) -> Result<CertificateDer<'static>, Refused> {
    let control_nodes = door::control_nodes_at(address, credentials).await;
    let mut answer = Err(Refused::Unavailable(format!("`{address}` knows no control node")));
    for control_node in control_nodes.map_err(Refused::Unavailable)? {
        answer = send_to_control_node(&control_node, request, credentials).await;
        if !matches!(answer, Err(Refused::Unavailable(_))) {
            break;
        }
    }
    answer
}

async fn send_to_control_node(
    address: &str,
    request: &ReadmitRequest,
    credentials: &Credentials,
) -> Result<CertificateDer<'static>, Refused> {
    let pin = Pin::from(&credentials.trust());
    let opened = door::open(address, pin, Accept::ControlNode, credentials.clock());
    let (mut client, _) = opened.map_err(Refused::Unavailable)?;

    let call = client.readmit(with_deadline(request.clone(), READMIT_TIMEOUT));
    let reply = answer_within(READMIT_TIMEOUT, NodeId::default(), call).await;
    let reply = reply.map_err(|error| {
        Refused::Unavailable(format!("`{address}` does not answer: {}", door::reason(error)))
    })?;
    match reply.outcome {
        Some(readmit_reply::Outcome::Certificate(der)) => Ok(CertificateDer::from(der)),
        Some(readmit_reply::Outcome::Refused(why)) => Err(Refused::Forbidden(why)),
        Some(readmit_reply::Outcome::Unavailable(why)) => Err(Refused::Unavailable(why)),
        None => Err(Refused::Unavailable("its answer cannot be read".to_owned())),
    }
}
