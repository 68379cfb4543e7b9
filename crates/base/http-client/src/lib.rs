//! The HTTP client for services outside of the cluster, such as receivers of webhooks and processors.
//!
//! Each request has a connection of its own, so a failure says whether anything was sent. This crate
//! must never retry, follow a redirect, or wait or read without a limit.

mod proxy;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, Uri, header};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
pub use proxy::Proxy;
pub use tls_client::Authorities;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

type Stream = Either<TlsStream<TcpStream>, TcpStream>;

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
    /// Nothing was sent, since the URL is not an absolute one with `http` or `https`.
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
        cause: io::Error,
    },
    /// The request may have had its effect, but the time is over.
    #[error("no response within {} s", .0.as_secs())]
    Late(Duration),
    /// The request may have had its effect, but the connection has broken off.
    #[error("the request failed: {0}")]
    Broken(hyper::Error),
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
        let deadline = Instant::now() + self.timeout;
        let url = request.uri().clone();
        let request = for_origin(request).ok_or(Error::InvalidUrl)?;
        let connected = timeout_at(deadline, self.connect(&url)).await;
        let stream = connected.unwrap_or_else(|late| Err(unreachable(&url, late.into())))?;
        let response = timeout_at(deadline, self.exchange(stream, request)).await;
        response.map_err(|_| Error::Late(self.timeout))?.map_err(Error::Broken)
    }

    async fn connect(&self, url: &Uri) -> Result<Stream, Error> {
        let (is_tls, usual_port) = match url.scheme_str() {
            Some("https") => (true, 443),
            Some("http") => (false, 80),
            _ => return Err(Error::InvalidUrl),
        };
        let failed = |cause| unreachable(url, cause);
        let stream = self.open(url, url.port_u16().unwrap_or(usual_port)).await?;
        stream.set_nodelay(true).map_err(failed)?;
        if !is_tls {
            return Ok(Either::Right(stream));
        }
        self.authorities.secure(host(url), stream).await.map(Either::Left).map_err(failed)
    }

    /// Connects to the addresses that were checked, so that a second lookup cannot give another.
    async fn open(&self, url: &Uri, port: u16) -> Result<TcpStream, Error> {
        let host = host(url);
        let failed = |cause| unreachable(url, cause);
        let proxy = self.proxy.as_ref().filter(|proxy| proxy.is_for(host));
        if let Some(proxy) = proxy
            && !self.resolves_here
            && host.parse::<IpAddr>().is_err()
        {
            return proxy.tunnel(&format!("{host}:{port}")).await.map_err(failed);
        }

        let addresses: Vec<SocketAddr> = lookup_host((host, port)).await.map_err(failed)?.collect();
        if let Some(what) = addresses.iter().find_map(|address| (self.forbids)(address.ip())) {
            return Err(Error::Forbidden { host: host.to_owned(), what });
        }

        let mut failure = io::Error::other("it has no address");
        for address in addresses {
            let connected = match proxy.filter(|proxy| proxy.is_for(&address.ip().to_string())) {
                Some(proxy) => proxy.tunnel(&address.to_string()).await,
                None => TcpStream::connect(address).await,
            };
            match connected {
                Ok(stream) => return Ok(stream),
                Err(error) => failure = error,
            }
        }
        Err(failed(failure))
    }

    async fn exchange(
        &self,
        stream: Stream,
        request: Request<Full<Bytes>>,
    ) -> hyper::Result<Response<Vec<u8>>> {
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let mut response = std::pin::pin!(async {
            let (head, mut body) = sender.send_request(request).await?.into_parts();
            let mut bytes = Vec::new();
            while bytes.len() < self.body_bytes_max
                && let Some(frame) = body.frame().await
            {
                bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
            }
            bytes.truncate(self.body_bytes_max);
            Ok(Response::from_parts(head, bytes))
        });
        tokio::select! {
            response = &mut response => response,
            _ = connection => response.await,
        }
    }
}

/// The request as a server expects it: the host in a header, and only the path in the first line.
fn for_origin(request: Request<Vec<u8>>) -> Option<Request<Full<Bytes>>> {
    let (mut head, body) = request.into_parts();
    let url = std::mem::take(&mut head.uri);
    let is_own = |host: &HeaderValue| url.authority().is_some_and(|own| host == own.as_str());
    let signed_host = head.headers.remove(header::HOST).filter(is_own);
    let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
    head.uri = format!("{}{query}", url.path()).parse().ok()?;
    // Envoy and others take `name:443` for another host than `name`.
    let authority = url.authority()?.as_str();
    let usual = if url.scheme_str() == Some("https") { ":443" } else { ":80" };
    let host = authority.strip_suffix(usual).unwrap_or(authority);
    let own = [
        (header::HOST, signed_host.map_or_else(|| host.parse().ok(), Some)?),
        (header::CONNECTION, HeaderValue::from_static("close")),
        (header::CONTENT_LENGTH, body.len().into()),
        (header::USER_AGENT, concat!("windlass/", env!("CARGO_PKG_VERSION")).parse().ok()?),
    ];
    for (name, value) in own {
        head.headers.insert(name, value);
    }
    Some(Request::from_parts(head, Full::from(body)))
}

/// How long a response asks its client to wait, in seconds or until a date.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok(),
    }
}

fn host(url: &Uri) -> &str {
    host_port::host(url.host().unwrap_or_default())
}

fn unreachable(url: &Uri, cause: io::Error) -> Error {
    Error::Unreachable { host: host(url).to_owned(), cause }
}

#[cfg(test)]
mod tests;
