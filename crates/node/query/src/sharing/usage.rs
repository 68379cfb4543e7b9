//! What attempts have reserved and used in a period.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use history::{AttemptFact, History, JobNames, UsageSum};
use model::{JobId, JobSpec, Observer, Outcome, Sight, TaskSpec, gpus};
use proto::api::{UsageReport, UsageRow};
use state_machine::{Assigned, Run};

use super::{HOUR_MS, past};
use crate::view::View;

const ROWS_MAX: usize = 10_000;
const GIB: f64 = (1u64 << 30) as f64;

/// What a row stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupBy {
    /// An owner.
    Owner,
    /// A namespace.
    Namespace,
    /// The name of a job, or else the title of a run.
    Job,
    /// The label `account` of a run.
    Account,
}

impl GroupBy {
    /// Parses its name; the empty one is `owner`.
    pub fn parse(name: &str) -> Option<GroupBy> {
        let all = [GroupBy::Owner, GroupBy::Namespace, GroupBy::Job, GroupBy::Account];
        all.into_iter().find(|by| by.name() == name || name.is_empty())
    }

    fn name(self) -> &'static str {
        match self {
            GroupBy::Owner => "owner",
            GroupBy::Namespace => "namespace",
            GroupBy::Job => "job",
            GroupBy::Account => "account",
        }
    }

    fn key<'a>(self, job: JobNames<'a>, observer: &Observer) -> Cow<'a, str> {
        let shows_labels = || observer.of_run(job.owner, job.namespace, job.name) >= Sight::Use;
        match self {
            GroupBy::Owner => job.owner.into(),
            GroupBy::Namespace => job.namespace.into(),
            GroupBy::Account if shows_labels() => job.account.into(),
            GroupBy::Account => "".into(),
            GroupBy::Job if !job.title.is_empty() && shows_labels() => {
                JobId::new(job.namespace, job.title).to_string().into()
            }
            GroupBy::Job if job.name.is_empty() => "".into(),
            GroupBy::Job => JobId::new(job.namespace, job.name).to_string().into(),
        }
    }
}

/// What one attempt has reserved.
pub(super) struct Reserved<'a> {
    spec: &'a TaskSpec,
    /// When, in Unix microseconds.
    time: Range<u64>,
    /// Its limit of memory, or 0 for that of its task.
    memory_limit_bytes: u64,
    /// What another attempt counts already, in thousandths of CPUs times milliseconds.
    shared_cpu_ms: u64,
    /// Its GPUs, in thousandths.
    gpu_milli: u64,
    /// How it has ended, if it has.
    outcome: Option<&'a Outcome>,
}

impl<'a> Reserved<'a> {
    pub(super) fn of_ended(job: &'a JobSpec, attempt: &'a AttemptFact) -> Option<Reserved<'a>> {
        let AttemptFact { outcome, occupancy, .. } = attempt;
        let spec = &job.tasks[attempt.task as usize];
        Some(Reserved {
            spec,
            gpu_milli: spec.counted.get(gpus::NAME).saturating_add(occupancy.extra_gpu_milli),
            time: occupancy.time_us(attempt.placed_ms, outcome)?,
            memory_limit_bytes: outcome.usage.memory_limit_bytes.max(occupancy.raised_memory_bytes),
            shared_cpu_ms: occupancy.shared_cpu_ms,
            outcome: Some(outcome),
        })
    }

    pub(super) fn of_placed(run: &'a Run, at: &Assigned, now_ms: u64) -> Option<Reserved<'a>> {
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        let from_us = if live.has_room_since_placement {
            live.placed_ms.saturating_mul(1000)
        } else {
            live.started_us
        };
        (from_us > 0).then(|| Reserved {
            spec: &run.spec.tasks[at.task as usize],
            time: from_us..now_ms.saturating_mul(1000),
            memory_limit_bytes: live.raised_memory_bytes,
            shared_cpu_ms: at.loan.map_or(0, |loan| loan.cpu_ms(now_ms)),
            gpu_milli: at.counted.get(gpus::NAME),
            outcome: None,
        })
    }

    pub(super) fn to_sum(&self) -> UsageSum {
        // An attempt that took no time is still one.
        let end_us = self.time.end.max(self.time.start.saturating_add(1));
        let peak_bytes = |end: &Outcome| end.memory_peak_bytes.max(end.usage.memory_peak_bytes);
        UsageSum {
            attempts: 1,
            time_us: self.time.start..end_us,
            held_us: end_us - self.time.start,
            resources: self.spec.resources_at(self.memory_limit_bytes),
            gpu_milli: self.gpu_milli,
            shared_cpu_ms: self.shared_cpu_ms,
            cpu_us: self.outcome.map_or(0, |end| end.cpu_us),
            memory_peak_bytes: self.outcome.map_or(0, peak_bytes) as f64,
        }
    }
}

