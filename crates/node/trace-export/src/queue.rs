//! The bounded queue of spans for the collector.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use backoff::Backoff;
use otlp::Span;
use prometheus_client::metrics::counter::Counter;

/// Spans in the queue; each takes at most a kilobyte.
const SPANS_MAX: usize = 8192;
/// Spans in one request.
const BATCH: usize = 512;
/// How long a span waits for others to fill a batch.
const LINGER: Duration = Duration::from_secs(1);
/// The delay between retries while the collector is unreachable: it doubles from the first value to
/// the second.
const BACKOFF: Backoff = Backoff::ms(1_000, 30_000);
/// How often the same spans are sent if the collector refuses them: they may be the reason, and
/// others wait behind them.
const TRIES_MAX: u32 = 4;
/// The minimum interval between log messages about failures.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The queued spans, and when to send the next batch.
#[derive(Debug)]
pub(crate) struct Queue {
    spans: VecDeque<Span>,
    dropped: Counter,
    /// When the first of `spans` was added.
    since: Option<Instant>,
    /// No request is sent before this time.
    not_before: Option<Instant>,
    backoff: Backoff,
    /// How often the first spans of the queue were refused, and how many they are.
    refusals: u32,
    refused: usize,
    logged_at: Option<Instant>,
}

impl Queue {
    pub(crate) fn new(dropped: Counter) -> Queue {
        Queue {
            spans: VecDeque::new(),
            dropped,
            since: None,
            not_before: None,
            backoff: BACKOFF,
            refusals: 0,
            refused: 0,
            logged_at: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Adds spans; those that do not fit are counted as dropped.
    pub(crate) fn add(&mut self, spans: impl IntoIterator<Item = Span>, now: Instant) {
        for span in spans {
            if self.spans.len() >= SPANS_MAX {
                self.dropped.inc();
                continue;
            }
            self.since.get_or_insert(now);
            self.spans.push_back(span);
        }
    }

    /// When the next batch is due; `None` if the queue is empty.
    pub(crate) fn due(&self) -> Option<Instant> {
        if self.spans.is_empty() {
            return None;
        }

        let since = self.since?;
        let full = self.spans.len() >= BATCH;
        let due = if full { since } else { since + LINGER };
        Some(self.not_before.map_or(due, |at| at.max(due)))
    }

    /// The next spans to send, due or not. They stay in the queue until [`Queue::done`].
    pub(crate) fn batch(&self) -> Vec<Span> {
        // Refused spans are sent again on their own, so that they do not affect others.
        let count = if self.refused > 0 { self.refused } else { BATCH };
        self.spans.iter().take(count).cloned().collect()
    }

    /// Removes spans that were sent or given up.
    pub(crate) fn done(&mut self, count: usize, now: Instant) {
        self.spans.drain(..count.min(self.spans.len()));
        self.since = (!self.spans.is_empty()).then_some(now);
        self.refusals = 0;
        self.refused = 0;
    }

    /// Records that the collector refused the first `count` spans; returns whether to give up on
    /// them.
    pub(crate) fn refused(&mut self, count: usize) -> bool {
        self.refused = count;
        self.refusals += 1;
        self.refusals >= TRIES_MAX
    }

    /// Resets the delay after a successful request.
    pub(crate) fn reset_backoff(&mut self) {
        self.backoff.reset();
        self.not_before = None;
    }

    /// Delays the next request after a failure.
    pub(crate) fn back_off(&mut self, now: Instant) {
        self.not_before = Some(now + self.backoff.failed());
    }

    /// Whether to log a failure: at most once a minute.
    pub(crate) fn may_log(&mut self, now: Instant) -> bool {
        let may = self.logged_at.is_none_or(|logged_at| now >= logged_at + LOG_INTERVAL);
        if may {
            self.logged_at = Some(now);
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(count: usize, now: Instant) -> Queue {
        let mut queue = Queue::new(Counter::default());
        queue.add(vec![Span::default(); count], now);
        queue
    }

    #[test]
    fn a_full_batch_is_due_immediately_and_a_small_one_later() {
        let now = Instant::now();
        assert_eq!(queue(0, now).due(), None);
        assert_eq!(queue(1, now).due(), Some(now + LINGER));
        let mut full = queue(BATCH + 1, now);
        assert_eq!(full.due(), Some(now));
        assert_eq!(full.batch().len(), BATCH);
        full.done(BATCH, now);
        assert_eq!(full.due(), Some(now + LINGER));
        full.done(1, now);
        assert_eq!(full.due(), None);
    }

    #[test]
    fn spans_that_do_not_fit_are_counted() {
        let queue = queue(SPANS_MAX + 3, Instant::now());
        assert_eq!((queue.spans.len(), queue.dropped.get()), (SPANS_MAX, 3));
    }

    #[test]
    fn retries_back_off_while_the_collector_is_unreachable() {
        let now = Instant::now();
        let mut queue = queue(BATCH, now);
        for seconds in [1, 2, 4, 8, 16, 30, 30] {
            queue.back_off(now);
            assert_eq!(queue.due(), Some(now + Duration::from_secs(seconds)));
        }
        queue.reset_backoff();
        assert_eq!(queue.due(), Some(now));
        queue.back_off(now);
        assert_eq!(queue.due(), Some(now + BACKOFF.peek()));
    }

    #[test]
    fn spans_that_are_refused_repeatedly_are_given_up() {
        let now = Instant::now();
        let mut queue = queue(3, now);
        let tries = [(); 4].map(|()| {
            assert_eq!(queue.batch().len(), 3, "without the spans behind them");
            queue.add(vec![Span::default()], now);
            queue.refused(3)
        });
        assert_eq!(tries, [false, false, false, true]);
        queue.done(3, now);
        assert_eq!(queue.batch().len(), 4);
        assert!(!queue.refused(4));
    }

    #[test]
    fn failures_are_logged_once_a_minute() {
        let now = Instant::now();
        let mut queue = queue(0, now);
        let seconds = [0, 1, 59, 60, 61, 119, 120];
        let logged_at = seconds.map(|after| queue.may_log(now + Duration::from_secs(after)));
        assert_eq!(logged_at, [true, false, false, true, false, false, true]);
    }
}
