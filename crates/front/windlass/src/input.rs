//! Text files from users, including those saved by Windows programs and spreadsheets.
//!
//! All such files are read through this module, so that a byte-order mark never becomes part of the content and UTF-16
//! is reported as such. Nothing after the mark is changed.

use std::io::{self, Cursor, Read};

use document::{MARK_BYTES_MAX, without_mark};

/// The text without its byte-order mark, if it has one.
pub(crate) fn text<R: Read>(mut file: R) -> io::Result<impl Read + use<R>> {
    let mut head = Vec::new();
    file.by_ref().take(MARK_BYTES_MAX as u64).read_to_end(&mut head)?;
    let rest =
        without_mark(&head).map_err(|other| io::Error::new(io::ErrorKind::InvalidData, other))?;
    let rest = Cursor::new(rest.to_vec());
    Ok(rest.chain(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one byte per read, as a pipe may do.
    struct Slow<'a>(&'a [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let most = buffer.len().min(1);
            self.0.read(&mut buffer[..most])
        }
    }

    fn read(file: &[u8]) -> Result<Vec<u8>, String> {
        let mut whole = Vec::new();
        let text = text(Slow(file)).and_then(|mut text| text.read_to_end(&mut whole));
        text.map(|_| whole).map_err(|error| error.to_string())
    }

    #[test]
    fn a_byte_order_mark_is_stripped() {
        let check = |file: &[u8], expected: &[u8]| assert_eq!(read(file).unwrap(), expected);
        check(b"\xef\xbb\xbfone\r\ntwo", b"one\r\ntwo");
        check(b"\xef\xbb\xbf", b"");
        check(b"\xef\xbb\xbf\xef\xbb\xbfx", b"\xef\xbb\xbfx");
        for plain in [&b""[..], b"a", b"abcdef", b"\xef\xbb", b"a\0b", b"\xff\xff"] {
            check(plain, plain);
        }
    }

    #[test]
    fn other_encodings_are_reported_by_name() {
        let utf16 = |big: bool, text: &str| -> Vec<u8> {
            let unit = |unit: u16| if big { unit.to_be_bytes() } else { unit.to_le_bytes() };
            text.encode_utf16().flat_map(unit).collect()
        };
        for (big, text) in
            [(false, "\u{feff}one"), (true, "\u{feff}one"), (false, "[1]"), (true, "[1]")]
        {
            let error = read(&utf16(big, text)).unwrap_err();
            assert!(error.starts_with("the file is encoded in UTF-16, "), "{error}");
        }
        assert!(read(b"\xff\xfe\0\0a\0\0\0").unwrap_err().contains("UTF-32"));
    }
}
