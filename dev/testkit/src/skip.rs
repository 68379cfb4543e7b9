//! Tests that cannot run on this machine.
//!
//! The standard harness knows no such result, and counts a test that returns early as passed. So the test prints a
//! line, from which `cargo xtask test` corrects the count.

use std::io::Write as _;

/// The start of the line of a skipped test. Its name, `: ` and the reason follow.
pub const SKIPPED: &str = "skipped test ";

/// Reports that the test cannot run here, or only in part: `return skip("needs root")`.
///
/// Call it on the thread of the test, which has the test's name.
pub fn skip(reason: &str) {
    let thread = std::thread::current();
    let name = thread.name().expect("this is the thread of a test");
    // The harness would hide `eprintln!`. One write that begins a new line stays apart from what others print.
    let line = format!("\n{SKIPPED}{name}: {reason}\n");
    std::io::stderr().write_all(line.as_bytes()).expect("stderr is open");
}
