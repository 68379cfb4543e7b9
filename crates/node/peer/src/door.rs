//! Connections of a machine that has no valid certificate. It verifies the server by the hash of its authority.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::NodeId;
use proto::peer::ControlNodesRequest;
use proto::peer::door_client::DoorClient;
use tonic::transport::Channel;

use crate::clock::Clock;
use crate::connect::{Connector, Tls, endpoint};
use crate::credentials::Credentials;
use crate::dial::{CallError, answer_within, with_deadline};
use crate::verify::{self, Accept, Pin, PinnedVerifier};

/// The timeout of the question where the control nodes are.
const ASK_TIMEOUT: Duration = Duration::from_secs(10);
/// How many of the addresses that a worker names are tried.
const CONTROL_NODES_MAX: usize = 16;

/// The addresses of control nodes: `address` if one is there, and otherwise those that the worker there names.
pub async fn control_nodes_at(
    address: &str,
    credentials: &Credentials,
) -> Result<Vec<String>, String> {
    control_nodes(address, Pin::from(&credentials.trust()), credentials.clock()).await
}

/// The same for any cluster.
pub(crate) async fn control_nodes(
    address: &str,
    pin: Pin,
    clock: &Clock,
) -> Result<Vec<String>, String> {
    let (mut door, pinned) = open(address, pin, Accept::AnyMember, clock)?;
    let call = door.control_nodes(with_deadline(ControlNodesRequest {}, ASK_TIMEOUT));
    let reply = answer_within(ASK_TIMEOUT, NodeId::default(), call).await;
    match (pinned.found(), reply) {
        (Some((_, server)), _) if server.identity.roles.control => Ok(vec![address.to_owned()]),
        (_, Ok(reply)) => Ok(reply.addresses.into_iter().take(CONTROL_NODES_MAX).collect()),
        (_, Err(error)) => Err(reason(error)),
    }
}

/// A client that connects at its first call.
pub(crate) fn open(
    address: &str,
    pin: Pin,
    accept: Accept,
    clock: &Clock,
) -> Result<(DoorClient<Channel>, Arc<PinnedVerifier>), String> {
    let joiner = verify::joiner(pin, accept, clock.now_s());
    let (config, pinned) = joiner.map_err(|error| verify::explain(&error))?;
    let connector = Connector {
        transport: Tls { config, credentials: None },
        timeout: crate::connect::CONNECT_TIMEOUT,
        address: Arc::new(Mutex::new(address.to_owned())),
        backoff: Arc::default(),
    };
    Ok((DoorClient::new(endpoint().connect_with_connector_lazy(connector)), pinned))
}

/// Why a call has failed, without the id of the called node, which is not known here.
pub(crate) fn reason(error: CallError) -> String {
    match error {
        CallError::Refused { why, .. }
        | CallError::NotConnected { why, .. }
        | CallError::Unreachable { why, .. } => why,
        CallError::NoAddress(_) => error.to_string(),
    }
}
