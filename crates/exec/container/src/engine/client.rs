//! Calls to an engine: one connection each, with HTTP/1.0, so that a body simply ends with its connection.
//!
//! Callers leave the version of the API out of their paths. It is [negotiated](super::api_version) here.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use serde_json::Value;

use super::api_version::ApiVersion;

/// An engine that starts hundreds of containers at once takes this long for one.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The first status that is an error, and the one for a version that the engine does not speak.
const BAD_REQUEST: u16 = 400;
const HEAD_BYTES_MAX: u64 = 64 << 10;
const BODY_BYTES_MAX: u64 = 64 << 20;
/// The longest message of an engine that is quoted. It is stored with each attempt.
const MESSAGE_CHARS_MAX: usize = 500;

/// A container engine.
#[derive(Clone, Debug)]
pub struct Engine {
    socket: PathBuf,
    timeout: Duration,
    on_hang: OnHang,
    /// The version for the next call.
    version: Arc<Mutex<ApiVersion>>,
}

/// What a call does while its engine hangs as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnHang {
    /// It fails after its timeout.
    TimeOut,
    /// It fails as soon as a probe does. This is for calls that start nothing.
    GiveUp,
    /// That time does not count towards its timeout. This is for a call that the engine may still carry out.
    Wait,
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

/// The body of a request.
pub(super) struct Content {
    pub(super) media_type: &'static str,
    pub(super) bytes: Vec<u8>,
}

/// A response whose head has arrived.
struct Response {
    status: u16,
    /// The highest version that the engine speaks.
    engine_version: Option<ApiVersion>,
    body: Body,
}

impl Engine {
    /// The engine at this socket.
    pub fn new(socket: impl Into<PathBuf>) -> Engine {
        let version = Arc::new(Mutex::new(ApiVersion::PREFERRED));
        Engine { socket: socket.into(), timeout: TIMEOUT, on_hang: OnHang::TimeOut, version }
    }

    /// The same engine, with calls that fail if it is silent for this long.
    pub fn with_timeout(&self, timeout: Duration) -> Engine {
        Engine { timeout, ..self.clone() }
    }

    /// The same engine, with calls that do this while it hangs.
    pub(super) fn on_hang(&self, on_hang: OnHang) -> Engine {
        Engine { on_hang, ..self.clone() }
    }

    /// The timeout is set first, because the backlog of an engine that hangs fills up, and then connecting blocks.
    fn connect(&self) -> Result<UnixStream, Error> {
        let socket = rustix::net::socket_with(
            AddressFamily::UNIX,
            SocketType::STREAM,
            SocketFlags::CLOEXEC,
            None,
        );
        let stream = UnixStream::from(socket.map_err(io::Error::from)?);
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))?;

        let connect = || rustix::net::connect(&stream, &SocketAddrUnix::new(&self.socket)?);
        match rustix::io::retry_on_intr(connect) {
            Ok(()) => Ok(stream),
            Err(Errno::AGAIN) => Err(Error::NoAnswer(Errno::AGAIN.into())),
            Err(error) => {
                Err(Error::Unreachable { socket: self.socket.clone(), error: error.into() })
            }
        }
    }

    fn version(&self) -> ApiVersion {
        *self.version.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_version(&self, version: ApiVersion) {
        *self.version.lock().unwrap_or_else(PoisonError::into_inner) = version;
    }

    /// Sends a request such as `GET /info`, in the version of the last call. Each of the `headers` ends with CRLF.
    pub(super) fn send(&self, request: &str, headers: &str, body: &Value) -> Result<Body, Error> {
        self.send_content(&self.version().add_to(request), headers, &encode(body))
    }

    fn send_content(&self, request: &str, headers: &str, body: &Content) -> Result<Body, Error> {
        let mut stream = self.connect()?;
        let Content { media_type, bytes } = body;
        let length = bytes.len();
        let head = format!(
            "{request} HTTP/1.0\r\n{headers}Host: engine\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n\r\n"
        );
        stream.write_all(&[head.as_bytes(), bytes].concat())?;
        Ok(BufReader::with_capacity(64 << 10, stream))
    }

    /// Sends a request, and reads the response up to its body.
    pub(super) fn open(&self, request: &str, headers: &str, body: &Value) -> Result<Body, Error> {
        self.open_content(request, headers, &encode(body))
    }

    /// The same with a body of any type.
    pub(super) fn open_content(
        &self,
        request: &str,
        headers: &str,
        body: &Content,
    ) -> Result<Body, Error> {
        let exchange = |version: ApiVersion| {
            let connection = self.send_content(&version.add_to(request), headers, body)?;
            self.wait_for_response(&connection, self.on_hang, self.timeout)?;
            read_head(connection)
        };

        let mut version = self.version();
        let mut response = exchange(version)?;
        if let Some(of_engine) = response.engine_version {
            if response.status == BAD_REQUEST && of_engine != version {
                // An engine refuses a version before it does anything, so the call can be repeated.
                response = exchange(of_engine)?;
                if response.status != BAD_REQUEST {
                    version = of_engine;
                }
            }
            self.set_version(version.min(of_engine));
        }

        let Response { status, body, .. } = response;
        if status < BAD_REQUEST {
            return Ok(body);
        }
        let said = json(body).unwrap_or_default();
        let message = said["message"].as_str().map_or_else(|| format!("status {status}"), shorten);
        Err(Error::Refused { status, message })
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

    /// Describes a container. Podman up to 4.3 fails if the container exits during that call.
    pub(super) fn inspect(&self, id: &str) -> Result<Value, Error> {
        let ask = || self.call(&format!("GET /containers/{}/json", escape(id)), &Value::Null);
        match ask() {
            Err(Error::Refused { status: 500, .. }) => ask(),
            answer => answer,
        }
    }

    /// Kills and removes a container, with the volumes that only it had.
    pub(crate) fn remove_container(&self, id: &str) -> Result<(), Error> {
        self.find(&format!("DELETE /containers/{}?force=1&v=1", escape(id))).map(drop)
    }
}

fn read_head(mut connection: Body) -> Result<Response, Error> {
    let mut head = Vec::new();
    let mut bounded = connection.by_ref().take(HEAD_BYTES_MAX);
    while !head.ends_with(b"\r\n\r\n") && bounded.read_until(b'\n', &mut head)? > 0 {}

    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut parsed = httparse::Response::new(&mut headers);
    let is_whole = parsed.parse(&head).is_ok_and(|status| status.is_complete());
    let (true, Some(status)) = (is_whole, parsed.code) else {
        return Err(io::Error::other("it has closed the connection").into());
    };

    let named =
        parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case("Api-Version"));
    let engine_version = named.and_then(|header| ApiVersion::parse(header.value));
    Ok(Response { status, engine_version, body: connection })
}

fn encode(body: &Value) -> Content {
    let bytes = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
    Content { media_type: "application/json", bytes }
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

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_container_is_described_although_it_exits_during_the_first_call() {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(dir.path().join("sock")).unwrap();
        let answers = [(500, r#"{"message":"no such process"}"#), (200, r#"{"Id":"a"}"#)];
        std::thread::spawn(move || {
            for (status, body) in answers {
                let (mut stream, _) = listener.accept().unwrap();
                BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
                write!(stream, "HTTP/1.0 {status} X\r\n\r\n{body}").unwrap();
            }
        });

        let found = Engine::new(dir.path().join("sock")).inspect("a").unwrap();
        assert_eq!(found["Id"], "a");
    }
}
