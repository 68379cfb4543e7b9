//! Errors shown to the user, and the exit code of the process.
//!
//! A message names the attempted action and its object; `hint:` suggests what to do next.

use std::fmt;

/// Exit codes of Windlass itself. `run` and `wait` also pass through the exit codes of tasks.
pub(crate) mod exit {
    /// The command failed.
    pub(crate) const FAILED: u8 = 1;
    /// The command line was invalid.
    pub(crate) const USAGE: u8 = 2;
    /// No node responded.
    pub(crate) const UNREACHABLE: u8 = 3;
    /// Replaces 1 and 3 in `run` and `wait`, where these belong to the task.
    pub(crate) const WINDLASS_ERROR: u8 = 125;
    /// Any failure of `plan`, where 1 says that something would change.
    pub(crate) const NO_PLAN: u8 = 255;
    /// Interrupted by Ctrl-C, with the code a shell uses.
    pub(crate) const INTERRUPTED: u8 = 130;
}

/// Why a command failed.
#[derive(Debug)]
pub(crate) struct Failure {
    /// One of [`exit`].
    pub(crate) exit: u8,
    /// What was attempted and what went wrong; a second line may already contain a hint.
    pub(crate) message: String,
    /// What the user can do next.
    pub(crate) hint: Option<String>,
}

impl Failure {
    pub(crate) fn new(message: impl Into<String>) -> Failure {
        Failure { exit: exit::FAILED, message: message.into(), hint: None }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Failure {
        Failure { exit: exit::USAGE, ..Failure::new(message) }
    }

    pub(crate) fn hint(self, hint: impl Into<String>) -> Failure {
        Failure { hint: Some(hint.into()), ..self }
    }

    /// An error with its source, unless the message repeats that. The message may end with a line `hint: …`.
    pub(crate) fn from_error(error: &dyn std::error::Error) -> Failure {
        let text = error.to_string();
        let (what, hint) = text.split_once("\nhint: ").unwrap_or((&text, ""));
        let message = match error.source().map(chain) {
            Some(source) if !what.ends_with(&source) => format!("{what}: {source}"),
            _ => what.to_owned(),
        };
        let failure = Failure::new(message);
        if hint.is_empty() { failure } else { failure.hint(hint) }
    }

    /// The same failure for a command that passes through the lower exit codes of tasks.
    pub(crate) fn for_task_command(self) -> Failure {
        let exit = if self.exit == exit::USAGE { exit::USAGE } else { exit::WINDLASS_ERROR };
        Failure { exit, ..self }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.message)?;
        match &self.hint {
            Some(hint) => write!(f, "\nhint: {hint}"),
            None => Ok(()),
        }
    }
}

/// An error and all its sources on one line.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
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

    #[test]
    fn for_task_commands_only_usage_errors_keep_their_code() {
        assert_eq!(Failure::new("x").for_task_command().exit, exit::WINDLASS_ERROR);
        assert_eq!(Failure::usage("x").for_task_command().exit, exit::USAGE);
    }
}
