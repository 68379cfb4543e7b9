//! Records the timing of requests and of the batch in flight, for traces.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use model::RunId;
use reactor::control::{Event, RequestId};
use state_machine::Answer;
use system::now_us;

use super::record::{Commit, Record, Submitted, TimeRange};
use super::sender::Traces;

/// Timing recorded by the control part. Does nothing if tracing is disabled.
#[derive(Debug)]
pub struct CommitTracker {
    traces: Option<Arc<Traces>>,
    /// Submissions without an answer. Their number is limited by that of the requests.
    submits: HashMap<RequestId, Box<Submitted>>,
    /// The batch in flight, when it was first proposed, and its number of commands.
    in_flight: Option<(Bytes, u64, usize)>,
    /// The batch just delivered, until [`CommitTracker::commit`] takes it.
    commit: Option<Commit>,
}

impl CommitTracker {
    pub fn new(traces: Option<Arc<Traces>>) -> CommitTracker {
        CommitTracker { traces, submits: HashMap::new(), in_flight: None, commit: None }
    }

    /// A request arrived. `submit` is set for submissions.
    pub fn request_received(&mut self, id: RequestId, submit: Option<Box<Submitted>>) {
        if self.traces.is_some()
            && let Some(submit) = submit
        {
            self.submits.insert(id, submit);
        }
    }

    /// A request was answered. Call this before anything that follows from the answer is published.
    pub fn request_answered<E>(&mut self, id: RequestId, answer: &Result<Answer, E>) {
        let Some(traces) = &self.traces else { return };
        let Some(mut submit) = self.submits.remove(&id) else { return };
        if let Ok(Answer::Submitted { run, already_existed }) = answer
            && traces.is_sampled(*run)
        {
            submit.run = *run;
            submit.repeated = *already_existed;
            submit.at.to_us = now_us();
            traces.send(Record::Submitted(submit));
        }
    }

    /// A batch is proposed to the journal, possibly not for the first time.
    pub fn proposed(&mut self, record: &Bytes, commands: usize) {
        if self.traces.is_some() && self.in_flight.as_ref().is_none_or(|(one, ..)| one != record) {
            self.in_flight = Some((record.clone(), now_us(), commands));
        }
    }

    /// The journal delivered an event, possibly the batch in flight.
    pub fn delivered(&mut self, event: &Event) {
        self.commit = None;
        let Some((expected, from_us, commands)) = &self.in_flight else { return };
        let Event::Delivered { index, record, .. } = event else { return };
        if expected != record {
            return;
        }
        let at = TimeRange { from_us: *from_us, to_us: now_us() };
        self.commit = Some(Commit { at, index: *index, commands: *commands, bytes: record.len() });
        self.in_flight = None;
    }

    /// The commit of the current entry. `None` if this process did not propose it: replayed entries
    /// were traced before.
    pub fn commit(&mut self) -> Option<Commit> {
        self.commit.take()
    }
}

/// Traces a plan.
pub fn planned<'a>(
    traces: Option<&Traces>,
    from_us: u64,
    places: impl Iterator<Item = &'a proto::record::Place>,
) {
    let Some(traces) = traces else { return };
    let mut runs: Vec<(RunId, u64)> = Vec::new();
    for pick in places.flat_map(|place| &place.picks) {
        let run = RunId(pick.run);
        let ranges = proto::element_ranges(&pick.ordinals);
        let count: u64 = ranges.map(|range| u64::from(range.end() - range.start()) + 1).sum();
        match runs.last_mut() {
            Some((last, sum)) if *last == run => *sum += count,
            _ if traces.is_sampled(run) => runs.push((run, count)),
            _ => {}
        }
    }
    if !runs.is_empty() {
        let at = TimeRange { from_us, to_us: now_us() };
        traces.send(Record::Planned { at, runs });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus_client::metrics::counter::Counter;

    fn delivered(record: &Bytes) -> Event {
        Event::Delivered { index: 7, leader: (1, 1), record: record.clone() }
    }

    #[test]
    fn only_batches_of_this_process_are_traced() {
        let (traces, _inbox) = Traces::new(1.0, Counter::default());
        let mut commit_tracker = CommitTracker::new(Some(Arc::new(traces)));
        let mine = Bytes::from_static(b"mine");
        commit_tracker.proposed(&mine, 3);
        commit_tracker.delivered(&delivered(&Bytes::from_static(b"another's")));
        assert_eq!(commit_tracker.commit(), None);
        commit_tracker.delivered(&delivered(&mine));
        let commit = commit_tracker.commit().unwrap();
        assert_eq!((commit.index, commit.commands, commit.bytes), (7, 3, mine.len()));
        assert!(commit.at.from_us <= commit.at.to_us);
        commit_tracker.delivered(&delivered(&mine));
        assert_eq!(commit_tracker.commit(), None, "it is told once");
    }

    #[test]
    fn nothing_is_recorded_without_tracing() {
        let mut commit_tracker = CommitTracker::new(None);
        commit_tracker.request_received(1, Some(Box::default()));
        commit_tracker.proposed(&Bytes::from_static(b"x"), 1);
        assert!(commit_tracker.submits.is_empty() && commit_tracker.in_flight.is_none());
    }
}
