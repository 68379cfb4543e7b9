//! Calls to an engine: one connection each, with HTTP/1.0, so that a body simply ends with its connection.
//!
//! Paths have no version. No version of the API is accepted by all engines in use, and what is used here is in each.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

/// An engine that starts hundreds of containers at once takes this long for one.
const TIMEOUT: Duration = Duration::from_secs(300);
const HEAD_BYTES_MAX: u64 = 64 << 10;
const BODY_BYTES_MAX: u64 = 64 << 20;
/// The longest message of an engine that is quoted. It is stored with each attempt.
const MESSAGE_CHARS_MAX: usize = 500;

/// A container engine.
#[derive(Clone, Debug)]
pub struct Engine {
    socket: PathBuf,
    timeout: Duration,
}

/// Why a call has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nothing listens at its socket, so the call had no effect.
    #[error("the container engine at `{}` cannot be reached: {error}", socket.display())]
    Unreachable {
        /// The socket.
        socket: PathBuf,
        /// The error of the kernel.
        error: io::Error,
    },
    /// The call may or may not have had its effect.
    #[error("the container engine has not answered: {0}")]
    NoAnswer(#[from] io::Error),
    /// The engine has answered with an error.
    #[error("{message}")]
    Refused {
        /// The status of HTTP.
        status: u16,
        /// What the engine says.
        message: String,
    },
}

/// The body of a response, as it arrives.
pub(super) type Body = BufReader<UnixStream>;

impl Engine {
    /// The engine at this socket.
    pub fn new(socket: impl Into<PathBuf>) -> Engine {
        Engine { socket: socket.into(), timeout: TIMEOUT }
    }

    /// The same engine, with calls that fail if it is silent for this long.
    pub fn with_timeout(&self, timeout: Duration) -> Engine {
        Engine { timeout, ..self.clone() }
    }

    /// Sends a request such as `GET /info`. Each of the `headers` ends with CRLF.
    pub(super) fn send(&self, request: &str, headers: &str, body: &Value) -> Result<Body, Error> {
        let mut stream = UnixStream::connect(&self.socket)
            .map_err(|error| Error::Unreachable { socket: self.socket.clone(), error })?;
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))?;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!(
            "Host: engine\r\nContent-Type: application/json\r\nContent-Length: {}",
            body.len()
        );
        stream
            .write_all(format!("{request} HTTP/1.0\r\n{headers}{head}\r\n\r\n{body}").as_bytes())?;
        Ok(BufReader::with_capacity(64 << 10, stream))
    }

    /// Sends a request, and reads the response up to its body.
    pub(super) fn open(&self, request: &str, headers: &str, body: &Value) -> Result<Body, Error> {
        let mut response = self.send(request, headers, body)?;
        let mut head = Vec::new();
        let mut bounded = response.by_ref().take(HEAD_BYTES_MAX);
        while !head.ends_with(b"\r\n\r\n") && bounded.read_until(b'\n', &mut head)? > 0 {}

        let mut headers = [httparse::EMPTY_HEADER; 64];
        let mut parsed = httparse::Response::new(&mut headers);
        let is_whole = parsed.parse(&head).is_ok_and(|status| status.is_complete());
        let code = if is_whole { parsed.code } else { None };
        match code {
            None => Err(io::Error::other("it has closed the connection").into()),
            Some(..400) => Ok(response),
            Some(status) => {
                let said = json(response).unwrap_or_default();
                let message =
                    said["message"].as_str().map_or_else(|| format!("status {status}"), shorten);
                Err(Error::Refused { status, message })
            }
        }
    }

    /// Makes a call whose response is JSON, or empty.
    pub(crate) fn call(&self, request: &str, body: &Value) -> Result<Value, Error> {
        Ok(json(self.open(request, "", body)?)?)
    }

    /// Makes a call without a body; `None` if there is no such thing.
    pub(super) fn find(&self, request: &str) -> Result<Option<Value>, Error> {
        match self.call(request, &Value::Null) {
            Err(Error::Refused { status: 404, .. }) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Kills and removes a container, with the volumes that only it had.
    pub(crate) fn remove_container(&self, id: &str) -> Result<(), Error> {
        self.find(&format!("DELETE /containers/{}?force=1&v=1", escape(id))).map(drop)
    }
}

fn json(body: Body) -> io::Result<Value> {
    let mut bytes = Vec::new();
    body.take(BODY_BYTES_MAX).read_to_end(&mut bytes)?;
    if bytes.trim_ascii().is_empty() {
        Ok(Value::Null)
    } else {
        Ok(serde_json::from_slice(&bytes)?)
    }
}

pub(super) fn shorten(message: &str) -> String {
    message
        .trim()
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .take(MESSAGE_CHARS_MAX)
        .collect()
}

/// A text as one part of a path or of a query.
pub(super) fn escape(text: &str) -> String {
    let escaped = text.bytes().map(|byte| {
        if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    });
    escaped.collect()
}
