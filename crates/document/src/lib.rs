//! YAML and JSON documents in which every value keeps its position.
//!
//! Settings and job files are written by people, so a fault has to point to its line and column.
//! Scalars stay text, because only the reader of a format knows whether `010` is a number.
//!
//! This crate must never know what a document means, or read a file.

mod basic;
mod fault;
mod node;
mod read;
mod streamed;
mod syntax;
#[cfg(test)]
mod tests;

pub use fault::{Fault, Position, closest};
pub use node::Node;
pub use read::{read, read_streamed};
pub use streamed::Items;
