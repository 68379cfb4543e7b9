//! The stream of a command inside of an attempt, from the node that runs it to the node of its client.

use std::time::Duration;

use futures::Stream;
use model::NodeId;
use proto::job::{ExecInput, ExecOutput};
use tonic::Streaming;

use crate::dial::{CallError, Dialer, Lane, answer_within};

const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

impl Dialer {
    /// Sends the output of a command, which begins with its ticket, and returns its input.
    pub async fn exec(
        &self,
        node: NodeId,
        output: impl Stream<Item = ExecOutput> + Send + 'static,
    ) -> Result<Streaming<ExecInput>, CallError> {
        let mut client = self.client(node, Lane::Exec)?;
        answer_within(OPEN_TIMEOUT, node, client.exec(output)).await
    }
}
