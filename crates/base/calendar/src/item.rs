//! An item of a list in an expression: `5`, `*`, `1-5`, `*/15`, `0-30/10`, `H`, `H(0-7)` or `H/15`.

use crate::chooser::Choose;
use crate::syntax::{Field, SyntaxError, Word};

/// The last day that every month has, and the last that `H` may choose.
const DAY_OF_EVERY_MONTH: u32 = 28;

/// The values that an item stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    /// A bit for each value.
    pub(crate) values: u64,
    /// It has a `*` or a step, and so does not name certain times.
    pub(crate) is_open: bool,
    /// How it is written without `H`.
    pub(crate) text: String,
}

impl Item {
    pub(crate) fn parse(
        word: Word<'_>,
        field: Field,
        choose: Choose<'_>,
    ) -> Result<Item, SyntaxError> {
        if word.text.is_empty() {
            return Err(word.error(field, "an item of the list is empty", "leave out the comma"));
        }
        let (range, step) = match word.text.split_once('/') {
            Some((range, step)) => (word.part(range), Some(parse_step(word.part(step), field)?)),
            None => (word, None),
        };
        if let Some((first, last)) = range_of_choice(range, field)? {
            return Ok(chosen(first, last, step, field, choose));
        }
        let text = word.text.to_owned();
        let (first, last) = match range.text.split_once('-') {
            _ if range.text == "*" => field.range().into_inner(),
            Some((first, last)) => parse_range(range, first, last, field)?,
            None if step.is_some() => return Err(step_without_range(word, range, field)),
            None => {
                let value = parse_value(range, field)?;
                (value, value)
            }
        };
        let is_open = range.text == "*" || step.is_some();
        Ok(Item { values: values(first, last, step, field), is_open, text })
    }
}

/// The bits of every value from `first` to `last`. Sunday is only 0, not 7.
fn values(first: u32, last: u32, step: Option<u32>, field: Field) -> u64 {
    let values = (first..=last).step_by(step.unwrap_or(1) as usize);
    values.fold(0, |bits, value| match field {
        Field::DayOfWeek => bits | 1 << (value % 7),
        _ => bits | 1 << value,
    })
}

fn parse_value(word: Word<'_>, field: Field) -> Result<u32, SyntaxError> {
    if let Some(value) = field.value(word.text) {
        return Ok(value);
    }

    let problem = format!("`{}` is not {}", word.text, field.values());
    let is_name = word.text.bytes().all(|byte| byte.is_ascii_alphabetic());
    let advice = match word.text.get(..3) {
        Some(short) if is_name && field.value(short).is_some() => format!("write `{short}`"),
        _ => String::new(),
    };
    Err(word.error(field, problem, advice))
}

fn parse_step(word: Word<'_>, field: Field) -> Result<u32, SyntaxError> {
    let is_number = word.text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number
        && let Ok(step) = word.text.parse()
        && (1..=field.step_max()).contains(&step)
    {
        return Ok(step);
    }

    let problem = format!("`/{}` is not a step from 1 to {}", word.text, field.step_max());
    Err(word.error(field, problem, ""))
}

/// Parses both ends of a range, which must not be in reverse order.
fn parse_range(
    range: Word<'_>,
    first: &str,
    last: &str,
    field: Field,
) -> Result<(u32, u32), SyntaxError> {
    let from = parse_value(range.part(first), field)?;
    let to = parse_value(range.part(last), field)?;
    // Sunday is also the last day of the week: `FRI-SUN`.
    let is_name = !last.starts_with(|c: char| c.is_ascii_digit());
    let to = if field == Field::DayOfWeek && to == 0 && from > 0 && is_name { 7 } else { to };
    if from <= to {
        return Ok((from, to));
    }
    let lowest = *field.range().start();
    let highest = field.range().start() + field.step_max() - 1;
    let part =
        |first, last| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    let problem = format!("`{}` ends before it begins", range.text);
    let advice = format!("write `{},{}`", part(from, highest), part(lowest, to));
    Err(range.error(field, problem, advice))
}

/// Some programs read `5/15` as `5-59/15`, others refuse it or ignore the step.
fn step_without_range(word: Word<'_>, value: Word<'_>, field: Field) -> SyntaxError {
    let highest = field.range().start() + field.step_max() - 1;
    let step = &word.text[value.text.len()..];
    let advice = match parse_value(value, field) {
        _ if value.text.is_empty() => format!("write `*{step}`"),
        Ok(_) => format!("write `{}-{highest}{step}`", value.text),
        Err(error) => return error,
    };
    word.error(field, format!("`{}` has a step but no range", word.text), advice)
}

/// The range from which `H`, `H(0-7)`, `~` or `0~7` chooses; `None` for any other item.
fn range_of_choice(word: Word<'_>, field: Field) -> Result<Option<(u32, u32)>, SyntaxError> {
    let (lowest, highest) = match field {
        Field::DayOfMonth => (1, DAY_OF_EVERY_MONTH),
        _ => (*field.range().start(), field.range().start() + field.step_max() - 1),
    };
    let (first, last) = match word.text.strip_prefix(['H', 'h', '~']) {
        Some("") => return Ok(Some((lowest, highest))),
        Some(rest) => {
            let range = rest.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
            let range = range.and_then(|range| range.split_once('-'));
            range.ok_or_else(|| {
                let problem = format!("`{}` is not a valid use of `H`", word.text);
                word.error(field, problem, "write `H`, or `H(1-5)` to choose from a range")
            })?
        }
        None => match word.text.split_once('~') {
            Some(ends) => ends,
            None => return Ok(None),
        },
    };
    let (first, last) = parse_range(word, first, last, field)?;
    if field == Field::DayOfMonth && last > DAY_OF_EVERY_MONTH {
        let problem = format!("`{}` could choose a day that some months do not have", word.text);
        return Err(word.error(field, problem, format!("choose from 1 to {DAY_OF_EVERY_MONTH}")));
    }
    Ok(Some((first, last)))
}

fn chosen(first: u32, last: u32, step: Option<u32>, field: Field, choose: Choose<'_>) -> Item {
    let count = last - first + 1;
    // With a step only the start is chosen.
    let start = first + choose(field, count.min(step.unwrap_or(count)));
    let (last, text) = match step {
        None => (start, start.to_string()),
        Some(step) => (last, format!("{start}-{last}/{step}")),
    };
    Item { values: values(start, last, step, field), is_open: step.is_some(), text }
}
