//! Sends one alert: as JSON that is signed as [Standard Webhooks](https://www.standardwebhooks.com)
//! specifies, as a message for a chat, or as mail.
//!
//! The URL comes from a user, and the request leaves from a control node. So this crate must never
//! follow a redirect, return the body of a response, or connect to an address that it has not
//! checked. Only of a token endpoint, which an operator has named, it quotes the reason for a refusal.

mod address;
pub mod chat;
pub mod mail;
mod message;
pub mod oauth;
mod signature;

use std::time::Duration;

use http::{HeaderMap, HeaderName, StatusCode};

pub use message::Message;
pub use signature::{is_standard_secret, standard_key};

/// How long a request may take, from looking up the host to the status of the response.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The longest pause that a receiver can ask for.
const WAIT_MAX: Duration = Duration::from_secs(3600);

/// One attempt to deliver a message.
pub struct Request {
    /// An `http` or `https` URL.
    pub url: String,
    /// The same for all attempts, so that the receiver can recognize a repetition.
    pub id: String,
    /// The time of this attempt, in seconds since 1970.
    pub timestamp_s: u64,
    /// What is sent.
    pub body: Body,
    /// The headers of the user, which replace those of the body.
    pub headers: Vec<(String, String)>,
    /// The secret that signs it.
    pub secret: Option<String>,
    /// Whether it may go to this machine itself.
    pub allow_loopback: bool,
}

/// The content of a request.
#[derive(Clone, Debug)]
pub struct Body {
    text: String,
    headers: Vec<(&'static str, String)>,
    /// A chat service that has refused a message will do so again.
    is_for_chat: bool,
}

impl Body {
    /// JSON for any receiver.
    pub fn json(value: &serde_json::Value) -> Body {
        let headers = vec![("content-type", "application/json".to_owned())];
        Body { text: value.to_string(), headers, is_for_chat: false }
    }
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
    /// The same, but the receiver has asked to be left alone for this long.
    #[error("{0}")]
    Wait(String, Duration),
}

/// Posts the message. It counts as delivered if the response has a status from 200 to 299.
pub async fn post(request: Request) -> Result<(), Error> {
    let client = guarded_client(request.allow_loopback, 0);
    let is_for_chat = request.body.is_for_chat;
    let invalid = || Error::Permanent("its URL or one of its headers is not valid".to_owned());
    let response = client.send(message(request).ok_or_else(invalid)?).await?;
    let status = response.status();
    let is_passing = [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status);
    let is_refused = is_for_chat && status.is_client_error() && !is_passing;
    let error = format!("the response was {status}");
    match status {
        _ if status.is_success() => Ok(()),
        _ if is_refused || status == StatusCode::GONE => Err(Error::Permanent(error)),
        _ => Err(retry(error, response.headers())),
    }
}

/// A client that checks each address before it connects.
fn guarded_client(allow_loopback: bool, body_bytes_max: usize) -> http_client::Client {
    let mut client = http_client::Client::new(TIMEOUT, body_bytes_max);
    client.resolves_here = true;
    client.forbids = if allow_loopback {
        |address| address::refusal(address, true)
    } else {
        |address| address::refusal(address, false)
    };
    client
}

/// A failure that may pass, with the pause that the headers of its response ask for.
fn retry(error: String, headers: &HeaderMap) -> Error {
    match http_client::retry_after(headers) {
        Some(pause) => Error::Wait(error, pause.min(WAIT_MAX)),
        None => Error::Retry(error),
    }
}

fn message(request: Request) -> Option<http::Request<Vec<u8>>> {
    let Request { url, id, timestamp_s, body, headers, secret, .. } = request;
    let signature = secret.map(|secret| signature::sign(&secret, &id, timestamp_s, &body.text));
    let own = [("webhook-id", id), ("webhook-timestamp", timestamp_s.to_string())];
    let own =
        body.headers.into_iter().chain(own).chain(signature.map(|it| ("webhook-signature", it)));
    let mut message = http::Request::post(url).body(body.text.into_bytes()).ok()?;
    for (name, value) in own.map(|(name, value)| (name.to_owned(), value)).chain(headers) {
        message.headers_mut().insert(name.parse::<HeaderName>().ok()?, value.parse().ok()?);
    }
    Some(message)
}

impl From<http_client::Error> for Error {
    fn from(error: http_client::Error) -> Error {
        use http_client::Error::{Broken, Forbidden, InvalidUrl, Late, Unreachable};
        match error {
            InvalidUrl | Forbidden { .. } => Error::Permanent(error.to_string()),
            Unreachable { .. } | Late(_) | Broken(_) => Error::Retry(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests;
