//! `GET /metrics`, where Prometheus reads all metrics of the node.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use model::Role;
use node_services::Refused;
use node_services::metrics::JobGauges;

use super::text_format::{MEDIA_TYPE, text_format};
use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::problem::Problem;
use crate::rest::choose;
use crate::tls::SharedCertificate;

/// The format that Prometheus prefers.
const TEXT: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The media types of both formats; the first is the default.
const FORMS: [&str; 2] = ["application/openmetrics-text", "text/plain"];

/// Where the metrics come from.
#[derive(Clone)]
struct Sources {
    service: Arc<Service>,
    tls: Option<SharedCertificate>,
}

/// The route `GET /metrics`.
pub(super) fn router(service: Arc<Service>, tls: Option<SharedCertificate>) -> Router {
    Router::new().route("/metrics", get(scrape)).with_state(Sources { service, tls })
}

async fn scrape(
    State(Sources { service, tls }): State<Sources>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    caller.require_role(Role::Viewer, "read metrics")?;
    let mut cluster = service.handle.cluster_gauges().await;
    cluster.api_certificate_expires_s = tls.and_then(|tls| tls.expires_s());

    let view = service.handle.state().applied_view();
    let jobs = system::blocking::in_place(|| JobGauges::new(view.state.jobs(), &caller.observer()));

    let text = service.handle.metrics().text(cluster, jobs);
    let text =
        text.map_err(|error| Refused::failed(format!("cannot write the metrics: {error}")))?;
    Ok(match choose(&headers, &FORMS) {
        Ok("text/plain") => ([(CONTENT_TYPE, MEDIA_TYPE)], text_format(&text)).into_response(),
        _ => ([(CONTENT_TYPE, TEXT)], text).into_response(),
    })
}
