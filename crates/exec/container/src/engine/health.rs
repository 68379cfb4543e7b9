//! Tells an engine that is gone or hangs from one that is only slow with some call.

use std::io;
use std::time::Duration;

use model::{FaultKind, NodeFault};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use serde_json::Value;

use super::client::{Body, Engine, Error, OnHang};

/// An engine hangs if it takes this long for a probe.
const HANG: Duration = Duration::from_secs(20);
/// How long a call is without an answer before its engine is probed.
const SILENCE: Duration = Duration::from_secs(5);

impl Engine {
    /// What is wrong with the engine itself, if anything. This blocks for up to 20 s.
    ///
    /// Docker answers a ping also while its containerd hangs, but asks that for its version.
    pub fn probe(&self) -> Option<NodeFault> {
        let engine = self.with_timeout(HANG).on_hang(OnHang::TimeOut);
        let cause = match engine.call("GET /version", &Value::Null).err()? {
            Error::Refused { status: ..500, .. } => return None,
            Error::NoAnswer(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Some(FaultKind::EngineHangs.into());
            }
            // This process lacks descriptors, which says nothing about the engine.
            Error::NoAnswer(error)
                if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) =>
            {
                return None;
            }
            Error::NoAnswer(error) => error.to_string(),
            Error::Unreachable { socket, error } => format!("`{}`: {error}", socket.display()),
            Error::Refused { message, .. } => message,
        };
        Some(NodeFault::new(FaultKind::EngineDown, cause))
    }

    /// Returns when a response begins or its connection is closed, unless the call is given up.
    pub(super) fn wait_for_response(
        &self,
        connection: &Body,
        on_hang: OnHang,
        timeout: Duration,
    ) -> Result<(), Error> {
        let mut silent_for = Duration::ZERO;
        while on_hang != OnHang::TimeOut && stays_silent(connection) {
            match self.probe() {
                None => silent_for += SILENCE,
                Some(_) if on_hang == OnHang::Wait => {}
                Some(_) => silent_for = timeout,
            }
            if silent_for >= timeout {
                return Err(io::Error::from(io::ErrorKind::TimedOut).into());
            }
        }
        Ok(())
    }
}

fn stays_silent(connection: &Body) -> bool {
    let mut sources = [PollFd::new(connection.get_ref(), PollFlags::IN)];
    let ready = poll(&mut sources, Timespec::try_from(SILENCE).ok().as_ref());
    matches!(ready, Ok(0) | Err(Errno::INTR))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::{UnixListener, UnixStream};

    use super::*;

    fn accept_request(listener: &UnixListener) -> UnixStream {
        let (stream, _) = listener.accept().unwrap();
        BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
        stream
    }

    /// Whether a call succeeds that is answered only after a probe has got this status.
    fn outlasts_probe(on_hang: OnHang, status: u16) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(dir.path().join("sock")).unwrap();
        let engine = Engine::new(dir.path().join("sock")).on_hang(on_hang);
        let caller = std::thread::spawn(move || engine.call("GET /info", &Value::Null));

        let mut call = accept_request(&listener);
        write!(accept_request(&listener), "HTTP/1.0 {status} X\r\n\r\n").unwrap();
        let _ = call.write_all(b"HTTP/1.0 200 OK\r\n\r\n");
        drop((call, listener));
        caller.join().unwrap().is_ok()
    }

    #[test]
    fn a_slow_call_is_given_up_only_if_it_may_be_and_its_engine_has_a_fault() {
        let cases = [(OnHang::GiveUp, 200), (OnHang::GiveUp, 502), (OnHang::Wait, 502)];
        let threads = cases
            .map(|(on_hang, status)| std::thread::spawn(move || outlasts_probe(on_hang, status)));
        assert_eq!(threads.map(|thread| thread.join().unwrap()), [true, false, true]);
    }
}
