//! Prints the output of tasks: byte for byte for a single element, line by line for many, with a prefix unless `--raw`
//! is set, or as JSON lines.
//!
//! It tracks how much of each stream has been printed, so that output received again after a reconnect is not repeated.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};

use model::lines::{Line, LineAssembler, StreamKey};
use proto::api::OutputChunk;

use super::ordered::Ordered;

const STDOUT: u32 = 1;
const STDERR: u32 = 2;

/// The format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    /// Unchanged; with many elements each line gets a prefix.
    Text,
    /// Unchanged; with many elements only whole lines are printed.
    Raw,
    /// One JSON object per line.
    Json,
}

impl OutputFormat {
    /// The format that `--json` and `--raw` select.
    pub(crate) fn from_flags(json: bool, raw: bool) -> OutputFormat {
        if json {
            OutputFormat::Json
        } else if raw {
            OutputFormat::Raw
        } else {
            OutputFormat::Text
        }
    }
}

/// Prints output to two writers.
pub(crate) struct Output<O = io::Stdout, E = io::Stderr> {
    format: OutputFormat,
    run: Option<u64>,
    /// Whether `run` is below the run that the user has named.
    is_child: bool,
    /// A single element of a larger run was selected.
    single_element: bool,
    /// Whether each line begins with its time.
    timestamps: bool,
    /// When the last printed output was written, in Unix milliseconds; 0 before any.
    last_ms: u64,
    /// Bytes printed so far, by stream.
    seen: BTreeMap<StreamKey, u64>,
    lines: LineAssembler,
    /// The stdout that waits for the end, with `--keep-order`.
    ordered: Option<Ordered>,
    /// Whether the user knows that a long line was split.
    warned_of_pieces: bool,
    gaps: Gaps,
    stdout: Sink<O>,
    stderr: Sink<E>,
}

/// What the notes in the output have told.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Gaps {
    /// Some of what the tasks have written is missing.
    pub(crate) is_certain: bool,
    /// Some may be on a node that is gone or cannot be reached.
    pub(crate) is_node_absent: bool,
}

impl Output {
    /// Prints to stdout and stderr of this process.
    pub(crate) fn new(format: OutputFormat) -> Output {
        let terminals = [io::stdout().is_terminal(), io::stderr().is_terminal()];
        Output::with(format, io::stdout(), io::stderr(), terminals)
    }
}

impl<O: Write, E: Write> Output<O, E> {
    fn with(format: OutputFormat, stdout: O, stderr: E, terminals: [bool; 2]) -> Output<O, E> {
        Output {
            format,
            run: None,
            is_child: false,
            single_element: false,
            timestamps: false,
            last_ms: 0,
            seen: BTreeMap::new(),
            lines: if format == OutputFormat::Raw {
                LineAssembler::raw()
            } else {
                LineAssembler::interactive(terminals)
            },
            ordered: None,
            warned_of_pieces: false,
            gaps: Gaps::default(),
            stdout: Sink { inner: stdout, closed: false },
            stderr: Sink { inner: stderr, closed: false },
        }
    }

    /// Continues with the output of another run, such as a child of the one shown so far. Each line names that run.
    pub(crate) fn continue_with_child(&mut self, run: u64) {
        self.run = Some(run);
        self.is_child = true;
        self.seen.clear();
    }

    /// Sets the run that JSON lines name.
    pub(crate) fn set_run(&mut self, run: u64) {
        self.run = Some(run);
    }

    /// Nothing is merged, so raw bytes are printed as they arrive, even for an element of an array.
    pub(crate) fn set_single_element(&mut self) {
        self.single_element = true;
    }

    /// Holds stdout back until the end, and then prints it element by element.
    pub(crate) fn keep_order(&mut self) {
        self.ordered = Some(Ordered::default());
    }

    /// Whether it holds stdout back.
    pub(crate) fn keeps_order(&self) -> bool {
        self.ordered.is_some()
    }

    /// Sends what is held back of these attempts to stderr. Each has its task, its index and its number.
    pub(crate) fn set_aside(&mut self, attempts: &[(u32, u32, u32)]) {
        if let Some(ordered) = &mut self.ordered {
            for &(task, index, attempt) in attempts {
                ordered.set_aside((task, index, attempt, STDOUT));
            }
        }
    }

    /// Begins each line with the time at which it was written.
    pub(crate) fn add_timestamps(&mut self) {
        self.timestamps = true;
    }

    /// When the last printed output was written, in Unix milliseconds.
    pub(crate) fn last_ms(&self) -> Option<u64> {
        (self.last_ms > 0).then_some(self.last_ms)
    }

    /// Whether the reader of stdout has closed the pipe.
    pub(crate) fn is_stdout_closed(&self) -> bool {
        self.stdout.closed
    }

    /// What is missing in the output. A reader who has left misses nothing.
    pub(crate) fn gaps(&self) -> Gaps {
        if self.stdout.closed { Gaps::default() } else { self.gaps }
    }

    /// Whether anything but notes has arrived.
    pub(crate) fn has_task_output(&self) -> bool {
        self.seen.keys().any(|(.., stream)| [STDOUT, STDERR].contains(stream))
    }

