//! Reports from sums equal those from the attempts, and read none of them.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::{AttemptFact, Fact, Purge, RunFact, RunFilter, RunHead, Settings};
use model::{
    Ending, Fence, JobSpec, NodeId, Occupancy, Outcome, Resources, TaskSpec, TaskState, gpus,
};
use proto::api::UsageRow;

use super::*;
use crate::sharing::{GroupBy, series, usage};

const MINUTE_MS: u64 = 60_000;
const BEGIN_MS: u64 = 30_000_000 * MINUTE_MS;
const NOW_MS: u64 = BEGIN_MS + 240 * MINUTE_MS;

struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        splitmix::next(&mut self.0) % end
    }

    /// A duration below `minutes`. Half are multiples of five minutes, so that times often coincide.
    fn ms(&mut self, minutes: u64) -> u64 {
        let ms = self.below(minutes * MINUTE_MS);
        if self.below(2) == 0 { ms } else { ms - ms % (5 * MINUTE_MS) }
    }

    fn task(&mut self) -> TaskSpec {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.resources =
            Resources { cpu_milli: 500 << self.below(2), memory_bytes: self.below(2) << 30 };
        task.counted = [(gpus::NAME.to_owned(), 500 << self.below(2))].into_iter().collect();
        task
    }

    fn attempt(&mut self, run: RunId, ordinal: u32, submitted_ms: u64) -> Fact {
        let placed_ms = submitted_ms + self.ms(30);
        let outcome = Outcome {
            started_us: placed_ms * 1000,
            ended_us: (placed_ms + self.ms(12)) * 1000,
            cpu_us: self.below(1 << 30),
            memory_peak_bytes: self.below(1 << 20) << 12,
            ..Outcome::from_ending(Ending::Exited { code: 0 })
        };
        Fact::Attempt(AttemptFact {
            run,
            task: self.below(2) as u32,
            ordinal,
            number: 1,
            fence: Fence(1),
            node: NodeId::from_bytes(&[1; 16]).unwrap(),
            placed_ms,
            outcome,
            occupancy: Occupancy { shared_cpu_ms: self.below(1 << 20), ..Occupancy::default() },
            because: None,
            state: Some(TaskState::Succeeded),
        })
    }

    fn run(&mut self, run: RunId) -> Vec<Fact> {
        let spec = JobSpec {
            owner: format!("owner-{}", self.below(3)),
            namespace: format!("team-{}", self.below(2)),
            name: "j".repeat(self.below(3) as usize),
            labels: vec![
                (model::job::TITLE.to_owned(), format!("title {}", run.0 % 3)),
                (model::job::ACCOUNT.to_owned(), format!("grant {}", run.0 % 4)),
            ],
            tasks: vec![self.task(), self.task()],
            ..JobSpec::default()
        };
        let state = TaskState::Succeeded;
        let verdict = state_machine::Verdict { state, exit_code: 0, summary: String::new() };
        let profile = Arc::new(crate::facts::profile(&spec, verdict, vec![vec![(state, 1)]; 2]));
        let submitted_ms = BEGIN_MS + self.ms(180);
        let ended_ms = submitted_ms + 42 * MINUTE_MS;
        let head =
            RunHead { run, submitted_ms, started_us: submitted_ms * 1000, ended_ms, profile };

        let ordinals = 0..self.below(20) as u32;
        let mut facts: Vec<Fact> =
            ordinals.map(|ordinal| self.attempt(run, ordinal, submitted_ms)).collect();
        facts.push(Fact::Run(Box::new(RunFact { head, job: proto::encode_job(&spec).into() })));
        facts
    }
}

fn update(history: &History) {
    history.update_sums(&mut |runs| sum_up(history, runs)).unwrap();
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("sums")).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// The rows of all kinds of reports, for a period that depends on `seed`.
fn reports(history: &History, seed: u64) -> Vec<UsageRow> {
    let mut random = Random(seed);
    let view = View::default();
    let since_ms = BEGIN_MS + random.ms(120);
    let length_ms = 5 * MINUTE_MS + random.ms(120);

    let mut rows = Vec::new();
    for by in [GroupBy::Owner, GroupBy::Namespace, GroupBy::Job, GroupBy::Account] {
        let mut report = usage(
            &view,
            history,
            since_ms..since_ms + length_ms,
            by,
            &model::Observer::default(),
            NOW_MS,
        );
        assert_eq!(report.is_complete, !history.has_gaps_since(since_ms));
        report.rows.sort_by(|one, other| one.name.cmp(&other.name));
        rows.extend(report.rows);
    }
    rows.extend(series(&view, history, since_ms, length_ms, 3, NOW_MS).into_values().flatten());
    rows
}