type Visit<'a> = &'a mut dyn FnMut(JobNames<'_>, &UsageSum);

fn names(job: &JobSpec) -> JobNames<'_> {
    JobNames::new(&job.owner, &job.namespace, &job.name, &job.labels)
}

/// Passes on the attempts of the runs that overlap a period. Returns the number of damaged records.
///
/// `section_of` numbers the sections into which the caller divides time in microseconds. A sum of
/// several attempts cannot be divided, so its run is read if the sum lies in more than one section.
fn visit(
    view: &View,
    history: &History,
    period_ms: Range<u64>,
    now_ms: u64,
    section_of: impl Fn(u64) -> u64,
    each: Visit<'_>,
) -> u64 {
    let is_usable = |sum: &UsageSum| {
        sum.attempts == 1
            || section_of(sum.time_us.start) == section_of(sum.time_us.end.saturating_sub(1))
    };
    let (mut remaining, mut damaged) = history.visit_sums(period_ms, |of_run| {
        let is_active = view.state.runs().contains(of_run[0].run);
        if is_active || !of_run.iter().all(|one| is_usable(&one.sum)) {
            return false;
        }
        for one in of_run {
            each(one.job, &one.sum);
        }
        true
    });

    remaining.extend(view.state.runs().ids());
    damaged += past::visit_selected(view, history, &remaining, |run, job, attempts| {
        let live = view.state.run(run);
        for attempt in attempts {
            // History may be newer than the state. An attempt that is still active there counts below.
            let task = live.as_ref().map(|live| &live.tasks[attempt.task as usize]);
            let active = task.and_then(|task| task.live.get(&attempt.ordinal));
            if active.is_none_or(|active| active.number > attempt.number)
                && let Some(reserved) = Reserved::of_ended(job, &attempt)
            {
                each(names(job), &reserved.to_sum());
            }
        }
    });

    for at in view.state.nodes().values().flat_map(|node| node.assigned.values()) {
        let Some(run) = view.state.run(at.run) else { continue };
        if let Some(reserved) = Reserved::of_placed(&run, at, now_ms) {
            each(names(&run.spec), &reserved.to_sum());
        }
    }
    damaged
}

/// What each owner has reserved in each of `steps` periods from `since_ms` on.
pub fn series(
    view: &View,
    history: &History,
    since_ms: u64,
    step_ms: u64,
    steps: usize,
    now_ms: u64,
) -> BTreeMap<String, Vec<UsageRow>> {
    let since_us = since_ms.saturating_mul(1000);
    let step_us = step_ms.max(1).saturating_mul(1000);
    let step_of = |us: u64| us.saturating_sub(since_us) / step_us;
    let section_of = |us: u64| if us < since_us { 0 } else { 1 + step_of(us) };

    let mut owners = BTreeMap::<String, Vec<UsageRow>>::new();
    visit(view, history, since_ms..u64::MAX, now_ms, section_of, &mut |job, sum| {
        let time = &sum.time_us;
        if time.end < since_us {
            return;
        }
        if owners.len() < ROWS_MAX && !owners.contains_key(job.owner) {
            owners.insert(job.owner.to_owned(), vec![UsageRow::default(); steps]);
        }

        let Some(rows) = owners.get_mut(job.owner) else { return };
        let covered = step_of(time.start)..=step_of(time.end);
        for step in covered.take_while(|step| *step < steps as u64) {
            let from_us = since_us + step * step_us;
            add(&mut rows[step as usize], &(from_us..from_us.saturating_add(step_us)), sum);
        }
    });
    owners.values_mut().flatten().for_each(raise_to_zero);
    owners
}

