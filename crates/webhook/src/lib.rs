//! Posts signed JSON to a URL, as [Standard Webhooks](https://www.standardwebhooks.com) specifies.
//!
//! The URL comes from a user, and the request leaves from a control node. So this crate must never
//! follow a redirect, return the body of a response, or connect to an address that it has not
//! checked.

mod address;
mod signature;

use std::time::Duration;

use http::{StatusCode, header};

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

/// Posts the message. It counts as delivered if the response has a status from 200 to 299.
pub async fn post(request: Request) -> Result<(), Error> {
    let mut client = outbound::Client::new(TIMEOUT, 0);
    client.forbids = match request.allow_loopback {
        true => |address| address::refusal(address, true),
        false => |address| address::refusal(address, false),
    };
    let message = message(request).map_err(|_| outbound::Error::InvalidUrl)?;
    match client.send(message).await?.status() {
        status if status.is_success() => Ok(()),
        StatusCode::GONE => Err(Error::Permanent("the response was 410 Gone".to_owned())),
        status => Err(Error::Retry(format!("the response was {status}"))),
    }
}

fn message(request: Request) -> http::Result<http::Request<Vec<u8>>> {
    let Request { url, id, timestamp_s, body, secret, .. } = request;
    let mut message = http::Request::post(url)
        .header(header::CONTENT_TYPE, "application/json")
        .header("webhook-id", &id)
        .header("webhook-timestamp", timestamp_s);
    if let Some(secret) = secret {
        message =
            message.header("webhook-signature", signature::sign(&secret, &id, timestamp_s, &body));
    }
    message.body(body.into_bytes())
}

impl From<outbound::Error> for Error {
    fn from(error: outbound::Error) -> Error {
        use outbound::Error::{Broken, Forbidden, InvalidUrl, Late, Unreachable};
        match error {
            InvalidUrl | Forbidden { .. } => Error::Permanent(error.to_string()),
            Unreachable { .. } | Late(_) | Broken(_) => Error::Retry(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests;
