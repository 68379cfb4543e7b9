//! A connection that is closed when the peer's certificate becomes invalid, or when the node shuts down.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

use crate::CertificateInfo;

/// Resolves with the reason when the connection has to be closed.
pub(crate) type EndSignal = Pin<Box<dyn Future<Output = String> + Send>>;

/// The certificate of the other side, if it has one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller(pub(crate) Option<CertificateInfo>);

/// A stream that ends with its `end` signal. The signal is polled on reads, because the code that serves a
/// connection always has a read pending.
pub(crate) struct GuardedConnection<S> {
    pub(crate) stream: S,
    pub(crate) end: EndSignal,
    pub(crate) from: Caller,
    /// Held until the connection is closed.
    pub(crate) _held: Option<Box<dyn Send>>,
}

impl<S> Connected for GuardedConnection<S> {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.from
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for GuardedConnection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Poll::Ready(why) = self.end.as_mut().poll(context) {
            // A future must not be polled again after it has completed.
            self.end = Box::pin(std::future::ready(why.clone()));
            return Poll::Ready(Err(io::Error::other(why)));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for GuardedConnection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
