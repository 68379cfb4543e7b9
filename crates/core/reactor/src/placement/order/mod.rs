//! Decides which task has the next turn among the tasks of one priority: by fair share between
//! owners, and by age within an owner. This module never looks at free capacity.

pub mod standing;
mod turns;

pub(super) use turns::{NextTurn, Turns};
