//! Offers an executor of the crate `task-driver` on streams, as the checks expect it.

#![allow(clippy::disallowed_methods, reason = "this is no part of the product")]

use std::io;
use std::os::unix::net::UnixStream as BlockingStream;

use model::{Resources, TaskSpec};
use proto::frame::{self, Decoder};
use proto::supervisor::{ToSupervisor, to_supervisor};
use task_driver::Remote;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use crate::Executor;
use crate::requests::{ENDLESS, sh};

pub(crate) struct Relay {
    connections: mpsc::Sender<UnixStream>,
    runtime: Runtime,
    endless_task: Option<TaskSpec>,
}

impl Relay {
    pub(crate) fn remote(remote: Remote) -> Relay {
        let executor = task_driver::Executor::remote(remote, Resources::default());
        Relay::start(executor, Some(TaskSpec::new(sh(ENDLESS))))
    }

    fn start(
        executor: impl Future<Output = task_driver::Executor> + Send + 'static,
        endless_task: Option<TaskSpec>,
    ) -> Relay {
        let runtime = Runtime::new().unwrap();
        let (connections, accepted) = mpsc::channel(1);
        runtime.spawn(async { run(executor.await, accepted).await });
        Relay { connections, runtime, endless_task }
    }
}

impl Executor for Relay {
    fn endless_task(&self) -> Option<TaskSpec> {
        self.endless_task.clone()
    }

    fn connect(&mut self) -> BlockingStream {
        let (ours, theirs) = BlockingStream::pair().unwrap();
        theirs.set_nonblocking(true).unwrap();
        let theirs = {
            let _entered = self.runtime.enter();
            UnixStream::from_std(theirs).unwrap()
        };
        self.connections.blocking_send(theirs).unwrap();
        ours
    }
}

/// Offers one executor on the streams that the checks open, of which the newest counts.
async fn run(mut executor: task_driver::Executor, mut streams: mpsc::Receiver<UnixStream>) {
    let mut next = streams.recv().await;
    while let Some(stream) = next {
        next = tokio::select! {
            newer = streams.recv() => newer,
            _ = relay(stream, &mut executor) => streams.recv().await,
        };
    }
}

/// Passes messages on in both directions, from the greeting until one side is gone.
async fn relay(mut stream: UnixStream, executor: &mut task_driver::Executor) -> io::Result<()> {
    let (mut decoder, mut buffer, mut greeted) = (Decoder::<ToSupervisor>::new(), [0; 4096], false);
    loop {
        tokio::select! {
            message = executor.receive(), if greeted => {
                let mut bytes = Vec::new();
                frame::encode_into(&message.ok_or(io::ErrorKind::UnexpectedEof)?, &mut bytes);
                stream.write_all(&bytes).await?;
            }
            read = stream.read(&mut buffer) => {
                let length @ 1.. = read? else { return Ok(()) };
                decoder.push(&buffer[..length]);
                while let Some(message) = decoder.next_message().map_err(io::Error::other)? {
                    greeted |= matches!(message.kind, Some(to_supervisor::Kind::Greeting(_)));
                    if greeted {
                        executor.send(vec![message]);
                    }
                }
            }
        }
    }
}

#[test]
fn the_no_op_executor_is_an_executor() {
    let id = model::SupervisorId(uuid::Uuid::new_v4());
    crate::check(|| {
        Relay::start(async move { task_driver::Executor::noop(id, Resources::default()) }, None)
    });
}
