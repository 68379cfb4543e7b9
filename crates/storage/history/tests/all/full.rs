//! If the disk cannot be written, facts in memory are not lost.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use history::{Change, ChangeFilter, Fact};

use crate::support::*;

#[test]
fn a_failed_flush_is_retried_later() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().join("history");
    let history = open(&home);
    history.add([(1, vec![ended(1, 0)])]);
    // Root may write anywhere, so the directory is moved away.
    std::fs::rename(&home, dir.path().join("away")).unwrap();
    assert!(history.flush().is_err());
    history.add([(2, vec![ended(1, 1)])]);
    assert!(history.flush().is_err());
    assert_eq!(ordinals(&history, 1), [0, 1], "readers see the facts nevertheless");
    assert_eq!((history.durable_index(), history.pending().facts), (0, 2));
    assert!(!history.is_missing(1) && !history.is_missing(2));
    std::fs::rename(dir.path().join("away"), &home).unwrap();
    history.flush().unwrap();
    assert_eq!((history.durable_index(), history.pending().facts), (2, 0));
    drop(history);
    assert_eq!(ordinals(&open(&home), 1), [0, 1]);
}

/// A mounted file system of one MiB, until it is dropped.
struct Small<'a>(&'a Path);

impl Small<'_> {
    fn mount(at: &Path) -> Small<'_> {
        testkit::needs::root();
        let options = ["-t", "tmpfs", "-o", "size=1m", "tmpfs"];
        let mounted = Command::new("mount").args(options).arg(at).status().unwrap();
        assert!(mounted.success());
        Small(at)
    }
}

impl Drop for Small<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).status();
    }
}

/// Fills the disk; removing the returned file frees the space again.
fn fill(dir: &Path) -> PathBuf {
    let filler = dir.join("filler");
    let mut file = File::create(&filler).unwrap();
    while file.write_all(&[0; 512]).is_ok() {}
    filler
}

#[test]
fn changes_on_a_full_disk_are_listed_once_and_without_damage() {
    let dir = tempfile::tempdir().unwrap();
    let small = Small::mount(dir.path());
    let history = open(dir.path());
    let change = |n: u64| {
        let (time_ms, on) = (NOW_MS + n, n.to_string());
        Fact::Change(Box::new(Change { time_ms, on, ..Change::default() }))
    };
    history.add([(1, vec![change(0)])]);
    history.flush().unwrap();
    let filler = fill(dir.path());
    // Part of the changes still fits into the file.
    history.add([(2, (1..3000).map(change).collect())]);
    assert!(history.flush().unwrap_err().is_disk_full());
    let check = || {
        let page = history.changes(&ChangeFilter::default(), None, 10_000);
        let listed: Vec<u64> = page.records.iter().map(|(_, c)| c.on.parse().unwrap()).collect();
        assert_eq!((listed, page.damaged), ((0..3000).rev().collect(), 0));
    };
    check();
    std::fs::remove_file(filler).unwrap();
    history.flush().unwrap();
    check();
    drop((history, small));
}

#[test]
fn a_full_disk_is_reported_as_such_and_can_be_waited_out() {
    let dir = tempfile::tempdir().unwrap();
    let small = Small::mount(dir.path());
    let history = open(dir.path());
    for n in 0..20u32 {
        history.add([(u64::from(n) + 1, (0..50).map(|i| ended(1, n * 50 + i)).collect())]);
        history.flush().unwrap();
    }
    let filler = fill(dir.path());
    history.add([(21, (1000..2000).map(|ordinal| ended(1, ordinal)).collect())]);
    assert!(history.flush().unwrap_err().is_disk_full());
    assert!(history.flush().unwrap_err().is_disk_full());
    maintain(&history, NOW_MS); // No merge has enough space, and that is not an error.
    assert_eq!(ordinals(&history, 1), (0..2000).collect::<Vec<_>>());
    std::fs::remove_file(filler).unwrap();
    history.flush().unwrap();
    assert_eq!((history.durable_index(), history.pending().facts), (21, 0));
    drop(history);
    let history = open(dir.path());
    assert_eq!(ordinals(&history, 1), (0..2000).collect::<Vec<_>>());
    drop((history, small));
}
