//! YAML and JSON documents in which every value keeps its position.
//!
//! Settings and job files are written by people, so a fault has to point to its line and column.
//! Scalars stay text, because only the reader of a format knows whether `010` is a number.
//!
//! This crate must never know what a document means, or read a file.

mod compose;
mod fault;
mod node;
mod read;
mod size;
mod syntax;
mod tag;
#[cfg(test)]
mod tests;
pub mod text;

pub use compose::Taken;
pub use fault::{Fault, Position, closest, could_mean};
pub use node::Node;
pub use read::{Limits, read, read_items};
pub use size::MAP_VALUES;
