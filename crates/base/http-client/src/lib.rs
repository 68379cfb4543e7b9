//! The HTTP client for services outside of the cluster, such as receivers of webhooks and processors.
//!
//! Each request has a connection of its own, so a failure says whether anything was sent. This crate
//! must never retry, follow a redirect, or wait or read without a limit.

mod connect;
mod proxy;

use std::error::Error as StdError;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use connect::Refusal;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::{BodyExt, Full};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy;
use hyper_util::rt::{TokioExecutor, TokioIo};
pub use proxy::Proxy;
pub use tls_client::Authorities;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tower::ServiceExt as _;
use tower::timeout::Timeout;

const USER_AGENT: &str = concat!("windlass/", env!("CARGO_PKG_VERSION"));

/// Sends requests.
#[derive(Clone)]
pub struct Client {
    /// How long a request may take, from looking up its host to the end of the response.
    pub timeout: Duration,
    /// How much of the body of a response is read. The rest is dropped.
    pub body_bytes_max: usize,
    /// Who vouches for servers with `https`.
    pub authorities: Authorities,
    /// Says what an address is, if no request may go there.
    pub forbids: fn(IpAddr) -> Option<&'static str>,
    /// Whether names are looked up and checked here also with a proxy, which is then given the address.
    pub resolves_here: bool,
    /// By default that of the process.
    pub proxy: Option<Proxy>,
}

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nothing was sent, since the URL is not an absolute one with `http` or `https`, or has an invalid port.
    #[error("the URL is not valid")]
    InvalidUrl,
    /// Nothing was sent, since the host has an address that is forbidden.
    #[error("`{host}` is {what}")]
    Forbidden {
        /// The host in the URL.
        host: String,
        /// What [`Client::forbids`] has said.
        what: &'static str,
    },
    /// Nothing was sent, but a later request may get through.
    #[error("cannot connect to `{host}`: {cause}")]
    Unreachable {
        /// The host in the URL.
        host: String,
        /// Why its lookup, the connection or the handshake has failed.
        cause: String,
    },
    /// The request may have had its effect, but the time is over.
    #[error("no response within {} s", .0.as_secs())]
    Late(Duration),
    /// The request may have had its effect, but the connection has broken off.
    #[error("the request failed: {0}")]
    Broken(String),
}

impl Client {
    /// A client that may call any address, and trusts the authorities of the system.
    pub fn new(timeout: Duration, body_bytes_max: usize) -> Client {
        Client {
            timeout,
            body_bytes_max,
            authorities: Authorities::default(),
            forbids: |_| None,
            resolves_here: false,
            proxy: Proxy::of_process().cloned(),
        }
    }

    /// Sends a request to its URL. A response with any status is a success.
    pub async fn send(&self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Error> {
        timeout(self.timeout, self.exchange(request))
            .await
            .map_err(|_| Error::Late(self.timeout))?
    }

    /// Boxed, so that hyper's client is compiled in this crate, and not in that of each caller.
    fn exchange(&self, request: Request<Vec<u8>>) -> Exchange<'_> {
        Box::pin(async move {
            let url = request.uri();
            // `Uri` takes a port such as 99999 for none, and the request would go to the default port.
            let address = url.authority().and_then(|all| all.as_str().rsplit('@').next());
            let host = match (url.scheme_str(), address.and_then(host_port::parse)) {
                (Some("http" | "https"), Some((host, _))) => host.to_owned(),
                _ => return Err(Error::InvalidUrl),
            };

            let sent = self.of_hyper().request(with_own_headers(request)).await;
            let (head, mut body) = sent.map_err(|error| failure(host, &error))?.into_parts();

            let mut bytes = Vec::new();
            while bytes.len() < self.body_bytes_max
                && let Some(frame) = body.frame().await
            {
                let frame = frame.map_err(|error| Error::Broken(cause(&error)))?;
                bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            }
            bytes.truncate(self.body_bytes_max);
            Ok(Response::from_parts(head, bytes))
        })
    }

    fn of_hyper(
        &self,
    ) -> legacy::Client<impl legacy::connect::Connect + Clone + use<>, Full<Bytes>> {
        // It ends before the request does, so that a late request is one that may have been sent.
        let connect_timeout = self.timeout * 9 / 10;
        let client = self.clone();
        let tcp = tower::service_fn(move |url| {
            Box::pin(connect::open(client.clone(), url, connect_timeout))
        });
        let secured = HttpsConnector::from((tcp, self.authorities.config()));
        legacy::Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(0)
            .retry_canceled_requests(false)
            .build(Timeout::new(secured, connect_timeout).map_future(Box::pin))
    }
}

type Connection = TokioIo<TcpStream>;

type Exchange<'a> = Pin<Box<dyn Future<Output = Result<Response<Vec<u8>>, Error>> + Send + 'a>>;

/// Keeps a `Host` only if it is that of the URL, which may have been signed. Otherwise hyper adds it.
fn with_own_headers(mut request: Request<Vec<u8>>) -> Request<Full<Bytes>> {
    let own_host = request.uri().authority().map(|own| own.as_str().to_owned());
    let length = request.body().len();
    let headers = request.headers_mut();
    if headers.get(header::HOST).is_some_and(|host| own_host.is_none_or(|own| *host != own)) {
        headers.remove(header::HOST);
    }
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    headers.insert(header::CONTENT_LENGTH, length.into());
    headers.insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
    request.map(Full::from)
}

fn failure(host: String, error: &legacy::Error) -> Error {
    if !error.is_connect() {
        return Error::Broken(cause(error));
    }
    match error.source().and_then(|source| source.downcast_ref()) {
        Some(Refusal::Forbidden(what)) => Error::Forbidden { host, what },
        _ => Error::Unreachable { host, cause: cause(error) },
    }
}

/// The innermost error, since those around it only name the layers of hyper.
fn cause(error: &(dyn StdError + 'static)) -> String {
    let innermost = std::iter::successors(Some(error), |&error| error.source()).last();
    innermost.unwrap_or(error).to_string()
}

/// How long a response asks its client to wait, in seconds or until a date.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok(),
    }
}

#[cfg(test)]
mod tests;
