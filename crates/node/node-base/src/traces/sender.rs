//! Sends records to whatever makes traces of them, and decides which runs are traced.

use model::RunId;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::mpsc;

use super::record::Record;

/// Maximum number of queued records.
const RECORDS_MAX: usize = 8192;

/// Sends records without blocking.
#[derive(Debug)]
pub struct Traces {
    records: mpsc::Sender<Record>,
    /// A run is traced if its hash does not exceed this.
    threshold: u64,
    dropped: Counter,
}

impl Traces {
    /// `sample` is the fraction of runs to trace, from 0 to 1.
    pub fn new(sample: f64, dropped: Counter) -> (Traces, mpsc::Receiver<Record>) {
        let (records, inbox) = mpsc::channel(RECORDS_MAX);
        // The conversion saturates: 1.0 becomes `u64::MAX`.
        let threshold = (sample.clamp(0.0, 1.0) * u64::MAX as f64) as u64;
        (Traces { records, threshold, dropped }, inbox)
    }

    /// Whether a run is traced. This depends only on its number, so that all nodes and processes
    /// decide alike and a trace is either complete or absent.
    pub(crate) fn is_sampled(&self, run: RunId) -> bool {
        splitmix::mix(run.0) <= self.threshold
    }

    pub(crate) fn send(&self, record: Record) {
        if self.records.try_send(record).is_err() {
            self.dropped.inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traces::TimeRange;

    #[test]
    fn sampling_is_deterministic() {
        let count = |sample| {
            let (traces, _inbox) = Traces::new(sample, Counter::default());
            (1..=10_000).filter(|run| traces.is_sampled(RunId(*run))).count()
        };
        assert_eq!((count(1.0), count(0.0)), (10_000, 0));
        assert!((2_300..2_700).contains(&count(0.25)), "{}", count(0.25));
        assert_eq!(count(0.25), count(0.25));
    }

    #[test]
    fn records_beyond_the_limit_are_counted_and_dropped() {
        let dropped = Counter::default();
        let (traces, mut inbox) = Traces::new(1.0, dropped.clone());
        let planned = || Record::Planned { at: TimeRange::default(), runs: Vec::new() };
        (0..RECORDS_MAX + 5).for_each(|_| traces.send(planned()));
        assert_eq!(dropped.get(), 5);
        assert!(inbox.try_recv().is_ok());
        drop(inbox);
        traces.send(planned());
        assert_eq!(dropped.get(), 6);
    }
}
