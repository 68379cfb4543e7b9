//! Translates the cron expressions of Kubernetes (robfig/cron) and of Nomad (hashicorp/cronexpr).
//!
//! For both, a day field with `*/2` is restricted, whereas for cron and Windlass it is not. They
//! differ in `*/1`, which is a star only for Kubernetes, and in what Sunday is in a range.

use calendar::Expression;
use model::definition::Timing;

use crate::outcome::{Outcome, all, refusal, warn};
use crate::text::duration_ms;

/// The lowest and highest value of each field, from the second to the day of the week.
const RANGES: [(u32, u32); 6] = [(0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 6)];
const DAY_OF_MONTH: usize = 3;
const DAY_OF_WEEK: usize = 5;

/// The names that are longer than those of `calendar`.
const LONG_NAMES: &str = "january february march april june july august september october november december \
                          sunday monday tuesday wednesday thursday friday saturday";

/// Whose expression it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Kubernetes,
    Nomad,
}

/// The ticks of an expression, and the warnings about it.
pub(crate) fn timing(text: &str, dialect: Dialect) -> Outcome<(Timing, Outcome)> {
    let mut short = text.trim().to_lowercase();
    if dialect == Dialect::Kubernetes
        && let Some(interval) = short.strip_prefix("@every ")
    {
        let warning = warn("becomes a fixed interval that counts from the import");
        return Ok((Timing::Every(go_duration_ms(interval)?), warning));
    }
    if short.starts_with('@') {
        Expression::parse(&short, false).map_err(refusal)?;
        return Ok((Timing::cron(&short), Ok(())));
    }

    for name in LONG_NAMES.split(' ') {
        short = short.replace(name, &name[..3]);
    }
    let mut words: Vec<&str> = short.split_ascii_whitespace().collect();
    let mut reader = Reader { dialect, warnings: Vec::new() };
    match (words.len(), dialect) {
        (5, _) => words.insert(0, "0"),
        (6, Dialect::Nomad) => {
            reader.warnings.push(warn(
                "has six fields, of which Nomad reads the last as the year, not the first as seconds",
            ));
            words.insert(0, "0");
        }
        (7, Dialect::Nomad) => {}
        (count, Dialect::Nomad) => {
            return Err(refusal(format!("`{text}` has {count} fields instead of 5, 6 or 7")));
        }
        (count, _) => return Err(refusal(format!("`{text}` has {count} fields instead of 5"))),
    }
    if let Some(year) = words.get(6).filter(|year| !["*", "?", "*/1"].contains(year)) {
        return Err(refusal(format!(
            "Nomad reads the last field, `{year}`, as the year, and a schedule has no years"
        )));
    }

    let seconds = !["0", "00"].contains(&words[0]);
    let words = words.iter().enumerate().take(6).skip(usize::from(!seconds));
    let expression = words.map(|(at, word)| reader.field(at, word)).collect::<Vec<_>>().join(" ");
    if Expression::parse(&expression, seconds).map_err(refusal)?.has_choice() {
        let name = if dialect == Dialect::Nomad { "Nomad" } else { "Kubernetes" };
        return Err(refusal(format!("{name} knows neither `H` nor `~`")));
    }
    Ok((Timing::Cron { expression, seconds }, all(reader.warnings)))
}

/// A duration as Go writes it, or a number of nanoseconds.
pub(crate) fn go_duration_ms(text: &str) -> Outcome<u64> {
    let unit_ms = |unit: &str| match unit {
        "" | "ns" => Some(1e-6),
        "us" | "µs" => Some(1e-3),
        "ms" => Some(1.0),
        "s" => Some(1e3),
        "m" => Some(60e3),
        "h" => Some(3_600e3),
        _ => None,
    };
    duration_ms(text, unit_ms).ok_or_else(|| refusal("must be a duration such as `30s`"))
}

struct Reader {
    dialect: Dialect,
    warnings: Vec<Outcome>,
}

impl Reader {
    fn field(&mut self, at: usize, text: &str) -> String {
        let is_star = |item: &str| match item.split_once('/') {
            None => item == "*" || item == "?",
            Some(("*" | "?", step)) => self.dialect == Dialect::Kubernetes && step.parse() == Ok(1),
            Some(_) => false,
        };
        if text.split(',').any(is_star) {
            return "*".to_owned();
        }
        let items = text.split(',').filter(|item| !item.is_empty());
        let items: Vec<_> = items.map(|item| self.item(at, item)).collect();
        if items.is_empty() { text.to_owned() } else { items.join(",").to_uppercase() }
    }

    fn item(&mut self, at: usize, item: &str) -> String {
        let (lowest, highest) = RANGES[at];
        let (range, step) = item.split_once('/').map_or((item, None), |(one, by)| (one, Some(by)));
        let range = match self.dialect {
            Dialect::Nomad if at == DAY_OF_WEEK => self.weekdays_of_nomad(range),
            Dialect::Nomad => range.to_owned(),
            Dialect::Kubernetes => {
                let is_special = range.contains('#') || range.ends_with(['l', 'w']);
                if is_special && !range.ends_with("jul")
                    || at == DAY_OF_WEEK && range.ends_with('7')
                {
                    let text = format!("Kubernetes refuses `{item}`, so it has never run this job");
                    self.warnings.push(warn(text));
                }
                range.to_owned()
            }
        };

        let Some(step) = step else { return range };
        let is_star = range == "*" || range == "?";
        if step.parse::<u32>().is_ok_and(|step| step > highest - lowest + 1) {
            let first = if is_star { &lowest.to_string() } else { &range };
            let first = first.split('-').next().unwrap_or_default();
            let text = format!("`{item}` means only `{first}`: its step is longer than its field");
            self.warnings.push(warn(text));
            return first.to_owned();
        }

        if is_star && (at == DAY_OF_MONTH || at == DAY_OF_WEEK) {
            format!("{lowest}-{highest}/{step}")
        } else if is_star {
            format!("*/{step}")
        } else if range.contains('-') {
            format!("{range}/{step}")
        } else {
            format!("{range}-{highest}/{step}")
        }
    }

    /// Nomad reads `7` and any day with a leading zero as Sunday, and ends a range to Sunday on Saturday.
    fn weekdays_of_nomad(&mut self, range: &str) -> String {
        let is_padded = |day: &str| day.len() == 2 && ("00"..="07").contains(&day);
        let is_sunday = |day: &str| ["0", "7", "sun"].contains(&day) || is_padded(day);
        let first = |day| if is_sunday(day) { "0" } else { day };
        let (read, is_surprise) = match range.split_once('-') {
            Some((from, to)) if is_sunday(to) => {
                (format!("{}-6", first(from)), !is_sunday(from) || is_padded(to))
            }
            Some((from, to)) => (format!("{}-{to}", first(from)), is_padded(from)),
            None => (first(range).to_owned(), is_padded(range)),
        };
        if is_surprise {
            let text =
                format!("Nomad reads the weekdays `{range}` as `{read}`, and so does the job");
            self.warnings.push(warn(text));
        }
        read
    }
}
