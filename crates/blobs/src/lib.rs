//! Stores item lists beside the journal, under the hash of their bytes.
//!
//! A list may be large and a journal must not be. So a job refers to its list by hash, and elements
//! get their items when their assignments are sent to the worker. A list is on disk before its hash
//! is returned, so no committed job can refer to a list that a crash has lost. It is verified
//! whenever it is opened.
//!
//! A list that has not been used for a week and that no live run refers to may be removed to free
//! space. Lists must never be changed, nor used without checking their hash.

mod fault;
mod list;
mod split;
mod store;
#[cfg(test)]
mod tests;
mod upload;

pub use fault::Fault;
pub use store::{Blobs, hex};
pub use upload::StoredList;
pub use upload::Upload;
