//! The control side of reading output from workers: the nodes connected here, and the readers of
//! their output.
//!
//! The credit of each reader bounds what is buffered for it; if a node exceeds the credit, that
//! read is canceled. When a session ends, its readers are interrupted, and retry once the node is
//! connected again, here or elsewhere.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::{NodeId, RunId};
use proto::session::{Output, ReadOutput, StopReading, ToWorker, read_output, to_worker};
use tokio::sync::{mpsc, watch};

use crate::budget::{BufferPermit, OWN_BYTES, ReaderBudget};
use crate::chunk::{CHUNK_COST, Piece};
use crate::reader::{FlowControl, OutputReader, ReadError};
use crate::request::ReadRequest;
use crate::serve::WINDOW;
use crate::wire;

/// Maximum number of pieces buffered per reader: the credit window filled with the smallest pieces,
/// plus the end.
const PIECES_MAX: usize = 2 * WINDOW / CHUNK_COST;

/// The nodes that have a session here.
#[derive(Debug)]
pub struct RemoteOutput {
    inner: Mutex<Inner>,
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Inner {
    nodes: BTreeMap<NodeId, Session>,
    last_session: u64,
    last_read: u64,
}

#[derive(Debug)]
struct Session {
    number: u64,
    /// `None` for a node that never has output.
    messages: Option<mpsc::UnboundedSender<ToWorker>>,
    reads: BTreeMap<u64, Reader>,
}

#[derive(Debug)]
struct Reader {
    run: RunId,
    pieces: mpsc::Sender<Result<Piece, ReadError>>,
}

/// The session of a node. Dropping it interrupts its readers.
#[derive(Debug)]
pub struct NodeSession {
    remote: Arc<RemoteOutput>,
    node: NodeId,
    session: u64,
}

/// Lets a session replace the older one of its node.
#[derive(Debug)]
pub struct Takeover {
    remote: Arc<RemoteOutput>,
    node: NodeId,
    session: Session,
}

impl Takeover {
    /// From now on the node's output is read through the newer session.
    pub fn complete(self) {
        self.remote.insert(self.node, self.session);
    }
}

impl RemoteOutput {
    /// Starts without nodes.
    pub fn new() -> Arc<RemoteOutput> {
        Arc::new(RemoteOutput { inner: Mutex::default(), changes: watch::Sender::new(0) })
    }

    /// Registers the session of a node, replacing an older one. Requests to the node are sent to
    /// `messages`.
    pub fn opened(
        self: &Arc<RemoteOutput>,
        node: NodeId,
        messages: mpsc::UnboundedSender<ToWorker>,
    ) -> NodeSession {
        self.open(node, Some(messages))
    }

    /// The same, but an older session stays in use until the takeover, if there is one. The newer
    /// one may come from a clone of the node, which does not have its output.
    pub fn opened_beside(
        self: &Arc<RemoteOutput>,
        node: NodeId,
        messages: mpsc::UnboundedSender<ToWorker>,
    ) -> (NodeSession, Option<Takeover>) {
        if !self.lock().nodes.contains_key(&node) {
            return (self.opened(node, messages), None);
        }
        let (handle, session) = self.new_session(node, Some(messages));
        (handle, Some(Takeover { remote: self.clone(), node, session }))
    }

    /// Registers a node of this process that never has output.
    pub fn silent(self: &Arc<RemoteOutput>, node: NodeId) -> NodeSession {
        self.open(node, None)
    }

    fn open(
        self: &Arc<RemoteOutput>,
        node: NodeId,
        messages: Option<mpsc::UnboundedSender<ToWorker>>,
    ) -> NodeSession {
        let (handle, session) = self.new_session(node, messages);
        self.insert(node, session);
        handle
    }

