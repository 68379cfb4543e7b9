//! The session as a worker sees it: events come in, messages go out.
//!
//! On the only control node, the worker part is linked to the control part directly, with one queue
//! in each direction. Elsewhere a task forwards the messages.

use std::sync::Arc;

use model::Refused;
use proto::session::{OpenExec, ToControl, ToWorker, to_worker};
use reactor::control::SessionId;
use reactor::worker::Event;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::control_input::Input;

/// The current session of a worker.
pub struct WorkerSession {
    events: mpsc::Receiver<SessionEvent>,
    link: Option<Link>,
}

/// What the task that keeps a session open reports.
pub(super) enum SessionEvent {
    Opened(Link),
    /// A forwarded message from the control part.
    Message(Box<ToWorker>),
    /// The session is closed. Another one will be opened.
    Closed,
}

/// An open session. Dropping it closes the session.
pub(super) enum Link {
    Direct(DirectLink),
    Forwarded(mpsc::UnboundedSender<ToControl>),
}

/// A session with the control part in this process.
pub(super) struct DirectLink {
    pub(super) session: SessionId,
    pub(super) to_control: mpsc::UnboundedSender<Input>,
    pub(super) from_control: mpsc::UnboundedReceiver<ToWorker>,
    /// See [`ExecRoute::permits`].
    pub(super) exec_permits: Arc<Semaphore>,
    /// Its receiver learns when the link is dropped.
    pub(super) _in_use: oneshot::Sender<()>,
}

/// The way by which clients' requests for commands reach a worker.
pub struct ExecRoute {
    pub(super) messages: mpsc::WeakUnboundedSender<ToWorker>,
    /// A request takes one until the worker reads it. Only a direct link needs them: other sessions are closed if
    /// their worker is too slow.
    pub(super) permits: Option<Arc<Semaphore>>,
}

impl WorkerSession {
    pub(super) fn new(events: mpsc::Receiver<SessionEvent>) -> WorkerSession {
        WorkerSession { events, link: None }
    }

    /// Waits for the next event; `None` if the node stops. It is cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        let event = match &mut self.link {
            Some(Link::Direct(link)) => tokio::select! {
                Some(message) = link.from_control.recv() => return Some(link.received(message)),
                event = self.events.recv() => event?,
            },
            Some(Link::Forwarded(_)) | None => self.events.recv().await?,
        };
        Some(match event {
            SessionEvent::Opened(link) => {
                self.link = Some(link);
                Event::SessionOpened
            }
            SessionEvent::Message(message) => Event::FromControl(*message),
            SessionEvent::Closed => {
                self.link = None;
                Event::SessionClosed
            }
        })
    }

    /// A message that the control part in this process has already sent.
    pub fn try_next(&mut self) -> Option<Event> {
        let Some(Link::Direct(link)) = &mut self.link else { return None };
        link.from_control.try_recv().ok().map(|message| link.received(message))
    }

    /// Sends a message. If the session is closed, the message is dropped and an event says so.
    pub fn send(&self, message: ToControl) {
        match &self.link {
            Some(Link::Direct(DirectLink { session, to_control, .. })) => {
                _ = to_control.send(Input::Message { session: *session, message });
            }
            Some(Link::Forwarded(to_control)) => _ = to_control.send(message),
            None => {}
        }
    }

    /// Closes the session. The next one is opened with another control node, if there is one.
    pub fn leave(&mut self) {
        self.link = None;
    }
}

impl ExecRoute {
    /// Sends a request without waiting. Returns whether the session is still open.
    pub(super) fn send(&self, open: OpenExec) -> Result<bool, Refused> {
        let Some(messages) = self.messages.upgrade() else { return Ok(false) };
        if let Some(permits) = &self.permits {
            let full = |_| Refused::unavailable("too many commands wait for its node");
            permits.try_acquire().map_err(full)?.forget();
        }
        Ok(messages.send(ToWorker { kind: Some(to_worker::Kind::OpenExec(open)) }).is_ok())
    }
}

impl DirectLink {
    fn received(&self, message: ToWorker) -> Event {
        if matches!(message.kind, Some(to_worker::Kind::OpenExec(_))) {
            self.exec_permits.add_permits(1);
        }
        Event::FromControl(message)
    }
}

impl Drop for DirectLink {
    fn drop(&mut self) {
        // The control part may have ended.
        let _ = self.to_control.send(Input::SessionClosed(self.session));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_refused_until_a_stalled_worker_reads_again() {
        let (messages, from_control) = mpsc::unbounded_channel();
        let exec_permits = Arc::new(Semaphore::new(1));
        let route =
            ExecRoute { messages: messages.downgrade(), permits: Some(exec_permits.clone()) };
        let link = DirectLink {
            session: 1,
            to_control: mpsc::unbounded_channel().0,
            from_control,
            exec_permits,
            _in_use: oneshot::channel().0,
        };
        let mut worker =
            WorkerSession { events: mpsc::channel(1).1, link: Some(Link::Direct(link)) };

        assert!(route.send(OpenExec::default()).unwrap());
        assert!(route.send(OpenExec::default()).is_err());
        assert!(worker.try_next().is_some());
        assert!(route.send(OpenExec::default()).unwrap());
    }
}
