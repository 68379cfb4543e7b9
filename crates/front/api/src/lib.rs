//! The public API: gRPC and REST on one listener, behind a token and the Host and Origin checks.
//!
//! A request comes through `server`, `auth` and `admission` to `grpc` or `rest`. Both make the same `calls`, so that
//! they behave alike.
//! Only this crate turns requests into calls of [`node_services::Handle`], and refusals into status codes.
//!
//! It must never make decisions that belong to the node, hold state of jobs, or let an
//! unauthenticated call through. Only the files of the dashboard and single sign-on are public.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]

#[doc(hidden)]
pub mod fuzz;

mod account;
mod admission;
mod auth;
mod calls;
mod connection;
mod grpc;
mod metrics;
mod reply;
mod rest;
mod server;
pub mod tls;
mod worker;

use std::net::TcpListener;
use std::sync::Arc;

pub use auth::caller::Caller;
pub use auth::token::TokenCheck;
use futures::future::BoxFuture;
pub use rest::openapi;
pub use server::{Error, ServerConfig};

/// Serves a control node on `listener` until `shutdown` completes; running calls then get a moment
/// to finish.
///
/// The futures are boxed so that the server is compiled in this crate, and not in the caller's.
pub fn serve(
    listener: TcpListener,
    handle: node_services::Handle,
    config: ServerConfig,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, Result<(), Error>> {
    let tokens = Arc::new(handle.clone());
    let logins = Arc::new(auth::logins::Logins::new(handle.clone(), config.token.clone()));
    let service = Arc::new(calls::Service::new(handle, logins));
    Box::pin(server::serve(listener, service, config, tokens, shutdown))
}

/// Serves calls of etcd's API with the tokens and the TLS rules of [`serve`], until the future is
/// dropped. `routes` gets the check for the password of `Authenticate`.
pub fn serve_etcd(
    listener: TcpListener,
    handle: node_services::Handle,
    token: TokenCheck,
    certificate: Option<tls::SharedCertificate>,
    routes: impl FnOnce(Box<dyn Fn(&str) -> bool + Send + Sync>) -> tonic::service::Routes,
) -> BoxFuture<'static, Result<(), Error>> {
    let auth = Arc::new(auth::Authenticator::for_any_host(token, Arc::new(handle)));
    let passwords = auth.clone();
    let routes = routes(Box::new(move |password| passwords.find(password.as_bytes()).is_some()));
    server::serve_etcd(listener, routes, auth, certificate)
}

/// Serves a worker-only node, as [`serve`] does a control node. Requests that are not about the
/// node itself are forwarded to a control node, which also decides about redirects.
pub fn serve_worker(
    listener: TcpListener,
    handle: node_services::WorkerHandle,
    config: ServerConfig,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(worker::serve(listener, handle, config, shutdown))
}
