//! The driver for processors.

use std::time::Duration;

use http::{HeaderValue, Method, StatusCode, Uri, header};
use http_client::Authorities;
use model::{Ending, NotStarted, TaskSpec};
use task_driver::{Call, Driver, End, Error};

use crate::protocol::{Command, Job, PROBE_ID, State, Status, Verdict};

/// How long a request may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How much of a response is read.
const BODY_BYTES_MAX: usize = 1 << 20;
const MESSAGE_CHARS_MAX: usize = 300;

/// Gives the current value of a token, or says why there is none.
type Token = dyn Fn() -> Result<String, String> + Send + Sync;

/// Calls a processor.
pub struct Client {
    /// Without a final slash.
    base: String,
    http: http_client::Client,
    token: Option<Box<Token>>,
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
        if !is_valid {
            return Err(invalid());
        }

        let mut http = http_client::Client::new(TIMEOUT, BODY_BYTES_MAX);
        match base.scheme_str() {
            Some("http" | "https") if ca.is_empty() => {}
            Some("http") => return Err("a CA certificate requires a URL with `https`".to_owned()),
            Some("https") => {
                http.authorities =
                    Authorities::from_pem(ca).ok_or("the CA certificate is not in PEM format")?;
            }
            _ => return Err(invalid()),
        }
        Ok(Client { base: url.trim_end_matches('/').to_owned(), http, token: None })
    }

    /// The same client with a bearer token, which is read anew for each request.
    #[must_use]
    pub fn with_token(
        self,
        token: impl Fn() -> Result<String, String> + Send + Sync + 'static,
    ) -> Client {
        Client { token: Some(Box::new(token)), ..self }
    }

    /// A processor answers 404 with JSON, as do some gateways. Any other 404 says nothing of the job.
    async fn find(&self, method: Method, path: &str) -> Result<Option<Vec<u8>>, Error> {
        match self.exchange(method, path, Vec::new()).await? {
            (StatusCode::NOT_FOUND, body) if is_of_unknown_job(&body) => Ok(None),
            (status, body) => accept(status, body).map(Some),
        }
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
        if let Some(token) = &self.token {
            let token = token().map_err(Error::Unreachable)?;
            let mut value = HeaderValue::try_from(format!("Bearer {}", token.trim()))
                .map_err(|_| Error::Unreachable("its token is not one line of text".to_owned()))?;
            value.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, value);
        }
        let request = request.body(body).map_err(|error| Error::Unreachable(error.to_string()))?;
        let response = self.http.send(request).await.map_err(failure)?;
        Ok((response.status(), response.into_body()))
    }
}

impl Driver for Client {
    fn start<'a>(&'a self, job: &'a task_driver::Job) -> Call<'a, Option<NotStarted>> {
        Box::pin(async move {
            let body = serde_json::to_vec(&new_job(job)).expect("a job is valid JSON");
            let (status, body) = self.exchange(Method::POST, "job/new", body).await?;
            let Err(error) = accept(status, body) else { return Ok(None) };
            let why = format!("its processor rejected it: {error}");
            match status.as_u16() {
                429 | 503 | 507 => Ok(Some(NotStarted::Transient(why))),
                400 | 403 | 413 | 415 | 422 => Ok(Some(NotStarted::Refused(why))),
                _ => Err(error),
            }
        })
    }

    fn status<'a>(&'a self, job: &'a task_driver::Job) -> Call<'a, task_driver::Status> {
        Box::pin(async move {
            let id = &job.id;
            let Some(body) = self.find(Method::GET, &format!("job/{id}/status")).await? else {
                return Ok(task_driver::Status::NotFound(format!(
                    "it answers 404 for the job `{id}`"
                )));
            };
            let status: Status = serde_json::from_slice(&body)
                .map_err(|_| Error::Unknown("its answer is not the status of a job".to_owned()))?;
            Ok(match status.state {
                State::Queued => task_driver::Status::Queued,
                State::Running => task_driver::Status::Running,
                State::Stopped => {
                    let end = End { log_bytes: status.log_bytes, ..ending(&status).into() };
                    task_driver::Status::Stopped(Box::new(end))
                }
            })
        })
    }

    fn kill<'a>(&'a self, job: &'a task_driver::Job) -> Call<'a, bool> {
        let id = &job.id;
        Box::pin(
            async move { Ok(self.find(Method::POST, &format!("job/{id}/kill")).await?.is_some()) },
        )
    }

    fn log<'a>(&'a self, id: &'a str, _: Option<&'a str>, offset: u64) -> Call<'a, Vec<u8>> {
        Box::pin(async move {
            let path = format!("job/{id}/log?offset={offset}");
            Ok(self.find(Method::GET, &path).await?.unwrap_or_default())
        })
    }

    fn probe(&self) -> Call<'_, ()> {
        let job = task_driver::Job::new(PROBE_ID.to_owned(), Vec::new());
        Box::pin(async move { self.status(&job).await.map(drop) })
    }
}

fn new_job(job: &task_driver::Job) -> Job {
    let grace_ms = Some(job.grace_ms).filter(|ms| *ms != TaskSpec::GRACE_MS_DEFAULT);
    Job {
        commands: vec![Command { exec: job.command.clone() }],
        environment: job.environment.clone(),
        request_id: job.id.clone(),
        grace_seconds: grace_ms.map(|ms| ms.div_ceil(1000).try_into().unwrap_or(u32::MAX)),
    }
}

/// How a job that has stopped has ended.
fn ending(status: &Status) -> Ending {
    let code = status.exit_code.map(i32::from);
    match status.status {
        _ if status.started == Some(false) => {
            let said = status.message.as_deref().unwrap_or("it gives no reason").chars();
            let said: String = said.filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect();
            let why = format!("its processor has not started it: {said}");
            Ending::NotStarted(NotStarted::Refused(why))
        }
        _ if status.lost => Ending::Gone,
        Verdict::Good => Ending::Exited { code: code.unwrap_or(0) },
        Verdict::Error => Ending::Exited { code: code.filter(|code| *code != 0).unwrap_or(1) },
        Verdict::Unknown => code.map_or(Ending::Gone, |code| Ending::Exited { code }),
    }
}

fn failure(error: http_client::Error) -> Error {
    use http_client::Error::{Broken, Forbidden, InvalidUrl, Late, Unreachable};
    match error {
        InvalidUrl | Forbidden { .. } => Error::Unreachable(error.to_string()),
        Unreachable { cause, .. } => Error::Unreachable(cause.to_string()),
        Late(time) => Error::Unknown(format!("it has not answered within {} s", time.as_secs())),
        Broken(_) => Error::Unknown("its response was interrupted".to_owned()),
    }
}

fn is_of_unknown_job(body: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Value>(body).is_ok_and(|body| body.is_object())
}

fn accept(status: StatusCode, body: Vec<u8>) -> Result<Vec<u8>, Error> {
    if status.is_success() {
        return Ok(body);
    }

    let said: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = said["message"].as_str().or(said["detail"].as_str()).unwrap_or_default();
    let message: String = message
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .take(MESSAGE_CHARS_MAX)
        .collect();
    let colon = if message.is_empty() { "" } else { ": " };
    Err(Error::Unknown(format!("it answers with status {}{colon}{message}", status.as_u16())))
}
