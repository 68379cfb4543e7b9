//! Entries that cannot travel, and must not cost the others.

use std::fmt;

use crate::error::Error;

/// How many are named. The text is stored with each attempt.
const NAMED_MAX: usize = 3;

/// What was left out and why; an empty text if nothing was.
#[derive(Debug, Default)]
pub struct LeftOut {
    named: Vec<String>,
    more: u64,
}

impl LeftOut {
    pub(crate) fn add(&mut self, why: &Error) {
        if self.named.len() < NAMED_MAX {
            self.named.push(why.to_string())
        } else {
            self.more += 1;
        }
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.named.join("; "))?;
        if self.more > 0 { write!(f, "; and {} more", self.more) } else { Ok(()) }
    }
}
