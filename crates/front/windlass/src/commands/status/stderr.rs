//! The last lines that a failed element wrote to stderr, which usually explain the failure.

use std::time::Duration;

use client::Client;
use model::words::shell_line;
use proto::api::logs_request::Streams;
use proto::api::{ElementStatus, GetRunResponse, LogsRequest};

use crate::commands::ps::is_failure;
use crate::show::table::{screen_width, truncate};

/// The number of lines if the run has one element, and if it has many.
const LINES: usize = 10;
const LINES_OF_MANY: usize = 3;
/// The rest of a longer line is dropped.
const LINE_BYTES_MAX: usize = 4096;
/// The whole output has to be read to find its end. If that takes longer, only the command for it is printed.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Describes the stderr of the first failed element; empty if it has not written anything.
pub(super) async fn last_lines(client: &Client, answer: &GetRunResponse) -> Vec<String> {
    let Some(element) = answer.elements.iter().find(|element| has_failed(element)) else {
        return Vec::new();
    };
    let most = if answer.elements_total == 1 { LINES } else { LINES_OF_MANY };
    let attempt = element.attempts.last().map_or(1, |attempt| attempt.number);
    let lines = tokio::time::timeout(TIMEOUT, read(client, &element.id, attempt, most)).await;
    let all = shell_line(["windlass", "logs", "--stderr", &element.id]);
    let width = screen_width().saturating_sub(2);
    match lines {
        Err(_) => vec![format!("`{all}` shows what {} wrote to stderr", element.id)],
        Ok(lines) if lines.is_empty() => Vec::new(),
        Ok(lines) => {
            let head = format!("the end of what {} wrote to stderr; `{all}` shows all", element.id);
            let lines = lines.iter().map(|line| format!("  {}", truncate(line, width)));
            std::iter::once(head).chain(lines).collect()
        }
    }
}

fn has_failed(element: &ElementStatus) -> bool {
    let last = element.attempts.last().and_then(|attempt| attempt.outcome.as_ref());
    is_failure(&element.state) && last.is_some_and(|outcome| outcome.output_bytes > 0)
}

/// The last lines of an attempt. Errors are ignored, since this is additional information.
async fn read(client: &Client, id: &str, attempt: u32, most: usize) -> Vec<String> {
    let mut rpc = client.rpc.clone();
    let streams = Streams::Stderr as i32;
    let tail = Some(most as u32);
    let id = format!("{id}#{attempt}");
    let request = LogsRequest { id, streams, tail, ..LogsRequest::default() };
    let mut last = LineBuffer::default();
    if let Ok(answer) = rpc.logs(request).await {
        let mut chunks = answer.into_inner();
        while let Ok(Some(chunk)) = chunks.message().await {
            last.add(&chunk.data);
        }
    }
    last.lines()
}

/// Collects lines, and only the beginning of long ones.
#[derive(Default)]
struct LineBuffer {
    complete: Vec<Vec<u8>>,
    partial: Vec<u8>,
}

impl LineBuffer {
    fn add(&mut self, data: &[u8]) {
        for piece in data.split_inclusive(|byte| *byte == b'\n') {
            let room = LINE_BYTES_MAX.saturating_sub(self.partial.len());
            self.partial.extend(piece.iter().take(room));
            if piece.ends_with(b"\n") {
                self.close();
            }
        }
    }

    fn close(&mut self) {
        self.complete.push(std::mem::take(&mut self.partial));
    }

    /// The lines as a terminal would show them: the last state of a progress bar, and no trailing empty lines.
    fn lines(mut self) -> Vec<String> {
        if !self.partial.is_empty() {
            self.close();
        }
        let text = |line: Vec<u8>| {
            let line = String::from_utf8_lossy(&line).trim_end().to_owned();
            line.rsplit('\r').next().unwrap_or_default().to_owned()
        };
        let mut lines: Vec<String> = self.complete.into_iter().map(text).collect();
        while lines.last().is_some_and(String::is_empty) {
            lines.pop();
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_become_lines_as_a_terminal_shows_them() {
        let check = |pieces: &[&str], expected: &[&str]| {
            let mut last = LineBuffer::default();
            for piece in pieces {
                last.add(piece.as_bytes());
            }
            assert_eq!(last.lines(), expected, "{pieces:?}");
        };
        check(&["a\nb", "c\n", "d\ne"], &["a", "bc", "d", "e"]);
        check(&["5%\r100%\r\n\n"], &["100%"]);
        check(&[], &[]);
        let long = "x".repeat(3 * LINE_BYTES_MAX);
        check(&[&long, &long, "\nend"], &[&long[..LINE_BYTES_MAX], "end"]);
    }
}
