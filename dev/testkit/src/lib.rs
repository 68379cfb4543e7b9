//! What the tests share.
//!
//! It must never use a crate of the program, so that `xtask` builds in seconds.

mod skip;

pub use skip::{SKIPPED, skip};
