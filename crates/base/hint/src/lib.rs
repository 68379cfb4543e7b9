//! A message for a user, with an optional hint at what to do about it.
//!
//! Terminals, gRPC statuses, the protocol between nodes and stored reasons have one text for both,
//! in which the hint is a last line, `hint: …`. This crate writes and reads that form.
//!
//! No conversion may ever drop a hint. `Display` therefore writes it, and a conversion from text
//! finds it again. If only a method returned it, every `to_string()`, `{error}` and
//! `#[error(transparent)]` would lose it without a word from the compiler.

use std::borrow::Cow;
use std::fmt;

/// Released programs write and look for this, so it cannot change.
const SEPARATOR: &str = "\nhint: ";

/// What has happened, and possibly what to do about it.
#[derive(Clone, PartialEq, Eq)]
pub struct Hinted {
    message: Cow<'static, str>,
    hint: Option<Cow<'static, str>>,
}

/// The hint of a variant of an error enum, displayed as a line after its message:
/// `#[error("the token has expired{hint}", hint = Hint("ask for a new one"))]`.
#[derive(Clone, Copy, Debug)]
pub struct Hint<T>(pub T);

impl Hinted {
    /// A message with a hint. If the message quotes an error with its own hint, both are kept.
    pub fn new(message: impl Into<Hinted>, hint: impl Into<String>) -> Hinted {
        let Hinted { message, hint: earlier } = message.into();
        let hint = match earlier {
            Some(earlier) => format!("{earlier}{}", Hint(hint.into())),
            None => hint.into(),
        };
        Hinted { message, hint: Some(hint.into()) }
    }

    /// Like [`Hinted::new`], for a constant.
    pub const fn constant(message: &'static str, hint: &'static str) -> Hinted {
        Hinted { message: Cow::Borrowed(message), hint: Some(Cow::Borrowed(hint)) }
    }

    /// The message and the hint of any error.
    pub fn from_error(error: &dyn std::error::Error) -> Hinted {
        Hinted::from(error.to_string())
    }

    /// What has happened, without the hint.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// What to do about it.
    pub fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }
}

impl<'a> Hint<&'a str> {
    /// Recognizes a hint among the lines of a displayed message.
    pub fn from_line(line: &'a str) -> Option<Self> {
        line.strip_prefix(SEPARATOR.trim_start()).map(Hint)
    }
}

impl From<&str> for Hinted {
    fn from(text: &str) -> Hinted {
        Hinted::from(text.to_owned())
    }
}

impl From<String> for Hinted {
    fn from(text: String) -> Hinted {
        let Some((message, hint)) = text.split_once(SEPARATOR) else {
            return Hinted { message: text.into(), hint: None };
        };
        Hinted { message: message.to_owned().into(), hint: Some(hint.to_owned().into()) }
    }
}

impl From<Hinted> for String {
    fn from(hinted: Hinted) -> String {
        hinted.to_string()
    }
}

impl fmt::Display for Hinted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match &self.hint {
            Some(hint) => write!(f, "{}", Hint(hint)),
            None => Ok(()),
        }
    }
}

/// A log shows it as one quoted text, like any other message.
impl fmt::Debug for Hinted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

impl std::error::Error for Hinted {}

impl<T: fmt::Display> fmt::Display for Hint<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SEPARATOR}{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_programs_depend_on_this_form() {
        let hinted = Hinted::constant("it is full", "make room");
        assert_eq!(hinted.to_string(), "it is full\nhint: make room");
        assert_eq!(Hinted::from("it is full\nhint: make room"), hinted);
        assert_eq!(Hinted::from("no hint: none").hint(), None);
        assert_eq!(Hint::from_line("hint: make room").unwrap().0, "make room");
    }

    #[test]
    fn a_hint_survives_wrapping_and_quoting() {
        let wrapped = std::io::Error::other(Hinted::new("it is full", "make room"));
        assert_eq!(Hinted::from_error(&wrapped).hint(), Some("make room"));

        let quoted = Hinted::from(format!("cannot write: {wrapped}"));
        assert_eq!(quoted, Hinted::new("cannot write: it is full", "make room"));
    }

    #[test]
    fn a_second_hint_follows_the_first() {
        let both = Hinted::new(Hinted::new("a", "b"), "c");
        assert_eq!(both.to_string(), "a\nhint: b\nhint: c");
        assert_eq!(Hinted::from(both.to_string()), both);
    }
}