/// Sums up a period in Unix milliseconds. An attempt counts with the part of its time that lies in it.
pub fn usage(
    view: &View,
    history: &History,
    period: Range<u64>,
    by: GroupBy,
    observer: &Observer,
    now_ms: u64,
) -> UsageReport {
    let period_us = period.start.saturating_mul(1000)..period.end.saturating_mul(1000);
    let mut rows: BTreeMap<String, UsageRow> = BTreeMap::new();
    let section_of = |us: u64| u64::from(us >= period_us.start) + u64::from(us >= period_us.end);
    let damaged = visit(view, history, period.clone(), now_ms, section_of, &mut |job, sum| {
        let key = by.key(job, observer);
        match rows.get_mut(&*key) {
            Some(row) => add(row, &period_us, sum),
            None => add(rows.entry(key.into_owned()).or_default(), &period_us, sum),
        }
    });

    let rows = rows.into_iter().filter(|(_, row)| row.attempts > 0);
    let mut rows: Vec<UsageRow> = rows.map(|(name, row)| UsageRow { name, ..row }).collect();
    rows.iter_mut().for_each(raise_to_zero);
    rows.sort_by(|one, other| other.cpu_hours_reserved.total_cmp(&one.cpu_hours_reserved));
    let is_complete =
        damaged == 0 && rows.len() <= ROWS_MAX && !history.has_gaps_since(period.start);
    rows.truncate(ROWS_MAX);
    UsageReport {
        since_ms: period.start,
        until_ms: period.end,
        by: by.name().to_owned(),
        rows,
        is_complete,
        storage: Vec::new(),
    }
}

/// A row can have the correction for a loan without the attempts that it corrects.
fn raise_to_zero(row: &mut UsageRow) {
    row.cpu_hours_reserved = row.cpu_hours_reserved.max(0.0);
}

/// Adds the part of a sum that lies in a period, in microseconds.
fn add(row: &mut UsageRow, period: &Range<u64>, sum: &UsageSum) {
    let time = &sum.time_us;
    let within_us = time.end.min(period.end).saturating_sub(time.start.max(period.start));
    if within_us == 0 {
        return;
    }

    let all_us = sum.held_us as f64;
    let attempts_at_once = all_us / (time.end - time.start) as f64;
    let hours = within_us as f64 * attempts_at_once / 1000.0 / HOUR_MS;
    // This is negative for a child that has lent on what it borrowed, and has ended first: its
    // parent and its own child both count those CPUs.
    let own_cpu_milli = sum.resources.cpu_milli as f64 - sum.shared_cpu_ms as f64 * 1000.0 / all_us;

    row.attempts += sum.attempts;
    row.cpu_hours_reserved += hours * own_cpu_milli / 1000.0;
    row.memory_hours_reserved += hours * sum.resources.memory_bytes as f64 / GIB;
    row.gpu_hours_reserved += hours * sum.gpu_milli as f64 / gpus::WHOLE as f64;
    row.cpu_hours_used += hours * sum.cpu_us as f64 / all_us;
    row.memory_hours_used += hours * sum.memory_peak_bytes / GIB;
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_US: u64 = 3_600_000_000;

    #[test]
    fn an_attempt_counts_with_the_part_that_lies_in_the_period() {
        let mut spec = TaskSpec::new(Vec::new());
        spec.resources = model::Resources { cpu_milli: 4_000, memory_bytes: 8 << 30 };
        spec.counted = [(gpus::NAME.to_owned(), 500)].into_iter().collect();
        let ended = Outcome::from_ending(model::Ending::Exited { code: 0 });
        let outcome = Outcome { cpu_us: 4 * HOUR_US, memory_peak_bytes: 1 << 30, ..ended };
        let mut row = UsageRow::default();
        let attempt = Reserved {
            spec: &spec,
            time: 0..4 * HOUR_US,
            memory_limit_bytes: 0,
            shared_cpu_ms: 0,
            gpu_milli: spec.counted.get(gpus::NAME),
            outcome: Some(&outcome),
        };
        add(&mut row, &(2 * HOUR_US..9 * HOUR_US), &attempt.to_sum());
        add(&mut row, &(5 * HOUR_US..9 * HOUR_US), &attempt.to_sum());
        assert_eq!((row.attempts, row.cpu_hours_reserved, row.cpu_hours_used), (1, 8.0, 2.0));
        assert_eq!(
            (row.memory_hours_reserved, row.memory_hours_used, row.gpu_hours_reserved),
            (16.0, 2.0, 1.0)
        );
    }
}
