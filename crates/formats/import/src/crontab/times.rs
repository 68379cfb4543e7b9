//! The time fields at the start of a line, and the usual mistakes in them.

use calendar::Expression;

const NICKNAMES: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// The ends of a random range in each field, where the line leaves them out.
const RANDOM_ENDS: [(u32, u32); 5] = [(0, 59), (0, 23), (1, 28), (1, 12), (0, 6)];

/// The start of a job's line.
pub(super) struct Times<'a> {
    pub(super) expression: String,
    pub(super) warning: Option<&'static str>,
    /// The rest of the line.
    pub(super) rest: &'a str,
}

/// The first word, and the text from the second word on.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once([' ', '\t']).unwrap_or((text, ""));
    (word, rest.trim_start_matches([' ', '\t']))
}

/// In cronie, a `-` before the times keeps the job out of the log.
fn without_dash(line: &str) -> &str {
    line.strip_prefix('-').unwrap_or(line)
}

/// Whether the line begins as a job does.
pub(super) fn begins(line: &str) -> bool {
    let (word, _) = first_word(without_dash(line));
    word.starts_with(|c: char| c.is_ascii_digit() || "*@~".contains(c)) || is_hash(word)
}

fn is_hash(item: &str) -> bool {
    item.strip_prefix(['H', 'h'])
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(['(', '/']))
}

pub(super) fn read(line: &str) -> Result<Times<'_>, String> {
    let is_unusual =
        |c: &char| (c.is_whitespace() && !c.is_ascii()) || "\u{1b}\u{200b}\u{feff}".contains(*c);
    let mut words = line.split_ascii_whitespace().take(if line.starts_with('@') { 1 } else { 5 });
    if let Some(blank) = words.find_map(|word| word.chars().find(is_unusual)) {
        return Err(format!(
            "has the invisible character U+{:04X}; remove it, or write an ordinary blank",
            blank as u32
        ));
    }
    if line.starts_with("export ") {
        return Err("a crontab has no `export`; write `NAME=VALUE`".to_owned());
    }
    if !begins(line) {
        return Err("is neither a job, a variable nor a comment".to_owned());
    }

    let line = without_dash(line);
    if line.starts_with('@') {
        let (name, rest) = first_word(line);
        return Ok(Times { expression: nickname(name)?.to_owned(), warning: None, rest });
    }

    let mut fields = Vec::new();
    let mut rest = line;
    for (lowest, highest) in RANDOM_ENDS {
        let (field, after) = first_word(rest);
        let is_command = field.starts_with(['/', '.', '$', '['])
            || field.starts_with("~/") && field.contains(char::is_alphabetic);
        if field.is_empty() || is_command {
            return Err(format!("has {} time fields instead of 5", fields.len()));
        }
        let items: Vec<_> = field.split(',').map(|item| with_ends(item, lowest, highest)).collect();
        fields.push(items.join(","));
        rest = after;
    }

    let (sixth, _) = first_word(rest);
    if is_time_field(sixth) {
        return Err(format!(
            "seems to have six time fields; cron reads five, and would try to run `{sixth}`"
        ));
    }

    let expression = fields.join(" ");
    Expression::parse(&expression, false).map_err(|error| error.to_string())?;
    Ok(Times { expression, warning: difference(&fields), rest })
}

fn nickname(name: &str) -> Result<&'static str, String> {
    let found = NICKNAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    match (found, name) {
        (Some((known, fields)), _) if *known == name => Ok(fields),
        (Some((known, _)), _) => Err(format!("cron does not know `{name}`; write `{known}`")),
        (None, "@reboot") => {
            Err("`@reboot` has no time, and no job starts with the machine; leave it to cron"
                .into())
        }
        (None, "@every_minute") => {
            Err("only FreeBSD knows `@every_minute`; write `* * * * *`".into())
        }
        (None, "@every") => {
            Err("cron does not know `@every`; write five fields, or `every:` in a job file".into())
        }
        (None, _) => Err(format!(
            "cron does not know `{name}`; write five fields, or a name such as `@daily`"
        )),
    }
}

/// Completes cronie's `~30` and `30~`, which `calendar` does not read.
fn with_ends(item: &str, lowest: u32, highest: u32) -> String {
    let (range, step) = item.split_at(item.find('/').unwrap_or(item.len()));
    match range.split_once('~') {
        Some(("", last)) if !last.is_empty() => format!("{lowest}~{last}{step}"),
        Some((first, "")) if !first.is_empty() => format!("{first}~{highest}{step}"),
        _ => item.to_owned(),
    }
}

fn is_time_field(word: &str) -> bool {
    let is_numeric = word.starts_with(|c: char| c.is_ascii_digit() || "*?".contains(c))
        && word.chars().all(|c| c.is_ascii_digit() || "*?,-/#".contains(c));
    is_numeric || word.len() >= 3 && Expression::parse(&format!("* * * * {word}"), false).is_ok()
}

/// How cron reads these valid fields otherwise than Windlass.
fn difference(fields: &[String]) -> Option<&'static str> {
    let has = |is: &dyn Fn(&str) -> bool| fields.iter().flat_map(|field| field.split(',')).any(is);
    let is_special = |item: &str| {
        item.contains(['?', '#'])
            || item.ends_with(['L', 'l', 'W', 'w']) && !item.to_lowercase().ends_with("jul")
    };
    if has(&is_hash) {
        Some(
            "cron does not know `H`, so it has not run this line; Windlass chooses a value by the job's name",
        )
    } else if has(&|item| item.contains('~')) {
        Some(
            "cronie draws a value for `~` whenever it loads the file; Windlass chooses one by the job's name, and keeps it",
        )
    } else if has(&is_special) {
        Some("cron does not know `L`, `W`, `#` and `?`, so it may never have run this line")
    } else {
        None
    }
}
