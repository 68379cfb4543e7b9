//! The connection to the daemon; there is at most one.
//!
//! Nothing here blocks: what the socket does not take stays in the buffer. Output notices could
//! grow without limit, so the event loop defers them while [`Connection::is_full`]; all other
//! messages are bounded by the number of attempts held.

use std::io::{self, ErrorKind, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::{UnixListener, UnixStream};

use proto::frame::{self, Decoder, FrameError};
use proto::supervisor::{FromSupervisor, ToSupervisor, from_supervisor::Kind};
use rustix::net::{SendFlags, send};

/// With more than this unsent, output notices are deferred.
const FULL_BYTES: usize = 1 << 20;
/// How many reads are done before other events get their turn.
const READS_MAX: usize = 16;

/// Why the connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionError {
    #[error("the daemon closed the connection")]
    Closed,
    #[error("cannot read from or write to the daemon")]
    Io(#[from] io::Error),
    #[error("the daemon does not support this protocol")]
    Protocol(#[from] FrameError),
}

/// A connected daemon.
#[derive(Debug)]
pub(super) struct Connection {
    stream: UnixStream,
    pub(super) generation: u32,
    /// The daemon has sent its greeting, so it may receive messages.
    pub(super) greeted: bool,
    /// The daemon speaks the same version of the protocol, so its requests mean what they say.
    pub(super) version_matches: bool,
    decoder: Decoder<ToSupervisor>,
    out: Vec<u8>,
    sent: usize,
    /// The buffer holds a message that should be sent now.
    pub(super) urgent: bool,
    /// Whether the socket is watched for becoming writable.
    pub(super) awaits_writable: bool,
}

impl Connection {
    /// Accepts all waiting connections and keeps the newest.
    pub(super) fn accept(listener: &UnixListener, generation: u32) -> Option<Connection> {
        let mut newest = None;
        while let Ok((stream, _)) = listener.accept() {
            newest = Some(stream);
        }
        let stream = newest?;
        stream.set_nonblocking(true).ok()?;
        Some(Connection {
            stream,
            generation,
            greeted: false,
            version_matches: false,
            decoder: Decoder::new(),
            out: Vec::new(),
            sent: 0,
            urgent: false,
            awaits_writable: false,
        })
    }

    pub(super) fn fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }

    /// Reads messages from the socket; returns whether there may be more. Messages received before
    /// an error are kept.
    pub(super) fn receive(
        &mut self,
        buffer: &mut [u8],
        messages: &mut Vec<ToSupervisor>,
    ) -> Result<bool, ConnectionError> {
        for _ in 0..READS_MAX {
            let length = match self.stream.read(buffer) {
                Ok(0) => return Err(ConnectionError::Closed),
                Ok(length) => length,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error.into()),
            };
            self.decoder.push(&buffer[..length]);
            while let Some(message) = self.decoder.next_message()? {
                messages.push(message);
            }
        }
        Ok(true)
    }

    /// Adds a message to the buffer.
    ///
    /// `Started` is not urgent: it waits for the next urgent message or until the attempt has run
    /// for a moment. A daemon then wakes once for both the start and the end of a short task.
    pub(super) fn send(&mut self, kind: Kind) {
        self.urgent |= !matches!(kind, Kind::Started(_));
        frame::encode_into(&FromSupervisor { kind: Some(kind) }, &mut self.out);
    }

    /// Whether the daemon reads more slowly than messages arrive.
    pub(super) fn is_full(&self) -> bool {
        self.out.len() - self.sent > FULL_BYTES
    }

    /// Sends as much as the socket takes; returns whether something is left.
    pub(super) fn flush(&mut self) -> Result<bool, ConnectionError> {
        while self.sent < self.out.len() {
            let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
            match send(&self.stream, &self.out[self.sent..], flags) {
                Ok(length) => self.sent += length,
                Err(rustix::io::Errno::AGAIN) => {
                    // Sent bytes can go, but moving the rest is worth it only now and then.
                    if self.sent > FULL_BYTES {
                        self.out.drain(..self.sent);
                        self.sent = 0;
                    }
                    return Ok(true);
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(errno) => return Err(io::Error::from(errno).into()),
            }
        }
        self.urgent = false;
        self.out.clear();
        self.out.shrink_to(FULL_BYTES);
        self.sent = 0;
        Ok(false)
    }
}
