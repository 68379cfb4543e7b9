//! Finds the last lines of output. They are counted first and then read again, so that nothing has
//! to be held back, however many are wanted. Both passes begin near the end of each attempt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Attempt;
use node_services::{Chunk, Handle, LogsRequest, Refused, Skipped, Start};
use proto::api::OutputChunk;

/// How much is read at first for each line that is wanted, and at least.
const LINE_BYTES: u64 = 128;
const LAST_BYTES_MIN: u64 = 16 << 10;

/// What precedes the last lines. The default is nothing.
#[derive(Debug, Default)]
pub(crate) struct Preceding {
    /// What need not be read.
    pub(crate) skipped: BTreeMap<Attempt, Skipped>,
    /// Those of these attempts that a rerun has continued.
    pub(crate) continued: BTreeSet<Attempt>,
    /// Removes the rest.
    pub(crate) lines: LineSkipper,
}

impl Preceding {
    /// Finds what precedes the last lines that were written since then.
    pub(crate) async fn find(
        handle: &Handle,
        id: &str,
        request: &LogsRequest,
        since_ms: u64,
        lines: u32,
    ) -> Result<Preceding, Refused> {
        let mut start = Start::NearEnd(LAST_BYTES_MIN.max(LINE_BYTES * u64::from(lines)));
        loop {
            let request = LogsRequest { follow: false, start: start.clone(), ..request.clone() };
            let mut logs = handle.runs().logs(id, request).await?;
            let mut pass = CountingPass::default();
            while let Some(chunk) = logs.next().await {
                pass.add(&chunk?, since_ms);
            }

            if let Some(preceding) = pass.finish(lines) {
                return Ok(preceding);
            }
            start = start.earlier();
        }
    }

    /// Where the second pass begins.
    pub(crate) fn start(&self) -> Start {
        let positions = self.skipped.iter().map(|(attempt, skipped)| (*attempt, skipped.position));
        Start::At(Arc::new(positions.collect()))
    }
}

/// The first pass.
#[derive(Default)]
struct CountingPass {
    skipped: BTreeMap<Attempt, Skipped>,
    continued: BTreeSet<Attempt>,
    all: LineCounter,
    /// The lines among which none was skipped, unless that holds for all.
    complete: Option<LineCounter>,
}

impl CountingPass {
    fn add(&mut self, chunk: &Chunk, since_ms: u64) {
        self.skipped.extend(chunk.skipped.map(|skipped| (chunk.attempt, skipped)));
        if chunk.is_continued && chunk.skipped.is_some() {
            self.continued.insert(chunk.attempt);
        }
        if !is_since(chunk.time_us, since_ms) {
            return;
        }

        if chunk.skipped.is_some() {
            self.complete = Some(LineCounter::default());
        }
        self.all.add(chunk.attempt, &chunk.data);
        if let Some(complete) = &mut self.complete {
            complete.add(chunk.attempt, &chunk.data);
        }
    }

    /// `None` if some of the last lines, or the beginning of the first, may have been skipped.
    fn finish(self, lines: u32) -> Option<Preceding> {
        if self.complete.is_some_and(|complete| complete.lines() <= lines.into()) {
            return None;
        }
        Some(Preceding {
            skipped: self.skipped,
            continued: self.continued,
            lines: self.all.skip_to_last(lines),
        })
    }
}

/// Whether a time in Unix microseconds is not before one in Unix milliseconds.
pub(crate) fn is_since(time_us: u64, since_ms: u64) -> bool {
    time_us >= since_ms.saturating_mul(1_000)
}

/// Counts lines. The last one of each attempt counts even without a line break.
#[derive(Debug, Default)]
struct LineCounter {
    breaks: u64,
    attempts: BTreeMap<Attempt, Counted>,
}

/// What has been counted of one attempt.
#[derive(Debug, Default)]
struct Counted {
    bytes: u64,
    has_open_line: bool,
}

/// Removes lines from the start of output.
#[derive(Debug, Default)]
pub(crate) struct LineSkipper {
    left: u64,
    /// For the attempts whose last line has no break, how many bytes remain until its end.
    open_ends: BTreeMap<Attempt, u64>,
}

impl LineCounter {
    fn add(&mut self, attempt: Attempt, data: &[u8]) {
        let Some(last) = data.last() else { return };
        self.breaks += data.iter().filter(|byte| **byte == b'\n').count() as u64;
        let counted = self.attempts.entry(attempt).or_default();
        counted.bytes += data.len() as u64;
        counted.has_open_line = *last != b'\n';
    }

