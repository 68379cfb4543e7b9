//! Assembles lines from pieces of output that arrive from many elements at once, so that no line
//! interrupts another.
//!
//! The buffers are bounded: a line that never ends is split into several.

use std::collections::BTreeMap;

/// The stream of an attempt: task, index, attempt, stream.
pub type StreamKey = (u32, u32, u32, u32);

const STDOUT: u32 = 1;

/// Limits for what is buffered.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    /// Bytes of one line.
    line_bytes: usize,
    /// Bytes of all unfinished lines.
    all_bytes: usize,
    /// Number of unfinished lines.
    lines: usize,
}

/// For a person, who reads no longer line and wants to see output soon.
const INTERACTIVE: Bounds = Bounds { line_bytes: 64 << 10, all_bytes: 64 << 20, lines: 1024 };
/// For a program that collects the lines; a record may be large.
const RAW: Bounds = Bounds { line_bytes: 16 << 20, all_bytes: 64 << 20, lines: 64 << 10 };
/// For a node, which buffers lines for many callers at once.
const FOR_SERVER: Bounds = Bounds { line_bytes: 256 << 10, all_bytes: 1 << 20, lines: 4 << 10 };

/// Complete lines, or a piece of a long one.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    /// The stream that it belongs to.
    pub of: StreamKey,
    /// The text, each line with its prefix and its end.
    pub text: Vec<u8>,
    /// The line continues: the rest follows as another line.
    pub is_piece: bool,
}

/// The unfinished lines of many elements.
#[derive(Debug)]
pub struct LineAssembler {
    open: BTreeMap<StreamKey, OpenLine>,
    /// The streams by the age of their unfinished line, oldest first.
    ages: BTreeMap<u64, StreamKey>,
    /// Incremented with every new line.
    clock: u64,
    /// Bytes of all unfinished lines.
    buffered_bytes: usize,
    bounds: Bounds,
    /// Whether stdout and stderr are terminals: there a carriage return would overwrite the prefix.
    terminals: [bool; 2],
}

#[derive(Debug, Default)]
struct OpenLine {
    begun: u64,
    prefix: String,
    text: Vec<u8>,
    /// The beginning of this line has already been returned.
    is_continued: bool,
}

impl LineAssembler {
    /// For a person who reads the lines as they arrive.
    pub fn interactive(terminals: [bool; 2]) -> LineAssembler {
        LineAssembler::within(INTERACTIVE, terminals)
    }

    /// For a program that collects them.
    pub fn raw() -> LineAssembler {
        LineAssembler::within(RAW, [false; 2])
    }

    /// For a client of a node.
    pub fn for_server() -> LineAssembler {
        LineAssembler::within(FOR_SERVER, [false; 2])
    }

    fn within(bounds: Bounds, terminals: [bool; 2]) -> LineAssembler {
        LineAssembler {
            open: BTreeMap::new(),
            ages: BTreeMap::new(),
            clock: 0,
            buffered_bytes: 0,
            bounds,
            terminals,
        }
    }

    /// Adds data of a stream and returns the lines that are complete now.
    pub fn add(&mut self, of: StreamKey, prefix: &str, data: &[u8]) -> Vec<Line> {
        let mut done = Vec::new();
        let mut is_open = self.open.contains_key(&of);
        // Most lines begin and end within the data. They stay together, for a single write.
        let mut whole = Vec::new();
        for line in data.split_inclusive(|byte| *byte == b'\n') {
            if !is_open && self.is_whole(of, line) {
                whole.extend_from_slice(prefix.as_bytes());
                whole.extend_from_slice(line);
                continue;
            }
            done.extend(take_lines(of, &mut whole));

            let (text, ends) = match line.strip_suffix(b"\n") {
                Some(text) => (text, true),
                None => (line, false),
            };
            self.extend(of, prefix, text, &mut done);
            if ends {
                done.extend(self.finish_line(of));
            }
            is_open = !ends;
        }
        done.extend(take_lines(of, &mut whole));

        while self.buffered_bytes > self.bounds.all_bytes || self.open.len() > self.bounds.lines {
            let Some(oldest) = self.ages.values().next().copied() else { break };
            done.extend(self.take_piece(oldest));
            if self.open.len() > self.bounds.lines {
                self.forget(oldest);
            }
        }
        done
    }

