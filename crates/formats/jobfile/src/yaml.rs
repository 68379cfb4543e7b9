//! Writes a job as YAML, the way a person would: the name first, few quotes, scripts as blocks.
//!
//! A serializer would sort the keys, or need a second set of types that fixes their order.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::LazyLock;

use serde_json::{Map, Value};

/// The order of keys. Those that are not listed stand in the place of `*`, alphabetically.
const ORDER: &str = "name namespace type default choices description run_as labels cron seconds every \
    at from until zone container image rootfs command shell script cwd files path tree artifacts optional_artifacts env secrets named_secrets array items matrix cpus memory resources policy \
    attempts backoff base factor webhook slack discord teams ntfy mail receiver signal soft success params schedule * on not_on missed late \
    failed recovered succeeded printed tasks";
/// Maps whose keys are chosen by users, and so are only sorted.
const FREE_MAPS: [&str; 8] =
    ["headers", "matrix", "labels", "params", "env", "secrets", "named_secrets", "counted"];
/// A longer list has a line for each item.
const INLINE_BYTES_MAX: usize = 80;
/// YAML needs a `?` before a key of more than 1,024 characters.
const KEY_BYTES_MAX: usize = 1_000;

pub(crate) fn write(job: &Value) -> String {
    let mut text = String::new();
    if let Value::Object(fields) = job {
        map(&mut text, fields, 0, true);
    }
    text
}

/// Writes a map whose first line is already indented.
fn map(text: &mut String, fields: &Map<String, Value>, indent: usize, is_ordered: bool) {
    static RANKS: LazyLock<BTreeMap<&str, u8>> =
        LazyLock::new(|| ORDER.split(' ').zip(0..).collect());
    let mut entries: Vec<_> = fields.iter().collect();
    if is_ordered {
        entries.sort_by_cached_key(|(key, _)| RANKS.get(key.as_str()).or_else(|| RANKS.get("*")));
    }
    for (at, (key, inner)) in entries.into_iter().enumerate() {
        text.extend(std::iter::repeat_n(' ', if at == 0 { 0 } else { indent }));
        let _ = match if key == "on" { key.into() } else { string(key) } {
            long if long.len() > KEY_BYTES_MAX => write!(text, "? {long}\n{:indent$}:", ""),
            key => write!(text, "{key}:"),
        };
        match inner {
            Value::Object(fields) if !fields.is_empty() => {
                let _ = write!(text, "\n{:indent$}  ", "");
                map(text, fields, indent + 2, !is_ordered || !FREE_MAPS.contains(&key.as_str()));
            }
            _ => value(text, inner, indent + 2),
        }
    }
}

/// Writes what follows a `:` or a `-`, up to the end of its last line.
fn value(text: &mut String, value: &Value, indent: usize) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            text.push(' ');
            map(text, fields, indent, true);
        }
        Value::Array(items) => list(text, items, indent),
        Value::String(lines) if is_block(lines) => {
            text.push_str(if lines.ends_with('\n') { " |\n" } else { " |-\n" });
            for line in lines.lines() {
                let indent = if line.is_empty() { 0 } else { indent };
                let _ = writeln!(text, "{:indent$}{line}", "");
            }
        }
        _ => _ = writeln!(text, " {}", scalar(value)),
    }
}

fn list(text: &mut String, items: &[Value], indent: usize) {
    let is_simple = |item: &Value| !item.is_object() && !item.as_str().is_some_and(is_block);
    if items.iter().all(is_simple) {
        let line = items.iter().map(scalar).collect::<Vec<_>>().join(", ");
        if line.len() <= INLINE_BYTES_MAX {
            let _ = writeln!(text, " [{line}]");
            return;
        }
    }
    text.push('\n');
    for item in items {
        let _ = write!(text, "{:indent$}-", "");
        value(text, item, indent + 2);
    }
}

fn scalar(value: &Value) -> Cow<'_, str> {
    value.as_str().map_or_else(|| value.to_string().into(), string)
}

/// A text on one line, in quotes unless every parser of YAML reads it as the same text.
fn string(text: &str) -> Cow<'_, str> {
    if is_plain(text) {
        return text.into();
    }
    if text.contains(['"', '\\']) && !text.contains('\'') && text.chars().all(is_printable) {
        return format!("'{text}'").into();
    }
    let mut quoted = String::new();
    for c in Value::from(text).to_string().chars() {
        let _ = if is_printable(c) {
            write!(quoted, "{c}")
        } else {
            write!(quoted, "\\u{:04x}", u32::from(c))
        };
    }
    quoted.into()
}

fn is_plain(text: &str) -> bool {
    const KEYWORDS: [&str; 12] =
        ["null", "true", "false", "yes", "no", "on", "off", "y", "n", "inf", "infinity", "nan"];
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        // Amounts such as `20m`, `256MiB` and `5%`.
        return text.ends_with(['s', 'm', 'h', 'd', 'B', '%'])
            && !text.starts_with("0x")
            && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '%');
    }
    let word = text.strip_prefix("--").or(text.strip_prefix(['-', '.'])).unwrap_or(text);
    word.starts_with(|c: char| c.is_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_alphanumeric() || " _-./=+%@()".contains(c))
        && !text.ends_with(' ')
        && !KEYWORDS.iter().any(|keyword| word.eq_ignore_ascii_case(keyword))
}

/// Whether a text has several lines, and a literal block keeps it exactly.
fn is_block(text: &str) -> bool {
    let body = text.strip_suffix('\n').unwrap_or(text);
    text.contains('\n')
        && !body.is_empty()
        && body.trim() == body
        && text.chars().all(|c| is_printable(c) || c == '\n' || c == '\t')
}

fn is_printable(c: char) -> bool {
    !c.is_control() && !matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}
