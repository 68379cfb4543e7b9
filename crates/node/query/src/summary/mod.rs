//! Much at a glance: what would take a client too many pages to work out.
//!
//! Each summary reads a limited amount, and says if that was not all.

mod attention;
mod day;
mod grid;
mod map;
mod origins;
mod pipeline;
mod queue;
mod search;
mod timeline;

pub use crate::reruns::reruns;
pub use attention::{Approval, FailingJob};
pub use day::{Day, HOUR_MS, day};
pub use grid::{Column, Grid, grid, latest};
pub use map::{Map, Measure, map};
pub use origins::{Origin, origin};
pub use pipeline::{Pipeline, PipelineSchedule, pipeline};
pub use queue::{Queue, Request, Waiting, WaitingTask, queue};
pub use search::{Found, search};
pub use timeline::{Span, timeline};
