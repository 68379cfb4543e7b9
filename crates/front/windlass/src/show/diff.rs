//! Job files and their differences on a terminal.

use super::color::{self, Tone};

/// A unified diff, with colors if they are enabled.
pub(crate) fn colored(diff: &str) -> String {
    let is_colored = color::on_stdout();
    let line = |line: &str| match line.as_bytes().first() {
        Some(b'+') if is_colored => color::paint(line, Tone::Good) + "\n",
        Some(b'-') if is_colored => color::paint(line, Tone::Bad) + "\n",
        _ => format!("{line}\n"),
    };
    diff.lines().map(line).collect()
}
