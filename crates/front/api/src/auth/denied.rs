//! Why a request was denied, and the response that says so.

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, StatusCode};
use model::Hinted;
use tonic::{Code, Status};

use crate::connection::protocol::is_grpc;
use crate::reply::problem::Problem;

/// Why a request was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Denied {
    Host,
    Origin,
    Page,
    Token,
}

impl Denied {
    pub(super) fn status(self) -> Status {
        let (message, hint) = self.message_and_hint();
        let code =
            if self == Denied::Token { Code::Unauthenticated } else { Code::PermissionDenied };
        Status::new(code, Hinted::new(message, hint))
    }

    fn message_and_hint(self) -> (&'static str, &'static str) {
        match self {
            Denied::Host => (
                "the request names another host than this node",
                "call it by the address it listens on, such as 127.0.0.1 or localhost with its port, or over TLS by a name of its certificate; behind a reverse proxy, start it with `--public-url URL`",
            ),
            Denied::Origin => (
                "the request comes from a web page of another origin",
                "use the `windlass` command or a program of your own; behind a reverse proxy, start the node with `--public-url URL`",
            ),
            Denied::Page => (
                "the request was made by a web page of another site",
                "use the `windlass` command or a program of your own",
            ),
            Denied::Token => (
                "the token is missing, unknown, expired or revoked",
                "send `authorization: Bearer TOKEN` with a token from `windlass token create`, or ask an admin for one or for `windlass access allow`",
            ),
        }
    }

    /// The label in the metrics.
    pub(super) fn name(self) -> &'static str {
        match self {
            Denied::Host => "host",
            Denied::Origin | Denied::Page => "origin",
            Denied::Token => "token",
        }
    }

    /// The response in the caller's protocol: a gRPC status or a problem document.
    pub(crate) fn response(self, headers: &HeaderMap) -> Response {
        if is_grpc(headers) {
            return self.status().into_http();
        }
        let (message, hint) = self.message_and_hint();
        let (http, name, title) = match self {
            Denied::Token => {
                (StatusCode::UNAUTHORIZED, "unauthenticated", "the token is missing or not valid")
            }
            Denied::Host => (StatusCode::FORBIDDEN, "host", "the request names another host"),
            Denied::Origin | Denied::Page => {
                (StatusCode::FORBIDDEN, "origin", "the request comes from another web page")
            }
        };
        Problem::new(http, name, title, message.to_owned()).hint(hint).into_response()
    }
}
