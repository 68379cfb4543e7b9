//! The streams of an attempt.

/// The stream that some output belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stream {
    /// The task's standard output.
    Stdout = 1,
    /// The task's standard error.
    Stderr = 2,
    /// Messages from Windlass itself, such as how much output is missing at this place; they do not
    /// count as output.
    Mark = 3,
}
