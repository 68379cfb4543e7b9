//! Connects the worker part to what runs its tasks.
//!
//! An *executor* is whatever speaks the protocol in `supervisor.proto`. That file
//! lists what an executor promises, and the crate `conformance` checks it. The supervisor of the
//! data directory is one, benchmarks have one that runs nothing, and each node with a driver has one.
//!
//! The worker part needs a [`Connector`] and the [`Connection`] that it makes, and no more. Nothing
//! here may know of sessions with the control part, or decide what runs.

mod in_process;
mod socket;
mod supervisor;

use std::io;

#[cfg(feature = "noop-workers")]
pub use in_process::NoopConnector;
pub use in_process::RemoteConnector;
use proto::supervisor::{FromSupervisor, Hello, ToSupervisor};
pub use supervisor::{SupervisorConnector, refuse_old_supervisor, stop_former_supervisor};

/// Connects to an executor, as often as the worker part needs a new connection.
pub trait Connector: Send + 'static {
    type Connection: Connection;

    /// Connects, and starts an executor if there is none. It retries for as long as that can help,
    /// and is cancel safe. An error says why no executor can be used.
    fn connect(&mut self) -> impl Future<Output = Result<Self::Connection, String>> + Send;

    /// Whether the executor should be replaced once it is idle.
    fn should_replace(&self, _connection: &Self::Connection) -> bool {
        false
    }

    /// Ends an idle executor. [`Connector::connect`] starts the next one.
    fn replace(&mut self, connection: Self::Connection) -> impl Future<Output = ()> + Send {
        drop(connection);
        std::future::ready(())
    }

    /// Kills an executor that does not respond, with its tasks.
    fn kill_unresponsive(&self, connection: Self::Connection) {
        drop(connection);
    }

    /// The error for an executor that cannot be reached in time to end its tasks.
    fn unreachable(&self) -> String {
        "no executor could be reached to end the tasks".to_owned()
    }
}

/// A connection to an executor that has answered the greeting.
pub trait Connection: Send + Sync {
    /// The answer to the greeting.
    fn hello(&self) -> &Hello;

    /// Whether the executor has replaced an idle one, so that whatever was assigned since has not
    /// started.
    fn has_replaced_idle(&self) -> bool {
        false
    }

    /// Sends messages together. What the executor does not take at once may be sent during [`Connection::receive`].
    fn send(&mut self, messages: Vec<ToSupervisor>) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits for the next message. It is cancel safe.
    fn receive(&mut self) -> impl Future<Output = io::Result<FromSupervisor>> + Send;

    /// The next message that has already arrived.
    fn try_receive(&mut self) -> io::Result<Option<FromSupervisor>>;
}
