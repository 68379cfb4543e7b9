//! The shell of the worker part: it connects the worker's reactor to a session and to an executor,
//! and prepares what tasks need on this machine.
//!
//! It must not decide what runs, or answer clients.

#![expect(
    missing_docs,
    reason = "`node` wires the parts field by field; their types say what they are"
)]

pub mod exec;
pub mod executor;
pub mod hardware;
pub mod host_change;
pub mod task;
