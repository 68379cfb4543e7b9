//! Joining a cluster with a token, from the side of the new machine.

use std::time::Duration;

use model::NodeId;
use proto::peer::{JoinRequest, join_reply};
use rustls::pki_types::CertificateDer;

use crate::clock::Clock;
use crate::dial::{answer_within, with_deadline};
use crate::files::{IdentityFiles, OwnCertificate};
use crate::token::Fault;
use crate::trust::{Refusal, Trust};
use crate::verify::Accept;
use crate::{Authority, Error, JoinToken, NodeKey, Roles, door, seal, verify};

/// The timeout for one attempt.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// What a machine says about itself when it joins.
#[derive(Clone, Debug)]
pub struct JoinInfo {
    /// Its id, which it has generated itself and keeps in its data directory.
    pub node: NodeId,
    /// Its name, for display.
    pub name: String,
    /// The requested roles.
    pub roles: Roles,
    /// The address of its own listener; empty for a worker behind NAT.
    pub address: String,
    /// The prefix in etcd under which it expects the journal; `None` for the built-in journal.
    pub etcd_prefix: Option<String>,
    /// Where it runs [`crate::call_back::answer`] while it joins; empty if it does not.
    pub call_back_address: String,
}

/// The result of a successful join.
#[derive(Debug)]
pub struct Joined {
    /// Which certificates to trust.
    pub trust: Trust,
    /// The node's certificate and key.
    pub own: OwnCertificate,
    /// For control nodes: the authority, to issue certificates with.
    pub authority: Option<Authority>,
    /// The control nodes and their addresses.
    pub members: Vec<(NodeId, String)>,
    /// Why the cluster could not call this worker back; empty if it could, or was not asked to.
    pub call_back_failure: String,
}

/// Why a join failed.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The token cannot be used for this. No request was sent.
    #[error(transparent)]
    Token(#[from] Fault),
    /// No node of the token's cluster could be reached, or the connection was lost. Try again.
    #[error("cannot join at `{address}`: {why}")]
    Unreachable {
        /// The address that was called.
        address: String,
        /// The reason, for the operator.
        why: String,
    },
    /// The cluster refused to admit the node.
    #[error("`{address}` does not allow this node to join: {why}")]
    Refused {
        /// The address that was called.
        address: String,
        /// The reason given by the cluster.
        why: String,
    },
    /// The answer could not be used or stored.
    #[error("cannot use the response of the cluster")]
    OwnCertificate(#[from] Error),
}

/// Has this machine admitted through the member at `address`. A worker only names the control nodes, and is
/// not sent the token.
///
/// If the answer is lost, try again with the same key while the token is valid. With another key the cluster
/// would refuse the node.
pub async fn join(
    address: &str,
    token: &JoinToken,
    joining: &JoinInfo,
    key: NodeKey,
    clock: &Clock,
) -> Result<Joined, JoinError> {
    token.check(None, joining.roles, clock.now_s())?;
    let unreachable = |why| JoinError::Unreachable { address: address.to_owned(), why };
    let control_nodes = door::control_nodes(address, token.into(), clock).await;
    let mut answer = Err(unreachable(Refusal::NotControl.to_string()));
    for control_node in control_nodes.map_err(unreachable)? {
        let key = NodeKey::from_der(&key.to_der())?;
        let next = join_at(&control_node, token, joining, key, clock).await;
        match next {
            Ok(joined) => return Ok(joined),
            // A refusal says more than that another node is down.
            Err(JoinError::Unreachable { .. })
                if matches!(answer, Err(JoinError::Refused { .. })) => {}
            Err(error) => answer = Err(error),
        }
    }
    answer
}

/// Asks the control node at `address` to admit this machine.
async fn join_at(
    address: &str,
    token: &JoinToken,
    joining: &JoinInfo,
    key: NodeKey,
    clock: &Clock,
) -> Result<Joined, JoinError> {
    let unreachable = |why| JoinError::Unreachable { address: address.to_owned(), why };
    let opened = door::open(address, token.into(), Accept::ControlNode, clock);
    let (mut client, pinned) = opened.map_err(unreachable)?;

    let request = JoinRequest {
        token_id: token.id.0.to_vec(),
        secret: token.secret.as_bytes().to_vec(),
        node_id: joining.node.to_bytes(),
        name: joining.name.clone(),
        control: joining.roles.control,
        worker: joining.roles.worker,
        public_key: key.public().as_bytes().to_vec(),
        proof: key.prove(token.cluster, joining.node)?,
        address: joining.address.clone(),
        etcd_prefix: joining.etcd_prefix.clone(),
        call_back_address: joining.call_back_address.clone(),
    };

    let call = client.join(with_deadline(request, JOIN_TIMEOUT));
    let reply = answer_within(JOIN_TIMEOUT, joining.node, call).await;
    let reply = reply.map_err(|error| unreachable(door::reason(error)))?;
    let joined = match reply.outcome {
        Some(join_reply::Outcome::Joined(joined)) => joined,
        Some(join_reply::Outcome::Refused(why)) => {
            return Err(JoinError::Refused { address: address.to_owned(), why });
        }
        None => return Err(unreachable("its answer cannot be read".to_owned())),
    };

    let (authority, _) = pinned.found().ok_or_else(|| unreachable("nobody answered".to_owned()))?;
    check_answer(token, joining, key, authority, joined, clock.now_s())
}

/// Checks that the answer matches the request.
fn check_answer(
    token: &JoinToken,
    joining: &JoinInfo,
    key: NodeKey,
    authority: CertificateDer<'static>,
    joined: proto::peer::Joined,
    now_s: u64,
) -> Result<Joined, JoinError> {
    let unfit = |why| JoinError::OwnCertificate(Error::Unfit { why });
    let incarnation = u16::try_from(joined.incarnation);
    let incarnation = incarnation.map_err(|_| unfit("the incarnation is out of range"))?;
    let trust = Trust::new(token.cluster, incarnation, authority.clone());

    let certificate = CertificateDer::from(joined.certificate);
    let usage = webpki::KeyUsage::client_auth();
    let certified = verify::check(&trust, &certificate, usage, now_s);
    let certified =
        certified.map_err(|_| unfit("the certificate is not valid in its own cluster"))?;
    if certified.identity.node != joining.node || certified.identity.roles != joining.roles {
        return Err(unfit("the certificate was issued for another node, or for other roles"));
    }

    let authority = if joining.roles.control {
        let key = key.public();
        Some(seal::open(&joined.sealed_key, &token.secret, &key, token.cluster, authority)?)
    } else {
        None
    };

    let members = joined.members.into_iter();
    let members = members
        .filter_map(|member| Some((NodeId::from_bytes(&member.node_id)?, member.address)))
        .collect();
    let own = OwnCertificate::new(certificate, key)?;
    Ok(Joined { trust, own, authority, members, call_back_failure: joined.call_back_failure })
}

impl Joined {
    /// Stores the result in the data directory.
    pub fn save(&self, files: &IdentityFiles) -> Result<(), Error> {
        match &self.authority {
            Some(authority) => files.save_authority(authority)?,
            None => files.save_certificate(&self.trust.authority)?,
        }
        files.save_own(&self.own)
    }
}
