//! A place in a text, with its line and column. It rests only where something other than white
//! space or a comment begins.

use crate::fault::Position;

#[derive(Clone)]
pub(crate) struct Cursor<'a> {
    text: &'a str,
    offset: usize,
    line: usize,
    /// Where the line would begin if each character before the cursor were one byte.
    line_offset: usize,
    is_first_in_line: bool,
    /// Next to indentation, tabs have rules of their own. A document in brackets has none.
    skips_tabs: bool,
    /// How many more values may be read.
    pub(crate) values_left: usize,
}

impl<'a> Cursor<'a> {
    /// Goes to the value of a document.
    pub(crate) fn new(text: &'a str, values_left: usize) -> Cursor<'a> {
        let (line, is_first_in_line, skips_tabs) = (1, true, false);
        let mut cursor = Cursor {
            text,
            offset: 0,
            line,
            line_offset: 0,
            is_first_in_line,
            skips_tabs,
            values_left,
        };
        cursor.skip_space();
        cursor.skip_marker("---");
        cursor.skips_tabs = matches!(cursor.peek(), Some(b'{' | b'['));
        cursor
    }

    /// Checks that nothing follows the value of the document.
    pub(crate) fn end(mut self) -> Option<()> {
        self.skip_marker("...");
        self.peek().is_none().then_some(())
    }

    /// Counts values, unless there are too many.
    pub(super) fn count(&mut self, values: usize) -> Option<()> {
        self.values_left = self.values_left.checked_sub(values)?;
        Some(())
    }

    pub(crate) fn offset(&self) -> usize {
        self.offset
    }

    /// Counts from 1.
    pub(crate) fn column(&self) -> usize {
        self.offset - self.line_offset + 1
    }

    pub(super) fn position(&self, width: usize) -> Position {
        let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Position { line: small(self.line), column: small(self.column()), width: small(width) }
    }

    pub(super) fn is_first_in_line(&self) -> bool {
        self.is_first_in_line
    }

    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    /// Whether this is next, and then white space.
    pub(super) fn is_at_word(&self, word: &str) -> bool {
        let after = self.text.as_bytes()[self.offset..].strip_prefix(word.as_bytes());
        after.is_some_and(|after| is_space(after.first()))
    }

    /// Whether the document ends here.
    pub(super) fn is_at_end(&self) -> bool {
        self.peek().is_none()
            || (self.column() == 1 && (self.is_at_word("---") || self.is_at_word("...")))
    }

    /// Skips a bracket or a comma if it is next, and says whether it was.
    pub(super) fn skip(&mut self, wanted: u8) -> bool {
        let is_next = self.peek() == Some(wanted);
        if is_next {
            self.pass(1);
        }
        is_next
    }

    /// Moves past bytes within this line, and returns their position.
    pub(super) fn pass(&mut self, bytes: usize) -> Position {
        let passed = &self.rest()[..bytes];
        let width = if passed.is_ascii() { bytes } else { passed.chars().count() };
        let position = self.position(width);
        self.offset += bytes;
        self.line_offset += bytes - width;
        self.is_first_in_line = false;
        self.skip_space();
        position
    }

    /// Moves past characters in any number of lines. [`Self::skip_space`] has to follow.
    pub(super) fn pass_characters(&mut self, count: usize) {
        for character in self.rest().chars().take(count) {
            self.offset += character.len_utf8();
            self.line_offset += character.len_utf8() - 1;
            match character {
                '\n' => self.begin_line(),
                ' ' | '\r' => {}
                _ => self.is_first_in_line = false,
            }
        }
    }

    pub(super) fn skip_space(&mut self) {
        let bytes = self.text.as_bytes();
        loop {
            match self.peek() {
                Some(b' ' | b'\r') => self.offset += 1,
                Some(b'\t') if self.skips_tabs => self.offset += 1,
                Some(b'\n') => {
                    self.offset += 1;
                    self.begin_line();
                }
                Some(b'#') if is_space(bytes[..self.offset].last()) => {
                    self.offset += self.rest().find('\n').unwrap_or(self.rest().len());
                }
                _ => return,
            }
        }
    }

    fn skip_marker(&mut self, marker: &str) {
        if self.column() == 1 && self.is_at_word(marker) {
            self.pass(marker.len());
        }
    }

    fn begin_line(&mut self) {
        (self.line, self.line_offset, self.is_first_in_line) = (self.line + 1, self.offset, true);
    }
}

/// Whether a byte is white space, or beyond the text.
pub(super) fn is_space(byte: Option<&u8>) -> bool {
    matches!(byte, None | Some(b' ' | b'\t' | b'\r' | b'\n'))
}

/// Whether YAML allows each character everywhere, and all lines end with a line feed.
pub(crate) fn has_ordinary_characters(text: &str) -> bool {
    let is_ordinary = |(at, character): (usize, char)| match character {
        '\t' | '\n' => true,
        '\r' => text[at..].starts_with("\r\n"),
        '\u{feff}' | '\u{fffe}' | '\u{ffff}' => false,
        _ => !character.is_control(),
    };
    // Without a branch for each byte, this takes a tenth of the time.
    let is_ascii_line = |all: bool, byte: u8| all & matches!(byte, b'\n' | b' '..=b'~');
    text.bytes().fold(true, is_ascii_line) || text.char_indices().all(is_ordinary)
}
