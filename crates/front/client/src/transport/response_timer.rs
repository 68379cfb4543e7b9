//! Detects a node that accepts connections but does not respond.
//!
//! The kernel keeps accepting connections for a daemon that is stopped or whose machine is overloaded. HTTP/2 sends a
//! ping after [`PING_INTERVAL`] without data, so some response is always due soon.
//!
//! The check is done on the raw stream and not by the keep-alive timeout of HTTP/2: a client that was itself blocked,
//! for example by a reader that does not consume its output, would otherwise blame the node.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

use super::connection_error::ConnectionError;
use crate::other_nodes::OtherNodes;
use crate::target::Notify;

/// HTTP/2 sends a ping after this time without data.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(2);
/// How long a request may be unanswered before the user is notified; a busy node responds sooner.
const NOTIFY_AFTER: Duration = Duration::from_secs(5);
/// How long until the connection is closed, if no other node is known.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);

/// A stream that expects a response to everything it sends.
pub(crate) struct WatchedStream<S> {
    stream: S,
    response_timer: ResponseTimer,
    alarm: Pin<Box<Sleep>>,
    node: WatchedNode,
}

/// The node behind all connections to an address.
#[derive(Clone, Debug)]
pub(crate) struct WatchedNode {
    addr: Arc<str>,
    other_nodes: OtherNodes,
    /// Whether the user has been notified that the node does not respond.
    notified: Arc<AtomicBool>,
    notify: Notify,
}

impl WatchedNode {
    pub(crate) fn new(addr: &str, other_nodes: OtherNodes, notify: Notify) -> WatchedNode {
        WatchedNode { addr: addr.into(), other_nodes, notified: Arc::default(), notify }
    }
}

impl<S> WatchedStream<S> {
    pub(crate) fn new(stream: S, node: WatchedNode) -> WatchedStream<S> {
        let alarm = Box::pin(tokio::time::sleep(NOTIFY_AFTER));
        WatchedStream { stream, response_timer: ResponseTimer::default(), alarm, node }
    }

    fn on_sent(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self.response_timer.start(Instant::now()) { self.poll_timer(cx) } else { Ok(()) }
    }

    fn on_received(&mut self) {
        self.response_timer = ResponseTimer::default();
        self.node.notified.store(false, Ordering::Relaxed);
    }

    /// Checks the timer, and wakes the task when the next limit is due.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        loop {
            match self.response_timer.next_action(Instant::now()) {
                Action::Nothing => return Ok(()),
                Action::WaitUntil(due) => {
                    if self.alarm.deadline() != due {
                        self.alarm.as_mut().reset(due);
                    }
                    if self.alarm.as_mut().poll(cx).is_pending() {
                        return Ok(());
                    }
                }
                Action::Notify => {
                    self.response_timer.notified = true;
                    if !self.node.notified.swap(true, Ordering::Relaxed) {
                        (self.node.notify)(&format!(
                            "the node at {} does not answer",
                            self.node.addr
                        ));
                    }
                    if self.node.other_nodes.are_known() {
                        return Err(io::Error::other(ConnectionError::Unresponsive));
                    }
                }
                Action::GiveUp => return Err(io::Error::other(ConnectionError::Unresponsive)),
            }
        }
    }
}

/// The time since the first unanswered write.
#[derive(Clone, Copy, Debug, Default)]
struct ResponseTimer {
    since: Option<Instant>,
    notified: bool,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Nothing,
    WaitUntil(Instant),
    Notify,
    GiveUp,
}

impl ResponseTimer {
    /// Starts the timer unless it is running; returns whether it was started.
    fn start(&mut self, now: Instant) -> bool {
        let first = self.since.is_none();
        self.since.get_or_insert(now);
        first
    }

    fn next_action(&self, now: Instant) -> Action {
        let Some(since) = self.since else { return Action::Nothing };
        let (due, then) = if self.notified {
            (since + GIVE_UP_AFTER, Action::GiveUp)
        } else {
            (since + NOTIFY_AFTER, Action::Notify)
        };
        if now < due { Action::WaitUntil(due) } else { then }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WatchedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        match read {
            Poll::Ready(_) => self.on_received(),
            Poll::Pending => self.poll_timer(cx)?,
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WatchedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        match written {
            Poll::Ready(_) => self.on_sent(cx)?,
            // A node that does not read does not respond either.
            Poll::Pending => self.poll_timer(cx)?,
        }
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        match written {
            Poll::Ready(_) => self.on_sent(cx)?,
            Poll::Pending => self.poll_timer(cx)?,
        }
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timer_runs_only_after_a_write() {
        let begun = Instant::now();
        let after = |seconds| begun + Duration::from_secs(seconds);
        let mut response_timer = ResponseTimer::default();
        assert_eq!(response_timer.next_action(after(1_000)), Action::Nothing);
        assert!(response_timer.start(begun) && !response_timer.start(after(4)));
        assert_eq!(
            response_timer.next_action(after(4)),
            Action::WaitUntil(after(5)),
            "counted from the first"
        );
        assert_eq!(response_timer.next_action(after(5)), Action::Notify);
        response_timer.notified = true;
        assert_eq!(response_timer.next_action(after(5)), Action::WaitUntil(after(10)));
        assert_eq!(response_timer.next_action(after(10)), Action::GiveUp);
    }

    /// A busy node still answers pings in time, however long its actual response takes.
    #[test]
    fn a_ping_is_sent_before_the_user_is_notified() {
        assert!(2 * PING_INTERVAL < NOTIFY_AFTER && NOTIFY_AFTER < GIVE_UP_AFTER);
    }
}