    /// Prints the part of a chunk that is new.
    pub(crate) fn show(&mut self, mut chunk: OutputChunk) -> io::Result<()> {
        // After a reconnect, a gap shifts the offsets, so it counts even if it seems to be known.
        self.gaps.is_certain |= chunk.is_gap;
        self.gaps.is_node_absent |= chunk.is_node_absent;
        if !self.trim_seen(&mut chunk) {
            return Ok(());
        }
        self.last_ms = self.last_ms.max(chunk.time_us / 1_000);

        if self.format == OutputFormat::Json {
            let line = json::Line::Output(json::Output::new(self.run, &chunk));
            let mut line = serde_json::to_vec(&line).map_err(io::Error::other)?;
            line.push(b'\n');
            return self.stdout.write(&line);
        }

        if self.is_child
            && let Some(run) = self.run
        {
            chunk.task_name = format!("{run}/{}", chunk.task_name);
            chunk.many = true;
        }

        let is_notice = chunk.stream != STDOUT && chunk.stream != STDERR;
        if is_notice {
            let text = String::from_utf8_lossy(&chunk.data);
            // The text already names its origin: `[windlass: 5 bytes of output dropped here: …]`.
            let line = format!("{}{}\n", prefix(&chunk), text.trim_end());
            return self.stderr.write(line.as_bytes());
        }

        if let Some(ordered) = &mut self.ordered
            && chunk.stream == STDOUT
        {
            return ordered.add((chunk.task, chunk.index, chunk.attempt, STDOUT), &chunk.data);
        }

        if (!chunk.many && !self.timestamps)
            || (self.format == OutputFormat::Raw && self.single_element)
        {
            return self.write(chunk.stream, &chunk.data);
        }

        let mut prefix =
            if self.format == OutputFormat::Raw { String::new() } else { prefix(&chunk) };
        if self.timestamps {
            prefix = format!("{} {prefix}", model::instant::rfc3339_ms(chunk.time_us / 1_000));
        }
        let key = (chunk.task, chunk.index, chunk.attempt, chunk.stream);
        for line in self.lines.add(key, &prefix, &chunk.data) {
            self.line(&line)?;
        }
        Ok(())
    }

    /// Prints lines without an end.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        if let Some(ordered) = self.ordered.take() {
            ordered.print_aside(|bytes| self.stderr.write(bytes))?;
            ordered.print(|bytes| self.stdout.write(bytes))?;
        }
        for line in self.lines.rest() {
            self.line(&line)?;
        }
        Ok(())
    }

    fn line(&mut self, line: &Line) -> io::Result<()> {
        let (_, index, _, stream) = line.of;
        self.write(stream, &line.text)?;
        // With prefixes the pieces are recognizable anyway.
        if line.is_piece
            && self.format == OutputFormat::Raw
            && !std::mem::replace(&mut self.warned_of_pieces, true)
        {
            let note = format!(
                "windlass: a line of element {index} is too long, and is split into several\n"
            );
            self.stderr.write(note.as_bytes())?;
        }
        Ok(())
    }

    fn write(&mut self, stream: u32, bytes: &[u8]) -> io::Result<()> {
        if stream == STDOUT { self.stdout.write(bytes) } else { self.stderr.write(bytes) }
    }

    /// Removes the part that was printed before; returns whether anything is left.
    fn trim_seen(&mut self, chunk: &mut OutputChunk) -> bool {
        let key = (chunk.task, chunk.index, chunk.attempt, chunk.stream);
        let seen = self.seen.entry(key).or_default();
        let end = chunk.offset + chunk.data.len() as u64;
        if end <= *seen {
            return false;
        }
        let known = seen.saturating_sub(chunk.offset);
        chunk.data.drain(..known as usize);
        chunk.offset += known;
        *seen = end;
        true
    }
}

/// A writer that discards everything once its reader is gone.
struct Sink<W> {
    inner: W,
    closed: bool,
}

impl<W: Write> Sink<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.closed {
            return Ok(());
        }
        match self.inner.write_all(bytes).and_then(|()| self.inner.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.closed = true;
                Ok(())
            }
            other => other,
        }
    }
}

