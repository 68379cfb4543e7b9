//! Buffers the last lines of a task's output.

use std::collections::{BTreeMap, VecDeque};

use proto::api::OutputChunk;

use crate::show::output::prefix;
use crate::show::table::truncate;

/// Older lines are available through `windlass logs`.
const LINES_MAX: usize = 2_000;
/// The rest of a longer line is dropped.
const LINE_MAX: usize = 1_000;
/// The most unfinished lines. Beyond that, the one of the oldest element is treated as finished.
const PARTIAL_MAX: usize = 256;

/// Identifies one output stream of one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StreamKey {
    task: u32,
    index: u32,
    attempt: u32,
    stream: u32,
}

/// Lines, oldest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Lines {
    complete: VecDeque<String>,
    /// The unfinished line of each stream.
    partial: BTreeMap<StreamKey, String>,
}

impl Lines {
    pub(super) fn add(&mut self, chunk: &OutputChunk) {
        let key = StreamKey {
            task: chunk.task,
            index: chunk.index,
            attempt: chunk.attempt,
            stream: chunk.stream,
        };
        let prefix = prefix(chunk);
        for piece in String::from_utf8_lossy(&chunk.data).split_inclusive('\n') {
            let line = self.partial.entry(key).or_insert_with(|| prefix.clone());
            append(line, prefix.len(), piece.trim_end_matches('\n'));
            if piece.ends_with('\n') {
                self.close(key);
            }
        }

        if self.partial.len() > PARTIAL_MAX
            && let Some(key) = self.partial.keys().next().copied()
        {
            self.close(key);
        }
    }

    fn close(&mut self, key: StreamKey) {
        let line = self.partial.remove(&key).unwrap_or_default();
        self.complete.push_back(truncated(&line));
        if self.complete.len() > LINES_MAX {
            self.complete.pop_front();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.complete.len() + self.partial.len()
    }

    /// Up to `height` lines, ending `back` lines before the end.
    pub(super) fn window(&self, height: usize, back: usize) -> Vec<String> {
        let end = self.len().saturating_sub(back);
        let all =
            self.complete.iter().cloned().chain(self.partial.values().map(|line| truncated(line)));
        all.take(end).skip(end.saturating_sub(height)).collect()
    }
}

/// Appends text like a terminal: a carriage return goes back to the end of the prefix. Text beyond the limit is
/// dropped.
fn append(line: &mut String, prefix: usize, text: &str) {
    for part in text.split_inclusive('\r') {
        // A carriage return at the end of a line does not overwrite it.
        if line.ends_with('\r') && part != "\r" {
            line.truncate(prefix);
        }
        if line.chars().count() <= LINE_MAX {
            line.extend(part.chars().take(LINE_MAX + 1));
        }
    }
}

fn truncated(line: &str) -> String {
    truncate(line.trim_end_matches('\r'), LINE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(index: u32, data: &str) -> OutputChunk {
        OutputChunk { index, data: data.into(), many: index > 0, ..Default::default() }
    }

    #[test]
    fn lines_are_assembled_without_control_characters() {
        let mut lines = Lines::default();
        lines.add(&chunk(1, "a\nb"));
        lines.add(&chunk(2, "x\x1b[2J\n"));
        lines.add(&chunk(1, "c\n"));
        lines.add(&chunk(2, "open"));
        assert_eq!(lines.window(9, 0), ["[1] a", "[2] x [2J", "[1] bc", "[2] open"]);
        assert_eq!(lines.window(2, 1), ["[2] x [2J", "[1] bc"]);
    }

    #[test]
    fn old_lines_are_dropped() {
        let mut lines = Lines::default();
        lines.add(&chunk(0, &"x\n".repeat(LINES_MAX + 7)));
        assert_eq!(lines.len(), LINES_MAX);
        lines.add(&chunk(0, &"y".repeat(LINE_MAX * 3)));
        assert!(lines.window(1, 0)[0].chars().count() <= LINE_MAX);
    }

    #[test]
    fn a_progress_bar_is_one_line() {
        let mut lines = Lines::default();
        lines.add(&chunk(1, &"y".repeat(LINE_MAX * 2)));
        lines.add(&chunk(1, &format!("{}\nnext\r\n", "z".repeat(LINE_MAX))));
        lines.add(&chunk(2, " 9%\r100%\r5%"));
        assert_eq!(lines.len(), 3);
        assert_eq!(lines.window(2, 0), ["[1] next", "[2] 5%"]);
        lines.add(&chunk(2, "\r"));
        lines.add(&chunk(2, "done\n"));
        assert_eq!(lines.window(1, 0), ["[2] done"]);
    }
}
