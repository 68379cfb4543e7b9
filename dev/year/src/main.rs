//! Writes the history of a node that has run 1,000 jobs of 50 owners for 400 days.
//!
//! Running the jobs would take hours, and all runs would end today. So the facts are made up, and
//! then flushed and merged by the library that a node uses. No output of tasks is written.
//!
//! It must never replace a history that has runs.

mod jobs;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use history::{Fact, History, RunFilter, Settings};
use model::{Keep, Retention};

use jobs::{HOURLY_JOBS, JOBS, Job};

const DAY_MS: u64 = 86_400_000;
const DAYS: u64 = 400;
/// One in this many runs takes weeks, and so is stored far from the runs that began with it.
const LONG_RUN_EVERY: u64 = 50_000;
/// As many as a busy node flushes at once.
const FLUSH_FACTS: usize = 32 << 10;

/// Make the data of an old node
#[derive(Parser, Debug)]
enum Args {
    /// Write the files of the jobs, for `windlass apply`
    Jobs { directory: PathBuf },
    /// Fill a data directory that has just been restored, which leaves run numbers unused
    History { data_dir: PathBuf, runs: u64 },
    /// Write only the sums for `usage`, as a node does after five minutes
    Sums { data_dir: PathBuf },
}

fn main() -> Result<()> {
    let jobs: Vec<Job> = (0..JOBS).map(Job::new).collect();
    match Args::parse() {
        Args::Jobs { directory } => write_jobs(&directory, &jobs),
        Args::History { data_dir, runs } => write_history(&data_dir.join("history"), &jobs, runs),
        Args::Sums { data_dir } => {
            write_sums(&History::open(&data_dir.join("history"), Settings::default())?)
        }
    }
}

fn write_jobs(directory: &Path, jobs: &[Job]) -> Result<()> {
    fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
    for (number, job) in jobs.iter().enumerate() {
        let path = directory.join(format!("{number}.json"));
        fs::write(&path, job.file()).with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}

fn write_history(dir: &Path, jobs: &[Job], runs: u64) -> Result<()> {
    let last_index = remove_restored(dir, runs)?;
    let keep = Keep { days: 2 * DAYS as u32, runs: 0 };
    let retention = Retention { success: keep, failure: keep };
    let history = History::open(dir, Settings { retention, ..Settings::default() })?;

    // Each run begins in a journal entry of its own, which also has the runs that have ended by then.
    let now_ms = system::now_ms();
    let mut running = BTreeMap::<(u64, u64), [Fact; 2]>::new();
    for run in 1..=runs {
        let tick_ms = now_ms - (runs + 1 - run) * DAYS * DAY_MS / runs;
        let noise = splitmix::mix(run);
        let ran_ms =
            if run.is_multiple_of(LONG_RUN_EVERY) { 40 * DAY_MS } else { 100 + noise % 600_000 };
        let ended_ms = now_ms.min(tick_ms + ran_ms);
        let job = &jobs[job_of(run)];
        running.insert((ended_ms, run), job.end(run, tick_ms..ended_ms, noise));

        let mut facts = Vec::from(job.begin(run, tick_ms));
        while let Some(first) = running.first_entry()
            && first.key().0 <= tick_ms
        {
            facts.extend(first.remove());
        }
        history.add([(run, facts)]);
        if history.pending().facts >= FLUSH_FACTS {
            history.flush()?;
            while history.maintain(now_ms)? {}
        }
    }

    history.add([(last_index, running.into_values().flatten().collect())]);
    history.flush()?;
    while history.maintain(now_ms)? {}
    write_sums(&history)
}

fn write_sums(history: &History) -> Result<()> {
    Ok(history.update_sums(&mut |runs| query::sharing::sum_up(history, runs))?)
}

/// Removes the history that a restore has made; returns the last journal entry that it covered.
fn remove_restored(dir: &Path, runs: u64) -> Result<u64> {
    let restored = History::open(dir, Settings::default())?;
    let last_index = restored.durable_index();
    let is_empty = restored.runs(&RunFilter::default()).next().is_none();
    ensure!(is_empty && last_index > runs, "{} has not just been restored", dir.display());
    fs::remove_dir_all(dir).with_context(|| format!("removing {}", dir.display()))?;
    Ok(last_index)
}

/// The jobs take turns, with one daily run after 24 hourly ones.
fn job_of(run: u64) -> usize {
    let daily_runs = run as usize / 25;
    if run.is_multiple_of(25) {
        HOURLY_JOBS + daily_runs % (JOBS - HOURLY_JOBS)
    } else {
        (run as usize - daily_runs) % HOURLY_JOBS
    }
}
