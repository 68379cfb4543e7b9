//! The values of fields: booleans, time spans, quoted words and `%` specifiers.

use std::str::Chars;

use super::manager::{Kind, Manager};
use crate::choices::{Choices, Flag};
use crate::outcome::{Outcome, refusal};
use crate::text::duration_ms;

/// The longest value after its specifiers are replaced, in bytes.
const EXPANDED_BYTES_MAX: usize = 1 << 20;

pub(super) fn boolean(text: &str) -> Outcome<bool> {
    match text.to_lowercase().as_str() {
        "1" | "yes" | "y" | "true" | "t" | "on" => Ok(true),
        "0" | "no" | "n" | "false" | "f" | "off" => Ok(false),
        _ => Err(refusal(format!("`{text}` is neither `true` nor `false`"))),
    }
}

/// A time span in milliseconds; 0 for `infinity`.
pub(super) fn span_ms(text: &str) -> Outcome<u64> {
    let unit_ms = |unit: &str| match unit {
        "us" | "usec" | "µs" => Some(0.001),
        "ms" | "msec" => Some(1.0),
        "" | "s" | "sec" | "second" | "seconds" => Some(1e3),
        "m" | "min" | "minute" | "minutes" => Some(60e3),
        "h" | "hr" | "hour" | "hours" => Some(3_600e3),
        "d" | "day" | "days" => Some(86_400e3),
        "w" | "week" | "weeks" => Some(7.0 * 86_400e3),
        "M" | "month" | "months" => Some(2_629_800e3),
        "y" | "year" | "years" => Some(31_557_600e3),
        _ => None,
    };
    let ms = if text == "infinity" { Some(0) } else { duration_ms(text, unit_ms) };
    ms.ok_or_else(|| refusal(format!("`{text}` is not a time span such as `1h 30min`")))
}

/// A word of a value.
pub(super) struct Word {
    pub(super) text: String,
    /// Whether it was written without quotes and escapes.
    pub(super) is_bare: bool,
}

/// Splits a value at blanks, and resolves quotes and escapes.
pub(super) fn words(text: &str) -> Outcome<Vec<Word>> {
    let mut words = Vec::new();
    let mut current = None;
    let mut quote = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if quote.is_none() && c.is_ascii_whitespace() {
            words.extend(current.take());
            continue;
        }
        let word = current.get_or_insert(Word { text: String::new(), is_bare: true });
        word.is_bare &= !"\\\"'".contains(c);
        match c {
            '\\' => unescape(&mut chars, &mut word.text)?,
            '"' | '\'' if quote.is_none() => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => word.text.push(c),
        }
    }
    if quote.is_some() {
        return Err(refusal("has a quote that is not closed"));
    }
    words.extend(current);
    Ok(words)
}

/// Reads what follows a backslash. An unknown escape stays as it is, as in systemd.
fn unescape(chars: &mut Chars<'_>, word: &mut String) -> Outcome {
    let Some(c) = chars.next() else { return Ok(()) };
    let mut code = |first: &str, count: usize, radix: u32, max: u32| {
        let digits: String = first.chars().chain(chars.take(count)).collect();
        let code = u32::from_str_radix(&digits, radix).ok().filter(|code| (1..=max).contains(code));
        code.and_then(char::from_u32)
            .ok_or_else(|| refusal(format!("the escape `\\{c}…` is not a character")))
    };

    let resolved = match c {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        's' => ' ',
        '\\' | '"' | '\'' => c,
        'x' => code("", 2, 16, 0x7f)?,
        'u' => code("", 4, 16, u32::MAX)?,
        'U' => code("", 8, 16, u32::MAX)?,
        '0' | '1' => code(&c.to_string(), 2, 8, 0x7f)?,
        _ => {
            word.push('\\');
            c
        }
    };
    word.push(resolved);
    Ok(())
}

/// What `%` stands for in a unit.
pub(super) struct Specifiers<'a> {
    /// The name of the unit.
    pub(super) unit: &'a str,
    /// Its user is not that of `User=`.
    pub(super) manager: &'a Manager,
    pub(super) choices: &'a Choices,
}

impl Specifiers<'_> {
    pub(super) fn expand(&self, text: &str) -> Outcome<String> {
        let mut expanded = String::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            if c != '%' {
                expanded.push(c);
                continue;
            }
            match chars.next() {
                Some('%') | None => expanded.push('%'),
                Some(other) if !other.is_ascii_alphanumeric() => expanded.extend(['%', other]),
                Some(letter) => expanded += &self.value(letter)?,
            }
            if expanded.len() > EXPANDED_BYTES_MAX {
                return Err(refusal("is larger than 1 MiB"));
            }
        }
        Ok(expanded)
    }

    fn value(&self, letter: char) -> Outcome<String> {
        let stem = self.unit.rsplit_once('.').map_or(self.unit, |(stem, _)| stem);
        let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
        let Manager { kind, user, .. } = self.manager;
        let either = |of_system: &str, of_user: &str| match kind {
            Kind::System => Some(of_system.to_owned()),
            Kind::User => Some(format!("{}/{of_user}", user.home)),
            Kind::Unknown => None,
        };

        let known = match letter {
            'n' => Some(self.unit.to_owned()),
            'N' => Some(stem.to_owned()),
            'p' => Some(prefix.to_owned()),
            'j' => prefix.rsplit('-').next().map(str::to_owned),
            'i' => Some(instance.to_owned()),
            'I' if !instance.contains('\\') => Some(instance.replace('-', "/")),
            'T' => Some("/tmp".to_owned()),
            'V' => Some("/var/tmp".to_owned()),
            'u' => Some(user.name.clone()),
            'h' => Some(user.home.clone()),
            't' if *kind == Kind::System => Some("/run".to_owned()),
            'C' => either("/var/cache", ".cache"),
            'E' => either("/etc", ".config"),
            'L' => either("/var/log", ".local/state/log"),
            'S' => either("/var/lib", ".local/state"),
            _ => None,
        };

        let why = format!("the specifier `%{letter}` is not known here, and a `%` is written `%%`");
        let chosen = self.choices.need(Flag::Set, &format!("%{letter}"), why);
        chosen.map(str::to_owned).or_else(|objection| known.ok_or(objection))
    }
}
