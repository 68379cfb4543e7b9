//! Finds the end of a scalar that has one line and no escapes.

use super::cursor::is_space;

/// How far a colon may be from the start of its key. YAML allows 1,024 characters.
const KEY_BYTES_MAX: usize = 1_000;

/// A scalar without escapes, as far as it is in one line.
pub(super) struct Verbatim<'a> {
    pub(super) text: &'a str,
    /// With any quotes.
    pub(super) source: &'a str,
}

impl Verbatim<'_> {
    pub(super) fn is_plain(&self) -> bool {
        self.text.len() == self.source.len()
    }
}

/// The scalar at the start of `rest`, if a colon follows it.
pub(super) fn key(rest: &str, is_in_brackets: bool) -> Option<Verbatim<'_>> {
    let found = scalar(rest, is_in_brackets)?;
    let after = rest[found.source.len()..].trim_start_matches(' ').strip_prefix(':')?;
    let bytes = rest.len() - after.len();
    // JSON needs no space after a colon.
    let is_json = is_in_brackets && !found.is_plain() && bytes == found.source.len() + 1;
    ((is_json || is_space(after.as_bytes().first())) && bytes <= KEY_BYTES_MAX).then_some(found)
}

/// The scalar at the start of `rest`.
pub(super) fn scalar(rest: &str, is_in_brackets: bool) -> Option<Verbatim<'_>> {
    let bytes = rest.as_bytes();
    let quote = *bytes.first()?;
    if quote != b'"' && quote != b'\'' {
        let text = &rest[..plain_length(bytes, is_in_brackets)?];
        return Some(Verbatim { text, source: text });
    }
    let is_special =
        |byte: &u8| *byte == quote || *byte == b'\n' || (*byte, quote) == (b'\\', b'"');
    let end = 1 + bytes[1..].iter().position(is_special)?;
    let is_closed = bytes[end] == quote && bytes.get(end + 1) != Some(&quote);
    is_closed.then(|| Verbatim { text: &rest[1..end], source: &rest[..=end] })
}

/// The length of a scalar without quotes, up to the end of its first line.
fn plain_length(bytes: &[u8], is_in_brackets: bool) -> Option<usize> {
    let is_separator =
        |byte: &u8| is_in_brackets && matches!(byte, b',' | b'[' | b']' | b'{' | b'}');
    let ends_word = |at: usize| is_space(bytes.get(at)) || is_separator(&bytes[at]);
    match bytes.first()? {
        b'-' | b'?' | b':' if ends_word(1) => return None,
        b',' | b'[' | b']' | b'{' | b'}' | b'#' | b'&' | b'*' | b'!' | b'|' | b'>' | b'%'
        | b'@' | b'`' | b'\t' => return None,
        _ => {}
    }
    let mut length = 0;
    for (at, byte) in bytes.iter().enumerate() {
        match byte {
            b' ' | b'\t' => continue,
            b'\n' | b'\r' => break,
            b':' if ends_word(at + 1) => break,
            b'#' if length < at => break,
            _ if is_separator(byte) => break,
            _ => length = at + 1,
        }
    }
    Some(length)
}
