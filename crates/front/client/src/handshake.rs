//! Refuses a node from before the previous release, which would ignore what it does not know.
//!
//! This is the only place where a client looks at the version of a node. No command may have a gate
//! or a fallback of its own.

use std::time::Duration;

use model::{level, versions};
use proto::api::GetServerRequest;

use crate::Client;
use crate::failure::Failure;

/// How long the answer may take. A node gives it without asking the leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Fails if the node says that it is too old. If it does not answer, the next call says so, or waits for it.
pub(crate) async fn refuse_old_node(client: &mut Client) -> Result<(), Failure> {
    let call = client.rpc.get_server(GetServerRequest {});
    let Ok(Ok(server)) = tokio::time::timeout(ANSWER_TIMEOUT, call).await else { return Ok(()) };
    let server = server.into_inner();
    if server.level >= level::PREVIOUS {
        return Ok(());
    }

    let node = format!("the node at {}", client.addr);
    Err(Failure::new(versions::too_old(&node, &server.version, "this client"))
        .hint("upgrade the node, or use a client of its version; `windlass down` works with any"))
}
