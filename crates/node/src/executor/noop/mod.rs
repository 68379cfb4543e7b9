//! An executor that runs nothing, for benchmarks: everything but the processes.
//!
//! An attempt of a task with the runner `noop` occupies its resources and succeeds at once. A real
//! task must never be reported as run.

mod attempts;
#[cfg(test)]
mod tests;

use std::io;

use attempts::Attempts;
use model::{Resources, SupervisorId};
use proto::supervisor::{
    FromSupervisor, Greeting, Hello, ToSupervisor, from_supervisor, to_supervisor,
};
use uuid::Uuid;

use super::{Connection, Connector};
use crate::clock::Clock;

/// Starts an executor with this capacity for each connection.
pub(crate) struct NoopConnector(pub(crate) Resources);

/// The executor is a part of its connection, so that benchmarks measure scheduling and not sockets.
pub(crate) struct NoopConnection {
    attempts: Attempts,
    clock: Clock,
    hello: Hello,
}

impl Connector for NoopConnector {
    type Connection = NoopConnection;

    async fn connect(&mut self) -> Result<NoopConnection, String> {
        let (mut attempts, clock) = (Attempts::new(SupervisorId(Uuid::new_v4())), Clock::default());
        let greeting =
            Greeting { version: proto::SUPERVISOR_VERSION, capacity: Some(self.0.into()) };
        attempts.handle(
            clock.now(),
            ToSupervisor { kind: Some(to_supervisor::Kind::Greeting(greeting)) },
        );
        match attempts.out.pop_front().and_then(|message| message.kind) {
            Some(from_supervisor::Kind::Hello(hello)) => {
                Ok(NoopConnection { attempts, clock, hello })
            }
            _ => Err("the no-op executor does not answer its greeting".to_owned()),
        }
    }
}

impl Connection for NoopConnection {
    fn hello(&self) -> &Hello {
        &self.hello
    }

    async fn send(&mut self, messages: Vec<ToSupervisor>) -> io::Result<()> {
        let now = self.clock.now();
        messages.into_iter().for_each(|message| self.attempts.handle(now, message));
        Ok(())
    }

    async fn receive(&mut self) -> io::Result<FromSupervisor> {
        loop {
            if let Some(message) = self.attempts.out.pop_front() {
                return Ok(message);
            }
            if self.attempts.may_exit() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            // Benchmarks measure how much memory the node keeps.
            self.attempts.out.shrink_to_fit();
            match self.attempts.lease_ends_ms() {
                Some(ends_ms) => tokio::time::sleep_until(self.clock.at(ends_ms)).await,
                None => std::future::pending().await,
            }
            self.attempts.enforce_lease(self.clock.now());
        }
    }

    fn try_receive(&mut self) -> io::Result<Option<FromSupervisor>> {
        Ok(self.attempts.out.pop_front())
    }
}
