//! The output of a listing. A client takes a missing job for one that has ended, so a listing is printed whole or not at all.
//! Only one that is too long to be held is printed as it comes, and its exit code says whether it is complete.

use std::io::{self, Write};

use client::failure::Failure;

/// About 200,000 rows.
const HELD_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub(crate) struct Lines {
    /// What is not printed yet.
    pub(crate) text: String,
    /// Something has been printed, so the listing cannot begin again.
    pub(crate) has_begun: bool,
    is_unread: bool,
}

impl Lines {
    /// Prints the text if it is too long. Returns whether anybody would read more.
    pub(crate) fn pass_on(&mut self) -> Result<bool, Failure> {
        if self.text.len() > HELD_BYTES_MAX { self.finish() } else { Ok(!self.is_unread) }
    }

    /// Prints the text in any case.
    pub(crate) fn finish(&mut self) -> Result<bool, Failure> {
        self.has_begun = true;
        match io::stdout().write_all(self.text.as_bytes()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.is_unread = true,
            written => written.map_err(|error| Failure::new(format!("cannot write: {error}")))?,
        }
        self.text.clear();
        Ok(!self.is_unread)
    }
}
