//! The worker's end of its session. It opens a new session whenever one ends.
//!
//! Messages must not be lost unnoticed: when a session ends the worker is told, and sends a hello
//! in the next one.

use std::sync::Arc;
use std::time::Duration;

use backoff::Backoff;
use futures::{Stream, StreamExt};
use model::NodeId;
use output_reader::LocalOutput;
use peer::{Dialer, Lane};
use proto::session::{ToControl, ToWorker};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;

use super::link::{Link, SessionEvent, WorkerSession};
use super::output_mux::OutputMux;
use super::server::SessionServer;
use crate::contacts::Contacts;

/// The pause before the next attempt, initially and at most.
const RETRIES: Backoff = Backoff::ms(20, 1_000);
/// A session that lasted this long resets the pause.
const STABLE_AFTER: Duration = Duration::from_secs(5);
/// How long a control node may take to answer.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
const MESSAGES_MAX: usize = 64;
/// Forwarded messages that may wait for the worker.
const EVENTS_MAX: usize = 1024;

/// Where sessions can be opened.
pub enum ControlEndpoints {
    /// With this node's own control part.
    Local(Arc<SessionServer>),
    /// With other control nodes, one after the other.
    Remote {
        dialer: Arc<Dialer>,
        contacts: Arc<Contacts>,
        local: Option<LocalOutput>,
        /// The node that the session is open with.
        at: watch::Sender<Option<NodeId>>,
    },
}

/// Keeps a session open.
pub struct SessionClient {
    node: NodeId,
    endpoints: ControlEndpoints,
    out: mpsc::Sender<SessionEvent>,
}

impl SessionClient {
    /// Starts the task that keeps a session open for the worker `node`, until it is dropped.
    pub fn start(node: NodeId, endpoints: ControlEndpoints) -> (WorkerSession, JoinHandle<()>) {
        let (out, events) = mpsc::channel(EVENTS_MAX);
        (WorkerSession::new(events), tokio::spawn(SessionClient { node, endpoints, out }.run()))
    }

    /// Runs until the receiver of the events is gone.
    async fn run(self) {
        let mut pauses = RETRIES;
        for turn in 0usize.. {
            let begun = tokio::time::Instant::now();
            if self.run_session(turn).await.is_err() {
                return;
            }
            if begun.elapsed() > STABLE_AFTER {
                pauses.reset();
            }
            tokio::select! {
                () = tokio::time::sleep(pauses.failed()) => {}
                () = self.out.closed() => return,
            }
        }
    }

    /// Opens a session and runs it until it ends. Returns an error if the receiver of the events is
    /// gone.
    async fn run_session(&self, turn: usize) -> Result<(), ()> {
        let (to_control, from_worker) = mpsc::channel(MESSAGES_MAX);
        match &self.endpoints {
            ControlEndpoints::Local(server) => {
                if let Some((link, ended)) = server.link_directly(self.node) {
                    self.out.send(SessionEvent::Opened(Link::Direct(link))).await.map_err(drop)?;
                    ended.await;
                    return self.out.send(SessionEvent::Closed).await.map_err(drop);
                }
                let (to_worker, answers) = mpsc::channel(MESSAGES_MAX);
                let served = async {
                    if let Err(refusal) = server.serve(self.node, from_worker, to_worker).await {
                        tracing::debug!(%refusal, "the session with the own control part is over");
                    }
                };
                self.forward_messages(to_control, ReceiverStream::new(answers), served).await
            }
            ControlEndpoints::Remote { dialer, contacts, local, at } => {
                let all = contacts.all();
                let Some((node, address)) = all.get(turn % all.len().max(1)) else { return Ok(()) };
                let (outgoing, mut output_mux) = OutputMux::new(local.clone(), from_worker);
                let opening = dialer.session(*node, None, ReceiverStream::new(outgoing));
                let answers = match tokio::time::timeout(OPEN_TIMEOUT, opening).await {
                    Ok(Ok(answers)) => Some(answers),
                    Ok(Err(error)) => {
                        tracing::debug!(%error, "no session can be opened there");
                        None
                    }
                    Err(_) => None,
                };
                let Some(answers) = answers else {
                    dialer.forget(*node, Lane::Session);
                    return Ok(());
                };
                tracing::debug!(%node, address, "a session is open");
                let answers = answers.filter_map(move |answer| {
                    let why = |status: &tonic::Status| {
                        tracing::debug!(why = status.message(), "the session is over");
                    };
                    let answer = answer.inspect_err(why).ok();
                    let answer = answer.and_then(|answer| output_mux.handle(answer));
                    std::future::ready(answer)
                });
                at.send_replace(Some(*node));
                let ended =
                    self.forward_messages(to_control, answers, std::future::pending()).await;
                at.send_replace(None);
                // The next session may be with another node, and behind NAT an idle connection
                // needs keep-alive pings.
                dialer.forget(*node, Lane::Session);
                ended
            }
        }
    }

    /// Forwards messages in both directions until one side is gone or `served` completes.
    async fn forward_messages(
        &self,
        to_control: mpsc::Sender<ToControl>,
        answers: impl Stream<Item = ToWorker>,
        served: impl Future<Output = ()>,
    ) -> Result<(), ()> {
        let (outgoing, mut outgoing_rx) = mpsc::unbounded_channel();
        self.out.send(SessionEvent::Opened(Link::Forwarded(outgoing))).await.map_err(drop)?;
        // The worker closes the session by dropping its sender.
        let up = async {
            while let Some(message) = outgoing_rx.recv().await {
                if to_control.send(message).await.is_err() {
                    return;
                }
            }
        };
        tokio::pin!(answers);
        let down = async {
            while let Some(answer) = answers.next().await {
                self.out.send(SessionEvent::Message(Box::new(answer))).await.map_err(drop)?;
            }
            Ok(())
        };
        tokio::select! {
            () = up => {}
            sent = down => sent?,
            () = served => {}
        }
        self.out.send(SessionEvent::Closed).await.map_err(drop)
    }
}
