//! The fields of an expression, and what is wrong with one that is refused.

use std::fmt;
use std::ops::{Range, RangeInclusive};

/// A field of an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// 0 to 59; only in expressions with seconds.
    Second,
    /// 0 to 59.
    Minute,
    /// 0 to 23.
    Hour,
    /// 1 to 31.
    DayOfMonth,
    /// 1 to 12, or a name.
    Month,
    /// 0 to 7, or a name. Both 0 and 7 are Sunday.
    DayOfWeek,
}

const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

impl Field {
    pub(crate) fn range(self) -> RangeInclusive<u32> {
        match self {
            Field::Second | Field::Minute => 0..=59,
            Field::Hour => 0..=23,
            Field::DayOfMonth => 1..=31,
            Field::Month => 1..=12,
            Field::DayOfWeek => 0..=7,
        }
    }

    /// How many different values there are. A larger step is a mistake.
    pub(crate) fn step_max(self) -> u32 {
        match self {
            Field::DayOfWeek => 7,
            _ => self.range().end() - self.range().start() + 1,
        }
    }

    /// The value of a number or a name.
    pub(crate) fn value(self, text: &str) -> Option<u32> {
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return text.parse().ok().filter(|value| self.range().contains(value));
        }
        let place = |names: &[&str]| names.iter().position(|name| name.eq_ignore_ascii_case(text));
        match self {
            Field::Month => place(&MONTHS).map(|place| place as u32 + 1),
            Field::DayOfWeek => place(&WEEKDAYS).map(|place| place as u32),
            _ => None,
        }
    }

    /// What may stand in it.
    pub(crate) fn values(self) -> &'static str {
        match self {
            Field::Second | Field::Minute => "a number from 0 to 59",
            Field::Hour => "a number from 0 to 23",
            Field::DayOfMonth => "a number from 1 to 31",
            Field::Month => "a number from 1 to 12 or a name from JAN to DEC",
            Field::DayOfWeek => "a number from 0 to 7 or a name from SUN to SAT",
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Field::Second => "second",
            Field::Minute => "minute",
            Field::Hour => "hour",
            Field::DayOfMonth => "day of month",
            Field::Month => "month",
            Field::DayOfWeek => "day of week",
        })
    }
}

/// Why an expression is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    /// The field with the error; `None` if it concerns the whole expression.
    pub field: Option<Field>,
    /// The part of the expression that is wrong, in bytes.
    pub span: Range<usize>,
    /// What is wrong.
    pub problem: String,
    /// What to write instead, such as "write `5-59/15`"; empty if the problem already says it.
    pub advice: String,
}

impl fmt::Display for SyntaxError {
    /// On one line: `minute: `5/15` has a step but no range; write `5-59/15``.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(field) = self.field {
            write!(f, "{field}: ")?;
        }
        f.write_str(&self.problem)?;
        if self.advice.is_empty() { Ok(()) } else { write!(f, "; {}", self.advice) }
    }
}

impl std::error::Error for SyntaxError {}

/// A part of an expression that remembers its position.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Word<'a> {
    pub(crate) text: &'a str,
    /// In bytes from the start of the expression.
    pub(crate) start: usize,
}

impl<'a> Word<'a> {
    /// The words between blanks.
    pub(crate) fn split(text: &'a str) -> Vec<Word<'a>> {
        let words = text.split_ascii_whitespace();
        words.map(|word| Word { text: word, start: offset_in(text, word) }).collect()
    }

    /// The parts between commas.
    pub(crate) fn items(self) -> impl Iterator<Item = Word<'a>> {
        self.text.split(',').map(move |item| self.part(item))
    }

    /// A part of the text of this word, with its position.
    pub(crate) fn part(self, text: &'a str) -> Word<'a> {
        Word { text, start: self.start + offset_in(self.text, text) }
    }

    pub(crate) fn error(
        self,
        field: Field,
        problem: impl Into<String>,
        advice: impl Into<String>,
    ) -> SyntaxError {
        let span = self.start..self.start + self.text.len();
        SyntaxError { field: Some(field), span, problem: problem.into(), advice: advice.into() }
    }
}

/// Where a part of a text begins.
fn offset_in(whole: &str, part: &str) -> usize {
    part.as_ptr() as usize - whole.as_ptr() as usize
}
