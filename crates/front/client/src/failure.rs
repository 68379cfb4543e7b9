//! Errors shown to the user, and the exit code of the process.
//!
//! A message names the attempted action and its object; `hint:` suggests what to do next.

use std::fmt;

use model::job::Fault;
use model::{Hint, Hinted, Missing};

/// The exit codes of failures.
pub mod exit {
    /// The command failed.
    pub const FAILED: u8 = 1;
    /// The command line was invalid.
    pub const USAGE: u8 = 2;
    /// No node responded.
    pub const UNREACHABLE: u8 = 3;
}

/// Why a command failed.
#[derive(Debug)]
pub struct Failure {
    /// One of [`exit`].
    pub exit: u8,
    /// What was attempted and what went wrong; a second line may already contain a hint.
    pub message: String,
    /// What the user can do next.
    pub hint: Option<String>,
    /// The fields that a node has refused. The message lists them too.
    pub faults: Vec<Fault>,
    /// What a node has not found.
    pub missing: Option<Missing>,
}

impl Failure {
    /// A failure with the code [`exit::FAILED`].
    pub fn new(message: impl Into<String>) -> Failure {
        Failure {
            exit: exit::FAILED,
            message: message.into(),
            hint: None,
            faults: Vec::new(),
            missing: None,
        }
    }

    /// A failure with the code [`exit::USAGE`].
    pub fn usage(message: impl Into<String>) -> Failure {
        Failure { exit: exit::USAGE, ..Failure::new(message) }
    }

    /// Adds what the user can do next.
    pub fn hint(self, hint: impl Into<String>) -> Failure {
        Failure { hint: Some(hint.into()), ..self }
    }

    /// An error with its source, unless the message repeats that. Its hint is kept.
    pub fn from_error(error: &dyn std::error::Error) -> Failure {
        let hinted = Hinted::from_error(error);
        let what = hinted.message();
        let message = match error.source().map(chain) {
            Some(source) if !what.ends_with(&source) => format!("{what}: {source}"),
            _ => what.to_owned(),
        };
        Failure { hint: hinted.hint().map(str::to_owned), ..Failure::new(message) }
    }

    /// The message and the hint, without the word `error`.
    pub fn text(&self) -> String {
        match &self.hint {
            Some(hint) => format!("{}{}", self.message, Hint(hint)),
            None => self.message.clone(),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.text())
    }
}

/// An error and all its sources on one line.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let more = error.to_string();
        // Some libraries repeat their source in their own message.
        if !text.ends_with(&more) {
            text.push_str(": ");
            text.push_str(&more);
        }
        source = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_stands_on_its_own_line() {
        let failure = Failure::new("cannot x").hint("do y");
        assert_eq!(failure.to_string(), "error: cannot x\nhint: do y");
    }
}
