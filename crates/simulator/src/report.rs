//! Sums up waits, slowdown and utilization.

use std::collections::BTreeMap;

use crate::{Job, Workload};

/// A shorter job counts as this long in its slowdown, in milliseconds.
const SLOWDOWN_BOUND_MS: u64 = 10_000;

/// What has become of some jobs. Each element of an array counts as a job, and a gang as one.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Figures {
    /// The number of those that have ended.
    pub jobs: u64,
    /// The mean time from being ready to the first start, in seconds.
    pub wait_mean_s: f64,
    /// The longest such time.
    pub wait_max_s: f64,
    /// The mean of max(1, (wait + run) / max(run, 10 s)).
    pub bounded_slowdown_mean: f64,
    /// The CPUs that they have reserved, as a part of all from the first submission to the last end.
    pub utilization: f64,
}

/// What has become of a workload.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// All jobs.
    pub all: Figures,
    /// Those of each owner.
    pub owners: BTreeMap<String, Figures>,
    /// The time from the first submission to the last end, in seconds.
    pub span_s: f64,
    /// The jobs that have never run: no node or quota allows them, or a job that they need.
    pub never_ran: u64,
    /// How often a job was preempted.
    pub preemptions: u64,
}

/// When an element has first started, and when it has ended for good.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Times {
    pub(crate) started_ms: Option<u64>,
    pub(crate) ended_ms: Option<u64>,
}

impl Report {
    /// What has really happened on nodes with this many thousandths of CPUs; `None` if the workload does
    /// not say that for any job.
    pub fn real(workload: &Workload, cpu_milli: u64) -> Option<Report> {
        let times = |job: &Job| {
            let one = |(started_ms, run_ms): (&u64, &u64)| Times {
                started_ms: Some(*started_ms),
                ended_ms: Some(started_ms.saturating_add(*run_ms)),
            };
            job.started_ms.iter().zip(&job.run_ms).map(one).collect()
        };
        let times: Vec<Vec<Times>> = workload.jobs.iter().map(times).collect();
        Some(Report::new(&workload.jobs, &times, cpu_milli)).filter(|report| report.all.jobs > 0)
    }

    /// `times` has those of the elements of each job.
    pub(crate) fn new(jobs: &[Job], times: &[Vec<Times>], cpu_milli: u64) -> Report {
        let ends =
            |times: &Vec<Times>| times.iter().filter_map(|one| one.ended_ms).max().unwrap_or(0);
        let ends: Vec<u64> = times.iter().map(ends).collect();
        let first_ms = jobs.iter().map(|job| job.submitted_ms).min().unwrap_or(0);
        let span_ms = ends.iter().max().map_or(0, |last_ms| last_ms.saturating_sub(first_ms));
        let mut report = Report { span_s: span_ms as f64 / 1000.0, ..Report::default() };
        for (job, times) in jobs.iter().zip(times) {
            let ready_ms =
                job.needs.iter().map(|need| ends[*need]).fold(job.submitted_ms, u64::max);
            for (times, run_ms) in times.iter().zip(&job.run_ms) {
                let Times { started_ms: Some(started_ms), ended_ms: Some(ended_ms) } = *times
                else {
                    report.never_ran += 1;
                    continue;
                };
                let took_ms = ended_ms.saturating_sub(ready_ms) as f64;
                let one = Figures {
                    jobs: 1,
                    wait_mean_s: started_ms.saturating_sub(ready_ms) as f64 / 1000.0,
                    wait_max_s: started_ms.saturating_sub(ready_ms) as f64 / 1000.0,
                    bounded_slowdown_mean: (took_ms / SLOWDOWN_BOUND_MS.max(*run_ms) as f64)
                        .max(1.0),
                    utilization: job.cpu_milli() as f64 * *run_ms as f64,
                };
                report.all.add(one);
                report.owners.entry(job.owner.clone()).or_default().add(one);
            }
        }
        let all = cpu_milli as f64 * span_ms as f64;
        report.owners.values_mut().chain([&mut report.all]).for_each(|sums| sums.divide(all));
        report
    }
}

impl Figures {
    fn add(&mut self, other: Figures) {
        self.jobs += other.jobs;
        self.wait_mean_s += other.wait_mean_s;
        self.wait_max_s = self.wait_max_s.max(other.wait_max_s);
        self.bounded_slowdown_mean += other.bounded_slowdown_mean;
        self.utilization += other.utilization;
    }

    /// Turns sums into means. `all` is what the nodes had, in thousandths of CPUs times milliseconds.
    fn divide(&mut self, all: f64) {
        self.wait_mean_s /= self.jobs.max(1) as f64;
        self.bounded_slowdown_mean /= self.jobs.max(1) as f64;
        self.utilization /= all.max(1.0);
    }
}
