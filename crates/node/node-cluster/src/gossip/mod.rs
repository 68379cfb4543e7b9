//! The shell of gossip, by which members tell each other who is there, where, and how busy.
//!
//! ```text
//!  rounds          calls one member each second, and stores the addresses of those that listen
//!  worker_service  what a worker that listens answers
//! ```
//!
//! It must never touch a lease, and changes nothing but the address of a known control node, after
//! that node has answered there.

mod rounds;
mod worker_service;

pub use rounds::Rounds;
pub use worker_service::{WorkerService, refuse_removed};
