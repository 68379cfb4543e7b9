//! Extractors: the caller, the parameters, the body and the id of a request.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body as HttpBody;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use json::{ParseError, Parsed};
use model::JobSpec;
use model::job::Fault;
use model::job::limits::JOB_BYTES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use system::blocking::blocking;

use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Bytes of a body that is not a job.
const BODY_BYTES_MAX: usize = 4 << 20;
/// A smaller body is parsed before a thread for it would have started.
const LARGE_BYTES: usize = 16 << 10;
/// Bytes of an oversized body that are read and discarded.
const DISCARD_BYTES_MAX: usize = 4 << 20;
/// How long to discard them.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a client may take to send the body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Caller, Problem> {
        Ok(Caller::from_extensions(&parts.extensions)?)
    }
}

/// The query parameters. Unknown ones are refused: a filter with a misspelled name would match
/// everything.
pub(super) struct Params<T>(pub(super) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Params<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Params<T>, Problem> {
        let query = parts.uri.query().unwrap_or_default();
        let pairs = serde_html_form::Deserializer::from_bytes(query.as_bytes());
        match serde_path_to_error::deserialize(pairs) {
            Ok(params) => Ok(Params(params)),
            Err(error) => {
                let field = json::name(error.path());
                let problem = error.inner().to_string();
                let detail = format!("the parameters cannot be read: {field}: {problem}");
                Err(Problem::bad_request(detail))
            }
        }
    }
}

/// For a route that would do harm by ignoring a field of its body that was put into the query.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoParams {}

/// The `{id}` in a path: the number of a run, `last`, or the name of a job.
pub(super) struct Id(pub(super) String);

impl<S: Send + Sync> FromRequestParts<S> for Id {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Id, Problem> {
        let path = Path::<Vec<(String, String)>>::from_request_parts(parts, state).await;
        let path = path.map_err(|error| Problem::bad_request(error.body_text()))?;
        let id = path.0.into_iter().find(|(name, _)| name == "id").map(|(_, id)| id);
        let id = id.unwrap_or_default();
        if id.contains(['/', '[', '#']) {
            let problem = Problem::parameter(
                "id",
                format!("`{id}` selects a part of a run, but a whole run is expected"),
            );
            let hint = "name the run in the path and parts of it in `?select=`: `/v1/runs/812?select=main[3-7]`";
            return Err(problem.hint(hint));
        }
        Ok(Id(id))
    }
}

impl Id {
    /// The id of the run, or of the part of it that `select` names: `main[3-7]`, `[3]`, `main#2`.
    pub(super) fn select(self, select: Option<&str>) -> String {
        match select {
            None | Some("") => self.0,
            Some(part) if part.starts_with(['[', '#']) => self.0 + part,
            Some(part) => format!("{}/{part}", self.0),
        }
    }

    /// What a request changes: this run or a part of it, or else the `ids` in its body.
    pub(super) fn or_list(
        self,
        select: Option<&str>,
        ids: Option<Vec<String>>,
    ) -> Result<Targets, Problem> {
        let is_for_list = self.0 == "-";
        if ids.is_none() && !is_for_list {
            return Ok(Targets::One(self.select(select)));
        }

        let ids = ids.unwrap_or_default();
        let problem = if !is_for_list {
            "needs `-` in the path, in place of a run"
        } else if select.is_some() {
            "cannot be combined with a part of a run; write the part into each id"
        } else if ids.is_empty() {
            "must not be empty"
        } else {
            return Ok(Targets::List(ids));
        };
        let fault = Fault { field: "ids".to_owned(), problem: problem.to_owned() };
        Err(Problem::request_faults(vec![fault]))
    }
}

/// What a request changes. The refusal of an id in a list does not fail the request.
pub(super) enum Targets {
    One(String),
    List(Vec<String>),
}

impl Targets {
    /// The fields `ids` and `keep_going` of a request.
    pub(super) fn into_ids(self) -> (Vec<String>, bool) {
        match self {
            Targets::One(id) => (vec![id], false),
            Targets::List(ids) => (ids, true),
        }
    }

    /// The fields `id` and `ids` of a request.
    pub(super) fn into_id_or_ids(self) -> (String, Vec<String>) {
        match self {
            Targets::One(id) => (id, Vec::new()),
            Targets::List(ids) => (String::new(), ids),
        }
    }
}

/// A parsed JSON body, and the faults in it; faulty values are left out.
pub(crate) struct Body<T> {
    pub(crate) value: T,
    pub(crate) faults: Vec<Fault>,
}

impl<T> Body<T> {
    /// The value if it has no faults, otherwise a problem that lists them.
    pub(crate) fn validated(self) -> Result<T, Problem> {
        if self.faults.is_empty() {
            Ok(self.value)
        } else {
            Err(Problem::request_faults(self.faults))
        }
    }
}

impl<T: DeserializeOwned + Serialize + Default, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Body<T>, Problem> {
        let (parts, body) = request.into_parts();
        let Some(bytes) = json_text(&parts.headers, body, BODY_BYTES_MAX).await? else {
            return Ok(Body { value: T::default(), faults: Vec::new() });
        };
        let parsed = json::read(&bytes).map_err(|error| match error {
            ParseError::Faults(faults) => Problem::request_faults(faults),
            other => Problem::from(other),
        });
        let Parsed { value, faults } = parsed?;
        Ok(Body { value, faults })
    }
}

