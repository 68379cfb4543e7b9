//! The event loop's side of the daemon: at most one connection, and the output notices that wait for
//! it.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::net::UnixListener;

use model::Attempt;
use proto::supervisor::{Extent, Output, ToSupervisor, from_supervisor::Kind as Event};
use rustix::event::epoll::EventFlags;

use super::connection::{Connection, ConnectionError};
use super::log;
use super::poll::{Poll, Token};

/// The connected daemon, if there is one.
pub(super) struct Daemon {
    listener: UnixListener,
    connection: Option<Connection>,
    /// Distinguishes the connection from earlier ones.
    generation: u32,
    /// Attempts with output that the daemon has not been told of, because its connection was full.
    deferred_output: BTreeSet<Attempt>,
}

impl Daemon {
    pub(super) fn new(listener: UnixListener) -> Daemon {
        Daemon { listener, connection: None, generation: 0, deferred_output: BTreeSet::new() }
    }

    /// Starts to watch for daemons.
    pub(super) fn watch(&self, poll: &Poll) -> io::Result<()> {
        poll.add(&self.listener, Token::Listener, EventFlags::IN)
    }

    /// Replaces the connection by the newest one that waits; returns whether there was one.
    pub(super) fn accept(&mut self, poll: &Poll) -> bool {
        self.generation = self.generation.wrapping_add(1);
        let Some(connection) = Connection::accept(&self.listener, self.generation) else {
            return false;
        };
        let token = Token::Connection { generation: connection.generation };
        if let Err(error) = poll.add(connection.fd(), token, EventFlags::IN) {
            log::line(format_args!("cannot watch a new connection: {error}"));
            return false;
        }
        self.deferred_output.clear();
        // This closes the previous connection, if there is one.
        self.connection = Some(connection);
        true
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Whether the daemon has sent a greeting with the same version of the protocol.
    pub(super) fn version_matches(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.version_matches)
    }

    /// Records the daemon's greeting, after which it may receive messages. Returns whether it is
    /// still connected.
    pub(super) fn greeted(&mut self, version_matches: bool) -> bool {
        let Some(connection) = &mut self.connection else { return false };
        connection.greeted = true;
        connection.version_matches = version_matches;
        self.deferred_output.clear();
        true
    }

    /// Reads messages, and whether there may be more. `None` if the connection has been replaced.
    pub(super) fn receive(
        &mut self,
        generation: u32,
        buffer: &mut [u8],
    ) -> Option<(Vec<ToSupervisor>, Result<bool, ConnectionError>)> {
        let connection =
            self.connection.as_mut().filter(|connection| connection.generation == generation)?;
        let mut messages = Vec::new();
        let result = connection.receive(buffer, &mut messages);
        Some((messages, result))
    }

    /// The number of the current connection, if there is one.
    pub(super) fn generation(&self) -> Option<u32> {
        self.connection.as_ref().map(|connection| connection.generation)
    }

    /// Queues a message. Without a daemon that has sent its greeting it is dropped: the answer to
    /// the next greeting covers it.
    pub(super) fn send(&mut self, event: Event) {
        if let Some(connection) = self.connection.as_mut().filter(|connection| connection.greeted) {
            connection.send(event);
        }
    }

    /// Reports new output of an attempt, or defers that while the connection is full.
    pub(super) fn send_new_output(&mut self, attempt: Attempt, extents: Vec<Extent>) {
        let Some(connection) = self.connection.as_mut().filter(|connection| connection.greeted)
        else {
            return;
        };
        // This piece must not overtake the deferred ones.
        if connection.is_full() || self.deferred_output.contains(&attempt) {
            self.deferred_output.insert(attempt);
        } else {
            let attempt = Some(attempt.into());
            connection.send(Event::Output(Output { attempt, extents, all: false }));
        }
    }

    /// The next attempt with deferred output, if the connection has room for the notice.
    pub(super) fn next_deferred_output(&mut self) -> Option<Attempt> {
        self.connection.as_ref().filter(|connection| !connection.is_full())?;
        self.deferred_output.pop_first()
    }

    /// Drops the deferred notice of an attempt, because its end lists all of the output.
    pub(super) fn forget_deferred_output(&mut self, attempt: Attempt) {
        self.deferred_output.remove(&attempt);
    }

    /// Sends even messages that are not urgent at the end of this turn.
    pub(super) fn flush_soon(&mut self) {
        if let Some(connection) = &mut self.connection {
            connection.urgent = true;
        }
    }

    /// Sends the queued messages, as far as the socket takes them.
    pub(super) fn flush(&mut self, poll: &Poll) {
        let Some(connection) = &mut self.connection else { return };
        if !connection.urgent && !connection.awaits_writable {
            return;
        }
        match connection.flush() {
            Ok(is_blocked) if is_blocked != connection.awaits_writable => {
                connection.awaits_writable = is_blocked;
                let writable = if is_blocked { EventFlags::OUT } else { EventFlags::empty() };
                let token = Token::Connection { generation: connection.generation };
                if let Err(error) = poll.modify(connection.fd(), token, EventFlags::IN | writable) {
                    self.disconnect(&ConnectionError::Io(error));
                }
            }
            Ok(_) => {}
            Err(error) => self.disconnect(&error),
        }
    }

    /// Sends what the socket takes, before the supervisor exits.
    pub(super) fn flush_last(&mut self) {
        if let Some(connection) = &mut self.connection {
            let _ = connection.flush();
        }
    }

    /// Drops the connection; the supervisor goes on without a daemon.
    pub(super) fn disconnect(&mut self, error: &ConnectionError) {
        if !matches!(error, ConnectionError::Closed) {
            log::line(format_args!("{error}: {:?}", std::error::Error::source(error)));
        }
        self.connection = None;
        self.deferred_output.clear();
    }
}
