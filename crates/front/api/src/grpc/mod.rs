//! Serves the gRPC services of the package `windlass.v1`.
//!
//! `build.rs` generates the table of methods from the `.proto` files, so a method without a stream needs nothing
//! here: the compiler asks for its call in `calls`.

mod exec;
mod follow;
mod pages;
mod paging;
pub(crate) mod shutdown_progress;
mod sign_on;
mod streams;
mod transport;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::any;
use model::job::limits::JOB_BYTES_MAX;
use tonic::Status;
use transport::{Answer, Call, Grpc, decode, many, one, refused, unpack};

use crate::auth::PUBLIC_BYTES_MAX;
use crate::calls::Service;

/// Bytes of one request, unless its service has another limit.
const REQUEST_BYTES_MAX: usize = 4 << 20;
/// Bytes of one response. Pages are smaller ([`paging`]), and output is sent in chunks. Only
/// responses without pages can be this large, for clients that allow it.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The methods of a service, by name.
type Methods = &'static [(&'static str, fn(Call) -> Answer)];

const SERVICES: &[(&str, Methods)] = include!(concat!(env!("OUT_DIR"), "/methods.rs"));

fn request_bytes_max(service: &str) -> usize {
    match service {
        "windlass.v1.Windlass" => JOB_BYTES_MAX,
        "windlass.v1.Files" => files::BATCH_BYTES + (1 << 20),
        "windlass.v1.Exec" => 1 << 20,
        "windlass.v1.Logins" => PUBLIC_BYTES_MAX,
        _ => REQUEST_BYTES_MAX,
    }
}

/// The routes of all services.
pub(crate) fn router(service: Arc<Service>) -> Router {
    let mut router = Router::new();
    for &(name, methods) in SERVICES {
        let grpc = Grpc { service: service.clone() };
        let handler = move |request| answer(grpc, name, methods, request);
        router = router.route(&format!("/{name}/{{*rest}}"), any(handler));
    }
    router
}

async fn answer(grpc: Grpc, service: &str, methods: Methods, request: Request) -> Response {
    let wanted = &request.uri().path()[service.len() + "//".len()..];
    let Some((_, method)) = methods.iter().find(|(name, _)| *name == wanted) else {
        return Status::unimplemented("").into_http();
    };
    let call = Call {
        grpc,
        request,
        request_bytes_max: request_bytes_max(service),
        response_bytes_max: RESPONSE_BYTES_MAX,
    };
    crate::reply::unsent::attach(method(call).await.map(Body::new))
}
