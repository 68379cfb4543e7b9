//! The sums of one block of runs, and their encoding as columns of differences.

use std::collections::BTreeMap;
use std::ops::Range;

use model::{Resources, RunId};

use crate::block::{self, HEADER_BYTES, Key, Kind, Meta};
use crate::bytes::{Decoder, Encoder};
use crate::fact::{RunHead, StateSet};

/// What attempts of one run with the same request have reserved and used.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UsageSum {
    /// The number of attempts.
    pub attempts: u64,
    /// From the first start to the last end, in Unix microseconds.
    pub time_us: Range<u64>,
    /// The total time for which they had their resources.
    pub held_us: u64,
    /// What each of them has reserved.
    pub resources: Resources,
    /// The same for GPUs, in thousandths.
    pub gpu_milli: u64,
    /// What other attempts count already, in thousandths of CPUs times milliseconds.
    pub shared_cpu_ms: u64,
    /// Their total CPU time.
    pub cpu_us: u64,
    /// The mean of their peaks of memory, weighted by time.
    pub memory_peak_bytes: f64,
}

/// The names by which usage is grouped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobNames<'a> {
    /// The job's owner.
    pub owner: &'a str,
    /// Its namespace.
    pub namespace: &'a str,
    /// Its name; empty if it has none.
    pub name: &'a str,
    /// The title of a run without a name; otherwise empty.
    pub title: &'a str,
    /// Its account; empty if it has none.
    pub account: &'a str,
}

impl<'a> JobNames<'a> {
    /// The names of a run with these labels.
    pub fn new(
        owner: &'a str,
        namespace: &'a str,
        name: &'a str,
        labels: &'a [(String, String)],
    ) -> JobNames<'a> {
        let label = |wanted: &str| {
            labels.iter().find(|(key, _)| key == wanted).map_or("", |(_, value)| value.as_str())
        };
        let title = if name.is_empty() { label(model::job::TITLE) } else { "" };
        JobNames { owner, namespace, name, title, account: label(model::job::ACCOUNT) }
    }
}

/// A sum, with what is needed of its run.
#[derive(Debug)]
pub struct RunSum<'a> {
    /// The run.
    pub run: RunId,
    /// Its job.
    pub job: JobNames<'a>,
    /// The sum.
    pub sum: UsageSum,
    pub(super) submitted_ms: u64,
    pub(super) ended_ms: u64,
}

const COLUMNS: usize = 14;

impl<'a> RunSum<'a> {
    pub(super) fn new(head: &'a RunHead, sum: UsageSum) -> RunSum<'a> {
        let profile = &head.profile;
        let job = JobNames::new(&profile.owner, &profile.namespace, &profile.name, &profile.labels);
        RunSum { run: head.run, job, sum, submitted_ms: head.submitted_ms, ended_ms: head.ended_ms }
    }

    /// `job` is the position of its names in the file.
    fn to_columns(&self, job: u64) -> [u64; COLUMNS] {
        let sum = &self.sum;
        let span_us = sum.time_us.end.wrapping_sub(sum.time_us.start);
        [
            self.run.0,
            job,
            self.submitted_ms,
            self.ended_ms,
            sum.attempts,
            sum.time_us.start,
            span_us,
            // This is zero for a single attempt.
            sum.held_us.wrapping_sub(span_us),
            sum.resources.cpu_milli,
            sum.resources.memory_bytes,
            sum.gpu_milli,
            sum.shared_cpu_ms,
            sum.cpu_us,
            // A whole number ends in zero bytes, so this is short.
            sum.memory_peak_bytes.to_bits().swap_bytes(),
        ]
    }

    fn from_columns(columns: [u64; COLUMNS], jobs: &[JobNames<'a>]) -> Option<RunSum<'a>> {
        let [run, job, submitted_ms, ended_ms, of_sum @ ..] = columns;
        let [attempts, start_us, span_us, beyond_span_us, amounts @ ..] = of_sum;
        let [cpu_milli, memory_bytes, gpu_milli, shared_cpu_ms, cpu_us, peak] = amounts;
        let sum = UsageSum {
            attempts,
            time_us: start_us..start_us.checked_add(span_us)?,
            held_us: span_us.wrapping_add(beyond_span_us),
            resources: Resources { cpu_milli, memory_bytes },
            gpu_milli,
            shared_cpu_ms,
            cpu_us,
            memory_peak_bytes: f64::from_bits(peak.swap_bytes()),
        };
        let job = *jobs.get(usize::try_from(job).ok()?)?;
        Some(RunSum { run: RunId(run), job, sum, submitted_ms, ended_ms })
    }
}

/// The content of a file: one block, with the names of the jobs and then the columns.
pub(super) fn pack(sums: &[RunSum<'_>]) -> Vec<u8> {
    let mut positions = BTreeMap::new();
    let mut names = Encoder::default();
    let mut rows = Vec::new();
    for sum in sums {
        let next = positions.len() as u64;
        let position = *positions.entry(sum.job).or_insert(next);
        if position == next {
            names.text(sum.job.owner);
            names.text(sum.job.namespace);
            names.text(sum.job.name);
            names.text(sum.job.title);
            names.text(sum.job.account);
        }
        rows.push(sum.to_columns(position));
    }

    let mut out = Encoder::default();
    out.bytes(&names.0);
    out.number(rows.len() as u64);
    for column in 0..COLUMNS {
        let mut previous = 0;
        for row in &rows {
            out.delta(previous, row[column]);
            previous = row[column];
        }
    }
    block::pack(Kind::Summaries, out.0, 0, Key::MIN, Key::MIN, StateSet::default(), 0).1
}

/// Verifies and decompresses a file, for [`decode`].
pub(super) fn unpack(file: &[u8]) -> Option<Vec<u8>> {
    let (header, payload) = file.split_at_checked(HEADER_BYTES)?;
    Meta::parse(header, 0)?.unpack(payload)
}

pub(crate) fn decode(raw: &[u8]) -> Option<Vec<RunSum<'_>>> {
    let mut raw = Decoder(raw);
    let mut names = Decoder(raw.bytes()?);
    let mut jobs = Vec::new();
    while !names.is_empty() {
        jobs.push(JobNames {
            owner: names.str()?,
            namespace: names.str()?,
            name: names.str()?,
            title: names.str()?,
            account: names.str()?,
        });
    }

    let count = raw.count()?;
    if count > raw.0.len() / COLUMNS {
        return None;
    }
    let mut rows = vec![[0; COLUMNS]; count];
    for column in 0..COLUMNS {
        let mut value = 0;
        for row in &mut rows {
            value = raw.delta(value)?;
            row[column] = value;
        }
    }
    rows.into_iter().map(|row| RunSum::from_columns(row, &jobs)).collect()
}