    fn new_session(
        self: &Arc<RemoteOutput>,
        node: NodeId,
        messages: Option<mpsc::UnboundedSender<ToWorker>>,
    ) -> (NodeSession, Session) {
        let mut inner = self.lock();
        inner.last_session += 1;
        let number = inner.last_session;
        let session = Session { number, messages, reads: BTreeMap::new() };
        (NodeSession { remote: self.clone(), node, session: number }, session)
    }

    fn insert(&self, node: NodeId, session: Session) {
        let old = self.lock().nodes.insert(node, session);
        interrupt_readers(old);
        self.changes.send_modify(|count| *count += 1);
    }

    /// Starts to read from a node. `None` if it has no session here.
    pub(crate) fn read(
        self: &Arc<RemoteOutput>,
        node: NodeId,
        request: &ReadRequest,
    ) -> Option<OutputReader> {
        let mut inner = self.lock();
        inner.last_read += 1;
        let number = inner.last_read;
        let session = inner.nodes.get_mut(&node)?;
        let Some(messages) = &session.messages else {
            return Some(OutputReader::empty(request.follow));
        };

        let message = |request| {
            let kind = Some(read_output::Kind::Wanted(request));
            ToWorker { kind: Some(to_worker::Kind::ReadOutput(ReadOutput { number, kind })) }
        };
        let mut parts = request.to_messages().into_iter().map(message);
        if parts.any(|part| messages.send(part).is_err()) {
            // The session has ended, but is not removed yet.
            let old = inner.nodes.remove(&node);
            drop(inner);
            interrupt_readers(old);
            return None;
        }

        let (pieces, inbox) = mpsc::channel(PIECES_MAX);
        session.reads.insert(number, Reader { run: request.run, pieces });
        let flow_control = CreditGranter {
            remote: self.clone(),
            node,
            session: session.number,
            number,
            window: Window::new(ReaderBudget::new()),
        };
        drop(inner);
        Some(OutputReader::with_flow_control(inbox, Box::new(flow_control)))
    }

    /// Whether a node has a session here.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.lock().nodes.contains_key(&node)
    }

    /// Whether the node belongs to this process and never has output.
    pub fn is_silent(&self, node: NodeId) -> bool {
        self.lock().nodes.get(&node).is_some_and(|session| session.messages.is_none())
    }

