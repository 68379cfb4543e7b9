//! The actual history of all tasks, which they log outside of the cluster, and the check for overlapping attempts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// The run and the index of an element.
pub(crate) type Element = (u64, u32);

/// The directory with the log.
pub struct TaskLog {
    dir: TempDir,
}

/// A line written by a task.
#[derive(Clone, Debug)]
pub(crate) struct LogEntry {
    pub(crate) is_start: bool,
    pub(crate) attempt: u64,
    pub(crate) fence: u64,
    pub(crate) node: String,
    /// Seconds since boot, with a resolution of 10 ms.
    pub(crate) boot_s: f64,
    /// Whether no other attempt of the element was running at that moment.
    pub(crate) is_alone: bool,
}

/// A machine was frozen and thawed later.
#[derive(Clone, Debug)]
pub struct Freeze {
    /// The name of its node.
    pub node: &'static str,
    /// When it was frozen, by [`boot_s`].
    pub from_s: f64,
    /// When it was thawed.
    pub to_s: f64,
}

impl TaskLog {
    /// An empty log in a temporary directory.
    #[allow(clippy::new_without_default)]
    pub fn new() -> TaskLog {
        TaskLog::below(&std::env::temp_dir())
    }

    /// An empty log in a new directory below `parent`.
    pub fn below(parent: &Path) -> TaskLog {
        for tool in ["flock", "seq", "sleep"] {
            let there = Command::new(tool).arg("--version").output();
            assert!(there.is_ok(), "`{tool}` is missing: install util-linux and coreutils");
        }
        let dir = tempfile::tempdir_in(parent).unwrap();
        std::fs::create_dir(dir.path().join("locks")).unwrap();
        TaskLog { dir }
    }

    /// The directory for the logs of tasks and the disks of machines.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// All entries by element, in the order they were written.
    pub(crate) fn read(&self) -> BTreeMap<Element, Vec<LogEntry>> {
        let text = std::fs::read_to_string(self.path().join("truth")).unwrap_or_default();
        let mut all: BTreeMap<Element, Vec<LogEntry>> = BTreeMap::new();
        // A task may be writing the last line.
        for text in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            let words: Vec<&str> = text.split(' ').collect();
            let [what, run, index, attempt, fence, node, boot_s, alone] = words[..] else {
                panic!("a damaged line: {text:?}");
            };
            let line = LogEntry {
                is_start: what == "start",
                attempt: attempt.parse().unwrap(),
                fence: fence.parse().unwrap(),
                node: node.to_owned(),
                boot_s: boot_s.parse().unwrap(),
                is_alone: alone == "yes",
            };
            let element = (run.parse().unwrap(), index.parse().unwrap());
            all.entry(element).or_default().push(line);
        }
        all
    }

    /// Creates a file that a task may be waiting for.
    pub fn touch(&self, name: &str) {
        std::fs::write(self.path().join(name), "").unwrap();
    }

    /// Lets the task of a run end that waits for this.
    pub fn release(&self, run: u64) {
        self.touch(&format!("release.{run}"));
    }

    /// How many attempts of a run with one element have started.
    pub fn starts(&self, run: u64) -> usize {
        let lines = self.read().remove(&(run, 0)).unwrap_or_default();
        lines.iter().filter(|line| line.is_start).count()
    }

    /// Keeps the directory for debugging.
    pub fn keep(&mut self) -> PathBuf {
        self.dir.disable_cleanup(true);
        self.dir.path().to_owned()
    }
}

/// Counts attempts that overlapped with an older one on a frozen machine, which is unavoidable. Any other overlap is an
/// error.
pub(crate) fn overlaps(lines: &[LogEntry], freezes: &[Freeze]) -> Result<usize, String> {
    let mut excused = 0;
    let mut newest = &lines[0];
    for line in &lines[1..] {
        let is_new = line.is_start;
        let excuse = |older: &LogEntry, until_s: f64| {
            let was_frozen = |freeze: &Freeze| {
                freeze.node == older.node && freeze.from_s <= until_s && freeze.to_s >= older.boot_s
            };
            freezes.iter().any(was_frozen)
        };
        if is_new && line.fence <= newest.fence {
            return Err(format!("{line:?} started after {newest:?}"));
        }
        if is_new && !line.is_alone {
            // Any of the earlier attempts may have been the one still running.
            let mut before = lines.iter().take_while(|other| other.fence < line.fence);
            if !before.any(|older| excuse(older, line.boot_s)) {
                return Err(format!("{line:?} was not alone"));
            }
            excused += 1;
        }
        if !is_new && line.fence < newest.fence {
            let start = lines.iter().find(|other| other.is_start && other.fence == line.fence);
            if !start.is_some_and(|start| excuse(start, newest.boot_s)) {
                return Err(format!("{line:?} went on beside {newest:?}"));
            }
        }
        if is_new {
            newest = line;
        }
    }
    Ok(excused)
}

/// Seconds since boot, on the same clock as the tasks.
pub fn boot_s() -> f64 {
    let uptime = std::fs::read_to_string("/proc/uptime").unwrap();
    uptime.split(' ').next().unwrap().parse().unwrap()
}

#[test]
fn attempts_may_only_overlap_after_a_freeze() {
    let line = |is_start, fence, node: &str, boot_s, is_alone| {
        let attempt = fence;
        LogEntry { is_start, attempt, fence, node: node.to_owned(), boot_s, is_alone }
    };
    let freeze = [Freeze { node: "a", from_s: 2.0, to_s: 9.0 }];
    let good = [line(true, 1, "a", 1.0, true), line(true, 2, "b", 5.0, true)];
    assert_eq!(overlaps(&good, &[]), Ok(0));
    let beside = [line(true, 1, "a", 1.0, true), line(true, 2, "b", 5.0, false)];
    assert!(overlaps(&beside, &[]).is_err());
    assert_eq!(overlaps(&beside, &freeze), Ok(1));
    let went_on = [&good[..], &[line(false, 1, "a", 9.5, true)]].concat();
    assert!(overlaps(&went_on, &[]).is_err());
    assert_eq!(overlaps(&went_on, &freeze), Ok(0));
    let elsewhere = [Freeze { node: "b", ..freeze[0].clone() }];
    assert!(overlaps(&beside, &elsewhere).is_err() && overlaps(&went_on, &elsewhere).is_err());
    let stale = [line(true, 2, "a", 1.0, true), line(true, 1, "b", 5.0, true)];
    assert!(overlaps(&stale, &freeze).is_err());
}
