//! The gauges of registered jobs, with series for a limited number of them.
//!
//! The label is `name`, because Prometheus uses `job` for the scraped target. The id of a job has
//! no character that a label would have to escape.

use std::fmt;

use model::{JobId, Observer, Sight};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use state_machine::jobs::JobHealth;
use state_machine::{Jobs, RegisteredJob};

use super::writer::GaugeWriter;

/// The most jobs that have series of their own.
const LISTED_MAX: usize = 1_000;

/// A name, a help text, and the value for a job, if that is known.
type Gauge = (&'static str, &'static str, fn(&JobHealth) -> Option<f64>);

const GAUGES: [Gauge; 4] = [
    (
        "job_last_success_timestamp_seconds",
        "Unix time at which a run of a registered job last succeeded.",
        |job| job.succeeded_ms.map(seconds),
    ),
    (
        "job_last_end_timestamp_seconds",
        "Unix time at which the last run of a registered job ended.",
        |job| job.last_end.map(|end| seconds(end.ended_ms)),
    ),
    (
        "job_last_duration_seconds",
        "Time from the first start in the last run of a registered job to its end; 0 if nothing started.",
        |job| job.last_end.map(|end| seconds(end.duration_ms)),
    ),
    (
        "job_consecutive_failures",
        "Runs of a registered job that have failed since one last succeeded.",
        |job| Some(f64::from(job.failures)),
    ),
];

/// The jobs that one reading of the metrics shows.
#[derive(Debug, Default)]
pub struct JobGauges {
    listed: Vec<(JobId, JobHealth)>,
    omitted_failing: u64,
    omitted_others: u64,
}

impl JobGauges {
    /// Chooses among the jobs that the observer may know of, and of which a run has ended. Failing
    /// jobs come first, so that the limit hides no failure while it can be helped.
    pub fn new(jobs: &Jobs, observer: &Observer) -> JobGauges {
        let visible =
            jobs.iter().filter(|(id, job)| observer.of_job(&job.owner, id) > Sight::Nothing);
        JobGauges::choose(visible.filter_map(|(id, job)| Some((id, ended(job)?))))
    }

    fn choose<'a>(jobs: impl Iterator<Item = (&'a JobId, &'a JobHealth)>) -> JobGauges {
        let (failing, others): (Vec<_>, Vec<_>) = jobs.partition(|(_, job)| job.failures > 0);
        let room_for_others = LISTED_MAX.saturating_sub(failing.len());
        let listed = failing.iter().chain(&others).take(LISTED_MAX);
        JobGauges {
            listed: listed.map(|&(id, job)| (id.clone(), job.clone())).collect(),
            omitted_failing: failing.len().saturating_sub(LISTED_MAX) as u64,
            omitted_others: others.len().saturating_sub(room_for_others) as u64,
        }
    }
}

impl Collector for JobGauges {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, value) in GAUGES {
            let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (id, job) in &self.listed {
                let Some(value) = value(job) else { continue };
                ConstGauge::new(value).encode(family.encode_family(&[("name", id.as_str())])?)?;
            }
        }

        let help = "1 for the final state of the last run of a registered job.";
        let mut family = out.encode_descriptor("job_last_result", help, None, MetricType::Gauge)?;
        for (id, job) in &self.listed {
            let Some(end) = job.last_end else { continue };
            let labels = [("name", id.as_str()), ("state", end.state.name())];
            ConstGauge::new(1_i64).encode(family.encode_family(&labels)?)?;
        }

        let help = "Registered jobs that the limit leaves without series of their own, by state: failing or other";
        let omitted = [("failing", self.omitted_failing), ("other", self.omitted_others)];
        GaugeWriter(&mut out).by_state("jobs_omitted", help, &omitted)
    }
}

/// The health of a job of which a run has ended.
fn ended(job: &RegisteredJob) -> Option<&JobHealth> {
    job.health.as_deref().filter(|health| health.last_end.is_some())
}

fn seconds(milliseconds: u64) -> f64 {
    milliseconds as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Chooses among healthy jobs, which are followed by failing ones.
    fn choose(healthy: usize, failing: usize) -> (usize, usize, u64, u64) {
        let job = |at: usize| {
            let mut health = JobHealth::default();
            health.failures = u32::from(at >= healthy);
            (JobId::new("", &format!("job{at}")), health)
        };
        let jobs = Vec::from_iter((0..healthy + failing).map(job));
        let gauges = JobGauges::choose(jobs.iter().map(|(id, health)| (id, health)));
        let listed_failing = gauges.listed.iter().filter(|(_, job)| job.failures > 0).count();
        (gauges.listed.len(), listed_failing, gauges.omitted_failing, gauges.omitted_others)
    }

    #[test]
    fn the_limit_cuts_healthy_jobs_first_and_counts_what_it_cuts() {
        assert_eq!(choose(3, 2), (5, 2, 0, 0));
        assert_eq!(choose(1_500, 2), (1_000, 2, 0, 502));
        assert_eq!(choose(3, 1_007), (1_000, 1_000, 7, 3));
    }
}
