//! The values of fields: booleans, time spans, quoted words and `%` specifiers.

use std::str::Chars;

use crate::context::User;
use crate::fields::{Outcome, refusal};
use crate::job::duration_ms;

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
    let (mut words, mut current, mut quote) = (Vec::new(), None, None);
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
    /// The user whose service manager it is, who is not that of `User=`.
    pub(super) user: Option<&'a User>,
}

impl Specifiers<'_> {
    pub(super) fn expand(&self, text: &str) -> Outcome<String> {
        let stem = self.unit.rsplit_once('.').map_or(self.unit, |(stem, _)| stem);
        let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
        let mut expanded = String::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            if c != '%' {
                expanded.push(c);
                continue;
            }
            match (chars.next(), self.user) {
                (Some('%') | None, _) => expanded.push('%'),
                (Some('n'), _) => expanded += self.unit,
                (Some('N'), _) => expanded += stem,
                (Some('p'), _) => expanded += prefix,
                (Some('i'), _) => expanded += instance,
                (Some('I'), _) if !instance.contains('\\') => {
                    expanded += &instance.replace('-', "/")
                }
                (Some('T'), _) => expanded += "/tmp",
                (Some('V'), _) => expanded += "/var/tmp",
                (Some('u'), Some(user)) => expanded += &user.name,
                (Some('h'), Some(user)) => expanded += &user.home,
                (Some(other), _) if !other.is_ascii_alphanumeric() => expanded.extend(['%', other]),
                (Some(other), _) => {
                    let text = format!(
                        "the specifier `%{other}` is not replaced; write its value, or `%%` for a `%`"
                    );
                    return Err(refusal(text));
                }
            }
            if expanded.len() > EXPANDED_BYTES_MAX {
                return Err(refusal("is larger than 1 MiB"));
            }
        }
        Ok(expanded)
    }
}
