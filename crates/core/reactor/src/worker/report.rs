//! Collects what to report: every end until it is acknowledged, and the starts of attempts that run
//! for a while.
//!
//! One report is in flight at a time, and the next one collects what happens meanwhile. While many
//! attempts wait on the node, there is also a minimum interval between reports. The next attempts
//! are already there, so no one waits for a report, and each one costs a commit.

use std::collections::{BTreeMap, BTreeSet};

use model::Attempt;
use prost::Message;
use proto::job::{AttemptEnd, AttemptStart};
use proto::session::Report;

/// The start of an attempt that ends sooner than this is not reported separately, in milliseconds.
const START_REPORT_DELAY_MS: u64 = 200;
/// The node counts as busy if it holds at least this many attempts.
const BUSY_ATTEMPTS_MIN: usize = 16;
/// The minimum interval between the reports of a busy node, in milliseconds.
const REPORT_INTERVAL_MS: u64 = 10;
/// The most entries in one report.
const ENTRIES_MAX: usize = 4096;
/// The most bytes of ends in one report, not counting the last one. An end may quote the job to
/// explain why it was not started, and the journal limits the size of a record.
const ENDS_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// Running attempts whose start has not been reported, by the time when it should be.
    starts_due: BTreeSet<(u64, Attempt)>,
    running: BTreeMap<Attempt, Running>,
    /// Ends that have not been acknowledged.
    ends: BTreeMap<Attempt, proto::job::Outcome>,
    /// The keys of `ends` that have not been sent in this session, in order.
    unsent: Vec<Attempt>,
    in_flight: Option<(u64, Vec<Attempt>)>,
    last_number: u64,
    last_report_ms: u64,
    /// A user may be waiting for one of the `unsent` ends.
    urgent: bool,
    /// When a report that was delayed by the minimum interval may be sent.
    report_due_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Running {
    started_us: u64,
    due_ms: u64,
    has_printed: bool,
}

impl Outbox {
    pub(super) fn running(&self) -> usize {
        self.running.len()
    }

    /// Whether the end of an attempt waits to be acknowledged.
    pub(super) fn has_ended(&self, attempt: &Attempt) -> bool {
        self.ends.contains_key(attempt)
    }

    pub(super) fn started(&mut self, attempt: Attempt, started_us: u64, steady_ms: u64) {
        let due_ms = steady_ms + START_REPORT_DELAY_MS;
        if self
            .running
            .insert(attempt, Running { started_us, due_ms, has_printed: false })
            .is_none()
        {
            self.starts_due.insert((due_ms, attempt));
        }
    }

    /// Has the start of an attempt reported again, with the news that its output is complete.
    pub(super) fn printed(&mut self, attempt: Attempt) {
        if let Some(running) = self.running.get_mut(&attempt) {
            running.has_printed = true;
            self.starts_due.insert((running.due_ms, attempt));
        }
    }

    /// Records the end of an attempt. It is `urgent` if nothing of its priority waits on the node,
    /// so that the report should not be delayed.
    pub(super) fn ended(&mut self, attempt: Attempt, outcome: proto::job::Outcome, urgent: bool) {
        self.urgent |= urgent;
        if let Some(running) = self.running.remove(&attempt) {
            self.starts_due.remove(&(running.due_ms, attempt));
        }
        if self.ends.insert(attempt, outcome).is_none() {
            self.unsent.push(attempt);
        }
    }

    /// The session was closed, so everything it has not acknowledged is sent again in the next one.
    pub(super) fn session_closed(&mut self) {
        self.in_flight = None;
        self.unsent = self.ends.keys().copied().collect();
        self.starts_due = self.running.iter().map(|(a, running)| (running.due_ms, *a)).collect();
    }

    /// The supervisor is gone. Forgets its running attempts and returns the ends it has reported.
    pub(super) fn drain_ends(&mut self) -> Vec<AttemptEnd> {
        self.running.clear();
        self.starts_due.clear();
        self.unsent.clear();
        self.in_flight = None;
        let ends = std::mem::take(&mut self.ends);
        ends.into_iter()
            .map(|(attempt, outcome)| AttemptEnd {
                attempt: Some(attempt.into()),
                outcome: Some(outcome),
            })
            .collect()
    }

    /// The next report, if there is anything to send and none is in flight. `held` is the number of
    /// attempts on the node.
    pub(super) fn report(&mut self, steady_ms: u64, held: usize) -> Option<Report> {
        if self.in_flight.is_some() {
            return None;
        }

        self.report_due_ms = None;
        let due_ms = self.last_report_ms + REPORT_INTERVAL_MS;
        let is_busy = held >= BUSY_ATTEMPTS_MIN && !self.urgent;
        if is_busy && steady_ms < due_ms && !self.unsent.is_empty() {
            self.report_due_ms = Some(due_ms);
            return None;
        }

        let starts = self.take_due_starts(steady_ms);
        let sent: Vec<Attempt> = self.unsent.drain(..self.fitting()).collect();
        if self.unsent.is_empty() {
            self.urgent = false;
        }
        if starts.is_empty() && sent.is_empty() {
            return None;
        }

        let end = |attempt: &Attempt| {
            let outcome = self.ends.get(attempt)?.clone();
            Some(AttemptEnd { attempt: Some((*attempt).into()), outcome: Some(outcome) })
        };
        let ends = sent.iter().filter_map(end).collect();
        self.last_number += 1;
        self.last_report_ms = steady_ms;
        self.in_flight = Some((self.last_number, sent));
        Some(Report { number: self.last_number, starts, ends })
    }

