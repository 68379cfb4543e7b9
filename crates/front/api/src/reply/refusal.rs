//! Maps each refusal of a node to a gRPC and an HTTP status.

use http::StatusCode;
use model::{Hinted, Missing};
use node_services::Refused;
use proto::api::RefusedId;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::reply::details;

/// Bytes of a message that quotes the caller; the rest is cut off. It is sent in a header, escaped
/// to up to three times its length, and gRPC's own clients begin to refuse headers at 8 KiB.
const MESSAGE_BYTES_MAX: usize = 2_000;
/// The same limit after escaping: the message is sent again in the details.
const ESCAPED_BYTES_MAX: usize = 4_000;

/// The status of a refusal in both protocols.
pub(crate) struct Kind {
    /// The gRPC code.
    pub(crate) code: Code,
    /// The HTTP status.
    pub(crate) http: StatusCode,
    /// The last part of the problem type: `urn:windlass:problem:NAME`.
    pub(crate) name: &'static str,
    /// The title of the problem.
    pub(crate) title: &'static str,
    /// What to do about it, unless the refusal says so itself.
    pub(crate) hint: Option<&'static str>,
}

/// The status for each kind of refusal.
pub(crate) fn kind(refused: &Refused) -> Kind {
    use StatusCode as Http;
    let (code, http, name, title) = match refused {
        Refused::InvalidJob(_) => (
            Code::InvalidArgument,
            Http::UNPROCESSABLE_ENTITY,
            "invalid-job",
            "the job is not valid",
        ),
        Refused::InvalidSelector(_) => {
            (Code::InvalidArgument, Http::UNPROCESSABLE_ENTITY, "not-an-id", "the id is not valid")
        }
        Refused::Invalid(_) => {
            (Code::InvalidArgument, Http::UNPROCESSABLE_ENTITY, "unfit", "the request is not valid")
        }
        Refused::Conflict(_) | Refused::NotRunning { .. } => {
            (Code::FailedPrecondition, Http::CONFLICT, "in-the-way", "there is a conflict")
        }
        Refused::Forbidden(_) => {
            (Code::PermissionDenied, Http::FORBIDDEN, "forbidden", "permission is denied")
        }
        Refused::NotFound(Missing::Content, _) => {
            (Code::NotFound, Http::GONE, "files-removed", "the files are no longer stored")
        }
        Refused::NotFound(..) => {
            (Code::NotFound, Http::NOT_FOUND, "not-found", "the object was not found")
        }
        Refused::KeyUsed { .. } => (
            Code::AlreadyExists,
            Http::UNPROCESSABLE_ENTITY,
            "key-used",
            "the idempotency key was used for something else",
        ),
        Refused::Overloaded { .. } => (
            Code::ResourceExhausted,
            Http::TOO_MANY_REQUESTS,
            "overloaded",
            "too much work is already waiting",
        ),
        Refused::NoSpace { .. } => (
            Code::ResourceExhausted,
            Http::INSUFFICIENT_STORAGE,
            "no-space",
            "there is not enough disk space",
        ),
        Refused::TooOld { .. } => {
            (Code::OutOfRange, Http::GONE, "too-old", "that history is no longer stored")
        }
        Refused::Unavailable(_) | Refused::NoProcess => (
            Code::Unavailable,
            Http::SERVICE_UNAVAILABLE,
            "unavailable",
            "the node cannot answer now",
        ),
        Refused::OutcomeUnknown => (
            Code::Unavailable,
            Http::SERVICE_UNAVAILABLE,
            "outcome-unknown",
            "the outcome of the request is unknown",
        ),
        Refused::Failed(_) => (
            Code::Internal,
            Http::INTERNAL_SERVER_ERROR,
            "failed",
            "something that should have worked did not",
        ),
    };
    Kind { code, http, name, title, hint: hint(refused) }
}

/// What to do about a refusal that does not say so itself.
fn hint(refused: &Refused) -> Option<&'static str> {
    match refused {
        Refused::NotFound(missing, what) if what.hint().is_none() => Some(list_hint(*missing)),
        Refused::KeyUsed { .. } => Some("give this job a key of its own, or leave the key out"),
        Refused::TooOld { .. } => Some("read the current state, then continue after its index"),
        Refused::Failed(_) => Some("see the node's log for details"),
        _ => None,
    }
}

/// The command that lists what exists, if something was not found.
fn list_hint(missing: Missing) -> &'static str {
    match missing {
        Missing::Token => "`windlass token ls` lists all tokens",
        Missing::Node => "`windlass node ls` lists all nodes",
        Missing::Secret => "`windlass secret ls` lists all secrets",
        Missing::Pool => "`windlass pool ls` lists all pools",
        Missing::Receiver => "`windlass alert receivers` lists all receivers",
        Missing::Schedule => "`windlass schedule ls` lists all schedules",
        Missing::Job | Missing::Version => "`windlass job ls` lists all registered jobs",
        Missing::Content => {
            "`windlass rerun ID` makes them again, and `windlass keep ID` protects the files of a run"
        }
        Missing::Run | Missing::Element | Missing::File => "`windlass ps --all` lists all runs",
    }
}

