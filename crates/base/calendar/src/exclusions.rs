//! Dates and times at which a schedule does not run, such as holidays or a maintenance window.

use std::collections::BTreeSet;

use crate::civil::{Date, Day};
use crate::expression::Expression;
use crate::pattern::Pattern;
use crate::syntax::SyntaxError;

/// So many expressions may exclude times. Each of them is compared with every day that is searched.
const EXPRESSIONS_MAX: usize = 50;

/// Local times at which a schedule does not run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exclusions {
    dates: BTreeSet<Date>,
    times: Vec<Pattern>,
}

impl Exclusions {
    /// Adds a date, such as `2026-12-24`, or all minutes that an expression names: `* 22-23 * * *`.
    pub fn add(&mut self, text: &str) -> Result<(), SyntaxError> {
        match Date::parse(text.trim_ascii()) {
            Some(date) => {
                self.dates.insert(date);
            }
            None if self.times.len() == EXPRESSIONS_MAX => {
                let problem = format!("there are more than {EXPRESSIONS_MAX} expressions");
                return Err(error(text, problem, "exclude dates, or use lists and ranges"));
            }
            None => {
                let expression = Expression::parse(text, false)?;
                if expression.has_choice() {
                    let problem =
                        "`H` cannot be used in an exclusion, because it selects arbitrary times"
                            .to_owned();
                    return Err(error(text, problem, "write the times that you mean"));
                }
                self.times.push(*expression.pattern());
            }
        }
        Ok(())
    }

    /// Whether nothing is excluded.
    pub fn is_empty(&self) -> bool {
        self.dates.is_empty() && self.times.is_empty()
    }

    pub(crate) fn has_date(&self, date: Date) -> bool {
        self.dates.contains(&date)
    }

    /// The set of excluded minutes in an hour of a day.
    pub(crate) fn minutes(&self, day: &Day, hour: u32) -> u64 {
        let times = self.times.iter();
        let times = times.filter(|times| times.hours & 1 << hour != 0 && times.days.contains(day));
        times.fold(0, |minutes, times| minutes | times.minutes)
    }
}

fn error(text: &str, problem: String, advice: &str) -> SyntaxError {
    SyntaxError { field: None, span: 0..text.len(), problem, advice: advice.to_owned() }
}
