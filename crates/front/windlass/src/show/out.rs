//! Writes data to stdout, and everything else to stderr.
//!
//! A closed pipe is not an error: `windlass ps | head -1` ends quietly.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use super::progress;
use crate::failure::Failure;

/// A full-screen view is active, and notes would corrupt it.
static IS_FULL_SCREEN: AtomicBool = AtomicBool::new(false);

/// Writes data. If the reader has closed the pipe, the process exits with success.
pub(crate) fn data(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(text.as_ref()).and_then(|()| stdout.flush()) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => Err(Failure::new(format!("cannot write to stdout: {error}"))),
    }
}

/// Writes the first message of a long-running program. Errors are ignored, since nobody may be reading.
pub(crate) fn banner(text: &str) {
    let mut stdout = io::stdout().lock();
    let _ = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
}

/// Writes a line of data.
pub(crate) fn line(text: impl AsRef<str>) -> Result<(), Failure> {
    data(format!("{}\n", text.as_ref()))
}

/// Writes a JSON value as one document.
pub(crate) fn json(value: &impl serde::Serialize) -> Result<(), Failure> {
    line(serde_json::to_string_pretty(value).expect("all keys are strings"))
}

/// Writes a JSON value on one line.
pub(crate) fn json_line(value: &impl serde::Serialize) -> Result<(), Failure> {
    line(serde_json::to_string(value).expect("all keys are strings"))
}

/// Prints a note for the user to stderr. Errors are ignored, since nobody may be reading.
pub(crate) fn note(text: impl AsRef<str>) {
    if !IS_FULL_SCREEN.load(Ordering::Relaxed) {
        let write = || writeln!(io::stderr().lock(), "windlass: {}", harmless(text.as_ref()));
        let _ = progress::suspend_bar(write);
    }
}

/// Turns notes off while a full-screen view is active, which shows its own messages.
pub(crate) fn set_full_screen(full_screen: bool) {
    IS_FULL_SCREEN.store(full_screen, Ordering::Relaxed);
}

/// Prints an error.
pub(crate) fn failure(failure: &Failure) {
    let _ = writeln!(io::stderr().lock(), "{}", harmless(&failure.to_string()));
}

/// Messages quote files, arguments and what other users have submitted. Their control characters are
/// escaped, so that a terminal shows them instead of obeying.
fn harmless(message: &str) -> String {
    let mut shown = String::new();
    for c in message.chars() {
        let is_obeyed = c.is_control() && !matches!(c, '\n' | '\t');
        if is_obeyed { shown.extend(c.escape_default()) } else { shown.push(c) }
    }
    shown
}
