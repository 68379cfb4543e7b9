//! Reading output through another control node, and storing the last part of it (its tail) there.

use std::time::Duration;

use model::NodeId;
use proto::peer::{KeepTailsRequest, ReadOutputRequest};
use proto::session::{Output, OutputRequest, Tails};
use tonic::Streaming;

use crate::dial::{CallError, Dialer, Lane, answer_within, with_deadline};
use crate::limits::HOPS_MAX;

/// How long a control node may take to start its answer.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

impl Dialer {
    /// Reads the output stored on node `of` through the control node `node`. `hops` says how often the
    /// request was forwarded before: 0 for a reader on this node.
    ///
    /// Data is sent only as fast as it is read. Reading ends when the stream is dropped or the connection is
    /// lost.
    pub async fn read_output(
        &self,
        node: NodeId,
        hops: u32,
        of: NodeId,
        wanted: OutputRequest,
    ) -> Result<Streaming<Output>, CallError> {
        if hops >= HOPS_MAX {
            let why = "the request was already forwarded by another node".to_owned();
            return Err(CallError::Refused { node, why });
        }
        let mut client = self.client(node, Lane::Bulk)?;
        let wanted = Some(wanted);
        let request = ReadOutputRequest { hops: hops + 1, node_id: of.to_bytes(), wanted };
        // Without a deadline for the whole stream, which may last as long as a task runs.
        answer_within(FIRST_ANSWER_TIMEOUT, node, client.read_output(request)).await
    }

    /// Stores output tails of node `of` on a control node.
    pub async fn keep_tails(
        &self,
        node: NodeId,
        of: NodeId,
        tails: Tails,
        deadline: Duration,
    ) -> Result<(), CallError> {
        let mut client = self.client(node, Lane::Bulk)?;
        let request = KeepTailsRequest { node_id: of.to_bytes(), tails: Some(tails) };
        let call = client.keep_tails(with_deadline(request, deadline));
        answer_within(deadline, node, call).await?;
        Ok(())
    }
}