    fn open_ends(&self) -> impl Iterator<Item = (Attempt, u64)> {
        let open = self.attempts.iter().filter(|(_, counted)| counted.has_open_line);
        open.map(|(attempt, counted)| (*attempt, counted.bytes))
    }

    fn lines(&self) -> u64 {
        self.breaks + self.open_ends().count() as u64
    }

    /// Skips all lines but the last ones.
    fn skip_to_last(&self, lines: u32) -> LineSkipper {
        let left = self.lines().saturating_sub(lines.into());
        LineSkipper { left, open_ends: self.open_ends().collect() }
    }
}

impl LineSkipper {
    /// Removes what is to be skipped from a chunk of this attempt; `None` if nothing is left.
    pub(crate) fn rest(&mut self, attempt: Attempt, mut chunk: OutputChunk) -> Option<OutputChunk> {
        let ends_open_line = self.pass(attempt, chunk.data.len() as u64);
        let mut start = 0;
        while self.left > 0 {
            let Some(at) = chunk.data[start..].iter().position(|byte| *byte == b'\n') else {
                self.left -= u64::from(ends_open_line);
                return None;
            };
            start += at + 1;
            self.left -= 1;
        }
        chunk.data.drain(..start);
        chunk.offset += start as u64;
        (start == 0 || !chunk.data.is_empty()).then_some(chunk)
    }

    /// Returns whether these bytes are the last of an attempt whose last line has no break.
    fn pass(&mut self, attempt: Attempt, bytes: u64) -> bool {
        let Some(remaining) = self.open_ends.remove(&attempt) else { return false };
        if remaining > bytes {
            self.open_ends.insert(attempt, remaining - bytes);
        }
        remaining == bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(index: u32) -> Attempt {
        Attempt { element: model::Element { run: model::RunId(1), task: 0, index }, number: 1 }
    }

    fn check(lines: u32, pieces: &[&str], expected: &str) {
        check_of(lines, &Vec::from_iter(pieces.iter().map(|piece| (0, *piece))), expected);
    }

    /// Each piece has the index of its element.
    fn check_of(lines: u32, pieces: &[(u32, &str)], expected: &str) {
        let mut counter = LineCounter::default();
        for (index, piece) in pieces {
            counter.add(attempt(*index), piece.as_bytes());
        }
        let mut skipper = counter.skip_to_last(lines);
        let mut offset = 0;
        let mut text = Vec::new();
        for (index, piece) in pieces {
            let chunk = OutputChunk { offset, data: (*piece).into(), ..OutputChunk::default() };
            offset += piece.len() as u64;
            if let Some(rest) = skipper.rest(attempt(*index), chunk) {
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

    #[test]
    fn the_last_line_of_each_element_counts_without_a_break() {
        check_of(2, &[(1, "a"), (2, "b"), (3, "c"), (4, "d")], "cd");
        check_of(2, &[(1, "a"), (1, "a\nb"), (2, "c"), (2, "c\n"), (3, "d")], "cc\nd");
        check_of(1, &[(1, "a\nb"), (1, ""), (2, "c\n")], "c\n");
    }

    #[test]
    fn the_last_lines_are_found_only_where_nothing_was_skipped() {
        // Each chunk has an attempt and a millisecond of its own. A `…` stands for what was skipped before it.
        let lines_to_skip = |lines, since_ms, chunks: &[&str]| {
            let mut pass = CountingPass::default();
            for (index, text) in (0..).zip(chunks) {
                let data = text.trim_start_matches('…').into();
                let time_us = u64::from(index) * 1_000;
                let mut chunk = Chunk::new(attempt(index), 1, time_us, data);
                chunk.skipped = text.starts_with('…').then(Skipped::default);
                pass.add(&chunk, since_ms);
            }
            pass.finish(lines).map(|preceding| preceding.lines.left)
        };
        assert_eq!(lines_to_skip(9, 0, &["a\n", "b\n"]), Some(0));
        assert_eq!(lines_to_skip(2, 0, &["a\n", "…b\nc\n", "d\n"]), Some(2));
        assert_eq!(lines_to_skip(3, 0, &["a\n", "…b\nc\n", "d\n"]), None, "`b` may be a part");
        assert_eq!(lines_to_skip(1, 0, &["…a\nb\nc\n", "…"]), None);
        assert_eq!(lines_to_skip(9, 1, &["…a\n", "b\n"]), Some(0), "the skipped is too old");
    }
}
