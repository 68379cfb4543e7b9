//! The executors of the crate `task-driver`. Each is a part of its connection, and ends with it.

use std::io;

use model::Resources;
use proto::supervisor::{FromSupervisor, Hello, ToSupervisor};
use task_driver::{Executor, Remote};

use super::{Connection, Connector};

/// Starts the executor for a node whose tasks run elsewhere.
pub struct RemoteConnector(pub Remote, pub Resources);

/// Starts an executor with this capacity that runs nothing.
#[cfg(feature = "noop-workers")]
pub struct NoopConnector(pub Resources);

impl Connector for RemoteConnector {
    type Connection = Executor;

    async fn connect(&mut self) -> Result<Executor, String> {
        Ok(Executor::remote(self.0.clone(), self.1).await)
    }
}

#[cfg(feature = "noop-workers")]
impl Connector for NoopConnector {
    type Connection = Executor;

    async fn connect(&mut self) -> Result<Executor, String> {
        Ok(Executor::noop(model::SupervisorId(uuid::Uuid::new_v4()), self.0))
    }
}

impl Connection for Executor {
    fn hello(&self) -> &Hello {
        Executor::hello(self)
    }

    async fn send(&mut self, messages: Vec<ToSupervisor>) -> io::Result<()> {
        Executor::send(self, messages);
        Ok(())
    }

    async fn receive(&mut self) -> io::Result<FromSupervisor> {
        Executor::receive(self).await.ok_or(io::ErrorKind::UnexpectedEof.into())
    }

    fn try_receive(&mut self) -> io::Result<Option<FromSupervisor>> {
        Ok(Executor::try_receive(self))
    }
}
