//! Tests of nodes that communicate over real sockets on loopback.

#![allow(clippy::disallowed_methods, reason = "this is no part of the product")]
#![allow(clippy::unwrap_used)]

mod api_proxy;
mod crowd;
mod door;
mod group;
mod no_node;
mod output;
mod refusals;
mod support;
mod transport;
