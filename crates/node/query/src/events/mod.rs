//! Recent events for clients that watch the cluster: a bounded ring buffer filled by the publisher.
//!
//! A client that was disconnected can resume: it sends the last journal index it has seen and gets
//! exactly what followed. After a restart the ring starts with the replayed entries, that is, after
//! the newest snapshot. Clients never slow down the publisher: one that falls too far behind gets
//! an error, and a slow one costs nothing.

mod connections;
mod describe;
mod draft;
mod event;
mod filter;
mod jobs;
mod outline;
mod packed;
mod reader;
mod ring;
#[cfg(test)]
mod tests;

pub use connections::connections;
pub use describe::describe;
pub use event::{Event, EventBatch, EventKind, RANGES_MAX};
pub use filter::EventFilter;
pub use reader::EventStream;
pub use ring::{Latest, Ring};
