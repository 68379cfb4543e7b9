//! Copying lists of items, history and the files of jobs to and from control nodes, each of which keeps
//! them on its own disk.

use std::time::Duration;

use model::{Items, NodeId};
use proto::peer::{CopyRequest, FilesReply, FilesRequest, KeepListRequest, Piece, copy_request};
use tonic::Streaming;

use crate::dial::{CallError, Dialer, Lane, answer_within, with_deadline};

/// How long a control node may take to start its answer.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a request about files may take. One that is repeated goes on where it has stopped.
const FILES_TIMEOUT: Duration = Duration::from_secs(120);

impl Dialer {
    /// Asks a control node to store a list. It fetches the list from this node if necessary, and has it on
    /// disk when this returns.
    pub async fn keep_list(
        &self,
        node: NodeId,
        list: Items,
        deadline: Duration,
    ) -> Result<(), CallError> {
        let mut client = self.client(node, Lane::Bulk)?;
        let request = KeepListRequest { list: Some(list.into()) };
        let call = client.keep_list(with_deadline(request, deadline));
        answer_within(deadline, node, call).await?;
        Ok(())
    }

    /// Stores or reads files of jobs on a control node.
    pub async fn files(
        &self,
        node: NodeId,
        request: FilesRequest,
    ) -> Result<FilesReply, CallError> {
        let mut client = self.client(node, Lane::Bulk)?;
        answer_within(FILES_TIMEOUT, node, client.files(with_deadline(request, FILES_TIMEOUT)))
            .await
    }

    /// Copies files from another control node. The last piece is marked as such.
    pub async fn copy(
        &self,
        node: NodeId,
        wanted: copy_request::Wanted,
    ) -> Result<Streaming<Piece>, CallError> {
        let mut client = self.client(node, Lane::Bulk)?;
        let request = CopyRequest { wanted: Some(wanted) };
        // Without a deadline for the whole copy, which takes as long as there is data.
        answer_within(FIRST_ANSWER_TIMEOUT, node, client.copy(request)).await
    }
}