    /// Returns all unfinished lines, at the end of the output.
    pub fn rest(&mut self) -> Vec<Line> {
        let all: Vec<_> = self.open.keys().copied().collect();
        all.into_iter().filter_map(|of| self.finish_line(of)).collect()
    }

    /// Whether a line has its end, and needs to be neither split nor cleaned.
    fn is_whole(&self, of: StreamKey, line: &[u8]) -> bool {
        let may_overwrite = self.is_on_terminal(of) && line.contains(&b'\r');
        line.ends_with(b"\n") && line.len() <= self.bounds.line_bytes && !may_overwrite
    }

    fn is_on_terminal(&self, of: StreamKey) -> bool {
        self.terminals[usize::from(of.3 != STDOUT)]
    }

    fn extend(&mut self, of: StreamKey, prefix: &str, mut text: &[u8], done: &mut Vec<Line>) {
        loop {
            let room = self.bounds.line_bytes.saturating_sub(self.open(of, prefix).text.len());
            let fits = if text.len() <= room { text.len() } else { boundary(text, room) };
            let on_terminal = self.is_on_terminal(of);
            let open = self.open(of, prefix);
            let before = open.text.len();
            open.text.extend_from_slice(&text[..fits]);
            if on_terminal {
                forget_overwritten(&mut open.text, before);
            }
            let after = open.text.len();
            self.buffered_bytes = self.buffered_bytes - before + after;
            text = &text[fits..];
            if text.is_empty() {
                return;
            }
            done.extend(self.take_piece(of));
        }
    }

    fn open(&mut self, of: StreamKey, prefix: &str) -> &mut OpenLine {
        self.open.entry(of).or_insert_with(|| {
            self.clock += 1;
            self.ages.insert(self.clock, of);
            OpenLine { begun: self.clock, prefix: prefix.to_owned(), ..OpenLine::default() }
        })
    }

    fn forget(&mut self, of: StreamKey) -> Option<OpenLine> {
        let open = self.open.remove(&of)?;
        self.ages.remove(&open.begun);
        self.buffered_bytes -= open.text.len();
        Some(open)
    }

    /// Returns the buffered part of a line, if there is any. The line continues and counts as the
    /// newest.
    fn take_piece(&mut self, of: StreamKey) -> Option<Line> {
        let open = self.open.get_mut(&of)?;
        self.ages.remove(&open.begun);
        self.clock += 1;
        open.begun = self.clock;
        self.ages.insert(open.begun, of);
        if open.text.is_empty() {
            return None;
        }
        open.is_continued = true;
        let text = std::mem::take(&mut open.text);
        self.buffered_bytes -= text.len();
        let text = [open.prefix.as_bytes(), &text, b"\n"].concat();
        Some(Line { of, text, is_piece: true })
    }

    fn finish_line(&mut self, of: StreamKey) -> Option<Line> {
        let open = self.forget(of)?;
        // The beginning was returned before, and nothing follows it: that is not another line.
        if open.is_continued && matches!(&*open.text, b"" | b"\r") {
            return None;
        }
        let text = [open.prefix.as_bytes(), &open.text, b"\n"].concat();
        Some(Line { of, text, is_piece: false })
    }
}

/// Takes the complete lines in `text`, if there are any.
fn take_lines(of: StreamKey, text: &mut Vec<u8>) -> Option<Line> {
    if text.is_empty() {
        return None;
    }
    Some(Line { of, text: std::mem::take(text), is_piece: false })
}

/// The position at or just before `most` where the text can be split without breaking a character.
fn boundary(text: &[u8], most: usize) -> usize {
    let begins = |at: &usize| text[*at] & 0b1100_0000 != 0b1000_0000;
    let near = most.saturating_sub(3)..=most;
    near.rev().find(begins).unwrap_or(most)
}

