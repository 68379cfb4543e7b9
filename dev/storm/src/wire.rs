//! The protocol between clients and hosts: length-prefixed frames, with one request per connection.
//!
//! It stands in for the public API and must stay simple, because the code behind it is what is
//! tested.

use std::io;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use turmoil::net::TcpStream;

/// The port on which each host accepts clients.
pub(crate) const PORT: u16 = 7402;
/// The largest frame.
const FRAME_BYTES_MAX: usize = 64 << 10;

/// A request of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Submit a job with this name. See [`Request::has_key`].
    Submit { name: u64 },
    /// Cancel a run.
    Cancel { run: u64 },
    /// Query the run of the job with this name.
    Named { name: u64 },
    /// Query a run.
    Status { run: u64 },
}

impl Request {
    /// Whether jobs with this name are submitted with an idempotency key. Others are submitted only
    /// once, and must not become two runs if the host retries.
    pub(crate) fn has_key(name: u64) -> bool {
        !name.is_multiple_of(4)
    }
}

/// A reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The job was accepted, now or earlier.
    Submitted { run: u64, repeated: bool },
    /// The run was cancelled.
    Canceled,
    /// The run had already ended.
    HadEnded,
    /// The run and its status.
    Run { run: u64, status: Status },
    /// There is no such job or run.
    NotThere,
    /// The request was not applied and never will be.
    NotDone,
    /// The request may or may not be applied.
    Unknown,
    /// An error that no client should ever get.
    Unfit,
}

/// The status of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Status {
    GoesOn,
    Ended,
}

/// Sends a request to a host and returns the reply.
pub(crate) async fn exchange(host: &str, request: Request) -> io::Result<Reply> {
    let mut stream = TcpStream::connect((host, PORT)).await?;
    send(&mut stream, &request).await?;
    receive(&mut stream).await
}

pub(crate) async fn send(stream: &mut TcpStream, what: &impl Serialize) -> io::Result<()> {
    let bytes = serde_json::to_vec(what).map_err(io::Error::other)?;
    let mut frame = (bytes.len() as u32).to_be_bytes().to_vec();
    frame.extend_from_slice(&bytes);
    stream.write_all(&frame).await
}

pub(crate) async fn receive<T: for<'a> Deserialize<'a>>(stream: &mut TcpStream) -> io::Result<T> {
    let len = stream.read_u32().await? as usize;
    if len > FRAME_BYTES_MAX {
        return Err(io::Error::other(format!("a frame of {len} bytes is too large")));
    }
    let mut bytes = vec![0; len];
    stream.read_exact(&mut bytes).await?;
    serde_json::from_slice(&bytes).map_err(io::Error::other)
}
