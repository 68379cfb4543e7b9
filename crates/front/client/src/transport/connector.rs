//! Opens the connections of a channel, including reconnects.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::transport::Uri;

use super::connection_error::ConnectionError;
use super::protocol_check::ProtocolCheck;
use super::response_timer::{WatchedNode, WatchedStream};
use super::selection::Transport;
use super::{local_peer, verifier};

/// The node uses the same limit.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to a fixed address, ignoring the URI that the channel passes.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub(crate) addr: String,
    pub(crate) transport: Transport,
    pub(crate) watch: WatchedNode,
}

impl Connector {
    async fn connect(self) -> io::Result<TokioIo<Stream>> {
        if let Transport::Socket { users } = &self.transport {
            let stream = Either::Right(local_peer::connect_to_socket(&self.addr, users).await?);
            return Ok(TokioIo::new(Either::Left(ProtocolCheck::of(WatchedStream::new(
                stream, self.watch,
            )))));
        }
        let stream = match &self.transport {
            Transport::Plain { users: Some(users) } => {
                local_peer::connect_to_port(&self.addr, users).await?
            }
            _ => TcpStream::connect(&self.addr).await?,
        };
        // Send small messages without delay.
        stream.set_nodelay(true)?;
        let stream = WatchedStream::new(Either::Left(stream), self.watch);
        let Transport::Tls { name, ca } = self.transport else {
            return Ok(TokioIo::new(Either::Left(ProtocolCheck::of(stream))));
        };
        // Load this for every connection: after a restart the node may have another certificate.
        let config = verifier::config(&self.addr, ca.as_deref())?;
        let handshake = TlsConnector::from(config).connect(name, stream);
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "its handshake takes too long");
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await.map_err(late)??;
        if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
            return Err(io::Error::other(ConnectionError::OtherProtocol));
        }
        Ok(TokioIo::new(Either::Right(Box::new(stream))))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<TokioIo<Stream>>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        Box::pin(self.clone().connect())
    }
}

/// A connection to a node, with or without TLS.
pub(crate) type Stream = Either<ProtocolCheck<Watched>, Box<TlsStream<Watched>>>;
type Watched = WatchedStream<Either<TcpStream, UnixStream>>;
