//! Gets access tokens of OAuth 2 for a mail server (RFC 6749), and keeps the latest one until it expires.
//!
//! A token stays in memory. No error may quote a token or a secret, since all viewers can read the errors of alerts.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Request, Response};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::{Error, guarded_client, retry};

const ANSWER_BYTES_MAX: usize = 64 << 10;
/// The rest of the reason for a refusal is dropped.
const REASON_CHARS_MAX: usize = 300;
/// How long a token counts as valid if its endpoint does not say so, and at most.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(600);
const LIFETIME_MAX: Duration = Duration::from_secs(86_400);
/// A token is renewed this long before it expires, so that it outlasts the exchange with the mail server.
const RENEWAL_MARGIN: Duration = Duration::from_secs(60);

/// An application that is registered with a provider.
#[derive(Clone, PartialEq, Eq)]
pub struct Client {
    /// The provider's token endpoint.
    pub token_url: String,
    /// The id of the application.
    pub id: String,
    /// Its secret.
    pub secret: String,
    /// Empty for the provider's default.
    pub scope: String,
    /// `None` for the client credentials grant.
    pub refresh_token: Option<String>,
}

/// The latest access token. Mails that are sent at the same time share one request for it.
#[derive(Default)]
pub struct Tokens(Mutex<Option<Arc<Slot>>>);

/// The place for one token of a client.
struct Slot {
    client: Client,
    token: OnceCell<Token>,
}

#[derive(Clone)]
pub(crate) struct Token {
    pub(crate) text: String,
    pub(crate) received: Instant,
    renew_at: Instant,
}

impl Tokens {
    /// The token that is kept for exactly this client, or else a new one.
    pub(crate) async fn get(&self, client: &Client) -> Result<Token, Error> {
        let slot = self.slot(client, Instant::now());
        slot.token.get_or_try_init(|| request(client)).await.cloned()
    }

    /// Drops a token that the mail server has refused, unless it has been replaced already.
    pub(crate) fn forget(&self, refused: &Token) {
        self.lock().take_if(|slot| slot.token.get().is_some_and(|kept| kept.text == refused.text));
    }

    fn slot(&self, client: &Client, now: Instant) -> Arc<Slot> {
        let mut kept = self.lock();
        kept.take_if(|slot| {
            slot.client != *client || slot.token.get().is_some_and(|token| token.renew_at <= now)
        });
        let empty = || Arc::new(Slot { client: client.clone(), token: OnceCell::new() });
        kept.get_or_insert_with(empty).clone()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<Slot>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Only operators name the endpoint, so it may be on this machine.
fn http_client() -> http_client::Client {
    guarded_client(true, ANSWER_BYTES_MAX)
}

async fn request(client: &Client) -> Result<Token, Error> {
    let failed = |why: &str| format!("no access token from `{}`: {why}", client.token_url);
    let request = Request::post(&client.token_url)
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .header(ACCEPT, "application/json")
        .body(form(client).into_bytes())
        .map_err(|_| Error::Permanent(failed("the URL is not valid")))?;

    let response = http_client().send(request).await.map_err(|error| match error.into() {
        Error::Permanent(why) => Error::Permanent(failed(&why)),
        passing => Error::Retry(failed(&passing.to_string())),
    })?;

    // No refusal is final: client secrets expire, and the alerts then wait for the new one.
    read(client, &response, Instant::now()).map_err(|why| retry(failed(&why), response.headers()))
}

/// Microsoft and Google both document the client's secret in the form, and not in a header.
fn form(client: &Client) -> String {
    let mut fields = match &client.refresh_token {
        Some(token) => vec![("grant_type", "refresh_token"), ("refresh_token", token.as_str())],
        None => vec![("grant_type", "client_credentials")],
    };
    fields.extend([("client_id", client.id.as_str()), ("client_secret", client.secret.as_str())]);
    if !client.scope.is_empty() {
        fields.push(("scope", &client.scope));
    }

    let pairs = fields.into_iter().map(|(name, value)| format!("{name}={}", encoded(value)));
    Vec::from_iter(pairs).join("&")
}

fn encoded(value: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(value, RESERVED).to_string()
}

/// The token in a response, or why there is none.
fn read(client: &Client, response: &Response<Vec<u8>>, now: Instant) -> Result<Token, String> {
    let status = response.status();
    let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    if let Some(reason) = reason(client, &answer) {
        return Err(format!("the response was {status}: {reason}"));
    }
    if !status.is_success() {
        return Err(format!("the response was {status}"));
    }

    let text = answer["access_token"].as_str().unwrap_or_default();
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("the response has no valid `access_token`; check the URL".to_owned());
    }

    // The stored one would expire, at Microsoft after 90 days. It is better to fail at the first test.
    if let Some(stored) = &client.refresh_token
        && answer["refresh_token"].as_str().is_some_and(|new| new != stored)
    {
        return Err(
            "the provider replaces the refresh token, and Windlass cannot store the new one; \
            leave the refresh token out, to use the client credentials grant"
                .to_owned(),
        );
    }

    // Some endpoints send the number as a text.
    let expires_in = &answer["expires_in"];
    let seconds = expires_in.as_u64().or_else(|| expires_in.as_str()?.parse().ok());
    let lifetime = seconds.map_or(LIFETIME_DEFAULT, Duration::from_secs).min(LIFETIME_MAX);
    let renew_at = now + lifetime.saturating_sub(RENEWAL_MARGIN);
    Ok(Token { text: text.to_owned(), received: now, renew_at })
}

/// The code and the description of a refusal, in one line and without the client's secrets.
fn reason(client: &Client, answer: &Value) -> Option<String> {
    let mut reason = format!("`{}`", answer["error"].as_str()?);
    if let Some(description) = answer["error_description"].as_str() {
        // Microsoft appends ids and a time. An error that differs with each try is committed each time.
        let lasting = description.split("Trace ID:").next().unwrap_or_default();
        reason = format!("{reason}, {}", lasting.trim());
    }

    let secrets = [&client.secret].into_iter().chain(&client.refresh_token);
    for secret in secrets.filter(|secret| !secret.is_empty()) {
        reason = reason.replace(secret, "***").replace(&encoded(secret), "***");
    }
    Some(format!("{:.REASON_CHARS_MAX$}", reason.replace(char::is_control, " ")))
}

#[cfg(test)]
mod tests;
