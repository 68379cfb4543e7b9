//! Posts signed JSON to a URL, as [Standard Webhooks](https://www.standardwebhooks.com) specifies.
//!
//! The URL comes from a user, and the request leaves from a control node. So this crate must never
//! follow a redirect, return the body of a response, or connect to an address that it has not
//! checked.

mod address;
mod signature;

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use http::{StatusCode, Uri, header};
use http_body_util::Full;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;

pub use signature::is_standard_secret;

/// How long a request may take, from looking up the host to the status of the response.
const TIMEOUT: Duration = Duration::from_secs(15);

/// One attempt to deliver a message.
pub struct Request {
    /// An `http` or `https` URL.
    pub url: String,
    /// The same for all attempts, so that the receiver can recognize a repetition.
    pub id: String,
    /// The time of this attempt, in seconds since 1970.
    pub timestamp_s: u64,
    /// JSON.
    pub body: String,
    /// The secret that signs it.
    pub secret: Option<String>,
    /// Whether it may go to this machine itself.
    pub allow_loopback: bool,
}

/// Why a message was not delivered.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No attempt will succeed.
    #[error("{0}")]
    Permanent(String),
    /// A later attempt may succeed.
    #[error("{0}")]
    Retry(String),
}

/// Sends requests.
#[derive(Default)]
pub struct Client {
    /// Made for the first `https` URL, since it reads the authorities of the system.
    tls: OnceLock<Arc<ClientConfig>>,
}

impl Client {
    /// Posts the message. It counts as delivered if the response has a status from 200 to 299.
    pub fn post(
        &self,
        request: Request,
    ) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + '_>> {
        Box::pin(async move {
            let late = |_| Error::Retry(format!("no response within {} s", TIMEOUT.as_secs()));
            match tokio::time::timeout(TIMEOUT, self.exchange(request)).await.map_err(late)?? {
                status if status.is_success() => Ok(()),
                StatusCode::GONE => Err(Error::Permanent("the response was 410 Gone".to_owned())),
                status => Err(Error::Retry(format!("the response was {status}"))),
            }
        })
    }

    async fn exchange(&self, request: Request) -> Result<StatusCode, Error> {
        let invalid = || Error::Permanent("the URL is not valid".to_owned());
        let failed =
            |error: &dyn std::error::Error| Error::Retry(format!("the request failed: {error}"));
        let url: Uri = request.url.parse().map_err(|_| invalid())?;
        let host = url.host().ok_or_else(invalid)?.trim_matches(['[', ']']).to_owned();
        let is_tls = url.scheme_str() != Some("http");
        let port = url.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let stream = address::connect(&host, port, request.allow_loopback).await?;
        let stream = match is_tls {
            true => {
                let name = ServerName::try_from(host).map_err(|_| invalid())?;
                let tls = self.tls.get_or_init(|| tls(system_authorities())).clone();
                let secured = TlsConnector::from(tls).connect(name, stream).await;
                Either::Left(secured.map_err(|error| failed(&error))?)
            }
            false => Either::Right(stream),
        };
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|error| failed(&error))?;
        let response = sender.send_request(message(&url, request).ok_or_else(invalid)?);
        let mut response = std::pin::pin!(response);
        let response = tokio::select! {
            response = &mut response => response,
            _ = connection => response.await,
        };
        Ok(response.map_err(|error| failed(&error))?.status())
    }
}

fn message(url: &Uri, request: Request) -> Option<http::Request<Full<Bytes>>> {
    let Request { id, timestamp_s, body, secret, .. } = request;
    let path = url.query().map_or(url.path().to_owned(), |query| format!("{}?{query}", url.path()));
    let mut message = http::Request::post(path)
        .header(header::HOST, url.authority()?.as_str())
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::USER_AGENT, concat!("windlass/", env!("CARGO_PKG_VERSION")))
        .header("webhook-id", &id)
        .header("webhook-timestamp", timestamp_s);
    if let Some(secret) = secret {
        message =
            message.header("webhook-signature", signature::sign(&secret, &id, timestamp_s, &body));
    }
    message.body(Full::from(body)).ok()
}

fn system_authorities() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

fn tls(roots: RootCertStore) -> Arc<ClientConfig> {
    let config =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let config = config.with_safe_default_protocol_versions().expect("ring supports them");
    Arc::new(config.with_root_certificates(roots).with_no_client_auth())
}

#[cfg(test)]
mod tests;