/// The seconds after which a retry makes sense, if it does. They are rounded up, because HTTP has
/// whole seconds only.
pub(crate) fn retry_after_s(refused: &Refused) -> Option<u32> {
    match refused {
        Refused::Overloaded { retry_after, .. } | Refused::NoSpace { retry_after, .. } => {
            Some(retry_after.as_millis().div_ceil(1000).clamp(1, 3600) as u32)
        }
        Refused::Unavailable(_) | Refused::NoProcess | Refused::OutcomeUnknown => Some(1),
        _ => None,
    }
}

/// The gRPC status for a refusal. A hint is appended as a second line, `hint: …`.
pub(crate) fn status(refused: &Refused) -> Status {
    let Kind { code, http, name, hint, .. } = kind(refused);
    let message = match hint {
        Some(hint) => Hinted::new(truncated(refused.to_string()), hint).into(),
        None => truncated(refused.to_string()),
    };
    let again_s = retry_after_s(refused);
    let mut status = details::status(code, message, refused, name, again_s);
    if code == Code::ResourceExhausted
        && let Some(seconds) = again_s
    {
        let metadata = status.metadata_mut();
        let reason = MetadataValue::try_from(http.as_str()).expect("digits are valid metadata");
        metadata.insert("windlass-status", reason);
        metadata.insert("retry-after", seconds.into());
    }
    status
}

/// The refusal of one id, in a response about several.
pub(crate) fn refused_id(id: &str, refused: &Refused) -> RefusedId {
    let Kind { name, hint, .. } = kind(refused);
    let hinted = refused.to_hinted();
    let missing = if let Refused::NotFound(missing, _) = refused { missing.name() } else { "" };
    RefusedId {
        id: id.to_owned(),
        problem: name.to_owned(),
        detail: truncated(hinted.message().to_owned()),
        hint: hinted.hint().or(hint).unwrap_or_default().to_owned(),
        is_temporary: retry_after_s(refused).is_some(),
        missing: missing.to_owned(),
    }
}

/// The refusal of an invalid request.
pub(crate) fn invalid(problem: impl std::fmt::Display) -> Refused {
    Refused::invalid(problem.to_string())
}

/// Cuts off a long message.
pub(crate) fn truncated(mut message: String) -> String {
    let mut escaped = 0;
    let end = message.bytes().position(|byte| {
        escaped += if byte.is_ascii_alphanumeric() { 1 } else { 3 };
        escaped > ESCAPED_BYTES_MAX
    });
    let end = end.unwrap_or(message.len()).min(MESSAGE_BYTES_MAX);
    if end < message.len() {
        message.truncate(message.floor_char_boundary(end));
        message.push('…');
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_temporary_failures_are_unavailable() {
        let again = [Refused::unavailable("x"), Refused::OutcomeUnknown];
        assert!(again.iter().all(|refused| status(refused).code() == Code::Unavailable));
        assert_eq!(status(&Refused::failed("x")).code(), Code::Internal);
    }

    #[test]
    fn an_exhausted_resource_comes_with_a_retry_delay() {
        let why = "x".to_owned();
        let retry_after = std::time::Duration::from_millis(1_200);
        let check = |refused: Refused, reason: &str| {
            let status = status(&refused);
            let get = |name: &str| status.metadata().get(name).unwrap().to_str().unwrap();
            assert_eq!(status.code(), Code::ResourceExhausted);
            assert_eq!((get("windlass-status"), get("retry-after")), (reason, "2"));
        };
        check(Refused::Overloaded { why: why.clone(), retry_after }, "429");
        check(Refused::NoSpace { why, retry_after }, "507");
    }

    #[test]
    fn long_quotes_are_cut_off() {
        let long = || "ä".repeat(9_000);
        for refused in [Refused::not_found(Missing::Run, long()), invalid(long())] {
            let status = status(&refused);
            assert!(status.message().len() < MESSAGE_BYTES_MAX + 100);
        }
        assert!(
            status(&Refused::not_found(Missing::Run, "ä".repeat(9_000)))
                .message()
                .contains("\nhint: ")
        );
    }

    #[test]
    fn a_hint_is_the_second_line() {
        let used = status(&Refused::KeyUsed { run: model::RunId(7) });
        assert_eq!(used.code(), Code::AlreadyExists);
        let (first, second) = used.message().split_once('\n').unwrap();
        assert!(first.ends_with("run 7") && second.starts_with("hint: "));
    }
}
