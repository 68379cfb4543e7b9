//! Deliveries to the webhooks of jobs. Anybody can send one, so what is not yet verified is bounded.
//!
//! Only 201 says that a delivery has started a run.

use std::time::Duration;

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, State};
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, StatusCode};
use json::TriggerEvent;
use model::{JobId, Refused};
use tokio::sync::Semaphore;

use super::state::Rest;
use crate::reply::problem::Problem;

/// GitHub sends up to 25 MB.
const BODY_KIB_MAX: u32 = 25 << 10;
/// All bodies that are being read, in KiB. Each counts as at least 256, so there are at most 512.
static BODIES_KIB: Semaphore = Semaphore::const_new(128 << 10);
const BODY_KIB_MIN: u32 = 256;
const BODY_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn deliver(
    State(rest): State<Rest>,
    Path(job): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<TriggerEvent>), Problem> {
    let header =
        |name: &str| Some(String::from_utf8_lossy(headers.get(name)?.as_bytes()).into_owned());
    let triggers = rest.service.handle.triggers();
    let job = triggers.job_of_webhook(&job.parse::<JobId>().map_err(|_| unsigned())?);
    if !triggers.may_be_delivery(&job, &header) {
        triggers.note_unsigned(&job, &header).await;
        return Err(unsigned());
    }

    let length = header(CONTENT_LENGTH.as_str()).and_then(|length| length.parse::<u64>().ok());
    let kib = length.map_or(Ok(BODY_KIB_MAX), |bytes| u32::try_from(bytes.div_ceil(1 << 10)));
    let kib = kib.ok().filter(|kib| *kib <= BODY_KIB_MAX).ok_or_else(too_large)?;
    let _memory_permit = BODIES_KIB
        .try_acquire_many(kib.max(BODY_KIB_MIN))
        .map_err(|_| unavailable("too many deliveries are being read"))?;

    let body = tokio::time::timeout(BODY_TIMEOUT, to_bytes(body, (kib as usize) << 10)).await;
    let body = body
        .map_err(|_| Problem::bad_request("the body took longer than 20 s"))?
        .map_err(|_| too_large())?;

    let Some(event) = triggers.deliver(&job, &header, &body).await.map_err(unavailable)? else {
        triggers.note_unsigned(&job, &header).await;
        return Err(unsigned());
    };

    // GitLab repeats no delivery, and after four answers of 4xx or 5xx in a row it stops sending for up to a day, or
    // for good. So an error would also cost the deliveries after a pause. GitHub disables nothing, and other senders
    // retry after an error. Scripts send `X-Gitlab-Token` too, but not this header.
    let is_from_gitlab = headers.contains_key("x-gitlab-event");
    match event.outcome.as_str() {
        "unavailable" if !is_from_gitlab => Err(unavailable(event.detail)),
        "refused" if !is_from_gitlab => Err(Refused::invalid(event.detail).into()),
        "ran" => Ok((StatusCode::CREATED, Json((&event).into()))),
        _ => Ok((StatusCode::OK, Json((&event).into()))),
    }
}

/// It does not tell which jobs there are.
fn unsigned() -> Problem {
    let detail =
        "no job of this name has a webhook whose secret matches the signature of this request"
            .to_owned();
    Problem::new(StatusCode::UNAUTHORIZED, "unsigned", "the delivery is not signed", detail)
        .hint("send `X-Hub-Signature-256`, `X-Gitlab-Token`, or the headers of Standard Webhooks with the present time")
}

fn too_large() -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too-large",
        "the body is too large",
        "a delivery has at most 25 MiB".to_owned(),
    )
}

/// The sender may try again after this.
fn unavailable(why: impl ToString) -> Problem {
    Refused::unavailable(why.to_string()).into()
}
