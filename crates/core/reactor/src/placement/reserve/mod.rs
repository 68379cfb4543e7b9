//! Keeps resources for waiting tasks, so that a stream of smaller tasks cannot starve them.
//!
//! The state stores only which task has a reservation, on which nodes, and its history of wrong
//! guesses. Each plan computes the start time and the backfill window again.
//!
//! ```text
//!            does not fit at its turn                an element is placed, or
//!            (`Reservations::try_reserve`)           the task leaves the queue
//!   queued ────────────────────────────> reserved ────────────────────────────> ended
//!                                         │    ^     (`Sharing::end_reservation`
//!                                         └────┘      in the state machine)
//!                    each later plan renews the reservation, and may
//!                    - move it to nodes that are free earlier (`node_choice`)
//!                    - count a wrong guess, and restrict backfill (`renewal`)
//! ```
//!
//! The planner never deletes a stored reservation, but a reservation holds other tasks back only in
//! plans that renew it. If a task with a higher priority has reserved the same capacity first, the
//! renewal fails, and the reservation is suspended until a later plan can renew it.

pub(super) mod claims;
mod competitors;
mod node_choice;
mod renewal;
mod reservations;

pub use reservations::RESERVATIONS_MAX;
pub(super) use reservations::Reservations;
