//! Why a request has failed, and whether it may have had its effect.

use http::{Response, StatusCode};
use serde::Deserialize;

/// How much of a message of the service is kept.
const MESSAGE_CHARS_MAX: usize = 500;

/// The codes that the SDKs of AWS take for throttling, as far as ECS, CloudWatch Logs, EC2 and S3 use them.
const THROTTLED: &[&str] = &[
    "RequestLimitExceeded",
    "RequestThrottled",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];
const DENIED: &[&str] = &["AccessDenied", "AccessDeniedException", "UnauthorizedOperation"];

/// Why a request has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Nothing was sent: there are no credentials, or no connection. A later request may get through.
    #[error("{0}")]
    NotSent(String),
    /// The request may have had its effect: the answer is missing, cannot be read, or is an error of the server.
    #[error("{0}")]
    NoAnswer(String),
    /// The request had no effect, and may be repeated after a while.
    #[error("AWS throttles {action}")]
    Throttled {
        /// As in a policy: `ecs:RunTask`.
        action: String,
    },
    /// The request had no effect, since the credentials lack a permission.
    #[error("the credentials lack a permission for {action}: {message}")]
    Denied {
        /// As in a policy: `ecs:RunTask`. The message may name another one that this needs.
        action: String,
        /// What the service has said.
        message: String,
    },
    /// The request had no effect, for a reason that the code names.
    #[error("AWS refuses {action} with {code}: {message}")]
    Refused {
        /// As in a policy: `ecs:RunTask`.
        action: String,
        /// Such as `ConflictException` or `NoSuchKey`; the HTTP status if the answer has none.
        code: String,
        /// What the service has said.
        message: String,
        /// The whole answer, in which some refusals have further fields.
        body: Vec<u8>,
    },
}

/// The body of an error in JSON, or in the XML of S3. EC2 wraps it in `Errors`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Fault {
    #[serde(alias = "__type")]
    code: String,
    #[serde(alias = "message")]
    message: String,
    errors: Faults,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Faults {
    error: Vec<Fault>,
}

impl From<http_client::Error> for Error {
    fn from(error: http_client::Error) -> Error {
        use http_client::Error::{Broken, Forbidden, InvalidUrl, Late, Unreachable};
        match error {
            InvalidUrl | Forbidden { .. } | Unreachable { .. } => Error::NotSent(error.to_string()),
            Late(_) | Broken(_) => Error::NoAnswer(error.to_string()),
        }
    }
}

impl Error {
    /// What a response other than a success says.
    pub(crate) fn of(action: &str, response: Response<Vec<u8>>) -> Error {
        let (head, body) = response.into_parts();
        let mut fault: Fault = serde_json::from_slice(&body)
            .ok()
            .or_else(|| quick_xml::de::from_reader(&body[..]).ok())
            .unwrap_or_default();
        let fault = std::mem::take(&mut fault.errors.error).into_iter().next().unwrap_or(fault);
        // The JSON protocol may put a namespace before the code, and a URL behind it.
        let header = head.headers.get("x-amzn-errortype").and_then(|value| value.to_str().ok());
        let code = header.unwrap_or(&fault.code).split(':').next().unwrap_or_default();
        let code = code.rsplit('#').next().filter(|code| !code.is_empty());
        let code = printable(code.unwrap_or(head.status.as_str()));
        let action = action.to_owned();
        let message = printable(&fault.message);
        if THROTTLED.contains(&code.as_str()) || head.status == StatusCode::TOO_MANY_REQUESTS {
            Error::Throttled { action }
        } else if head.status.is_server_error() {
            Error::NoAnswer(format!("{action} has failed in the service, with {code}: {message}"))
        } else if DENIED.contains(&code.as_str()) {
            Error::Denied { action, message }
        } else {
            Error::Refused { action, code, message, body }
        }
    }

    /// The code of a refusal.
    pub fn code(&self) -> Option<&str> {
        match self {
            Error::Refused { code, .. } => Some(code),
            _ => None,
        }
    }
}

/// The text ends up in terminals and logs.
fn printable(text: &str) -> String {
    text.chars().take(MESSAGE_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}
