//! Extractors: the caller, the parameters, the body and the id of a request.

use std::time::Duration;

use axum::body::Body as HttpBody;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use json::{ParseError, Parsed, RequestBody};
use model::job::Fault;
use serde::de::DeserializeOwned;

use super::problem::Problem;
use super::warnings::warn;
use crate::caller::Caller;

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
                let (field, problem) = (json::name(error.path()), error.inner().to_string());
                let detail = format!("the parameters cannot be read: {field}: {problem}");
                Err(Problem::bad_request(detail))
            }
        }
    }
}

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
            let problem = Problem::parameter("id", format!("`{id}` is more than a run"));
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
}

/// A parsed JSON body, and the faults in it; faulty values are left out.
pub(crate) struct Body<T> {
    pub(crate) value: T,
    pub(crate) faults: Vec<Fault>,
}

impl<T> Body<T> {
    /// The value if it has no faults, otherwise a problem that lists them.
    pub(crate) fn validated(self) -> Result<T, Problem> {
        if self.faults.is_empty() { Ok(self.value) } else { Err(Problem::faults(self.faults)) }
    }
}

impl<T: RequestBody, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Body<T>, Problem> {
        let (parts, body) = request.into_parts();
        let bytes = read(body, T::BYTES_MAX).await?;
        // A body without mandatory fields may be omitted.
        if bytes.is_empty() && !parts.headers.contains_key(CONTENT_TYPE) {
            return Ok(Body { value: T::default(), faults: Vec::new() });
        }
        if !is_json(&parts.headers) {
            return Err(unsupported(
                "the body must be JSON, with `content-type: application/json`",
            ));
        }
        let Parsed { value, mut faults, duplicates } = json::read(&bytes).map_err(Problem::from)?;
        if T::ALLOWS_DUPLICATES {
            let warning = |name| format!("`{name}` is given twice, and the last one holds");
            warn(&parts.extensions, duplicates.into_iter().map(warning));
        } else {
            faults.extend(duplicates.into_iter().map(json::duplicate_fault));
        }
        Ok(Body { value, faults })
    }
}

/// A body that is a job file, in JSON or YAML.
pub(super) struct JobFileText(pub(super) String);

impl<S: Send + Sync> FromRequest<S> for JobFileText {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<JobFileText, Problem> {
        let (parts, body) = request.into_parts();
        let bytes = read(body, model::definition::limits::BYTES_MAX).await?;
        if !is_json(&parts.headers) && !is_yaml(&parts.headers) {
            let detail = "the body must be a job file, with `content-type: application/yaml` or `application/json`";
            return Err(unsupported(detail));
        }
        let text = String::from_utf8(bytes.into());
        text.map(JobFileText).map_err(|_| Problem::bad_request("the body is not UTF-8"))
    }
}

fn unsupported(detail: &str) -> Problem {
    let (status, title) =
        (StatusCode::UNSUPPORTED_MEDIA_TYPE, "the body is not of a type that is understood");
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
    let detail = format!("{what} did not come within {} s", BODY_TIMEOUT.as_secs());
    Problem::new(StatusCode::REQUEST_TIMEOUT, "timeout", "the request takes too long", detail)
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

    #[test]
    fn select_adds_a_part_to_the_run() {
        let select = |part| Id("812".to_owned()).select(part);
        assert_eq!(select(None), "812");
        assert_eq!(select(Some("main[3-7]")), "812/main[3-7]");
        assert_eq!(select(Some("[3]#2")), "812[3]#2");
    }
}
