//! The no-op executor keeps the promises of every executor.

use std::os::unix::net::UnixStream as BlockingStream;

use conformance::Executor;
use proto::frame::{self, Decoder};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use super::*;

struct Noop {
    connections: mpsc::Sender<UnixStream>,
    runtime: Runtime,
}

impl Noop {
    fn start() -> Noop {
        let runtime = Runtime::new().unwrap();
        let (connections, accepted) = mpsc::channel(1);
        runtime.spawn(run(accepted));
        Noop { connections, runtime }
    }
}

impl Executor for Noop {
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
async fn run(mut streams: mpsc::Receiver<UnixStream>) {
    let mut executor = NoopConnector(Resources::default()).connect().await.unwrap();
    let mut next = streams.recv().await;
    while let Some(stream) = next {
        next = tokio::select! {
            newer = streams.recv() => newer,
            _ = relay(stream, &mut executor) => streams.recv().await,
        };
    }
}

/// Passes messages on in both directions, from the greeting until one side is gone.
async fn relay(mut stream: UnixStream, executor: &mut NoopConnection) -> io::Result<()> {
    let (mut decoder, mut buffer, mut greeted) = (Decoder::<ToSupervisor>::new(), [0; 4096], false);
    loop {
        tokio::select! {
            message = executor.receive(), if greeted => {
                let mut bytes = Vec::new();
                frame::encode_into(&message?, &mut bytes);
                stream.write_all(&bytes).await?;
            }
            read = stream.read(&mut buffer) => {
                let length @ 1.. = read? else { return Ok(()) };
                decoder.push(&buffer[..length]);
                while let Some(message) = decoder.next_message().map_err(io::Error::other)? {
                    greeted |= matches!(message.kind, Some(to_supervisor::Kind::Greeting(_)));
                    if greeted {
                        executor.send(vec![message]).await?;
                    }
                }
            }
        }
    }
}

#[test]
fn the_no_op_executor_is_an_executor() {
    conformance::check(Noop::start);
}
