//! Machine-readable details of a gRPC status: the standard ones of `google.rpc`.
//!
//! They are sent in a header, and gRPC's own clients begin to refuse headers at 8 KiB. Details that
//! do not fit are left out, never the refusal itself.

use std::collections::HashMap;
use std::time::Duration;

use node_services::Refused;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// Bytes of headers that a status may take.
const HEADERS_MAX: usize = 7_600;
/// Bytes of a detail in addition to its texts.
const DETAIL_BYTES: usize = 100;

/// A status with its details. `name` is the name of the refusal's kind, such as `key-used`.
pub(crate) fn status(
    code: Code,
    message: String,
    refused: &Refused,
    name: &str,
    retry_after_s: Option<u32>,
) -> Status {
    let mut details = ErrorDetails::new();
    let mut metadata = HashMap::new();
    match refused {
        Refused::TooOld { oldest } => _ = metadata.insert("oldest".to_owned(), oldest.to_string()),
        Refused::NotFound(missing, _) => {
            metadata.insert("missing".to_owned(), missing.name().to_owned());
        }
        Refused::NotRunning { .. } | Refused::NoProcess => {
            metadata.insert("not_running".to_owned(), "true".to_owned());
        }
        Refused::KeyUsed { run } => {
            metadata.insert("run".to_owned(), run.to_string());
            let what = "the idempotency key made it";
            details.set_resource_info("windlass.v1.Run", run.to_string(), "", what);
        }
        Refused::InvalidJob(faults) => {
            let mut left = bytes_left(&message);
            for fault in faults {
                let bytes = fault.field.len() + fault.problem.len() + DETAIL_BYTES;
                let Some(rest) = left.checked_sub(bytes) else { break };
                left = rest;
                details.add_bad_request_violation(&fault.field, &fault.problem);
            }
        }
        _ => {}
    }

    details.set_error_info(name.to_uppercase().replace('-', "_"), "windlass", metadata);
    if let Some(seconds) = retry_after_s {
        details.set_retry_info(Some(Duration::from_secs(seconds.into())));
    }
    Status::with_error_details_and_metadata(code, message, details, MetadataMap::new())
}

/// The bytes left for details after the message. The message is sent twice: in its own header,
/// where each special character takes three bytes, and in the details, where Base64 makes four
/// bytes of three.
fn bytes_left(message: &str) -> usize {
    let escaped: usize =
        message.bytes().map(|byte| if byte.is_ascii_alphanumeric() { 1 } else { 3 }).sum();
    let bytes_left = HEADERS_MAX.saturating_sub(escaped) * 3 / 4;
    bytes_left.saturating_sub(message.len() + 4 * DETAIL_BYTES)
}

#[cfg(test)]
mod tests {
    use model::job::Fault;

    use super::*;
    use crate::reply::refusal;

    fn fault(at: usize) -> Fault {
        let problem = "must be an absolute path without anything else in it".to_owned();
        Fault { field: format!("tasks[{at}].cwd"), problem }
    }

    #[test]
    fn the_details_list_every_fault_with_its_field() {
        let faults = vec![fault(0), fault(1)];
        let status = refusal::status(&Refused::InvalidJob(faults));
        let details = status.get_error_details();
        let violations = &details.bad_request().unwrap().field_violations;
        assert_eq!((violations.len(), violations[1].field.as_str()), (2, "tasks[1].cwd"));
        let info = details.error_info().unwrap();
        assert_eq!((info.reason.as_str(), info.domain.as_str()), ("INVALID_JOB", "windlass"));
    }

    #[test]
    fn the_details_say_how_to_continue() {
        let old = refusal::status(&Refused::TooOld { oldest: 7 });
        let info = old.get_error_details().error_info().unwrap().clone();
        assert_eq!((info.reason.as_str(), info.metadata["oldest"].as_str()), ("TOO_OLD", "7"));
        let unknown = refusal::status(&Refused::no_such(model::Missing::Job, "nightly"));
        assert_eq!(unknown.get_error_details().error_info().unwrap().metadata["missing"], "job");
        let retry_after = Duration::from_millis(1_200);
        let full = refusal::status(&Refused::Overloaded { why: "x".into(), retry_after });
        let retry = full.get_error_details().retry_info().unwrap().retry_delay;
        assert_eq!(retry, Some(Duration::from_secs(2)));
        let used = refusal::status(&Refused::KeyUsed { run: model::RunId(7) });
        assert_eq!(used.get_error_details().resource_info().unwrap().resource_name, "7");
    }

    #[test]
    fn a_refusal_always_fits_into_headers() {
        for count in [0, 1, 10, 100, 10_000] {
            let status = refusal::status(&Refused::InvalidJob((0..count).map(fault).collect()));
            let details = status.details().len().div_ceil(3) * 4;
            let odd = |byte: u8| if byte.is_ascii_alphanumeric() { 1 } else { 3 };
            let message: usize = status.message().bytes().map(odd).sum();
            assert!(details + message < 7_800, "{count}: {details} + {message}");
        }
        let long = refusal::status(&Refused::not_found(model::Missing::Run, "ä".repeat(9_000)));
        assert!(long.details().len() * 4 / 3 + long.message().len() * 3 < 7_800);
    }

    #[test]
    fn a_task_that_is_not_running_has_a_detail() {
        for (refused, code) in [
            (Refused::NotRunning { id: "7".into() }, Code::FailedPrecondition),
            (Refused::NoProcess, Code::Unavailable),
        ] {
            let status = refusal::status(&refused);
            assert_eq!(status.code(), code);
            assert_eq!(status.get_details_error_info().unwrap().metadata["not_running"], "true");
        }
    }
}
