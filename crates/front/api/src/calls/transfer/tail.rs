//! Finds the last lines of output. They are counted first and then read again, so that nothing has
//! to be held back, however many are wanted.

use proto::api::OutputChunk;

/// Counts lines. If the last one has no line break yet, it counts too.
#[derive(Debug, Default)]
pub(crate) struct LineCounter {
    breaks: u64,
    has_open_line: bool,
}

/// Removes lines from the start of output.
#[derive(Debug, Default)]
pub(crate) struct LineSkipper {
    left: u64,
}

impl LineCounter {
    pub(crate) fn add(&mut self, data: &[u8]) {
        self.breaks += data.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.has_open_line = data.last().map_or(self.has_open_line, |last| *last != b'\n');
    }

    /// Skips all lines but the last ones.
    pub(crate) fn skip_to_last(&self, lines: u32) -> LineSkipper {
        let all = self.breaks + u64::from(self.has_open_line);
        LineSkipper { left: all.saturating_sub(lines.into()) }
    }
}

impl LineSkipper {
    /// Removes what is to be skipped from a chunk; `None` if nothing is left.
    pub(crate) fn rest(&mut self, mut chunk: OutputChunk) -> Option<OutputChunk> {
        let mut start = 0;
        while self.left > 0 {
            start += 1 + chunk.data[start..].iter().position(|byte| *byte == b'\n')?;
            self.left -= 1;
        }
        chunk.data.drain(..start);
        chunk.offset += start as u64;
        (start == 0 || !chunk.data.is_empty()).then_some(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(lines: u32, pieces: &[&str], expected: &str) {
        let mut counter = LineCounter::default();
        for piece in pieces {
            counter.add(piece.as_bytes());
        }
        let mut skipper = counter.skip_to_last(lines);
        let mut offset = 0;
        let mut text = Vec::new();
        for piece in pieces {
            let chunk = OutputChunk { offset, data: (*piece).into(), ..OutputChunk::default() };
            offset += piece.len() as u64;
            if let Some(rest) = skipper.rest(chunk) {
                assert_eq!(rest.offset + rest.data.len() as u64, offset);
                text.extend(rest.data);
            }
        }
        assert_eq!(String::from_utf8(text).unwrap(), expected, "{lines} of {pieces:?}");
    }

    #[test]
    fn only_the_last_lines_are_left() {
        check(2, &["a\nb\n", "c\n"], "b\nc\n");
        check(2, &["a\nb\nc"], "b\nc");
        check(2, &["a\nb", "b\nc", "c\n"], "bb\ncc\n");
        check(9, &["a\n", "b"], "a\nb");
        check(1, &["a\nb\nc\nd\n"], "d\n");
        check(0, &["a\nb"], "");
        check(3, &[], "");
    }
}
