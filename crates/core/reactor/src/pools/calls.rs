//! Paces the calls to a provider: one at a time for each subject, and more slowly after each error.

use backoff::Backoff;
use model::pool::CallError;

const AFTER_ERRORS: Backoff = Backoff::ms(1_000, 30_000);

/// The calls about one machine, or those for the list.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// When the current one has begun.
    begun_ms: Option<u64>,
    /// When the last one has ended.
    ended_ms: Option<u64>,
    /// The errors in a row.
    errors: u32,
    /// The last of them.
    pub(super) error: Option<String>,
}

impl Calls {
    pub(super) fn is_busy(&self) -> bool {
        self.begun_ms.is_some()
    }

    /// Begins a call if one is due: `pause_ms` after a success, or later after an error.
    pub(super) fn begin(&mut self, now_ms: u64, pause_ms: u64) -> bool {
        let pause_ms = match self.errors {
            0 => pause_ms,
            errors => AFTER_ERRORS.after(errors).as_millis() as u64,
        };
        let is_due = !self.is_busy() && self.ended_ms.is_none_or(|ms| now_ms >= ms + pause_ms);
        if is_due {
            self.begun_ms = Some(now_ms);
        }
        is_due
    }

    /// Ends the current call, and returns when it has begun.
    pub(super) fn end(&mut self, error: Option<&CallError>, now_ms: u64) -> Option<u64> {
        let begun_ms = self.begun_ms.take()?;
        self.ended_ms = Some(now_ms);
        self.errors = error.map_or(0, |_| self.errors + 1);
        self.error = error.map(CallError::to_string);
        Some(begun_ms)
    }
}
