//! Sums up waits, slowdown and utilization.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::{Job, Node, Workload};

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
    /// When it was submitted, if not at the time of its job.
    pub(crate) submitted_ms: Option<u64>,
    /// The CPUs that it has had beyond its run time, less those that it has shared; in thousandths
    /// times milliseconds.
    pub(crate) extra_cpu_ms: f64,
}

impl Report {
    /// What has really happened; `None` if the workload does not say that for any job.
    pub fn real(workload: &Workload) -> Option<Report> {
        let times = |job: &Job| {
            let one = |time: Range<u64>| Times {
                started_ms: Some(time.start),
                ended_ms: Some(time.end),
                submitted_ms: None,
                extra_cpu_ms: -(job.shared_cpu_ms as f64) / job.run_ms.len() as f64,
            };
            (0..job.started_ms.len()).map(|at| one(job.real_time(at))).collect()
        };
        let times: Vec<Vec<Times>> = workload.jobs.iter().map(times).collect();
        let stay = |node: &Node| {
            Some(
                node.capacity.resources.cpu_milli as f64
                    * node.stay.as_ref().map(|time| time.end - time.start)? as f64,
            )
        };
        let gone_cpu_ms = workload.nodes.iter().filter_map(stay).sum();
        Some(Report::new(workload, &times, gone_cpu_ms)).filter(|report| report.all.jobs > 0)
    }

    /// Summarizes the times of each job's elements. `gone_cpu_ms` is the CPU time that was available on
    /// nodes which have since left the cluster.
    pub(crate) fn new(workload: &Workload, times: &[Vec<Times>], gone_cpu_ms: f64) -> Report {
        let jobs = &workload.jobs;
        let ends =
            |times: &Vec<Times>| times.iter().filter_map(|one| one.ended_ms).max().unwrap_or(0);
        let ends: Vec<u64> = times.iter().map(ends).collect();
        let first_ms = jobs.iter().map(|job| job.submitted_ms).min().unwrap_or(0);
        let span_ms = ends.iter().max().map_or(0, |last_ms| last_ms.saturating_sub(first_ms));

        let mut report = Report { span_s: span_ms as f64 / 1000.0, ..Report::default() };
        for (job, times) in jobs.iter().zip(times) {
            let submitted_ms = times.first().and_then(|one| one.submitted_ms);
            let ready_ms = submitted_ms.unwrap_or_else(|| {
                job.needs.iter().map(|need| ends[*need]).fold(job.submitted_ms, u64::max)
            });
            for (times, run_ms) in times.iter().zip(&job.run_ms) {
                let Times { started_ms: Some(started_ms), ended_ms: Some(ended_ms), .. } = *times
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
                    utilization: job.cpu_milli() as f64 * *run_ms as f64 + times.extra_cpu_ms,
                };
                report.all.add(one);
                report.owners.entry(job.owner.clone()).or_default().add(one);
            }
        }

        // Cap utilization at 100%: a node may have been larger in the past, and older records count
        // borrowed CPUs twice.
        let available_cpu_ms = (workload.cpu_milli() as f64 * span_ms as f64 + gone_cpu_ms)
            .max(report.all.utilization);
        for sums in report.owners.values_mut().chain([&mut report.all]) {
            sums.divide(available_cpu_ms);
        }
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
