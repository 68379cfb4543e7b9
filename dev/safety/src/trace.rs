//! The trace of a run, with one line for each event. It is always hashed, and printed on request.

use std::fmt;
use std::hash::{DefaultHasher, Hasher};

/// The hash of the run so far.
#[derive(Debug)]
pub(crate) struct Trace {
    /// Uses fixed keys.
    hash: DefaultHasher,
    print: bool,
}

impl Trace {
    pub(crate) fn new(print: bool) -> Trace {
        Trace { hash: DefaultHasher::new(), print }
    }

    pub(crate) fn line(&mut self, at_us: u64, step: u64, what: fmt::Arguments<'_>) {
        if self.print {
            println!("{step:>6} {:>6}.{:06} {what}", at_us / 1_000_000, at_us % 1_000_000);
        }
        self.number(at_us);
        self.hash.write(what.to_string().as_bytes());
    }

    /// Adds something to the hash that is not part of any line.
    pub(crate) fn number(&mut self, number: u64) {
        self.hash.write_u64(number);
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash.finish()
    }
}
