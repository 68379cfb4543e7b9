//! The shell of gossip, by which members tell each other who is there, where, and how busy.
//!
//! ```text
//!  rounds          calls one member each second, and stores the addresses of those that listen
//!  search          looks for a lost cluster at the addresses that the operator has given
//!  worker_service  what a worker that listens answers
//! ```
//!
//! It must never touch a lease, and changes the contacts only on the word of a control node.

mod rounds;
pub mod search;
mod worker_service;

pub use rounds::Rounds;
pub use worker_service::{WorkerService, refuse_removed};
