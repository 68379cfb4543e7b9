//! The routes for scripts: `/processor`, by which this cluster is a processor of another, and `/scheduler`.
//!
//! Both speak of jobs as `docs/reference/processor.md` does, each of which is a run with one task. They use the same
//! calls as `/v1`, and so have the same rules.

mod jobs;
mod new;
mod nodes;
mod status;

use axum::extract::DefaultBodyLimit;
use axum::routing::{MethodRouter, get, post};

use super::files::FORM_BYTES_MAX;
use super::state::Rest;

pub(super) fn routes() -> [(&'static str, MethodRouter<Rest>); 11] {
    let form = DefaultBodyLimit::max(FORM_BYTES_MAX);
    [
        ("/processor/job/new", post(new::for_processor).layer(form)),
        ("/processor/job/{id}/status", get(jobs::status).post(jobs::update)),
        ("/processor/job/{id}/log", get(jobs::log)),
        ("/processor/job/{id}/kill", post(jobs::kill)),
        ("/scheduler/jobs", get(jobs::list)),
        ("/scheduler/jobs/new", post(new::for_scheduler).layer(form)),
        ("/scheduler/jobs/{id}/status", get(jobs::status)),
        ("/scheduler/jobs/{id}/log", get(jobs::log)),
        ("/scheduler/jobs/{id}/update", post(jobs::update)),
        ("/scheduler/jobs/{id}/kill", post(jobs::kill)),
        ("/scheduler/nodes/available", get(nodes::available)),
    ]
}
