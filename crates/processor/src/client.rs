//! Calls to one processor.

use std::time::Duration;

use http::{HeaderValue, Method, StatusCode, Uri, header};
use outbound::Authorities;

use crate::protocol::{Job, PROBE_ID, Status};

/// How long a request may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How much of a response is read.
const BODY_BYTES_MAX: usize = 1 << 20;
const MESSAGE_CHARS_MAX: usize = 300;

/// Why a call has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// Nothing was sent.
    #[error("it cannot be reached: {0}")]
    Unreachable(String),
    /// The request may or may not have had its effect.
    #[error("{0}")]
    Unknown(String),
    /// It, or a proxy before it, has answered with an error.
    #[error("it answers with status {status}{}{message}", if message.is_empty() { "" } else { ": " })]
    Refused {
        /// The status of HTTP.
        status: u16,
        /// The explanation in the response, if it has one.
        message: String,
    },
}

/// Calls a processor.
#[derive(Clone)]
pub struct Client {
    /// Without a final slash.
    base: String,
    http: outbound::Client,
    authorization: Option<HeaderValue>,
}

impl Client {
    /// A client for this base URL. `ca` has authorities in PEM, which replace those of the system.
    pub fn new(url: &str, ca: &str) -> Result<Client, String> {
        let invalid = || {
            "expected a URL such as `http://HOST:PORT/BASE`, without a password or a query"
                .to_owned()
        };
        let base: Uri = url.parse().map_err(|_| invalid())?;
        let is_valid =
            base.host().is_some_and(|host| !host.is_empty()) && !url.contains(['@', '?', '#']);
        let mut http = outbound::Client::new(TIMEOUT, BODY_BYTES_MAX);
        match base.scheme_str().filter(|_| is_valid) {
            Some("http" | "https") if ca.is_empty() => {}
            Some("http") => return Err("an authority is for a URL with `https`".to_owned()),
            Some("https") => {
                http.authorities =
                    Authorities::from_pem(ca).ok_or("the authority is not a certificate in PEM")?;
            }
            _ => return Err(invalid()),
        }
        Ok(Client { base: url.trim_end_matches('/').to_owned(), http, authorization: None })
    }

    /// The same client with a bearer token.
    pub fn with_token(&self, token: &str) -> Result<Client, Error> {
        let mut value = HeaderValue::try_from(format!("Bearer {}", token.trim()))
            .map_err(|_| Error::Unreachable("its token is not one line of text".to_owned()))?;
        value.set_sensitive(true);
        Ok(Client { authorization: Some(value), ..self.clone() })
    }

    /// Asks for a job. A processor that knows its id starts nothing.
    pub async fn start(&self, job: &Job) -> Result<(), Error> {
        let body = serde_json::to_vec(job).expect("a job is valid JSON");
        self.call(Method::POST, "job/new", body).await.map(drop)
    }

    /// The status of a job; `None` if the processor, or a gateway before it, does not know it.
    pub async fn status(&self, id: &str) -> Result<Option<Status>, Error> {
        let Some(body) = self.find(Method::GET, &format!("job/{id}/status")).await? else {
            return Ok(None);
        };
        serde_json::from_slice(&body)
            .map(Some)
            .map_err(|_| Error::Unknown("its answer is not the status of a job".to_owned()))
    }

    /// A part of a job's log from `offset` on; empty at its end.
    pub async fn log(&self, id: &str, offset: u64) -> Result<Option<Vec<u8>>, Error> {
        self.find(Method::GET, &format!("job/{id}/log?offset={offset}")).await
    }

    /// Ends a job, or keeps it from ever starting. Returns whether that was accepted: with a 404,
    /// the request may not have reached the processor.
    pub async fn kill(&self, id: &str) -> Result<bool, Error> {
        Ok(self.find(Method::POST, &format!("job/{id}/kill")).await?.is_some())
    }

    /// Checks that a processor answers at the URL.
    pub async fn probe(&self) -> Result<(), Error> {
        self.status(PROBE_ID).await.map(drop)
    }

    /// A processor answers 404 with JSON, as do some gateways. Any other 404 says nothing of the job.
    async fn find(&self, method: Method, path: &str) -> Result<Option<Vec<u8>>, Error> {
        match self.exchange(method, path, Vec::new()).await? {
            (StatusCode::NOT_FOUND, body) if is_of_unknown_job(&body) => Ok(None),
            response => accept(response).map(Some),
        }
    }

    async fn call(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>, Error> {
        accept(self.exchange(method, path, body).await?)
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<(StatusCode, Vec<u8>), Error> {
        let mut request = http::Request::builder()
            .method(method)
            .uri(format!("{}/{path}", self.base))
            .header(header::CONTENT_TYPE, "application/json");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let request = request.body(body).map_err(|error| Error::Unreachable(error.to_string()))?;
        let response = self.http.send(request).await.map_err(failure)?;
        Ok((response.status(), response.into_body()))
    }
}

fn failure(error: outbound::Error) -> Error {
    use outbound::Error::{Broken, Forbidden, InvalidUrl, Late, Unreachable};
    match error {
        InvalidUrl | Forbidden { .. } => Error::Unreachable(error.to_string()),
        Unreachable { cause, .. } => Error::Unreachable(cause.to_string()),
        Late(time) => Error::Unknown(format!("it has not answered within {} s", time.as_secs())),
        Broken(_) => Error::Unknown("its answer has broken off".to_owned()),
    }
}

fn is_of_unknown_job(body: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Value>(body).is_ok_and(|body| body.is_object())
}

fn accept((status, body): (StatusCode, Vec<u8>)) -> Result<Vec<u8>, Error> {
    if status.is_success() {
        return Ok(body);
    }
    let said: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = said["message"].as_str().or(said["detail"].as_str()).unwrap_or_default();
    let message = message
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .take(MESSAGE_CHARS_MAX)
        .collect();
    Err(Error::Refused { status: status.as_u16(), message })
}
