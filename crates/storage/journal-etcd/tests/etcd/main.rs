//! The journal against real members of etcd.

// A panic is how a test fails.
#![allow(clippy::unwrap_used)]

mod basics;
mod endpoints;
mod failures;
mod support;
mod tls;
