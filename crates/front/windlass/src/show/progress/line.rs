//! The line on stderr that a progress bar is drawn on.
//!
//! indicatif would pad the line with spaces up to the right edge. The cursor has to stay behind the last character
//! instead: otherwise the `^C` that a terminal prints for Ctrl-C wraps to the next line, and clearing the bar clears
//! the wrong line.

use std::io::{self, Write};
use std::sync::Mutex;

use indicatif::TermLike;

/// Used if the terminal size is unknown.
const COLUMNS: u16 = 80;
const ROWS: u16 = 24;
/// Clears the rest of the line.
const CLEAR: &str = "\x1b[K";

/// Buffers a frame and writes it at once.
#[derive(Debug, Default)]
pub(super) struct BarLine {
    frame: Mutex<Vec<u8>>,
}

impl BarLine {
    fn add(&self, text: &str) -> io::Result<()> {
        let mut frame = self.frame.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        frame.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn take(&self) -> Vec<u8> {
        let mut frame = self.frame.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        std::mem::take(&mut *frame)
    }

    /// A cursor movement; a count of 0 would mean 1 to the terminal.
    fn steps(&self, n: usize, direction: char) -> io::Result<()> {
        if n == 0 { Ok(()) } else { self.add(&format!("\x1b[{n}{direction}")) }
    }
}

impl TermLike for BarLine {
    fn width(&self) -> u16 {
        size().map_or(COLUMNS, |(columns, _)| columns)
    }

    fn height(&self) -> u16 {
        size().map_or(ROWS, |(_, rows)| rows)
    }

    fn move_cursor_up(&self, n: usize) -> io::Result<()> {
        self.steps(n, 'A')
    }

    fn move_cursor_down(&self, n: usize) -> io::Result<()> {
        self.steps(n, 'B')
    }

    fn move_cursor_right(&self, n: usize) -> io::Result<()> {
        self.steps(n, 'C')
    }

    fn move_cursor_left(&self, n: usize) -> io::Result<()> {
        self.steps(n, 'D')
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.add(text)?;
        self.add("\r\n")
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        // This is indicatif's padding.
        if !text.is_empty() && text.bytes().all(|byte| byte == b' ') {
            return self.add(CLEAR);
        }
        self.add(text)
    }

    fn clear_line(&self) -> io::Result<()> {
        self.add("\r")?;
        self.add(CLEAR)
    }

    fn flush(&self) -> io::Result<()> {
        let frame = self.take();
        let mut stderr = io::stderr().lock();
        stderr.write_all(&frame)?;
        stderr.flush()
    }
}

/// The terminal size in columns and rows.
fn size() -> Option<(u16, u16)> {
    let size = rustix::termios::tcgetwinsize(io::stderr()).ok()?;
    (size.ws_col > 0 && size.ws_row > 0).then_some((size.ws_col, size.ws_row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cursor_stays_at_the_end_of_the_bar() {
        let line = BarLine::default();
        line.move_cursor_up(0).unwrap();
        line.write_str("\r").unwrap();
        line.write_str("=>  1 of 9").unwrap();
        line.write_str("      ").unwrap();
        assert_eq!(String::from_utf8(line.take()).unwrap(), "\r=>  1 of 9\x1b[K");
        line.clear_line().unwrap();
        assert_eq!(String::from_utf8(line.take()).unwrap(), "\r\x1b[K");
    }
}
