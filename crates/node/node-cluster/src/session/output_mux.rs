//! Adds output to a worker's session: output that was requested, and the tails
//! that precede the reports of their attempts.

use output_reader::{LocalOutput, Outbound, OutputServer};
use proto::session::{ToControl, ToWorker};
use tokio::sync::mpsc;

/// Output messages that may wait for the connection.
const OUTPUT_MAX: usize = 4;
const MESSAGES_MAX: usize = 64;

/// Answers requests for output in a session, if this node's output is sent through it.
pub(super) struct OutputMux(Option<OutputServer>);

impl OutputMux {
    /// Merges this node's output, if it is given, into `messages`. Returns the messages to send.
    ///
    /// Both results end with the session.
    pub(super) fn new(
        local: Option<LocalOutput>,
        messages: mpsc::Receiver<ToControl>,
    ) -> (mpsc::Receiver<ToControl>, OutputMux) {
        let Some(local) = local else { return (messages, OutputMux(None)) };
        let (output, pieces) = mpsc::channel(OUTPUT_MAX);
        let (out, merged) = mpsc::channel(MESSAGES_MAX);
        let mut outbound = Outbound::new(messages, pieces, local.store.clone());
        background::Isolated.spawn("session output", async move {
            loop {
                let message = tokio::select! {
                    message = outbound.next() => message,
                    () = out.closed() => return,
                };
                let Some(message) = message else { return };
                if out.send(message).await.is_err() {
                    return;
                }
            }
        });
        (merged, OutputMux(Some(OutputServer::new(local, output))))
    }

    /// Handles requests for output, and returns all other messages.
    pub(super) fn handle(&mut self, message: ToWorker) -> Option<ToWorker> {
        match &mut self.0 {
            Some(server) => server.heard(message),
            None => Some(message),
        }
    }
}
