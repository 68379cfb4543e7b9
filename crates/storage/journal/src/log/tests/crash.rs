//! Crash tests: a script of writes is interrupted at each disk operation in turn. When the log is opened
//! again, everything acknowledged must be there; unacknowledged writes may or may not be.

use super::disruptions::SeededRandom;
use super::*;

/// A write to the log.
#[derive(Debug, Clone, Copy)]
enum Step {
    Append(Index, Index),
    Truncate(Index),
    Purge(Index),
    Vote(u64),
}

/// The content of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Content {
    entries: Vec<Entry>,
    purged: Option<Index>,
    vote: Option<Vote>,
}

const SCRIPT: [Step; 14] = [
    Step::Append(0, 1),
    Step::Vote(1),
    Step::Append(1, 3),
    Step::Append(3, 8),
    Step::Truncate(7),
    Step::Append(7, 19),
    Step::Truncate(9),
    Step::Truncate(5),
    Step::Append(5, 17),
    Step::Purge(3),
    Step::Purge(11),
    Step::Vote(2),
    Step::Purge(30),
    Step::Append(31, 37),
];

impl Step {
    fn run(self, log: &Log, term: u64) -> Result<(), Arc<str>> {
        match self {
            Step::Append(from, to) => append(log, (from..to).map(|index| in_term(term, index))),
            Step::Truncate(from) => truncate(log, from),
            Step::Purge(upto) => purge(log, upto),
            Step::Vote(term) => vote(log, term),
        }
    }

    fn apply(self, content: &mut Content, term: u64) {
        match self {
            Step::Append(from, to) => {
                content.entries.extend((from..to).map(|index| in_term(term, index)));
            }
            Step::Truncate(from) => content.entries.retain(|entry| entry.id.index < from),
            Step::Purge(upto) => {
                content.purged = Some(upto);
                content.entries.retain(|entry| entry.id.index > upto);
            }
            Step::Vote(term) => content.vote = Some(ballot(term)),
        }
    }
}

fn content(log: &Log) -> Content {
    let positions = log.positions();
    let purged = positions.purged.map(|purged| purged.index);
    Content { entries: all(log), purged, vote: positions.vote }
}

/// Runs the script until the disk fails. Returns the acknowledged content, and the content after the next
/// step.
fn run(env: &Env) -> (Content, Option<Content>) {
    let mut acknowledged = Content { entries: Vec::new(), purged: None, vote: None };
    let Ok(log) = env.open() else { return (acknowledged.clone(), Some(acknowledged)) };
    for (number, step) in SCRIPT.into_iter().enumerate() {
        let mut next = acknowledged.clone();
        let term = number as u64 + 1;
        step.apply(&mut next, term);
        if let Err(reason) = step.run(&log, term) {
            assert!(reason.contains("cannot "), "{reason}");
            assert!(append(&log, [in_term(99, 99)]).is_err(), "a failed log stays closed");
            log.close();
            return (acknowledged, Some(next));
        }
        acknowledged = next;
        assert_eq!(content(&log), acknowledged, "after {step:?}");
    }
    log.close();
    (acknowledged, None)
}

/// Whether an append was interrupted after some of its entries.
fn is_between(found: &Content, acknowledged: &Content, next: &Content) -> bool {
    let within = found.entries.len() <= next.entries.len();
    let rest = Content { entries: Vec::new(), ..found.clone() };
    found.entries.starts_with(&acknowledged.entries)
        && next.entries.starts_with(&found.entries)
        && within
        && rest == Content { entries: Vec::new(), ..acknowledged.clone() }
}

/// Interrupts the script at each operation in turn. `leave` returns what the next opening finds.
fn interrupt_everywhere(leave: impl Fn(&Env, u64) -> Env) {
    for operations in 0.. {
        let env = Env::without_sync();
        env.disk.disruptions.operations.store(operations, SeqCst);
        let (acknowledged, next) = run(&env);
        check(&leave(&env, operations as u64 + 1), &acknowledged, next.as_ref(), operations);
        if next.is_none() {
            assert!(operations > 100, "the script has {operations} operations");
            return;
        }
    }
}

fn check(env: &Env, acknowledged: &Content, next: Option<&Content>, operations: i64) {
    let log = env.open().unwrap_or_else(|error| panic!("after {operations}: {error}"));
    let found = content(&log);
    let is_next = |next: &Content| found == *next || is_between(&found, acknowledged, next);
    let fits = found == *acknowledged || next.is_some_and(is_next);
    assert!(fits, "after {operations}:\nfound {found:?}\nnot {acknowledged:?}\nnor {next:?}");
    let last = log.positions().last.map_or(0, |last| last.index + 1);
    append(&log, (last..last + 6).map(|index| in_term(77, index))).unwrap();
    let expected = content(&log);
    log.close();
    assert_eq!(content(&env.open().unwrap()), expected, "after {operations}");
}

#[test]
fn process_crashes_lose_nothing_acknowledged() {
    interrupt_everywhere(|env, _| {
        let left = Env::without_sync();
        copy_dir(env.path(), left.path());
        left
    });
}

pub(crate) fn lose_power(env: &Env, keeps: impl FnMut() -> bool) -> Env {
    let left = Env::without_sync();
    env.disk
        .disruptions
        .durable
        .lock()
        .unwrap()
        .lose_power(env.path(), left.path(), keeps)
        .unwrap();
    left
}

#[test]
fn power_losses_lose_nothing_acknowledged() {
    interrupt_everywhere(|env, _| lose_power(env, || false));
    for seed in 1..4 {
        interrupt_everywhere(|env, operations| {
            let mut random = SeededRandom(seed << 32 | operations);
            lose_power(env, || random.coin())
        });
    }
}

