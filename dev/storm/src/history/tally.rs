//! Counts the replies by kind. A world without successful requests has tested nothing.

use std::fmt;

use crate::wire::Reply;

/// The number of replies by kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// Acknowledged submissions.
    pub(crate) submitted: u64,
    /// Acknowledged cancellations, including those of runs that had already ended.
    canceled: u64,
    /// Answered queries.
    told: u64,
    /// Refused requests, which were not applied.
    refused: u64,
    /// Requests with an unknown result.
    unknown: u64,
}

impl Tally {
    pub(super) fn count(&mut self, reply: Reply) {
        let count = match reply {
            Reply::Submitted { .. } => &mut self.submitted,
            Reply::Canceled | Reply::HadEnded => &mut self.canceled,
            Reply::Run { .. } | Reply::NotThere => &mut self.told,
            Reply::NotDone | Reply::Unfit => &mut self.refused,
            Reply::Unknown => &mut self.unknown,
        };
        *count += 1;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { submitted, canceled, told, refused, unknown } = self;
        write!(
            f,
            "{submitted} submitted, {canceled} canceled, {told} told, {refused} refused, {unknown} unknown"
        )
    }
}
