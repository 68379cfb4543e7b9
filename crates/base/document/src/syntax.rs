//! Explains syntax errors, and refuses characters that look like syntax but are not.
//!
//! Text that went through a chat or a word processor has typographic quotes and unusual spaces. YAML
//! takes them as part of a value, so a command would silently get other arguments.

use std::borrow::Cow;

use granit_parser::{ErrorKind, ScanError, Span};

use crate::fault::{Fault, Position, lines};
use crate::size::too_deep;

const QUOTES: [char; 7] = ['“', '”', '„', '‘', '’', '‚', '«'];

pub(crate) fn position(span: Span) -> Position {
    let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    Position {
        line: small(span.start.line()),
        column: small(span.start.col() + 1),
        width: small(span.len()),
    }
}

/// Whether a scalar without quotes stands for no value.
pub(crate) fn is_null(text: &str) -> bool {
    text.is_empty() || text == "~" || text.eq_ignore_ascii_case("null")
}

/// Refuses a NUL byte, at which the parser would stop as if the file ended there.
pub(crate) fn check_text(text: &str) -> Result<(), Fault> {
    let Some(at) = text.find('\0') else { return Ok(()) };
    let (line, before) = lines(&text[..=at]).enumerate().last().unwrap_or_default();
    let position =
        Position { line: line as u32 + 1, column: before.chars().count() as u32, width: 1 };
    Err(Fault::at(position, "the file contains a NUL byte").hint("save it as UTF-8"))
}

/// Escapes the characters that a string of JSON may contain, but that the parser refuses. Columns
/// after such a character are five too high.
pub(crate) fn escape_json(text: &str) -> Cow<'_, str> {
    let is_refused = |c: char| matches!(c, '\u{7f}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}');
    let inside = text.trim_start().strip_prefix('{');
    let is_json = inside.is_some_and(|inside| inside.trim_start().starts_with('"'));
    if !is_json || !text.contains(is_refused) {
        return text.into();
    }
    let escape =
        |c: char| if is_refused(c) { format!("\\u{:04x}", u32::from(c)) } else { c.into() };
    text.chars().map(escape).collect()
}

/// In JSON, a comment with `//` would become a part of the next key.
pub(crate) fn check_key(source: &str, position: Position) -> Result<(), Fault> {
    if source.starts_with("// ") {
        Err(Fault::at(position, "a comment begins with `#`, not `//`"))
    } else {
        Ok(())
    }
}

/// Refuses a scalar without quotes that begins with a typographic quote, or that begins or ends
/// with an unusual space. `source` includes the quotes.
pub(crate) fn check_scalar(source: &str, position: Position) -> Result<(), Fault> {
    // A block such as a script has no quotes either, but may contain anything.
    if source.contains(['\n', '\r']) {
        return Ok(());
    }
    let first = source.chars().next();
    let last = source.chars().next_back();
    if let Some(quote) = first.filter(|first| QUOTES.contains(first)) {
        let problem = format!("`{quote}` is a typographic quote, which does not quote a value");
        let hint = "write `\"` instead, or put the whole value in `\"` to keep it";
        return Err(Fault::at(Position { width: 1, ..position }, problem).hint(hint));
    }
    match first.into_iter().chain(last).find(|c| is_unusual_space(*c)) {
        Some(space) => Err(Fault::at(position, unusual_space(space))
            .hint("write an ordinary space instead, or put the value in `\"` to keep it")),
        None => Ok(()),
    }
}

fn is_unusual_space(c: char) -> bool {
    (c.is_whitespace() && !c.is_ascii()) || matches!(c, '\u{200b}' | '\u{2060}' | '\u{feff}')
}

fn unusual_space(space: char) -> String {
    format!("the line contains a non-breaking or invisible space (U+{:04X})", u32::from(space))
}

/// The fault for an alias without an anchor, which is mostly a pattern or a cron expression.
pub(crate) fn no_anchor(name: &str, position: Position) -> Fault {
    let problem = format!("YAML reads `*{name}` as an alias, and there is no anchor `&{name}`");
    Fault::at(position, problem).hint(format!("as text, `*{name}` needs quotes"))
}

/// The fault for an error of the parser.
pub(crate) fn fault(error: &ScanError, text: &str) -> Fault {
    let position = Position { width: 1, ..position(Span::empty(*error.marker())) };
    if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) {
        return too_deep(position);
    }
    let line = |back: usize| lines(text).nth((position.line as usize).checked_sub(back)?);
    // The parser may notice a fault only in the next line.
    let hint = line(1).and_then(hint).or_else(|| line(2).and_then(hint_for_stray_text));
    let message = error.info();
    let mut chars = message.chars();
    let problem: String =
        chars.next().into_iter().flat_map(char::to_lowercase).chain(chars).collect();
    Fault { hint, ..Fault::at(position, problem) }
}

/// The likely cause of a syntax error in this line.
fn hint(line: &str) -> Option<String> {
    if let Some(hint) = hint_for_stray_text(line) {
        return Some(hint);
    }
    let has = |parts: &[&str]| parts.iter().any(|part| line.contains(part));
    let hint = if line.trim_start_matches([' ', '-']).starts_with('\t') {
        "indent with spaces, not with tabs"
    } else if line.contains(QUOTES) {
        "the line contains typographic quotes; write `\"` instead"
    } else if has(&[": * ", ": */", ": @", "- * ", "- */", "- @", "[@", "[* ", "[*/"]) {
        "a value that begins with `*` or `@` needs quotes"
    } else if has(&[": !", "- !", "[!", ", !"]) {
        "a value that begins with `!` needs quotes"
    } else if line.contains("[*]") && line.matches('[').count() > line.matches("[*]").count() {
        "inside of `[…]`, a value with `[*]` needs quotes"
    } else if has(&[" ${", "[${", "=${"]) && has(&["[", ": {"]) {
        "inside of `[…]` and `{…}`, a value with `${…}` needs quotes"
    } else {
        return None;
    };
    Some(hint.to_owned())
}

/// What to do about text that came along when the line was copied.
fn hint_for_stray_text(line: &str) -> Option<String> {
    if let Some(space) = line.chars().find(|c| is_unusual_space(*c)) {
        let code = u32::from(space);
        Some(format!(
            "replace the non-breaking or invisible space (U+{code:04X}) by an ordinary one"
        ))
    } else if line.starts_with("```") {
        Some("remove the lines with ```, which belong to Markdown".to_owned())
    } else {
        line.trim_start()
            .starts_with("//")
            .then(|| "a comment begins with `#`, not `//`".to_owned())
    }
}
