//! Why an image could not be provided, and what may help.
//!
//! Engines pass a registry's errors on as text, mostly with status 500, so only their words tell them apart.

use super::client::Error;

/// The first row that has words of a message decides. The page of a proxy and errors of the network may contain the
/// words of a registry's own refusal, so those come last.
const SIGNS: [(FailureKind, &[&str]); 8] = [
    (FailureKind::NoRoom, &["no space left on device", "disk quota exceeded"]),
    (
        FailureKind::RateLimit,
        &["toomanyrequests", "too many requests", "rate limit", "http 429", "statuscode: 429"],
    ),
    (FailureKind::UnknownHost, &["no such host"]),
    (FailureKind::ClosedPort, &["connection refused"]),
    (
        FailureKind::Outage,
        &[
            "dial tcp",
            "read tcp",
            "timeout",
            "deadline exceeded",
            "connection reset",
            "unexpected eof",
            ": eof",
            "unavailable",
            "bad gateway",
            "internal server error",
            "http 5",
            "status: 5",
            "statuscode: 5",
            "from registry 5",
        ],
    ),
    (
        FailureKind::Unclear,
        &[
            "http 404",
            "status: 404",
            "statuscode: 404",
            "from registry 404",
            "404 not found",
            "page not found",
            "permission denied",
        ],
    ),
    (
        FailureKind::NoSuchImage,
        &[
            "manifest unknown",
            "name unknown",
            "not found",
            "no matching manifest",
            "no image found in",
            "invalid reference",
            "invalid checksum digest",
            "repository name must",
        ],
    ),
    (
        FailureKind::Denied,
        &[
            "unauthorized",
            "denied",
            "403 forbidden",
            "403 (forbidden)",
            "authentication required",
            "no basic auth",
            "incorrect username",
            "invalid username",
        ],
    ),
];

/// Why one try to provide an image has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// What may help.
    pub kind: FailureKind,
    /// What has happened.
    pub message: String,
}

/// The kinds of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The name is wrong.
    NoSuchImage,
    /// The login is wrong or missing.
    Denied,
    /// The registry is down or cannot be reached.
    Outage,
    /// The pull has made no progress. The registry may only be slow.
    Stall,
    /// The registry wants fewer requests.
    RateLimit,
    /// The name of the registry has no address: it is mistyped, or the name service is at fault.
    UnknownHost,
    /// Nothing listens at the port of the registry: that is mistyped, or the registry is down.
    ClosedPort,
    /// It may pass or last, like the 404 of a proxy that has no route.
    Unclear,
    /// The engine's disk is full, and no image can be removed.
    NoRoom,
    /// The engine's disk is full, and has images that were used too recently to be removed.
    NoRoomYet,
    /// The engine does not answer.
    NoEngine,
}

/// Why a node has given up on an image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PullError {
    /// Trying again cannot help.
    #[error("{0}")]
    Final(String),
    /// Another try may succeed, but their number has to be limited.
    #[error("{0}")]
    Transient(String),
    /// The registry has an outage, which is waited out however long it lasts.
    #[error("{0}")]
    Postponed(String),
}

impl Failure {
    pub(super) fn new(kind: FailureKind, message: impl Into<String>) -> Failure {
        Failure { kind, message: message.into() }
    }

    /// What an engine means by a message about the image with the path `repository`.
    pub(super) fn of_message(message: &str, repository: &str) -> Failure {
        // Podman lists the errors of mirrors before that of the registry.
        let own = message.rsplit_once("]): ").map_or(message, |(_, own)| own);
        // A name such as `team/timeout` must not decide.
        let words: Vec<&str> = own.split(' ').filter(|word| !names(word, repository)).collect();
        let words = words.join(" ").to_lowercase();

        let row = SIGNS.iter().find(|(_, signs)| signs.iter().any(|sign| words.contains(sign)));
        let kind = row.map_or(FailureKind::Unclear, |(kind, _)| *kind);
        let message = match kind {
            FailureKind::NoSuchImage => format!("there is no such image ({message})"),
            FailureKind::Denied => {
                format!("access is denied; check the name and the registry's secret ({message})")
            }
            _ => message.to_owned(),
        };
        Failure { kind, message }
    }

    /// The failure of a call about the image with the path `repository`.
    pub(super) fn of_call(error: Error, repository: &str) -> Failure {
        match error {
            Error::Refused { message, .. } => Failure::of_message(&message, repository),
            error => Failure::new(FailureKind::NoEngine, error.to_string()),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::of_call(error, "")
    }
}

/// Whether a word is the name of the image, or an address with it.
fn names(word: &str, repository: &str) -> bool {
    let Some((_, path)) = repository.split_once('/') else { return false };
    word.contains('/') && word.contains(path)
}

#[cfg(test)]
mod tests {
    use super::FailureKind::*;
    use super::*;

    #[test]
    fn messages_of_docker_and_podman_are_told_apart() {
        for (kind, message) in [
            (NoSuchImage, "manifest for a.example/timeout:1 not found: manifest unknown"),
            (NoSuchImage, "reading manifest 2 in a.example/timeout: manifest unknown"),
            (NoSuchImage, "(Mirrors also failed: [m: dial tcp: i/o timeout]): a: manifest unknown"),
            (NoSuchImage, "normalizing name for compat API: repository name must be lowercase"),
            (Denied, "pull access denied for a, repository does not exist or may require login"),
            (Denied, "Head \"http://a.example/v2/timeout/manifests/1\": no basic auth credentials"),
            (Denied, "Requesting bearer token: invalid status code from registry 403 (Forbidden)"),
            (Outage, "received unexpected HTTP status: 503 Service Unavailable"),
            (Outage, "pinging container registry a: invalid status code from registry 521 ()"),
            (Outage, "Get \"http://a/v2/\": dial tcp 127.0.0.1:5001: i/o timeout"),
            (
                ClosedPort,
                "Get \"http://a/v2/\": dial tcp 127.0.0.1:5001: connect: connection refused",
            ),
            (RateLimit, "toomanyrequests: You have reached your pull rate limit"),
            (RateLimit, "reading manifest 1 in a: too many requests to registry"),
            (UnknownHost, "Get \"https://a/v2/\": dial tcp: lookup a on 10.0.0.1:53: no such host"),
            (Unclear, "error parsing HTTP 404 response body: invalid character: \"Not Found\""),
            (
                Unclear,
                "pinging container registry a: invalid status code from registry 404 (Not Found)",
            ),
            (Unclear, "reading manifest 1 in a: StatusCode: 404, <h1>Not Found</h1>"),
            (Unclear, "mkdir /var/lib/docker/tmp: permission denied"),
            (Unclear, "x509: certificate signed by unknown authority"),
            (NoRoom, "write /var/lib/docker/tmp/GetImageBlob7: no space left on device"),
        ] {
            assert_eq!(Failure::of_message(message, "a.example/timeout").kind, kind, "{message}");
        }
    }
}
