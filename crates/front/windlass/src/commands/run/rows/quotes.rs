//! Checks the quotes of a table, which the library reads in some way however they stand.

use std::borrow::Cow;

/// The position of a quote that begins a value, and what is wrong with it.
pub(super) type Stray = (usize, &'static str);

/// The text without the spaces around quoted values, as in `1, "a, b"`, and with `trims` around all others.
pub(super) fn tidy(text: &str, separator: u8, trims: bool) -> Result<Cow<'_, str>, Stray> {
    if !trims && !text.contains('"') {
        return Ok(text.into());
    }

    let ends = [char::from(separator), '\r', '\n'];
    let is_space = |c: char| c == ' ' && separator != b' ';
    let mut tidy = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let offset = text.len() - rest.len();
        let found = quoted(rest.trim_start_matches(is_space));
        let found = found.map(|(value, after)| (value, after.trim_start_matches(is_space)));
        let (value, after) = match found {
            Some((value, after)) if after.is_empty() || after.starts_with(ends) => (value, after),
            Some(_) if rest.starts_with('"') => {
                return Err((offset, "whose value continues after the next quote"));
            }
            None if rest.starts_with('"') => {
                return Err((offset, "that is never closed"));
            }
            _ => {
                let (value, after) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
                // Trimming must not move a quote to the start, where it would open a quoted value.
                let may_trim = trims && !value.trim().starts_with('"');
                (if may_trim { value.trim() } else { value }, after)
            }
        };

        let (end, next) = after.split_at(after.len().min(1));
        tidy.extend([value, end]);
        rest = next;
    }
    Ok(tidy.into())
}

/// The quoted value at the start of a text, with its quotes, and what follows it.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let mut rest = text.strip_prefix('"')?;
    loop {
        rest = rest.split_once('"')?.1;
        match rest.strip_prefix('"') {
            Some(after_doubled) => rest = after_doubled,
            None => return Some(text.split_at(text.len() - rest.len())),
        }
    }
}
