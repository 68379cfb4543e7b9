//! Turns chunks into lines, for receivers that expect a record for each line.
//!
//! A chunk may end anywhere, and a program that buffers its output may complete the line an hour
//! later. So the beginning of a line waits for its end, for a mark, or for the end of its attempt.

use std::collections::BTreeMap;

use model::Attempt;
use segments::{Chunk, Entry, Stream};

/// The lines that have begun and not ended.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Lines(pub(crate) BTreeMap<(Attempt, Stream), Entry>);

impl Lines {
    /// The lines that are complete with these entries, without their newlines, and the marks between
    /// them. Longer lines are split at `bytes_max`, between two characters.
    pub(crate) fn split(
        &mut self,
        entries: Vec<Entry>,
        ended: &[Attempt],
        bytes_max: usize,
    ) -> Vec<Entry> {
        let mut lines = Vec::new();
        for mut entry in entries {
            if entry.chunk.stream == Stream::Mark {
                self.finish(entry.chunk.attempt, &mut lines);
                entry.chunk.data.truncate(bytes_max);
                lines.push(entry);
            } else {
                self.add(&entry, bytes_max, &mut lines);
            }
        }
        for attempt in ended.iter() {
            self.finish(*attempt, &mut lines);
        }
        lines
    }

    fn add(&mut self, entry: &Entry, bytes_max: usize, lines: &mut Vec<Entry>) {
        let Chunk { attempt, stream, time_us, ref data } = entry.chunk;
        let begin = |position, data| {
            let chunk = Chunk { attempt, stream, time_us, data };
            Entry { chunk, position, after: entry.after }
        };
        let mut begun = self.0.remove(&(attempt, stream));
        let mut position = entry.position;
        for piece in data.split_inclusive(|byte| *byte == b'\n') {
            let mut line = begun.take().unwrap_or_else(|| begin(position, Vec::new()));
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            line.chunk.data.extend_from_slice(text);
            while line.chunk.data.len() > bytes_max {
                let is_start = |at: &usize| line.chunk.data[*at] & 0xc0 != 0x80;
                let cut = (bytes_max - 3..=bytes_max).rev().find(is_start).unwrap_or(bytes_max);
                let rest = line.chunk.data.split_off(cut);
                line.chunk.data.shrink_to_fit();
                let next = begin((position + text.len() as u64) - rest.len() as u64, rest);
                lines.push(std::mem::replace(&mut line, next));
            }
            position += piece.len() as u64;
            if text.len() < piece.len() {
                lines.push(line)
            } else {
                begun = Some(line);
            }
        }
        self.0.extend(begun.map(|line| ((attempt, stream), line)));
    }

    fn finish(&mut self, attempt: Attempt, lines: &mut Vec<Entry>) {
        for stream in [Stream::Stdout, Stream::Stderr] {
            lines.extend(self.0.remove(&(attempt, stream)));
        }
    }
}

#[cfg(test)]
mod tests {
    use Stream::{Mark, Stderr, Stdout};

    use super::*;
    use crate::parcel::examples::entry;

    /// Passes the chunks one by one, and then ends their attempt.
    fn check(chunks: &[(Stream, &str)], expected: &[&str]) {
        let (mut lines, mut all, mut position) = (Lines::default(), Vec::new(), 0);
        for (stream, text) in chunks {
            all.extend(lines.split(vec![entry(*stream, position, text.as_bytes())], &[], 8));
            position += text.len() as u64;
        }
        all.extend(lines.split(Vec::new(), &[entry(Stdout, 0, b"").chunk.attempt], 8));
        let show = |line: Entry| {
            format!("{} {}", line.position, String::from_utf8(line.chunk.data).unwrap())
        };
        assert_eq!(all.into_iter().map(show).collect::<Vec<_>>(), expected);
        assert_eq!(lines, Lines::default());
    }

    #[test]
    fn a_line_waits_for_its_end() {
        check(&[(Stdout, "a\n\nb"), (Stdout, "c\nd")], &["0 a", "2 ", "3 bc", "6 d"]);
        check(&[(Stdout, "a"), (Stderr, "x\n"), (Stdout, "b\n")], &["1 x", "0 ab"]);
    }

    #[test]
    fn no_line_reaches_across_a_gap() {
        check(&[(Stdout, "a"), (Mark, "gap"), (Stdout, "b\n")], &["0 a", "1 gap", "4 b"]);
    }

    #[test]
    fn long_lines_are_split_between_characters() {
        check(&[(Stdout, "12345678"), (Stdout, "\n")], &["0 12345678"]);
        check(&[(Stdout, "123456€12345678\n")], &["0 123456", "6 €12345", "14 678"]);
    }
}