    /// Takes the starts that are due, of attempts that still run.
    fn take_due_starts(&mut self, steady_ms: u64) -> Vec<AttemptStart> {
        let mut starts = Vec::new();
        while let Some(&(due_ms, attempt)) = self.starts_due.first()
            && due_ms <= steady_ms
            && starts.len() < ENTRIES_MAX
        {
            self.starts_due.pop_first();
            if let Some(&Running { started_us, has_printed, .. }) = self.running.get(&attempt) {
                starts.push(AttemptStart {
                    attempt: Some(attempt.into()),
                    started_us,
                    has_printed,
                });
            }
        }
        starts
    }

    /// How many of the unsent ends fit into one report.
    fn fitting(&self) -> usize {
        let mut bytes = 0;
        let fits = |attempt: &&Attempt| {
            let room = bytes < ENDS_BYTES_MAX;
            bytes += self.ends.get(attempt).map_or(0, |outcome| outcome.encoded_len());
            room
        };
        self.unsent.iter().take(ENTRIES_MAX).take_while(fits).count()
    }

    /// The report is committed. Returns the attempts that the supervisor may forget.
    pub(super) fn acknowledged(&mut self, number: u64) -> Vec<Attempt> {
        let Some((_, sent)) = self.in_flight.take_if(|(in_flight, _)| *in_flight == number) else {
            return Vec::new();
        };
        for attempt in &sent {
            self.ends.remove(attempt);
        }
        sent
    }

    /// When to send the next report. `None` while one is in flight.
    pub(super) fn due_ms(&self) -> Option<u64> {
        if self.in_flight.is_some() {
            return None;
        }

        let start_ms = self.starts_due.first().map(|(due_ms, _)| *due_ms);
        // A delayed report also holds back any start that is due.
        self.report_due_ms.or(start_ms)
    }
}

/// The ends of a former supervisor for a hello, which becomes a single record. Attempts whose
/// results have no room in it are left out, and count as lost.
pub(super) fn within_limit(ends: &[AttemptEnd]) -> Vec<AttemptEnd> {
    let mut room = ENDS_BYTES_MAX + model::Results::ITEMS_BYTES_MAX;
    let mut fits = |end: &&AttemptEnd| {
        let results = end.outcome.as_ref().and_then(|outcome| outcome.results.as_ref());
        let left = room.checked_sub(results.map_or(0, Message::encoded_len));
        left.inspect(|left| room = *left).is_some()
    };
    ends.iter().filter(&mut fits).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Element, RunId};

    fn attempt(index: u32) -> Attempt {
        Attempt { element: Element { run: RunId(1), task: 0, index }, number: 1 }
    }

    #[test]
    fn only_a_busy_node_delays_its_reports() {
        let mut outbox = Outbox::default();
        for (held, at_ms, goes) in [(99, 100, true), (99, 103, false), (2, 103, true)] {
            outbox.ended(attempt(held as u32 + at_ms as u32), Default::default(), false);
            let report = outbox.report(at_ms, held);
            assert_eq!(report.is_some(), goes, "{held} held at {at_ms} ms");
            if let Some(report) = report {
                outbox.acknowledged(report.number);
            } else {
                assert_eq!(outbox.due_ms(), Some(100 + REPORT_INTERVAL_MS));
            }
        }
    }

    #[test]
    fn an_urgent_end_is_not_delayed() {
        let mut outbox = Outbox::default();
        outbox.ended(attempt(1), Default::default(), false);
        let first = outbox.report(100, 99).unwrap();
        outbox.acknowledged(first.number);
        outbox.ended(attempt(2), Default::default(), false);
        assert!(outbox.report(101, 99).is_none());
        outbox.ended(attempt(3), Default::default(), true);
        let both = outbox.report(102, 99).unwrap();
        assert_eq!(both.ends.len(), 2);
        outbox.acknowledged(both.number);
        outbox.ended(attempt(4), Default::default(), false);
        assert!(outbox.report(103, 99).is_none(), "other ends are delayed again");
    }

    #[test]
    fn large_ends_are_split_into_several_reports() {
        use proto::job::{NotStarted, Outcome, outcome::Ending};
        let mut outbox = Outbox::default();
        for index in 0..20 {
            let why = "x".repeat(ENDS_BYTES_MAX / 4);
            let ending =
                Some(Ending::NotStarted(NotStarted { kind: 3, why, ..Default::default() }));
            outbox.ended(attempt(index), Outcome { ending, ..Default::default() }, false);
        }
        let mut sizes = Vec::new();
        while let Some(report) = outbox.report(100, 0) {
            sizes.push(report.ends.len());
            outbox.acknowledged(report.number);
        }
        assert_eq!(sizes, [4; 5]);
    }

    #[test]
    fn a_delayed_report_holds_back_starts_as_well() {
        let mut outbox = Outbox::default();
        outbox.ended(attempt(1), Default::default(), false);
        outbox.report(299, 99);
        outbox.acknowledged(1);
        outbox.started(attempt(2), 7, 100);
        outbox.ended(attempt(3), Default::default(), false);
        assert!(outbox.report(301, 99).is_none());
        assert_eq!(
            outbox.due_ms(),
            Some(299 + REPORT_INTERVAL_MS),
            "a timer in the past would fire forever"
        );
    }
}
