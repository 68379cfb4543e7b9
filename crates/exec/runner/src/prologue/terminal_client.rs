//! The connection from the terminal of a task to its client, through the daemon.
//!
//! It breaks whenever a node on the way restarts, and the client then comes back with a new one. Nobody else must
//! ever get the terminal.

use std::io;
use std::net::Shutdown;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use proto::job::ExecCommand;
use proto::job::exec_output::Kind;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::socket_peercred;
use rustix::process::{Uid, geteuid};

use crate::exec::{read_frame, send};

/// How long a task waits for its client at its start.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(30);

/// The client of a terminal.
pub(super) struct Client {
    listener: UnixListener,
    /// The user of the daemon that has brought it.
    daemon: Uid,
    /// Its secret. If that is empty, it cannot come back.
    key: String,
    connection: Mutex<Arc<UnixStream>>,
    replaced: Condvar,
}

impl Client {
    /// Waits at the abstract socket `name`, and returns the client with what it says about its terminal.
    pub(super) fn wait_at(name: &str) -> io::Result<(Client, ExecCommand)> {
        Client::first_at(UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)?)
    }

    fn first_at(listener: UnixListener) -> io::Result<(Client, ExecCommand)> {
        let begun = Instant::now();
        while let Some(left) = ATTACH_TIMEOUT.checked_sub(begun.elapsed()) {
            let left = Timespec::try_from(left).ok();
            if poll(&mut [PollFd::new(&listener, PollFlags::IN)], left.as_ref()) != Ok(1) {
                continue;
            }

            // Anybody can connect to an abstract socket, but only the node's user counts.
            let (mut stream, _) = listener.accept()?;
            let daemon = socket_peercred(&stream)?.uid;
            if daemon != geteuid() && !daemon.is_root() {
                continue;
            }
            let Ok(command) = read_frame::<ExecCommand>(&mut stream) else { continue };
            if command.resumes {
                refuse(&stream);
                continue;
            }

            let key = command.key.clone();
            let connection = Mutex::new(Arc::new(stream));
            let client = Client { listener, daemon, key, connection, replaced: Condvar::new() };
            return Ok((client, command));
        }
        Err(io::Error::other("its terminal was gone when it started"))
    }

    /// Takes the new connections of this client, each in place of the one before.
    pub(super) fn serve(&self) {
        while let Ok((stream, _)) = self.listener.accept() {
            self.take(stream);
        }
    }

    fn take(&self, mut stream: UnixStream) {
        if !socket_peercred(&stream).is_ok_and(|peer| peer.uid == self.daemon) {
            return;
        }
        let Ok(command) = read_frame::<ExecCommand>(&mut stream) else { return };
        if self.key.is_empty() || command.key != self.key {
            return refuse(&stream);
        }

        if send(&stream, Kind::Opened(0)).is_ok() {
            let former = std::mem::replace(&mut *self.lock(), Arc::new(stream));
            // This also wakes the threads that read from it or write to it.
            let _ = former.shutdown(Shutdown::Both);
            self.replaced.notify_all();
        }
    }

    /// The latest connection, which may be broken.
    pub(super) fn connection(&self) -> Arc<UnixStream> {
        self.lock().clone()
    }

    /// Waits for the connection that replaces a broken one; `None` if none comes in time.
    pub(super) fn next_after(
        &self,
        broken: &Arc<UnixStream>,
        timeout: Duration,
    ) -> Option<Arc<UnixStream>> {
        let is_broken = |latest: &mut Arc<UnixStream>| Arc::ptr_eq(latest, broken);
        let waited = self.replaced.wait_timeout_while(self.lock(), timeout, is_broken);
        let (latest, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        (!wait.timed_out()).then(|| latest.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Arc<UnixStream>> {
        self.connection.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refuse(stream: &UnixStream) {
    let _ = send(stream, Kind::Error("its terminal belongs to another client".to_owned()));
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use proto::job::ExecOutput;

    use super::*;

    #[test]
    fn only_the_first_client_gets_the_terminal_again() {
        let name = format!("windlass-test-terminal-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(name).unwrap();
        let listener = UnixListener::bind_addr(&address).unwrap();
        let connect = |key: &str, resumes| {
            let mut stream = UnixStream::connect_addr(&address).unwrap();
            let command = ExecCommand { key: key.to_owned(), resumes, ..ExecCommand::default() };
            stream.write_all(&proto::frame::encode(&command)).unwrap();
            stream
        };
        let is_opened = |mut stream: UnixStream| {
            matches!(read_frame::<ExecOutput>(&mut stream).unwrap().kind, Some(Kind::Opened(_)))
        };

        let early = connect("other", true);
        let mut first = connect("own", false);
        let (client, _) = Client::first_at(listener).unwrap();
        assert!(!is_opened(early));
        let connection = client.connection();

        for (key, is_own) in [("other", false), ("", false), ("own", true)] {
            let stream = connect(key, true);
            client.take(client.listener.accept().unwrap().0);
            assert_eq!(is_opened(stream), is_own, "{key}");
            assert_eq!(client.next_after(&connection, Duration::ZERO).is_some(), is_own, "{key}");
        }
        assert_eq!(first.read(&mut [0]).unwrap(), 0, "the former connection is closed");
    }
}
