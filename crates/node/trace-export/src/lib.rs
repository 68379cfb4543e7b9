//! Traces: turns the node's records of its work into spans and sends them to a collector with OTLP
//! over gRPC.
//!
//! A single task does all of it. Ids are computed from data in the journal, so traces need no
//! stored state and continue after a restart; only the link to the caller's own span comes from
//! outside.
//!
//! It must never delay the node: its queues are bounded, what does not fit is counted and dropped,
//! and an unreachable collector costs one log line per minute.

mod exporter;
mod ids;
mod queue;
mod resource;
mod spans;

pub use exporter::Exporter;
