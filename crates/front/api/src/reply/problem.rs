//! Problem documents (RFC 9457), the format of all refusals of REST.
//!
//! Every refusal under `/v1` is one, including those of authentication and of unknown routes.

use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, StatusCode};
use model::job::Fault;
use node_services::Refused;
use serde::Serialize;
use utoipa::ToSchema;

use crate::reply::refusal::{kind, retry_after_s, truncated};

/// The media type.
pub(crate) const PROBLEM: &str = "application/problem+json";

/// The reason why a request was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Problem {
    /// The kind of problem. These identifiers never change.
    #[serde(rename = "type")]
    #[schema(example = "urn:windlass:problem:not-found")]
    pub kind: String,
    /// A description of this kind of problem.
    pub title: String,
    /// The HTTP status code.
    #[schema(example = 404)]
    pub status: u16,
    /// What was wrong with this request.
    pub detail: String,
    /// What to do about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// All errors in the request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldError>,
    /// The current `ETag`, if the condition of the request was not met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
    /// The lowest index to resume after, if the requested events are no longer kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest: Option<u64>,
    #[serde(skip)]
    retry_after_s: Option<u32>,
}

/// An error in the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct FieldError {
    /// The path of the field.
    #[schema(example = "tasks[0].cwd")]
    pub field: String,
    /// What is wrong and what was expected. In a job file, it ends with the line and the column.
    #[schema(example = "must be an absolute path")]
    pub problem: String,
    /// Only in a job file: `problem` without the line and the column.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The line in a job file, from 1. Left out if the error is about the whole file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// The column in that line, in characters from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub column: Option<u32>,
}

impl From<Fault> for FieldError {
    fn from(Fault { field, problem }: Fault) -> FieldError {
        FieldError { field, problem: truncated(problem), message: None, line: None, column: None }
    }
}

impl Problem {
    /// A problem that REST itself finds in a request.
    pub(crate) fn new(status: StatusCode, name: &str, title: &str, detail: String) -> Problem {
        Problem {
            kind: format!("urn:windlass:problem:{name}"),
            title: title.to_owned(),
            status: status.as_u16(),
            detail: truncated(detail),
            hint: None,
            errors: Vec::new(),
            etag: None,
            oldest: None,
            retry_after_s: None,
        }
    }

    /// A request that cannot be parsed.
    pub(crate) fn bad_request(detail: impl std::fmt::Display) -> Problem {
        let title = "the request cannot be read";
        Problem::new(StatusCode::BAD_REQUEST, "bad-request", title, detail.to_string())
    }

    /// A parameter or header with an invalid value.
    pub(crate) fn parameter(name: &str, problem: impl Into<String>) -> Problem {
        let problem = problem.into();
        let status = StatusCode::UNPROCESSABLE_ENTITY;
        let title = "a parameter is not valid";
        let mut refused =
            Problem::new(status, "bad-parameter", title, format!("{name}: {problem}"));
        refused.errors = vec![Fault { field: name.to_owned(), problem }.into()];
        refused
    }

    /// An invalid job, with its faults.
    pub(crate) fn faults(faults: Vec<Fault>) -> Problem {
        Problem::from(Refused::InvalidJob(faults))
    }

    /// The same for a body that is no job. Released clients know it by the same type.
    pub(crate) fn request_faults(faults: Vec<Fault>) -> Problem {
        let title = "the request is not valid".to_owned();
        let texts = Vec::from_iter(faults.iter().map(Fault::to_string));
        let detail = truncated(format!("{title}: {}", texts.join("; ")));
        Problem { title, detail, ..Problem::faults(faults) }
    }

    /// The final event of an event stream.
    pub(crate) fn event(&self) -> axum::response::sse::Event {
        let text = serde_json::to_string(self).expect("a problem is valid JSON");
        axum::response::sse::Event::default().event("error").data(text)
    }

    /// Adds a hint about what to do.
    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Problem {
        self.hint = Some(hint.into());
        self
    }
}

impl From<Refused> for Problem {
    fn from(refused: Refused) -> Problem {
        let what = kind(&refused);
        let hinted = refused.to_hinted();
        let mut problem =
            Problem::new(what.http, what.name, what.title, hinted.message().to_owned());
        problem.hint = hinted.hint().or(what.hint).map(str::to_owned);
        problem.retry_after_s = retry_after_s(&refused);
        if let Refused::TooOld { oldest } = refused {
            problem.oldest = Some(oldest);
        }
        if let Refused::InvalidJob(faults) = refused {
            problem.errors = faults.into_iter().map(FieldError::from).collect();
        }
        problem
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_vec(&self).unwrap_or_default();
        let mut response = (status, [(CONTENT_TYPE, PROBLEM)], body).into_response();
        let headers = response.headers_mut();
        if let Some(seconds) = self.retry_after_s {
            headers.insert(RETRY_AFTER, seconds.into());
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn every_refusal_has_a_status_of_its_own() {
        let why = || "x".to_owned();
        let retry_after = Duration::from_millis(1_500);
        let fault = Fault { field: "tasks[0].cwd".into(), problem: "is no path".into() };
        for (refused, status, again) in [
            (Refused::InvalidJob(vec![fault]), 422, None),
            (Refused::InvalidSelector(model::selector::InvalidSelector(why())), 422, None),
            (Refused::invalid(why()), 422, None),
            (Refused::forbidden(why()), 403, None),
            (Refused::not_found(model::Missing::Run, why()), 404, None),
            (Refused::TooOld { oldest: 7 }, 410, None),
            (Refused::KeyUsed { run: model::RunId(1) }, 422, None),
            (Refused::Overloaded { why: why(), retry_after }, 429, Some("2")),
            (Refused::NoSpace { why: why(), retry_after }, 507, Some("2")),
            (Refused::unavailable(why()), 503, Some("1")),
            (Refused::OutcomeUnknown, 503, Some("1")),
            (Refused::failed(why()), 500, None),
        ] {
            let response = Problem::from(refused).into_response();
            let header = response.headers().get(RETRY_AFTER).map(|value| value.to_str().unwrap());
            assert_eq!((response.status().as_u16(), header), (status, again));
            assert_eq!(response.headers()[CONTENT_TYPE], PROBLEM);
        }
    }

    #[test]
    fn every_fault_is_listed() {
        let fault = |field: &str| Fault { field: field.into(), problem: "is bad".into() };
        let problem = Problem::faults(vec![fault("a"), fault("b")]);
        let fields: Vec<_> = problem.errors.iter().map(|error| error.field.as_str()).collect();
        assert_eq!(fields, ["a", "b"]);
    }

    #[test]
    fn a_second_line_is_the_hint() {
        let problem = Problem::from(Refused::forbidden("no\nhint: ask"));
        assert_eq!((problem.detail.as_str(), problem.hint.as_deref()), ("no", Some("ask")));
    }
}
