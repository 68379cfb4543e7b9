//! Checks the first byte of a plain-text connection, which tells whether the server speaks HTTP/2.
//!
//! Without this check a client that calls a TLS port would see a frame size error, and retry for half a minute.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::connection_error::ConnectionError;

/// HTTP/2 starts with the length of the settings frame, which is below 64 KiB.
const HTTP2: u8 = 0;
/// A TLS alert, or `HTTP/1.1 400`: the responses of TLS ports to plain text.
const TLS: [u8; 2] = [0x15, b'H'];

/// A connection that checks the first byte it receives.
pub(crate) struct ProtocolCheck<S> {
    stream: S,
    checked: bool,
}

impl<S> ProtocolCheck<S> {
    pub(crate) fn of(stream: S) -> ProtocolCheck<S> {
        ProtocolCheck { stream, checked: false }
    }
}

fn check(first: u8) -> io::Result<()> {
    match first {
        HTTP2 => Ok(()),
        first if TLS.contains(&first) => Err(io::Error::other(ConnectionError::SpeaksTls)),
        _ => Err(io::Error::other(ConnectionError::OtherProtocol)),
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ProtocolCheck<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if !self.checked
            && let Some(first) = buffer.filled().get(before)
        {
            self.checked = true;
            check(*first)?;
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ProtocolCheck<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
