//! Asks for a new certificate, from the side of a worker whose own is out of date, or of an earlier incarnation.

use std::time::Duration;

use model::NodeId;
use proto::peer::door_client::DoorClient;
use proto::peer::{ControlNodesRequest, ReadmitRequest, readmit_reply};
use rustls::pki_types::CertificateDer;
use tonic::transport::Channel;

use crate::credentials::Credentials;
use crate::dial::{answer_within, with_deadline};
use crate::files::{IdentityFiles, OwnCertificate};
use crate::service::Refused;
use crate::verify::{self, Accept, Pin};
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
    let (client, _) = opened.map_err(Refused::Unavailable)?;
    call(client, address, request).await
}

/// A worker's certificate for a later incarnation, which is not stored yet.
pub struct Readmitted {
    /// The control node that has issued it.
    pub control_node: NodeId,
    own: OwnCertificate,
}

impl Readmitted {
    /// Asks the control node at `address`, if it has this node's authority and a later incarnation.
    pub async fn ask(
        address: &str,
        credentials: &Credentials,
        files: &IdentityFiles,
    ) -> Result<Readmitted, Refused> {
        let mut trust = credentials.trust();
        let opened =
            door::open(address, Pin::from(&trust), Accept::ControlNode, credentials.clock());
        let (mut client, pinned) = opened.map_err(Refused::Unavailable)?;
        // This call only connects. A node that was left in the old incarnation must not record the next key.
        let hello = client.control_nodes(with_deadline(ControlNodesRequest {}, READMIT_TIMEOUT));
        let greeted = answer_within(READMIT_TIMEOUT, NodeId::default(), hello).await;
        greeted.map_err(|error| Refused::Unavailable(door::reason(error)))?;
        let server = pinned.found().map(|(_, server)| server.identity);
        let server = server.filter(|server| server.incarnation > trust.incarnation);
        let server = server.ok_or_else(|| unavailable("it is not in a later incarnation"))?;

        let old = files.own().map_err(unavailable)?;
        let old = old.ok_or_else(|| unavailable("the node's certificate is missing on disk"))?;
        let key = files.next_key().map_err(unavailable)?;
        let request = request(&old, &key, None).map_err(unavailable)?;
        let certificate = call(client, address, &request).await?;

        trust.incarnation = server.incarnation;
        let usage = webpki::KeyUsage::client_auth();
        let certified = verify::check(&trust, &certificate, usage, credentials.clock().now_s());
        if certified.map_err(unavailable)?.identity.node != credentials.node() {
            return Err(unavailable("the new certificate belongs to another node"));
        }
        let own = OwnCertificate::new(certificate, key).map_err(unavailable)?;
        Ok(Readmitted { control_node: server.node, own })
    }

    /// Stores the certificate for the next start. The running node must not present it, because it still has its tasks.
    pub fn save(&self, files: &IdentityFiles) -> Result<(), Error> {
        files.save_own(&self.own)?;
        files.remove_next_key()
    }
}

fn unavailable(why: impl std::fmt::Display) -> Refused {
    Refused::Unavailable(why.to_string())
}

async fn call(
    mut client: DoorClient<Channel>,
    address: &str,
    request: &ReadmitRequest,
) -> Result<CertificateDer<'static>, Refused> {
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