fn assert_equal_reports(summed: &History, plain: &History, seed: u64) {
    let hours = |row: &UsageRow| {
        [
            row.cpu_hours_reserved,
            row.cpu_hours_used,
            row.memory_hours_reserved,
            row.memory_hours_used,
            row.gpu_hours_reserved,
        ]
    };
    let [found, expected] = [summed, plain].map(|history| reports(history, seed));
    assert_eq!(found.len(), expected.len());
    for (found, expected) in found.iter().zip(&expected) {
        assert_eq!((&found.name, found.attempts), (&expected.name, expected.attempts));
        for (one, other) in hours(found).into_iter().zip(hours(expected)) {
            assert!((one - other).abs() < 1e-9, "{found:?} is not {expected:?}");
        }
    }
}

#[test]
fn sums_give_the_same_reports_through_flushes_merges_purges_and_restarts() {
    for seed in 0..6 {
        let mut random = Random(seed);
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let open =
            || dirs.each_ref().map(|dir| History::open(dir.path(), Settings::default()).unwrap());
        let mut histories = open();

        // Runs end out of order, and the entries cut through them.
        let facts: Vec<Fact> = (1..41).flat_map(|at| random.run(RunId(at * 7 % 41))).collect();
        for (index, entry) in (1..).zip(facts.chunks(25)) {
            let step = random.below(8);
            for history in &histories {
                history.add([(index, entry.to_vec())]);
                if step != 0 {
                    history.flush().unwrap();
                }
                if step == 1 {
                    let filter = RunFilter { name: Some("j".into()), ..RunFilter::default() };
                    history.purge_step(&mut Purge::new(filter, false)).unwrap();
                }
                while step == 2 && history.maintain(NOW_MS).unwrap() {}
            }
            match step {
                3 => histories = open(),
                4.. => update(&histories[0]),
                _ => {}
            }
            assert_equal_reports(&histories[0], &histories[1], random.below(u64::MAX));
        }
    }
}

/// A history with eight files of one run each, and their sums.
fn summed_history(dir: &Path) -> History {
    let history = History::open(dir, Settings::default()).unwrap();
    let mut random = Random(1);
    for run in 1..=8 {
        history.add([(run, random.run(RunId(run)))]);
        history.flush().unwrap();
    }
    update(&history);
    history
}

#[test]
fn reports_read_no_block_unless_its_sums_are_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let history = summed_history(dir.path());
    let attempts_and_blocks = || {
        let before = history.blocks_read();
        let view = View::default();
        series(&view, &history, BEGIN_MS, 15 * MINUTE_MS, 16, NOW_MS);
        let rows = usage(
            &view,
            &history,
            BEGIN_MS..NOW_MS,
            GroupBy::Job,
            &model::Observer::default(),
            NOW_MS,
        )
        .rows;
        (rows.iter().map(|row| row.attempts).sum::<u64>(), history.blocks_read() - before)
    };
    let attempts = history.attempts_from(RunId(1)).count() as u64;
    assert_eq!(attempts_and_blocks(), (attempts, 0));

    for (at, path) in files(dir.path()).iter().enumerate() {
        let mut content = fs::read(path).unwrap();
        let offset = content.len() * at / 8;
        content[offset] ^= 1;
        fs::write(path, content).unwrap();
    }
    assert_eq!(attempts_and_blocks().0, attempts);
    update(&history);
    assert_eq!(attempts_and_blocks(), (attempts, 0));
}

#[test]
fn only_the_latest_sums_stay_at_the_disk_limit() {
    let dir = tempfile::tempdir().unwrap();
    drop(summed_history(dir.path()));
    let all = files(dir.path());

    let settings = Settings { disk_bytes_max: 100, ..Settings::default() };
    update(&History::open(dir.path(), settings).unwrap());
    assert_eq!(files(dir.path()), all[7..]);
}
