//! The daemon's end of a connection to an executor in another process.

use std::io;
use std::time::Duration;

use model::Resources;
use proto::frame::{self, Decoder};
use proto::supervisor::{
    Forget, FromSupervisor, Greeting, Hello, Shutdown, ToSupervisor, from_supervisor, to_supervisor,
};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

use super::Connection;

/// How long the answer to a greeting may take.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
const READ_BYTES: usize = 64 << 10;

/// A connection to an executor that has answered the greeting.
#[derive(Debug)]
pub struct SocketConnection {
    pub(super) stream: UnixStream,
    decoder: Decoder<FromSupervisor>,
    read: Vec<u8>,
    /// What the socket has not taken yet. To wait for a frozen executor would stop the node's heartbeats. Such a node is
    /// degraded and gets no more work, which bounds this.
    unsent: Vec<u8>,
    pub(super) hello: Hello,
    pub(super) replaced_idle: bool,
}

impl SocketConnection {
    /// Sends a greeting and waits for the answer.
    pub(super) async fn greet(
        stream: UnixStream,
        capacity: Resources,
    ) -> io::Result<SocketConnection> {
        let mut connection = SocketConnection {
            stream,
            decoder: Decoder::new(),
            read: vec![0; READ_BYTES],
            unsent: Vec::new(),
            hello: Hello::default(),
            replaced_idle: false,
        };
        let greeting =
            Greeting { version: proto::SUPERVISOR_VERSION, capacity: Some(capacity.into()) };
        let kind = Some(to_supervisor::Kind::Greeting(greeting));
        connection.send(vec![ToSupervisor { kind }]).await?;
        let hello = tokio::time::timeout(HELLO_TIMEOUT, connection.receive());
        let first = hello.await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        match first.kind {
            Some(from_supervisor::Kind::Hello(hello)) => connection.hello = hello,
            _ => return Err(io::Error::other("its first message is not a hello")),
        }
        Ok(connection)
    }

    /// Writes as much as the socket takes without waiting.
    fn flush(&mut self) -> io::Result<()> {
        while !self.unsent.is_empty() {
            match self.stream.try_write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        self.unsent.shrink_to(READ_BYTES);
        Ok(())
    }

    /// Has the executor stop and forget all of its attempts, and exit.
    pub(super) async fn shut_down(&mut self) {
        let messages = |kind| vec![ToSupervisor { kind: Some(kind) }];
        let mut sent = self.send(messages(to_supervisor::Kind::Shutdown(Shutdown {}))).await;
        while sent.is_ok() {
            let Ok(message) = self.receive().await else { return };
            if let Some(from_supervisor::Kind::Ended(ended)) = message.kind {
                let attempts = ended.attempt.into_iter().collect();
                sent = self.send(messages(to_supervisor::Kind::Forget(Forget { attempts }))).await;
            }
        }
    }
}

impl Connection for SocketConnection {
    fn hello(&self) -> &Hello {
        &self.hello
    }

    fn has_replaced_idle(&self) -> bool {
        self.replaced_idle
    }

    async fn send(&mut self, messages: Vec<ToSupervisor>) -> io::Result<()> {
        for message in messages {
            frame::encode_into(&message, &mut self.unsent);
        }
        self.flush()
    }

    async fn receive(&mut self) -> io::Result<FromSupervisor> {
        loop {
            self.flush()?;
            if let Some(message) = self.try_receive()? {
                return Ok(message);
            }

            let (mut reader, writer) = self.stream.split();
            let count = tokio::select! {
                count = reader.read(&mut self.read) => count?,
                writable = writer.writable(), if !self.unsent.is_empty() => {
                    writable?;
                    continue;
                }
            };
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.decoder.push(&self.read[..count]);
        }
    }

    fn try_receive(&mut self) -> io::Result<Option<FromSupervisor>> {
        self.decoder.next_message().map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use proto::supervisor::Start;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn sending_does_not_wait_for_an_executor_that_reads_nothing() {
        const STDIN_BYTES: usize = 2 << 20;
        let (stream, mut executor) = UnixStream::pair().unwrap();
        let hello = FromSupervisor { kind: Some(from_supervisor::Kind::Hello(Hello::default())) };
        executor.write_all(&frame::encode(&hello)).await.unwrap();
        let mut connection = SocketConnection::greet(stream, Resources::default()).await.unwrap();

        let start = Start {
            stdin: Some(std::iter::repeat_n(7, STDIN_BYTES).collect()),
            ..Start::default()
        };
        let start = ToSupervisor { kind: Some(to_supervisor::Kind::Start(start)) };
        tokio::time::timeout(HELLO_TIMEOUT, connection.send(vec![start])).await.unwrap().unwrap();

        let mut arrived = vec![0; STDIN_BYTES];
        tokio::select! {
            received = connection.receive() => panic!("nothing was sent: {received:?}"),
            read = tokio::time::timeout(HELLO_TIMEOUT, executor.read_exact(&mut arrived)) => {
                assert_eq!(read.unwrap().unwrap(), STDIN_BYTES);
            }
        }
    }
}
