//! The daemon's access to the supervisor: launching it, connecting to it, and encoding messages.
//!
//! The daemon wraps the connected socket for its own async runtime, so nothing here blocks for
//! long. A launched supervisor inherits nothing from the daemon: no descriptors, environment or
//! terminal.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use model::NodeId;
use proto::frame;
use proto::supervisor::{FromSupervisor, ToSupervisor};

use crate::args::{self, Args};

/// The supervisor's socket in the data directory.
pub const SOCKET: &str = "supervisor.sock";
/// The supervisor's log in the data directory.
pub const LOG: &str = "supervisor.log";

/// A log longer than this is truncated at the next launch.
const LOG_BYTES_MAX: u64 = 1 << 20;

/// Decodes messages from the supervisor, from bytes in pieces of any size.
pub type Decoder = frame::Decoder<FromSupervisor>;

/// Encodes a message as a frame.
pub fn encode(message: &ToSupervisor) -> Vec<u8> {
    frame::encode(message)
}

/// Why a supervisor could not be launched or reached.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data directory, or the log in it, cannot be used.
    #[error("cannot open `{}` for the supervisor", path.display())]
    Open {
        /// What was opened.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The process could not be started.
    #[error("cannot start the supervisor with `{}`", exe.display())]
    Launch {
        /// The binary.
        exe: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Nothing listens on the socket, or not yet: launch a supervisor, or try again.
    #[error("cannot connect to the supervisor in `{}`", data_dir.display())]
    Connect {
        /// The node's data directory.
        data_dir: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// Starts a guard with `EXE __guard --dir DIR --node-id ID`, in a session of its own, which starts
/// the supervisor. They log to `DIR/supervisor.log`.
///
/// The supervisor listens only once it has proved that no process of an earlier one is left, so
/// [`connect`] may have to be retried for a while. The returned child is the guard, which the
/// daemon should reap. It exits after the supervisor and everything that the supervisor has left.
pub fn launch(exe: &Path, data_dir: &Path, node_id: NodeId) -> Result<Child, Error> {
    let data_dir = std::path::absolute(data_dir)
        .map_err(|source| Error::Open { path: data_dir.to_owned(), source })?;
    let log = open_log(&data_dir.join(LOG))?;
    let mut command = Command::new(exe);
    command.arg(args::GUARD);
    Args { data_dir, node_id, containment: None }.append_to(&mut command);
    detach(&mut command);
    command.stderr(log);
    command.spawn().map_err(|source| Error::Launch { exe: exe.to_owned(), source })
}

/// Detaches `command` from this process: it gets its own session, and inherits neither descriptors
/// nor environment.
pub fn detach(command: &mut Command) {
    command.env_clear().current_dir("/").stdin(Stdio::null()).stdout(Stdio::null());
    // SAFETY: between fork and exec the closure makes two raw system calls, and touches no memory
    // that another thread may have locked.
    unsafe {
        command.pre_exec(|| {
            libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_CLOEXEC);
            if libc::setsid() < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
        });
    }
}

fn open_log(path: &Path) -> Result<File, Error> {
    let fail = |source| Error::Open { path: path.to_owned(), source };
    let log = OpenOptions::new().append(true).create(true).mode(0o600).open(path).map_err(fail)?;
    if log.metadata().map_err(fail)?.len() > LOG_BYTES_MAX {
        log.set_len(0).map_err(fail)?;
    }
    Ok(log)
}

/// Connects to the supervisor of this data directory. The socket is non-blocking.
///
/// If the connection is closed before the first answer, connect again: a dying supervisor's socket
/// can stay open for a moment in a child that has not executed its program yet.
pub fn connect(data_dir: &Path) -> Result<UnixStream, Error> {
    let fail = |source| Error::Connect { data_dir: data_dir.to_owned(), source };
    let (_dir, path) = socket_path(data_dir).map_err(fail)?;
    let stream = UnixStream::connect(path).map_err(fail)?;
    stream.set_nonblocking(true).map_err(fail)?;
    Ok(stream)
}

/// A short path of the socket, valid while the returned directory is open. The path of a Unix
/// socket is limited to 108 bytes, that of a data directory is not.
pub(crate) fn socket_path(data_dir: &Path) -> io::Result<(File, PathBuf)> {
    let dir = OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_PATH | libc::O_DIRECTORY)
        .open(data_dir)?;
    let path = PathBuf::from(format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd()));
    Ok((dir, path))
}
