//! Counts what happens to runs and attempts, from the events of the state machine.

use std::sync::atomic::{AtomicBool, Ordering};

use model::{Ending, TaskState};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use state_machine::{AttemptEnded, Event, PickRefusal};

use super::buckets::{LONG_SECONDS, SECONDS};
use super::registrar::Registrar;

/// A label with a task state.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct StateLabel {
    pub(crate) state: &'static str,
}

/// A label with a reason.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: &'static str,
}

/// Counters of runs, elements and attempts.
#[derive(Debug)]
pub struct Work {
    /// False during the replay at startup: those events were counted by an earlier process.
    is_counting: AtomicBool,
    runs_submitted: Counter,
    runs_ended: Counter,
    placed: Counter,
    /// By reason, in the order of [`PickRefusal::ALL`].
    picks_refused: [Counter; PickRefusal::ALL.len()],
    attempts: Counter,
    returned: Counter,
    nodes_lost: Counter,
    refused_starts: Counter,
    /// By final state, in the order of [`TaskState::ALL`].
    ends: Vec<Counter>,
    start: Histogram,
    ran: Histogram,
    output_bytes: Counter,
    output_dropped: Counter,
}

impl Work {
    pub(crate) fn new(registrar: &mut Registrar<'_>) -> Work {
        let ends = Family::<StateLabel, Counter>::default();
        let counter_of =
            |state: TaskState| ends.get_or_create(&StateLabel { state: state.name() }).clone();
        let ends_by_state = TaskState::ALL
            .map(|state| if state.is_final() { counter_of(state) } else { Counter::default() });
        registrar.add("elements_ended", "Elements that ended, by final state", ends);

        let refused = Family::<ReasonLabel, Counter>::default();
        let counter_of =
            |why: PickRefusal| refused.get_or_create(&ReasonLabel { reason: why.name() }).clone();
        let picks_refused = PickRefusal::ALL.map(counter_of);
        let help =
            "Picks refused at commit, by reason; a pick assigns elements of one task to one node";
        registrar.add("picks_refused", help, refused);

        let mut counter = |name, help| registrar.add(name, help, Counter::default());
        Work {
            is_counting: AtomicBool::new(false),
            runs_submitted: counter("runs_submitted", "Runs that were created"),
            runs_ended: counter("runs_ended", "Runs of which the last element has ended"),
            placed: counter(
                "elements_placed",
                "Placements of elements on nodes; each creates an attempt",
            ),
            picks_refused,
            attempts: counter("attempts_ended", "Attempts that ended"),
            returned: counter(
                "attempts_returned",
                "Attempts that ended and whose element went back to the queue",
            ),
            nodes_lost: counter("nodes_lost", "Nodes declared lost because their lease expired"),
            refused_starts: counter(
                "starts_refused",
                "Attempts whose process could not be started",
            ),
            output_bytes: counter("output_bytes", "Bytes of output written by finished attempts"),
            output_dropped: counter(
                "output_dropped_bytes",
                "Bytes of output of finished attempts that were lost to rotation or could not be written to disk",
            ),
            ends: ends_by_state.to_vec(),
            start: registrar.add(
                "start_seconds",
                "Time from the committed placement of an attempt to the start of its process",
                Histogram::new(SECONDS),
            ),
            ran: registrar.add(
                "attempt_seconds",
                "Run time of an attempt's process",
                Histogram::new(LONG_SECONDS),
            ),
        }
    }

    /// Starts counting, once the replay is complete.
    pub fn start_counting(&self) {
        self.is_counting.store(true, Ordering::Relaxed);
    }

    /// Whether events are new, and not replayed.
    pub fn is_counting(&self) -> bool {
        self.is_counting.load(Ordering::Relaxed)
    }

    /// Counts the events of a journal entry.
    pub fn count_events(&self, events: &[Event]) {
        if !self.is_counting() {
            return;
        }
        for event in events {
            match event {
                Event::RunCreated { .. } => _ = self.runs_submitted.inc(),
                Event::RunEnded { .. } => _ = self.runs_ended.inc(),
                Event::Assigned { items, .. } => _ = self.placed.inc_by(items.len() as u64),
                Event::PickRefused { reason, .. } => {
                    self.picks_refused[*reason as usize].inc();
                }
                Event::NodeLost { .. } => _ = self.nodes_lost.inc(),
                Event::AttemptEnded(ended) => self.attempt(ended),
                Event::ElementsEnded { ordinals, state, .. } => {
                    self.ends[*state as usize].inc_by(ordinals.len());
                }
                _ => {}
            }
        }
    }

    fn attempt(&self, ended: &AttemptEnded) {
        self.attempts.inc();
        match ended.state {
            Some(state) => _ = self.ends[state as usize].inc(),
            None => _ = self.returned.inc(),
        }
        let outcome = &ended.outcome;
        if matches!(outcome.ending, Ending::NotStarted(_)) {
            self.refused_starts.inc();
        }
        if outcome.started_us > 0 {
            self.start
                .observe(outcome.started_us.saturating_sub(ended.placed_ms * 1000) as f64 / 1e6);
            if outcome.ended_us > 0 {
                self.ran.observe(outcome.ended_us.saturating_sub(outcome.started_us) as f64 / 1e6);
            }
        }
        if outcome.output_bytes > 0 {
            self.output_bytes.inc_by(outcome.output_bytes);
            self.output_dropped.inc_by(outcome.output_dropped_bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{NodeId, RunId};
    use prometheus_client::{encoding::text, registry::Registry};

    use super::*;

    #[test]
    fn lost_nodes_are_counted_once() {
        let mut registry = Registry::default();
        let work = Work::new(&mut Registrar(&mut registry));
        let lost = Event::NodeLost { node: NodeId::from_bytes(&[1; 16]).unwrap(), epoch: 2 };
        work.count_events(std::slice::from_ref(&lost)); // Replayed: not counted.
        work.start_counting();
        work.count_events(&[lost.clone(), lost]);
        let mut shown = String::new();
        text::encode(&mut shown, &registry).unwrap();
        assert!(shown.contains("nodes_lost_total 2\n"), "{shown}");
    }

    #[test]
    fn refused_picks_are_counted_by_reason() {
        let mut registry = Registry::default();
        let work = Work::new(&mut Registrar(&mut registry));
        let refused = |reason| Event::PickRefused { run: RunId(1), reason };
        work.count_events(&[refused(PickRefusal::NoRoom)]); // Replayed: not counted.
        work.start_counting();
        for (times, reason) in PickRefusal::ALL.into_iter().enumerate() {
            (0..times).for_each(|_| work.count_events(&[refused(reason)]));
        }
        let mut shown = String::new();
        text::encode(&mut shown, &registry).unwrap();
        for (times, reason) in PickRefusal::ALL.into_iter().enumerate() {
            let line = format!("picks_refused_total{{reason=\"{}\"}} {times}\n", reason.name());
            assert!(shown.contains(&line), "{line} in {shown}");
        }
    }
}
