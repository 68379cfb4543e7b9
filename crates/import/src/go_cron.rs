//! Translates the cron expressions of the libraries that Nomad and Kubernetes use.
//!
//! For Nomad a sixth field is the year, and only a seventh adds seconds. A day field with `*/2` is
//! restricted, whereas for cron and Windlass it is not.

use calendar::Expression;
use model::definition::Timing;

use crate::fields::{Outcome, refusal};

/// The lowest and highest value of each field, from the second to the day of the week.
const RANGES: [(u32, u32); 6] = [(0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 6)];

/// The names that are longer than those of `calendar`.
const LONG_NAMES: &str = "january february march april june july august september october november december \
                          sunday monday tuesday wednesday thursday friday saturday";

pub(crate) fn timing(text: &str) -> Outcome<Timing> {
    let mut short = text.trim().to_lowercase();
    if short.starts_with('@') {
        Expression::parse(&short, false).map_err(refusal)?;
        return Ok(Timing::cron(&short));
    }
    for name in LONG_NAMES.split(' ') {
        short = short.replace(name, &name[..3]);
    }
    let mut words: Vec<&str> = short.split_ascii_whitespace().collect();
    match words.len() {
        5 | 6 => words.insert(0, "0"),
        7 => {}
        count => return Err(refusal(format!("`{text}` has {count} fields instead of 5, 6 or 7"))),
    }
    if let Some(year) = words.get(6).filter(|year| !["*", "?"].contains(year)) {
        return Err(refusal(format!(
            "Nomad reads the last field, `{year}`, as the year, and a schedule has no years"
        )));
    }
    let mut fields: Vec<String> =
        words.iter().enumerate().take(6).map(|(at, word)| field(at, word)).collect();
    let seconds = !["0", "00"].contains(&words[0]);
    if !seconds {
        fields.remove(0);
    }
    let expression = fields.join(" ");
    if Expression::parse(&expression, seconds).map_err(refusal)?.has_choice() {
        return Err(refusal("Nomad knows neither `H` nor `~`"));
    }
    Ok(Timing::Cron { expression, seconds })
}

fn field(at: usize, text: &str) -> String {
    let (lowest, highest) = RANGES[at];
    if text.split(',').any(|item| item == "*" || item == "?") {
        return "*".to_owned();
    }
    let item = |item: &str| match item.split_once('/') {
        Some(("*", step)) if at == 3 || at == 5 => format!("{lowest}-{highest}/{step}"),
        Some((first, step)) if first != "*" && !first.contains('-') => {
            format!("{first}-{highest}/{step}")
        }
        None if at == 5 && item.ends_with("-0") && item != "0-0" => item.replace("-0", "-7"),
        _ => item.to_owned(),
    };
    text.split(',').map(item).collect::<Vec<_>>().join(",").to_uppercase()
}
