//! Why a call to etcd has failed, and what the operator can do about it.

use std::error::Error as _;

use journal::Outage;
use tonic::{Code, Status};

use crate::error::Error;

/// Why a call has failed. A write may have been stored all the same.
///
/// If endpoints fail in different ways, the greatest is reported: it says most about etcd as a whole.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Failure {
    /// The member does not vote yet, and serves no clients.
    Learner,
    Unreachable(String),
    Slow,
    NoMajority,
    /// The handshake failed because of a certificate.
    Certificate(String),
    /// The token is not valid any more; logging in again helps.
    LoggedOut(String),
    Denied(String),
    Full,
    Corrupt,
    /// The request is above `--max-request-bytes`. Nothing of it was stored.
    TooLarge,
    /// Any other answer.
    Rejected(String),
}

impl Failure {
    /// Whether another endpoint may do better.
    pub(super) fn is_of_endpoint(&self) -> bool {
        matches!(
            self,
            Self::Learner
                | Self::Unreachable(_)
                | Self::Slow
                | Self::NoMajority
                | Self::Certificate(_)
        )
    }

    pub(crate) fn outage(&self) -> Outage {
        let (cause, cure) = match self {
            Self::Learner => (
                "only learners of etcd are named, which serve no clients".to_owned(),
                "name its voting members in `--journal`",
            ),
            Self::Unreachable(detail) => (
                format!("etcd cannot be reached ({detail})"),
                "check that it runs at this address, and whether it expects TLS",
            ),
            Self::Slow => (
                "etcd is too slow or does not answer".to_owned(),
                "check its members, their disks and the network with `etcdctl endpoint status`",
            ),
            Self::NoMajority => (
                "etcd has no leader, which requires a majority of its members".to_owned(),
                "start or reconnect the members that are missing",
            ),
            Self::Certificate(detail) => (
                format!("TLS to etcd has failed ({detail})"),
                "check the authority (`--journal-ca`), the client certificate (`--journal-cert`), and the names in the certificate of etcd",
            ),
            Self::LoggedOut(detail) | Self::Denied(detail) => (
                format!("etcd refuses access ({detail})"),
                "check user and password, and that the user may read and write all keys under the prefix",
            ),
            Self::Full => (
                "etcd is full".to_owned(),
                "run `etcdctl compact REVISION`, `etcdctl defrag --cluster` and `etcdctl alarm disarm`, \
                 and turn on its auto-compaction or raise its `--quota-backend-bytes`",
            ),
            Self::Corrupt => (
                "etcd reports that its data is corrupt".to_owned(),
                "replace the member that `etcdctl alarm list` names, and run `etcdctl alarm disarm`",
            ),
            Self::TooLarge => (
                "etcd rejects even small requests as too large".to_owned(),
                "raise its `--max-request-bytes` to 128 KiB or more",
            ),
            Self::Rejected(detail) => (
                format!("etcd rejects a request ({detail})"),
                "check that it has version 3.4 or newer, and accepts 128 operations in a request",
            ),
        };
        Outage { cause, cure: cure.to_owned() }
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Failure {
        // Only a failure of the connection has a source.
        if let Some(source) = status.source() {
            let causes = std::iter::successors(Some(source), |error| (*error).source());
            let detail = causes.last().unwrap_or(source).to_string();
            return if detail.to_lowercase().contains("certificate") {
                Failure::Certificate(detail)
            } else {
                Failure::Unreachable(detail)
            };
        }

        // The texts are part of etcd's API: its own client tells errors apart by them.
        let text = status.message().trim_start_matches("etcdserver: ").to_owned();
        match (status.code(), text.as_str()) {
            (_, "mvcc: database space exceeded") => Failure::Full,
            // Its code is `Unavailable` up to 3.5, and `FailedPrecondition` from 3.6.
            (_, "rpc not supported for learner") => Failure::Learner,
            (_, "request is too large") => Failure::TooLarge,
            (Code::ResourceExhausted, text) if text.contains("larger than max") => {
                Failure::TooLarge
            }
            (_, "no leader" | "leader changed") => Failure::NoMajority,
            (_, "too many requests") | (Code::DeadlineExceeded, _) => Failure::Slow,
            (_, text) if text.starts_with("request timed out") => Failure::Slow,
            (Code::Unauthenticated, _)
            | (_, "user name is empty" | "revision of auth store is old") => {
                Failure::LoggedOut(text)
            }
            (_, start) if start.starts_with("authentication failed") => Failure::Denied(text),
            (Code::PermissionDenied, _) => Failure::Denied(text),
            (Code::DataLoss, _) => Failure::Corrupt,
            (Code::Unavailable | Code::Cancelled | Code::Unknown | Code::Internal, _) => {
                Failure::Unreachable(text)
            }
            _ => Failure::Rejected(text),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        match failure {
            Failure::Certificate(_) | Failure::LoggedOut(_) | Failure::Denied(_) => {
                Error::Refused(failure.outage())
            }
            _ => Error::Unavailable(failure.outage()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_of_any_version_is_passed_over() {
        for code in [Code::Unavailable, Code::FailedPrecondition] {
            let refusal = Status::new(code, "etcdserver: rpc not supported for learner");
            assert!(Failure::from(refusal).is_of_endpoint(), "{code}");
        }
    }
}
