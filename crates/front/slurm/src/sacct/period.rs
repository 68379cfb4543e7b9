//! The period of `--starttime` and `--endtime`: which states a job had in it, and which part of its time lies in it.

use proto::api::SlurmElement;

use crate::rows::{PENDING, RUNNING, Row, State};

/// Its times are Unix milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) since_ms: u64,
    /// `None` for now, by the clock of the cluster.
    pub(super) until_ms: Option<u64>,
    pub(super) now_ms: u64,
}

impl Period {
    /// Whether a job has waited, run or ended so in this period. Unless its end is given, a job must have waited or run at
    /// its very beginning, as in Slurm.
    pub(super) fn has(self, row: Row<'_>, state: State, is_end_given: bool) -> bool {
        let Row { job, element } = row;
        let until_ms = self.until_ms.map_or(u64::MAX, |ms| ms + 1_000);
        let before_ms = if is_end_given { until_ms } else { self.since_ms + 1_000 };
        // An end of 0 is still to come.
        let overlaps =
            |from_ms: u64, to_ms: u64| from_ms < before_ms && (to_ms == 0 || to_ms > self.since_ms);

        match state {
            PENDING => {
                let waited_until_ms =
                    if element.started_ms > 0 { element.started_ms } else { element.ended_ms };
                overlaps(job.submitted_ms.max(element.requeued_ms), waited_until_ms)
            }
            RUNNING => element.started_ms > 0 && overlaps(element.started_ms, element.ended_ms),
            _ => row.state() == state && element.ended_ms < until_ms,
        }
    }

    /// An element whose start and end lie in this period. If it has not run in it, they are the same.
    pub(super) fn truncate(self, element: &SlurmElement) -> SlurmElement {
        if element.started_ms == 0 {
            return element.clone();
        }
        let ended_ms = if element.ended_ms > 0 { element.ended_ms } else { self.now_ms };
        let ended_ms = ended_ms.min(self.until_ms.unwrap_or(u64::MAX));
        let started_ms = element.started_ms.max(self.since_ms).min(ended_ms);
        SlurmElement { started_ms, ended_ms, ..element.clone() }
    }
}

#[cfg(test)]
mod tests {
    use proto::api::SlurmJob;

    use super::*;

    const MINUTE_MS: u64 = 60_000;
    const PERIOD: Period =
        Period { since_ms: 10 * MINUTE_MS, until_ms: Some(20 * MINUTE_MS), now_ms: 30 * MINUTE_MS };

    fn element(started: u64, ended: u64) -> SlurmElement {
        SlurmElement {
            state: if ended > 0 { "succeeded" } else { "running" }.to_owned(),
            started_ms: started * MINUTE_MS,
            ended_ms: ended * MINUTE_MS,
            ..SlurmElement::default()
        }
    }

    #[test]
    fn only_the_time_within_the_period_counts() {
        let job = SlurmJob::default();
        for (started, ended, minutes) in
            [(5, 12, 2), (12, 15, 3), (15, 25, 5), (5, 0, 10), (25, 28, 0), (0, 0, 0)]
        {
            let element = PERIOD.truncate(&element(started, ended));
            let elapsed_ms = Row { job: &job, element: &element }.elapsed_ms(PERIOD.now_ms);
            assert_eq!(elapsed_ms, minutes * MINUTE_MS, "{started} to {ended}");
        }
    }

    #[test]
    fn a_job_has_each_state_that_it_was_in_during_the_period() {
        let job = SlurmJob::default();
        for (started, ended, expected) in
            [(5, 12, "R CD"), (15, 25, "PD R"), (25, 28, "PD"), (5, 0, "R")]
        {
            let element = element(started, ended);
            let row = Row { job: &job, element: &element };
            let had = crate::rows::STATES.into_iter().filter(|state| PERIOD.has(row, *state, true));
            assert_eq!(Vec::from_iter(had.map(|(short, _)| short)).join(" "), expected);
        }
    }
}
