//! When schedules run: cron expressions, fixed periods and single instants, in any time zone.
//!
//! Well-known schedulers disagree about daylight saving and about months without a 31st. These rules are written and
//! tested here once, for everything that computes or shows the ticks of a schedule.
//!
//! This crate must never do I/O, read a clock or draw random numbers: instants come in as values, in milliseconds since
//! 1970 in UTC, and the data about time zones is part of the crate and not read from the machine, so that every node of
//! the same version computes the same ticks.

mod calendar;
mod chooser;
mod civil;
mod days;
mod every;
mod exclusions;
mod expression;
mod item;
mod local_times;
mod pattern;
mod syntax;
mod tick;
mod words;
mod zone;
mod zoned_times;

pub use calendar::{Calendar, Schedule};
pub use civil::{Date, LocalTime};
pub use every::Every;
pub use exclusions::Exclusions;
pub use expression::Expression;
pub use syntax::{Field, SyntaxError};
pub use tick::{ClockChange, Tick};
pub use zone::Zone;
pub use zoned_times::{DstGap, DstOverlap};