/// First the process crashes, and then the machine while the log is being opened.
#[test]
fn crashes_during_recovery_lose_nothing_acknowledged() {
    for again in 0..12 {
        for operations in (again..150).step_by(9) {
            let env = Env::without_sync();
            env.disk.disruptions.operations.store(operations, SeqCst);
            let (acknowledged, next) = run(&env);
            env.disk.disruptions.operations.store(again, SeqCst);
            if let Ok(log) = env.open() {
                log.close();
            }
            let mut random = SeededRandom((again as u64 + 1) << 32 | operations as u64);
            let left = lose_power(&env, || random.coin());
            check(&left, &acknowledged, next.as_ref(), operations);
        }
    }
}

/// The `Sealed` mark of a full segment shows that another one must follow.
#[test]
fn missing_last_segment_is_detected_after_power_loss() {
    let env = Env::without_sync();
    let log = env.open().unwrap();
    append(&log, (0..6).map(entry)).unwrap();
    let left = lose_power(&env, || false);
    std::fs::remove_file(left.path().join(segment::name(5))).unwrap();
    assert!(matches!(left.open(), Err(OpenError::Damaged { .. })));
}

/// Interrupting the opening of a log does no harm either.
#[test]
fn interrupted_opening_loses_nothing() {
    for operations in 0.. {
        let env = Env::crashed(12);
        env.disk.disruptions.operations.store(operations, SeqCst);
        let refused = env.open().map(|log| log.close()).is_err();
        env.disk.disruptions.operations.store(i64::MAX, SeqCst);
        assert_eq!(indices(&env.open().unwrap()), Vec::from_iter(0..12), "after {operations}");
        if !refused {
            return;
        }
    }
}

#[test]
fn full_disk_uses_the_spare_segment_then_fails() {
    let env = Env::new();
    let log = env.open().unwrap();
    append(&log, [entry(0)]).unwrap();
    env.disk.disruptions.allocate.store(true, SeqCst);
    append(&log, (1..10).map(entry)).unwrap();
    let reason = append(&log, [entry(10)]).unwrap_err();
    assert!(reason.contains("the disk is full") && reason.contains("free space on"), "{reason}");
    log.close();
    env.disk.disruptions.allocate.store(false, SeqCst);
    assert_eq!(indices(&env.open().unwrap()), Vec::from_iter(0..10));
}

#[test]
fn freed_space_is_used_again() {
    let env = Env::new();
    let log = env.open().unwrap();
    env.disk.disruptions.allocate.store(true, SeqCst);
    append(&log, (0..10).map(entry)).unwrap();
    env.disk.disruptions.allocate.store(false, SeqCst);
    append(&log, (10..30).map(entry)).unwrap();
    assert_eq!(indices(&log), Vec::from_iter(0..30));
}

/// Trimming frees space, so the space reserved for the next segment is given up for it.
#[test]
fn log_on_a_full_disk_is_trimmed_using_the_spare_segment() {
    let env = Env::new();
    let log = env.open().unwrap();
    append(&log, (0..17).map(entry)).unwrap();
    env.disk.disruptions.full.store(true, SeqCst);
    purge(&log, 12).unwrap();
    assert_eq!(indices(&log), [13, 14, 15, 16]);
    log.close();
    assert_eq!(indices(&env.open().unwrap()), [13, 14, 15, 16]);
}

#[test]
fn failed_trim_on_a_full_disk_loses_nothing() {
    let env = Env::new();
    let log = env.open().unwrap();
    append(&log, (0..17).map(entry)).unwrap();
    // After this write there is a spare segment again.
    vote(&log, 1).unwrap();
    // From here on there is neither a spare segment nor space for a new one.
    env.disk.disruptions.allocate.store(true, SeqCst);
    append(&log, (17..22).map(entry)).unwrap();
    env.disk.disruptions.full.store(true, SeqCst);
    purge(&log, 12).unwrap();
    assert_eq!(indices(&log), Vec::from_iter(0..22));
    append(&log, [entry(22)]).unwrap();
    env.disk.disruptions.full.store(false, SeqCst);
    env.disk.disruptions.allocate.store(false, SeqCst);
    purge(&log, 12).unwrap();
    assert_eq!(indices(&log), Vec::from_iter(13..23));
}

/// A restart on a full disk reuses the preallocated space.
#[test]
fn opening_keeps_an_existing_spare_segment() {
    let env = Env::new();
    env.open().unwrap().close();
    let inode = |env: &Env| {
        std::os::unix::fs::MetadataExt::ino(&env.path().join("spare.segment").metadata().unwrap())
    };
    let before = inode(&env);
    let log = env.open().unwrap();
    assert_eq!(inode(&env), before);
    append(&log, (0..12).map(entry)).unwrap();
    log.close();
    // A file that has been written to must not be reused.
    std::fs::copy(env.path().join(segment::name(5)), env.path().join("spare.segment")).unwrap();
    let log = env.open().unwrap();
    append(&log, (12..30).map(entry)).unwrap();
    log.close();
    assert_eq!(indices(&env.open().unwrap()), Vec::from_iter(0..30));
}

#[test]
fn failed_sync_closes_the_log() {
    let env = Env::new();
    let log = env.open().unwrap();
    append(&log, [entry(0)]).unwrap();
    env.disk.disruptions.sync.store(true, SeqCst);
    let reason = append(&log, [entry(1)]).unwrap_err();
    assert!(reason.contains("cannot sync"), "{reason}");
    env.disk.disruptions.sync.store(false, SeqCst);
    assert_eq!(append(&log, [entry(2)]).unwrap_err(), reason, "the disk is not used again");
    assert_eq!(vote(&log, 1).unwrap_err(), reason);
    assert_eq!(log.failure().borrow().clone(), Some(reason));
}