/// Removes text that a carriage return overwrites, as progress bars do; new text begins at `from`.
fn forget_overwritten(text: &mut Vec<u8>, from: usize) {
    let returns = |text: &[u8]| text.iter().rev().take_while(|byte| **byte == b'\r').count();
    let from = from - returns(&text[..from]);
    let end = text.len() - returns(text);
    if let Some(at) = text[from.min(end)..end].iter().rposition(|byte| *byte == b'\r') {
        text.drain(..=from + at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OF: StreamKey = (0, 1, 1, 1);

    /// The text of all lines assembled from these pieces.
    fn shown(lines: &mut LineAssembler, pieces: &[&[u8]]) -> Vec<String> {
        let done: Vec<Line> =
            pieces.iter().flat_map(|piece| lines.add(OF, "[1] ", piece)).collect();
        let all = done.into_iter().chain(lines.rest());
        all.map(|line| String::from_utf8(line.text).unwrap()).collect()
    }

    fn within(line_bytes: usize, all_bytes: usize, lines: usize) -> LineAssembler {
        LineAssembler::within(Bounds { line_bytes, all_bytes, lines }, [false; 2])
    }

    #[test]
    fn a_split_line_is_not_followed_by_an_empty_one() {
        let check = |pieces: &[&[u8]], expected: &[&str]| {
            assert_eq!(shown(&mut within(4, 100, 9), pieces), expected, "{pieces:?}");
        };
        check(&[b"abcd\n"], &["[1] abcd\n"]);
        check(&[b"abcdef\ng\n"], &["[1] abcd\n", "[1] ef\n", "[1] g\n"]);
        check(&[b"abcd", b"e"], &["[1] abcd\n", "[1] e\n"]);
        check(&[b"abcd", b"\n", b"\n"], &["[1] abcd\n", "[1] \n"]);
        check(&[b"abc\xc3\xa4\xc3\xa4\n"], &["[1] abc\n", "[1] \u{e4}\u{e4}\n"]);
        let mut lines = within(100, 4, 9);
        assert_eq!(shown(&mut lines, &[b"abcde", b"\n"]), ["[1] abcde\n"]);
    }

    #[test]
    fn whole_lines_stay_together_and_in_order() {
        let shown = shown(&mut within(4, 100, 9), &[b"a\nb\nc", b"d\ne\n\nfghij\nk\nl"]);
        let together = ["[1] a\n[1] b\n", "[1] cd\n", "[1] e\n[1] \n"];
        assert_eq!(shown[..3], together);
        assert_eq!(shown[3..], ["[1] fghi\n", "[1] j\n", "[1] k\n", "[1] l\n"]);
    }

    #[test]
    fn the_buffer_is_bounded() {
        let mut lines = within(100, 10, 3);
        let mut add = |index, text: &[u8]| lines.add((0, index, 1, 1), "", text).len();
        assert_eq!([add(1, b"x"), add(2, b"x"), add(3, b"x"), add(4, b"x")], [0, 0, 0, 1]);
        assert_eq!(add(2, b"123456789"), 1, "the oldest line is flushed first");
        assert_eq!(lines.buffered_bytes, 2);
        lines.rest();
        assert_eq!(lines.buffered_bytes, 0);
    }

    #[test]
    fn on_a_terminal_overwritten_text_is_removed() {
        let check = |terminals, pieces: &[&[u8]], expected: &[&str]| {
            let mut lines = LineAssembler::interactive(terminals);
            assert_eq!(shown(&mut lines, pieces), expected, "{pieces:?}");
            assert_eq!(lines.buffered_bytes, 0);
        };
        let bar: &[&[u8]] = &[b"\r 9%\r100%", b"\r", b"5%\rdone\r\n", b"next\n"];
        check([true; 2], bar, &["[1] done\r\n", "[1] next\n"]);
        check([true; 2], &[b"one\r\ntwo\r"], &["[1] one\r\n", "[1] two\r\n"]);
        // A program gets every byte.
        check([false, true], &[b"5%\rdone\n"], &["[1] 5%\rdone\n"]);
    }
}
