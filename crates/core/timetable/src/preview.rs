//! What a schedule means, and when it would run.

use calendar::{Calendar, Expression, Schedule, Tick, Zone};
use model::definition::Timing;

use crate::Timetable;

/// A schedule in words, and its calendar.
#[derive(Clone, Debug)]
pub struct Preview {
    /// As it was written.
    pub expression: String,
    /// With the values that `H` stands for.
    pub resolved: String,
    /// In words.
    pub description: String,
    /// Its ticks.
    pub calendar: Calendar,
}

impl Preview {
    /// Of an expression, for a job with this name.
    pub fn of_expression(expression: &Expression, name: &str, zone: Zone) -> Preview {
        let resolved = expression.resolve(name);
        Preview {
            expression: expression.to_string(),
            resolved: resolved.to_string(),
            description: resolved.describe(),
            calendar: Calendar { zone, ..Calendar::new(Schedule::Expression(resolved)) },
        }
    }

    /// Of the schedule of a registered job.
    pub fn of_schedule(timing: &Timing, timetable: &Timetable) -> Preview {
        let description = timetable.describe();
        let calendar = timetable.calendar().clone();
        let (expression, resolved) = match (timing, &calendar.schedule) {
            (Timing::Cron { expression, .. }, Schedule::Expression(resolved)) => {
                (expression.clone(), resolved.to_string())
            }
            _ => (description.clone(), description.clone()),
        };
        Preview { expression, resolved, description, calendar }
    }

    /// The next ticks after an instant.
    pub fn ticks(&self, after_ms: u64, limit: usize) -> Vec<Tick> {
        let next = |tick: &Tick| self.calendar.next(tick.at_ms);
        std::iter::successors(self.calendar.next(after_ms), next).take(limit).collect()
    }
}