/// The job in a JSON body, which is in the caller's namespace unless it names another.
pub(super) async fn job(caller: &Caller, request: Request) -> Result<JobSpec, Problem> {
    let namespace = caller.namespace.clone();
    let (parts, body) = request.into_parts();
    let bytes = json_text(&parts.headers, body, JOB_BYTES_MAX).await?;
    let bytes = bytes.unwrap_or(Bytes::from_static(b"{}"));
    let Parsed { value, faults } = match bytes.len() {
        ..LARGE_BYTES => json::read_job_in(&namespace, &bytes, &|| true)?,
        _ => {
            while_wanted(move |is_wanted| json::read_job_in(&namespace, &bytes, is_wanted)).await?
        }
    };
    if faults.is_empty() { Ok(value) } else { Err(Problem::faults(faults)) }
}

/// `None` if the body is omitted, as one without mandatory fields may be.
async fn json_text(
    headers: &HeaderMap,
    body: HttpBody,
    bytes_max: usize,
) -> Result<Option<Bytes>, Problem> {
    let bytes = read(body, bytes_max).await?;
    if bytes.is_empty() && !headers.contains_key(CONTENT_TYPE) {
        return Ok(None);
    }
    if !is_json(headers) {
        return Err(unsupported("the body must be JSON, with `content-type: application/json`"));
    }
    Ok(Some(text(&bytes)?.into()))
}

/// A body that is a job file, in JSON or YAML.
pub(super) async fn job_file(
    headers: &HeaderMap,
    body: HttpBody,
    bytes_max: usize,
) -> Result<Arc<str>, Problem> {
    let bytes = read(body, bytes_max).await?;
    if !is_json(headers) && !is_yaml(headers) {
        let detail = "the body must be a job file, with `content-type: application/yaml` or `application/json`";
        return Err(unsupported(detail));
    }
    text(&bytes).map(Arc::from)
}

fn text(body: &[u8]) -> Result<String, Problem> {
    let text = document::text::decode(body);
    text.map_err(|error| Problem::bad_request(format!("the body cannot be read: {error}")))
}

/// Parses on another thread, which can ask whether the client still waits.
pub(super) async fn while_wanted<T: Send + 'static>(
    parse: impl FnOnce(&(dyn Fn() -> bool + Sync)) -> T + Send + 'static,
) -> T {
    // The server drops this future when its client leaves.
    let client = Arc::new(());
    let waiting = Arc::downgrade(&client);
    let parsed = blocking(move || parse(&|| waiting.strong_count() > 0)).await;
    drop(client);
    parsed.expect("parsing does not panic")
}

fn unsupported(detail: &str) -> Problem {
    let status = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    let title = "the content type of the body is not supported";
    Problem::new(status, "unsupported-media-type", title, detail.to_owned())
}

impl From<ParseError> for Problem {
    fn from(why: ParseError) -> Problem {
        match why {
            ParseError::NotJson(error) => {
                Problem::bad_request(format!("the body is not JSON: {error}"))
            }
            ParseError::Faults(faults) => Problem::faults(faults),
        }
    }
}

/// Reads a body, within the limits for size and time.
pub(super) async fn read(mut body: HttpBody, bytes_max: usize) -> Result<Bytes, Problem> {
    let mut limited = Limited::new(&mut body, bytes_max);
    match tokio::time::timeout(BODY_TIMEOUT, (&mut limited).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            // A client that is cut off while it is still sending often misses the response.
            let rest = Limited::new(body, DISCARD_BYTES_MAX).collect();
            let _ = tokio::time::timeout(DISCARD_TIMEOUT, rest).await;
            let detail = format!("the body is larger than {bytes_max} bytes");
            let status = StatusCode::PAYLOAD_TOO_LARGE;
            Err(Problem::new(status, "too-large", "the body is too large", detail))
        }
        Ok(Err(error)) => Err(Problem::bad_request(format!("the body ended early: {error}"))),
        Err(_) => Err(timeout_problem("the body")),
    }
}

/// The problem for a client that is too slow.
pub(super) fn timeout_problem(what: &str) -> Problem {
    let detail = format!("{what} did not arrive within {} s", BODY_TIMEOUT.as_secs());
    Problem::new(StatusCode::REQUEST_TIMEOUT, "timeout", "the request timed out", detail)
}

fn media_type(headers: &HeaderMap) -> String {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    kind.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

pub(super) fn is_yaml(headers: &HeaderMap) -> bool {
    ["application/yaml", "application/x-yaml", "text/yaml"].contains(&media_type(headers).as_str())
}

fn is_json(headers: &HeaderMap) -> bool {
    let kind = media_type(headers);
    kind == "application/json" || (kind.starts_with("application/") && kind.ends_with("+json"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn parsing_ends_when_the_client_leaves() {
        let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
        let request = tokio::spawn(while_wanted(move |is_wanted| {
            sender.send(is_wanted()).unwrap();
            while is_wanted() {
                std::thread::yield_now();
            }
        }));
        assert_eq!(events.recv().await, Some(true));
        request.abort();
        assert_eq!(events.recv().await, None);
    }

    #[test]
    fn select_adds_a_part_to_the_run() {
        let select = |part| Id("812".to_owned()).select(part);
        assert_eq!(select(None), "812");
        assert_eq!(select(Some("main[3-7]")), "812/main[3-7]");
        assert_eq!(select(Some("[3]#2")), "812[3]#2");
    }
}
