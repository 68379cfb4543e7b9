//! Much at a glance: what would take a client too many pages to work out.
//!
//! Each summary reads a limited amount, and says if that was not all.

mod day;
mod map;
mod origins;
mod queue;
mod timeline;

pub use day::{Day, HOUR_MS, day};
pub use map::{Map, Measure, map};
pub use origins::{Origin, origin};
pub use queue::{Queue, Request, Waiting, queue};
pub use timeline::{Span, timeline};