    /// Signals when a node connects.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Calls `what` with the session, unless it has been replaced.
    fn with<T>(
        &self,
        node: NodeId,
        number: u64,
        what: impl FnOnce(&mut Session) -> T,
    ) -> Option<T> {
        let mut inner = self.lock();
        let session = inner.nodes.get_mut(&node).filter(|session| session.number == number);
        session.map(what)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NodeSession {
    /// The node of this session.
    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Delivers output to its reader. Never blocks.
    pub(crate) fn deliver(&self, output: Output) {
        let number = output.number;
        self.remote.with(self.node, self.session, |session| {
            // The reader may have been dropped.
            let Some(reader) = session.reads.get(&number) else { return };
            let (piece, end) = wire::piece(reader.run, output);
            let sent = piece.map_or(Ok(()), |piece| reader.pieces.try_send(Ok(piece)));

            match sent {
                Ok(()) => match end {
                    None => return,
                    Some(Ok(())) => {}
                    // If the buffer is full the error is lost, but the reader still sees the end.
                    Some(Err(error)) => _ = reader.pieces.try_send(Err(error)),
                },
                Err(mpsc::error::TrySendError::Full(_)) => {
                    tracing::warn!(target: crate::LOG_TARGET,
                        node = %self.node,
                        "the node sent more output than allowed; reading is aborted"
                    );
                    if let Some(messages) = &session.messages {
                        let _ = messages.send(stop(number)); // Fails if the session has ended.
                    }
                }
                Err(mpsc::error::TrySendError::Closed(_)) => {}
            }
            session.reads.remove(&number);
        });
    }
}

impl Drop for NodeSession {
    fn drop(&mut self) {
        let mut inner = self.remote.lock();
        let ours = inner.nodes.get(&self.node).is_some_and(|s| s.number == self.session);
        let old = if ours { inner.nodes.remove(&self.node) } else { None };
        drop(inner);
        interrupt_readers(old);
    }
}

/// Interrupts the readers of a session that has ended.
fn interrupt_readers(session: Option<Session>) {
    for reader in session.into_iter().flat_map(|session| session.reads.into_values()) {
        let error = ReadError::interrupted("its session was interrupted");
        let pieces = reader.pieces;
        if let Err(mpsc::error::TrySendError::Full(error)) = pieces.try_send(Err(error)) {
            // The buffer is full: deliver the error once the reader has caught up.
            background::Isolated
                .spawn("read interruption", async move { pieces.send(error).await });
        }
    }
}

fn stop(number: u64) -> ToWorker {
    ToWorker { kind: Some(to_worker::Kind::StopReading(StopReading { number })) }
}

/// Grants credit to the node as output is consumed, and cancels the read when dropped.
struct CreditGranter {
    remote: Arc<RemoteOutput>,
    node: NodeId,
    session: u64,
    number: u64,
    window: Window,
}

/// What a node may send ahead of a reader. That is buffered here, so a whole window needs room in the readers' budget.
struct Window {
    budget: ReaderBudget,
    permit: Option<BufferPermit>,
    /// Granted, but not consumed yet. The last piece may exceed the credit, which makes this negative.
    outstanding: i64,
}

impl Window {
    fn new(budget: ReaderBudget) -> Window {
        Window { budget, permit: None, outstanding: WINDOW as i64 }
    }

    /// Returns the credit to grant, if it is time for that.
    fn consumed(&mut self, cost: usize) -> Option<u64> {
        self.outstanding -= cost as i64;
        if self.outstanding > WINDOW as i64 / 2 {
            return None;
        }

        if self.permit.is_none() {
            self.permit = self.budget.take_shared(WINDOW);
        }
        let size = if self.permit.is_some() { WINDOW } else { OWN_BYTES } as i64;
        if self.outstanding > size / 2 {
            return None;
        }
        let credit = size - self.outstanding;
        self.outstanding = size;
        Some(credit as u64)
    }
}

impl FlowControl for CreditGranter {
    fn consumed(&mut self, cost: usize) {
        let Some(credit) = self.window.consumed(cost) else { return };
        let kind = Some(read_output::Kind::Credit(credit));
        let message = to_worker::Kind::ReadOutput(ReadOutput { number: self.number, kind });
        let message = ToWorker { kind: Some(message) };
        self.remote.with(self.node, self.session, |session| {
            // Fails if the session has ended.
            session.messages.as_ref().map(|messages| messages.send(message).is_ok())
        });
    }
}

impl Drop for CreditGranter {
    fn drop(&mut self) {
        self.remote.with(self.node, self.session, |session| {
            if session.reads.remove(&self.number).is_some()
                && let Some(messages) = &session.messages
            {
                let _ = messages.send(stop(self.number)); // Fails if the session has ended.
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;

    #[test]
    fn a_whole_window_is_granted_only_while_the_budget_has_room() {
        static ONE_WINDOW: Semaphore = Semaphore::const_new(WINDOW >> 10);
        const PIECE: usize = 64 << 10;
        // What the node may still send after the reader has consumed 100 pieces.
        let credit_of = |window: &mut Window| {
            (0..100).fold(WINDOW as i64, |credit, _| {
                assert!(credit > 0, "the node never waits for a reader that reads");
                credit - PIECE as i64 + window.consumed(PIECE).unwrap_or(0) as i64
            })
        };
        let new = || Window::new(ReaderBudget::within(&ONE_WINDOW));

        let mut first = new();
        assert_eq!(credit_of(&mut first), WINDOW as i64);
        assert_eq!(credit_of(&mut new()), OWN_BYTES as i64);
        drop(first);
        assert_eq!(credit_of(&mut new()), WINDOW as i64);
    }
}