/// The prefix of a line: `[37] `, or `[crunch 37] ` if the task has a name.
pub(crate) fn prefix(chunk: &OutputChunk) -> String {
    match (chunk.many, chunk.task_name.as_str()) {
        (false, _) => String::new(),
        (true, task) if chunk.without_index => format!("[{task}] "),
        (true, "" | "main") if !chunk.node.is_empty() => format!("[{}] ", chunk.node),
        (true, task) if !chunk.node.is_empty() => format!("[{task} {}] ", chunk.node),
        (true, "" | "main") => format!("[{}] ", chunk.index),
        (true, task) => format!("[{task} {}] ", chunk.index),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Chunk(OutputChunk);

    fn chunk(index: u32, offset: u64, data: &[u8]) -> Chunk {
        Chunk(OutputChunk {
            index,
            offset,
            data: data.to_vec(),
            stream: STDOUT,
            attempt: 1,
            many: true,
            ..Default::default()
        })
    }

    fn check(format: OutputFormat, chunks: Vec<Chunk>, stdout: &str, stderr: &str) {
        let mut out = Vec::new();
        let mut err = Vec::new();
        let mut output = Output::with(format, &mut out, &mut err, [false; 2]);
        for chunk in chunks {
            output.show(chunk.0).unwrap();
        }
        output.finish().unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), stdout);
        assert_eq!(String::from_utf8(err).unwrap(), stderr);
    }

    #[test]
    fn lines_of_many_elements_have_a_prefix() {
        let chunks = vec![
            chunk(1, 0, b"a\nb"),
            chunk(2, 0, b"x\n"),
            chunk(1, 3, b"c\n"),
            chunk(2, 2, b"end"),
        ];
        check(OutputFormat::Text, chunks, "[1] a\n[2] x\n[1] bc\n[2] end\n", "");
    }

    #[test]
    fn raw_lines_of_many_elements_are_whole() {
        let chunks = vec![
            chunk(1, 0, b"a,1\nb,"),
            chunk(2, 0, b"x,1\n"),
            chunk(1, 6, b"2\r\n"),
            chunk(2, 4, b"end"),
        ];
        check(OutputFormat::Raw, chunks, "a,1\nx,1\nb,2\r\nend\n", "");
    }

    #[test]
    fn raw_output_of_one_element_is_unchanged() {
        let mut output = Output::with(OutputFormat::Raw, Vec::new(), Vec::new(), [false; 2]);
        output.set_single_element();
        output.show(chunk(3, 0, b"\xff\0 no").0).unwrap();
        assert_eq!(output.stdout.inner, b"\xff\0 no", "at once");
        output.show(chunk(3, 5, b" end").0).unwrap();
        output.finish().unwrap();
        assert_eq!(output.stdout.inner, b"\xff\0 no end");
    }

    #[test]
    fn splitting_a_long_raw_line_is_reported() {
        let long = vec![b'x'; 1 << 20];
        let mut output = Output::with(OutputFormat::Raw, Vec::new(), Vec::new(), [false; 2]);
        for at in 0..40 {
            output.show(chunk(7, at << 20, &long).0).unwrap();
        }
        assert!(output.stdout.inner.len() > 30 << 20, "it is not buffered without limit");
        let note = String::from_utf8(output.stderr.inner).unwrap();
        assert_eq!(note.matches("a line of element 7 is too long").count(), 1, "{note}");
    }

    #[test]
    fn lines_begin_with_their_times_if_wanted() {
        let mut first = chunk(3, 0, b"one\ntw").0;
        first.many = false;
        first.time_us = 1_000_000;
        let mut second = chunk(3, 6, b"o\n").0;
        second.many = false;
        second.time_us = 2_500_000;
        let mut output = Output::with(OutputFormat::Text, Vec::new(), Vec::new(), [false; 2]);
        output.add_timestamps();
        output.show(first).unwrap();
        output.show(second).unwrap();
        let shown = String::from_utf8(output.stdout.inner).unwrap();
        assert_eq!(shown, "1970-01-01T00:00:01.000Z one\n1970-01-01T00:00:01.000Z two\n");
    }

    #[test]
    fn one_element_is_shown_byte_for_byte() {
        let mut one = chunk(0, 0, b"no newline");
        one.0.many = false;
        check(OutputFormat::Text, vec![one], "no newline", "");
    }

    #[test]
    fn repeated_chunks_are_printed_once() {
        let chunks = vec![
            chunk(1, 0, b"abc"),
            chunk(1, 0, b"ab"),
            chunk(1, 2, b"cd"),
            chunk(2, 0, b"-"),
            chunk(1, 0, b"abcde"),
        ];
        check(OutputFormat::Raw, chunks, "abcde\n-\n", "");
    }

    #[test]
    fn a_mark_goes_to_stderr() {
        let mut mark = chunk(3, 0, b"[windlass: 5 bytes were dropped]");
        mark.0.stream = 3;
        check(OutputFormat::Text, vec![mark], "", "[3] [windlass: 5 bytes were dropped]\n");
    }

    /// Keeps each write apart.
    struct Writes(Vec<Vec<u8>>);

    impl Write for Writes {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.push(bytes.to_vec());
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn the_lines_of_a_chunk_are_written_together_and_at_once() {
        let mut output = Output::with(OutputFormat::Text, Writes(vec![]), Vec::new(), [false; 2]);
        output.show(chunk(1, 0, "line\n".repeat(1_000).as_bytes()).0).unwrap();
        assert_eq!(output.stdout.inner.0, ["[1] line\n".repeat(1_000).as_bytes()]);
    }

    struct Closed;

    impl Write for Closed {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_closed_pipe_is_not_an_error() {
        let mut output = Output::with(OutputFormat::Raw, Closed, Vec::new(), [false; 2]);
        output.set_single_element();
        output.show(chunk(1, 0, b"x").0).unwrap();
        assert!(output.is_stdout_closed());
        output.show(chunk(1, 1, b"y").0).unwrap();
    }
}
