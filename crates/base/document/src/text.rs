//! Turns the bytes of a user's file into text. Every such file is read through this module.
//!
//! A file is UTF-8, or UTF-16 with a byte-order mark, as PowerShell writes it. The mark is no part of the text.
//! Nothing may be guessed or replaced: other bytes are refused.

use std::borrow::Cow;
use std::io::{self, Read};

use encoding_rs::{DecoderResult, UTF_8};

/// How much a [`Reader`] decodes at once.
const PIECE_BYTES: u64 = 64 << 10;

/// The bytes are not text, from this line on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {0} is not text in UTF-8; save the file as UTF-8")]
pub struct NotText(u64);

impl From<NotText> for io::Error {
    fn from(error: NotText) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes a file that arrives in pieces.
pub struct Decoder {
    decoder: encoding_rs::Decoder,
    line_ends: u64,
    /// Whether the bytes so far end with a line feed, and the text does not.
    has_lost_line_end: bool,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { decoder: UTF_8.new_decoder(), line_ends: 0, has_lost_line_end: false }
    }
}

impl Decoder {
    /// The text that is complete with this piece. No piece may follow the last one, which may be empty.
    pub fn piece(&mut self, bytes: &[u8], is_last: bool) -> Result<String, NotText> {
        let room = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(room.expect("a piece is far smaller than memory"));
        let (result, _) =
            self.decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);

        // UTF-16 without a mark, UTF-32 and workbooks all have NULs.
        let valid = text.split('\0').next().unwrap_or_default();
        self.line_ends += valid.matches('\n').count() as u64;
        // Lines that a shell has appended to UTF-16 would pass for letters of other scripts.
        if !bytes.is_empty() {
            self.has_lost_line_end = bytes.ends_with(b"\n") && !text.ends_with('\n');
        }

        let is_mixed = is_last && self.has_lost_line_end;
        if result != DecoderResult::InputEmpty || valid.len() < text.len() || is_mixed {
            return Err(NotText(self.line_ends + 1));
        }
        Ok(text)
    }
}

/// Decodes a whole file.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let mut text = Decoder::default().piece(bytes, true)?;
    text.shrink_to_fit();
    Ok(text)
}

/// For a file that may also have any other bytes, such as a secret: its text in UTF-8, or else those bytes.
pub fn decode_if_text(bytes: &[u8]) -> Cow<'_, [u8]> {
    decode(bytes).map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_bytes()))
}

/// Reads a file as UTF-8.
pub struct Reader<R> {
    file: R,
    /// `None` after the end of the file.
    decoder: Option<Decoder>,
    decoded: io::Cursor<String>,
}

impl<R: Read> Reader<R> {
    /// Its errors include [`NotText`].
    pub fn new(file: R) -> Reader<R> {
        Reader { file, decoder: Some(Decoder::default()), decoded: io::Cursor::default() }
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.decoded.read(buffer)?;
            let Some(decoder) = &mut self.decoder else { return Ok(count) };
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }

            let mut piece = Vec::new();
            let is_last = self.file.by_ref().take(PIECE_BYTES).read_to_end(&mut piece)? == 0;
            let text = decoder.piece(&piece, is_last);
            if is_last || text.is_err() {
                self.decoder = None;
            }
            self.decoded = io::Cursor::new(text?);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    /// Checks the result for the whole file, for a reader, and for every size of pieces.
    #[track_caller]
    fn check(file: &[u8], expected: Result<&str, u64>) {
        let expected = expected.map(str::to_owned).map_err(NotText);
        assert_eq!(decode(file), expected);
        assert_eq!(io::read_to_string(Reader::new(file)).ok(), expected.clone().ok());
        for size in 1..=file.len() {
            let mut decoder = Decoder::default();
            let pieces = file.chunks(size).map(|piece| (piece, false)).chain([(&[][..], true)]);
            let text: Result<String, _> =
                pieces.map(|(piece, is_last)| decoder.piece(piece, is_last)).collect();
            assert_eq!(text, expected, "in pieces of {size}");
        }
    }

    #[test]
    fn a_file_with_a_mark_gives_the_text_of_one_without() {
        let text = "für\r\n😀\n";
        let marked = format!("\u{feff}{text}");
        check(text.as_bytes(), Ok(text));
        check(marked.as_bytes(), Ok(text));
        check(&utf16(&marked, u16::to_le_bytes), Ok(text));
        check(&utf16(&marked, u16::to_be_bytes), Ok(text));
        check(b"", Ok(""));
        check(b"\xef\xbb\xbf", Ok(""));
    }

    #[test]
    fn anything_else_is_refused_with_its_line() {
        check(b"one\nf\xfcr\n", Err(2));
        check(b"one\n\xc3", Err(2));
        check(&utf16("one\n", u16::to_le_bytes), Err(1));
        check(b"\xff\xfe\0\0a\0\0\0", Err(1));
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            check(&[&utf16("\u{feff}one\n", unit)[..], b"*.key\n"].concat(), Err(2));
        }
    }
}
