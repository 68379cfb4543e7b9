//! Checks the encoding and the line ends of a list while a client uploads it.
//!
//! A stored list must keep its items, so this is not left to the code that splits lists.

use document::text::Decoder;
use model::{Hinted, ItemsKind};
use node_services::Refused;

use crate::reply::refusal::invalid;

/// A list that is being uploaded.
pub(crate) struct ListText {
    kind: ItemsKind,
    /// `None` for the kinds that may have any bytes.
    decoder: Option<Decoder>,
    /// The last four bytes.
    window: [u8; 4],
    line: u64,
}

impl ListText {
    pub(crate) fn new(kind: ItemsKind) -> ListText {
        let decoder = matches!(kind, ItemsKind::Lines | ItemsKind::Json).then(Decoder::default);
        ListText { kind, decoder, window: [0; 4], line: 1 }
    }

    /// What to store for the next piece.
    pub(crate) fn piece(&mut self, piece: Vec<u8>) -> Result<Vec<u8>, Refused> {
        self.decoded(piece, false)
    }

    /// What has been held back, and has to be stored at the end.
    pub(crate) fn rest(&mut self) -> Result<Vec<u8>, Refused> {
        self.decoded(Vec::new(), true)
    }

    fn decoded(&mut self, piece: Vec<u8>, is_last: bool) -> Result<Vec<u8>, Refused> {
        let Some(decoder) = &mut self.decoder else { return Ok(piece) };
        let text = decoder.piece(&piece, is_last).map_err(|error| {
            let hint = "items that each end with a NUL byte may have any bytes";
            invalid(Hinted::new(format!("cannot read the list: {error}"), hint))
        })?;
        self.checked(text.into_bytes())
    }

    fn checked(&mut self, piece: Vec<u8>) -> Result<Vec<u8>, Refused> {
        if self.kind != ItemsKind::Lines {
            return Ok(piece);
        }
        for byte in &piece {
            self.window = [self.window[1], self.window[2], self.window[3], *byte];
            let problem = match self.window {
                [.., b'\n'] => {
                    self.line += 1;
                    continue;
                }
                [.., b'\r', _] => Hinted::new(
                    "has a CR that no LF follows, but lines end with LF or CR LF",
                    "convert it with `tr '\\r' '\\n'`; items that each end with a NUL byte may have any bytes",
                ),
                [b'\n', 0xef, 0xbb, 0xbf] => Hinted::new(
                    "begins with a byte-order mark, as if files had been joined",
                    "remove it with `sed 's/^\\xef\\xbb\\xbf//'`",
                ),
                _ => continue,
            };
            return Err(invalid(format!("line {} of the list {problem}", self.line)));
        }
        Ok(piece)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks what is stored, or a part of the refusal, for every size of pieces.
    #[track_caller]
    fn check(kind: ItemsKind, list: &[u8], expected: Result<&[u8], &str>) {
        for size in 1..=list.len() {
            let mut text = ListText::new(kind);
            let pieces: Result<Vec<_>, _> =
                list.chunks(size).map(|piece| text.piece(piece.to_vec())).collect();
            let stored = pieces.and_then(|pieces| Ok([pieces.concat(), text.rest()?].concat()));
            match (stored, expected) {
                (Ok(stored), Ok(expected)) => assert_eq!(stored, expected),
                (Err(refused), Err(words)) => {
                    assert!(refused.to_string().contains(words), "{refused}")
                }
                (found, _) => panic!("{list:?} by {size}: {found:?}"),
            }
        }
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_the_first_item() {
        check(ItemsKind::Lines, b"\xef\xbb\xbfa\r\nb\r", Ok(b"a\r\nb\r"));
        check(ItemsKind::Json, b"\xef\xbb\xbf[\r1]", Ok(b"[\r1]"));
        check(ItemsKind::Lines, b"\xff\xfea\0\n\0", Ok(b"a\n"));
        check(ItemsKind::Lines, b"a", Ok(b"a"));
    }

    #[test]
    fn what_would_give_other_items_than_were_meant_is_refused() {
        check(ItemsKind::Lines, b"a\0\n\0", Err("line 1 is not text in UTF-8"));
        check(ItemsKind::Lines, b"a\rb\r", Err("line 1 of the list has a CR"));
        check(ItemsKind::Lines, b"a\nb\r\r\n", Err("line 2 of the list has a CR"));
        check(ItemsKind::Lines, b"a\n\xef\xbb\xbfb", Err("line 2 of the list begins with"));
    }

    #[test]
    fn other_kinds_keep_all_bytes() {
        for kind in [ItemsKind::NulSeparated, ItemsKind::File] {
            check(kind, b"\xef\xbb\xbfa\rb", Ok(b"\xef\xbb\xbfa\rb"));
        }
    }
}
