//! The threads that serve peers, apart from those of the node.
//!
//! Tokio runs tasks in the order in which they become ready. If the journal shared its threads with the handshakes and
//! sessions of thousands of workers, its heartbeats would wait behind them, and the control nodes would elect again and
//! again. So only the journal's connections are served on the node's threads.

use std::io;
use std::num::NonZero;
use std::os::fd::AsFd;
use std::sync::OnceLock;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};

/// One for each CPU, within these bounds.
const THREADS: (usize, usize) = (2, 8);

/// Starts them with the first listener. They last as long as the process, since other tasks may use a connection that
/// was opened there.
pub(crate) fn for_peers() -> io::Result<&'static Handle> {
    static RUNTIME: OnceLock<io::Result<Runtime>> = OnceLock::new();
    let started = RUNTIME.get_or_init(|| {
        let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(cpus.clamp(THREADS.0, THREADS.1))
            .thread_name("peers")
            .enable_all()
            .build()
    });
    started.as_ref().map(Runtime::handle).map_err(|error| io::Error::other(error.to_string()))
}

/// Has the threads of another runtime wait for this socket.
pub(crate) fn hand_over(socket: &mut TcpStream, to: &Handle) -> io::Result<()> {
    let _entered = to.enter();
    *socket = TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
    Ok(())
}
