//! Tells the encoding of a text from its first bytes.

/// How many bytes [`without_mark`] needs, unless the text is shorter.
pub const MARK_BYTES_MAX: usize = 4;

/// The text is not UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the file is encoded in {0}, but only UTF-8 is supported; save it as UTF-8, or convert it with `iconv -f {0} -t UTF-8`"
)]
pub struct OtherEncoding(&'static str);

/// Removes a byte-order mark from the start of a text.
pub fn without_mark(text: &[u8]) -> Result<&[u8], OtherEncoding> {
    match text {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(OtherEncoding("UTF-32")),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(OtherEncoding("UTF-16")),
        // UTF-16 without a mark: ASCII characters take two bytes, one of them NUL.
        [a, 0, b, 0, ..] | [0, a, 0, b, ..] if *a > 0 && *b > 0 => Err(OtherEncoding("UTF-16")),
        text => Ok(text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)),
    }
}
