//! Crash tests: a script of appends and compactions is interrupted at each disk operation in turn. When the
//! journal is opened again, everything acknowledged must be there, in a snapshot and the log after it. The
//! same must hold with the newest snapshot damaged.

use std::sync::atomic::Ordering::SeqCst;

use super::*;
use crate::log::tests::crash::lose_power;
use crate::log::tests::disruptions::SeededRandom;
use crate::log::tests::{append, copy_dir, entry, purge};

/// A write to the journal.
#[derive(Debug, Clone, Copy)]
enum Step {
    Append(Index, Index),
    Compaction(Index),
}

const SCRIPT: [Step; 8] = [
    Step::Append(0, 8),
    Step::Compaction(5),
    Step::Append(8, 14),
    Step::Compaction(11),
    Step::Append(14, 17),
    Step::Compaction(15),
    Step::Append(17, 27),
    Step::Compaction(25),
];

/// Why a step failed.
#[derive(Debug, PartialEq, Eq)]
enum Fails {
    /// The log has failed, so the journal is dead.
    Log,
    /// Only the snapshot has failed; the journal continues.
    Snapshot,
}

/// Performs the same steps as a compaction of the journal.
fn compact(log: &Log, snapshots: &Snapshots, upto: Index) -> Result<(), Fails> {
    let written = snapshots.write(head(id(upto)), writes(state(upto)));
    written.map_err(|_| Fails::Snapshot)?;
    if let Some(trim_index) = snapshots.trim_index() {
        purge(log, trim_index).map_err(|_| Fails::Log)?;
    }
    snapshots.remove_old();
    log.remove_purged_files();
    Ok(())
}

/// Runs the script until the journal is dead. Returns the number of acknowledged entries, the highest
/// possible number of entries, and whether every step succeeded.
fn run(env: &Env) -> (Index, Index, bool) {
    let Ok(log) = env.open() else { return (0, 0, false) };
    let Ok(snapshots) = open(env, &log, PACE) else { return (0, 0, false) };
    let mut acknowledged = 0;
    let mut whole = true;
    for step in SCRIPT {
        let (to, done) = match step {
            Step::Append(from, to) => {
                let appended = append(&log, (from..to).map(entry));
                (to, appended.map_err(|_| Fails::Log))
            }
            Step::Compaction(upto) => (acknowledged, compact(&log, &snapshots, upto)),
        };
        match done {
            Ok(()) => acknowledged = to,
            Err(Fails::Snapshot) => whole = false,
            Err(Fails::Log) => {
                log.close();
                return (acknowledged, to, false);
            }
        }
    }
    log.close();
    (acknowledged, acknowledged, whole)
}

/// Opens the remaining files, checks that everything is there, and returns the index of the newest snapshot.
fn check(env: &Env, acknowledged: Index, possible: Index, what: &str) -> Option<Index> {
    let log = env.open().unwrap_or_else(|error| panic!("{what}: {error}"));
    let snapshots = open(env, &log, PACE).unwrap_or_else(|error| panic!("{what}: {error}"));
    let begin = log.positions().purged.map_or(0, |purged| purged.index + 1);
    let newest = read_newest(&snapshots);
    if let Some((upto, content)) = &newest {
        assert!(upto + 1 >= begin, "{what}: entries are missing after {upto}");
        assert_eq!(*content, state(*upto), "{what}");
    } else {
        assert_eq!(begin, 0, "{what}");
    }
    let found = log_tests::all(&log);
    assert!(found.iter().cloned().eq((begin..begin + found.len() as Index).map(entry)), "{what}");
    let end = begin + found.len() as Index;
    assert!((acknowledged..=possible).contains(&end), "{what}: {end} of {acknowledged}");
    let unfinished = std::fs::read_dir(env.path()).unwrap().map(|file| file.unwrap().file_name());
    let mut unfinished = unfinished.map(|name| name.into_string().unwrap());
    assert!(!unfinished.any(|name| format::is_unfinished(&name)), "{what}");
    // Check that it accepts more entries and another compaction.
    if end > 0 {
        append(&log, (end..end + 3).map(entry)).unwrap();
        compact(&log, &snapshots, end + 1).unwrap();
        assert_eq!(read_newest(&snapshots), Some((end + 1, state(end + 1))), "{what}");
    }
    log.close();
    newest.map(|(upto, _)| upto)
}

/// Interrupts the script at each operation in turn. `leave` returns what the next opening finds.
fn interrupt_everywhere(leave: impl Fn(&Env, u64) -> Env) {
    for operations in 0.. {
        let env = Env::without_sync();
        env.disk.disruptions.operations.store(operations, SeqCst);
        let (acknowledged, possible, whole) = run(&env);
        let what = format!("after {operations}");
        let left = leave(&env, operations as u64);
        let again = Env::without_sync();
        copy_dir(left.path(), again.path());
        if let Some(newest) = check(&left, acknowledged, possible, &what) {
            let path = again.path().join(format::name(newest));
            let mut content = std::fs::read(&path).unwrap();
            let at = operations as usize * 31 % content.len();
            content[at] ^= 1;
            std::fs::write(&path, content).unwrap();
            let what = format!("{what}, with the newest damaged at byte {at}");
            assert!(check(&again, acknowledged, possible, &what) < Some(newest), "{what}");
        }
        if whole {
            assert!(operations > 100, "the script has {operations} operations");
            return;
        }
    }
}

#[test]
fn process_crashes_lose_nothing_acknowledged() {
    interrupt_everywhere(|env, _| {
        let left = Env::without_sync();
        copy_dir(env.path(), left.path());
        left
    });
}

#[test]
fn power_losses_lose_nothing_acknowledged() {
    interrupt_everywhere(|env, _| lose_power(env, || false));
    interrupt_everywhere(|env, operations| {
        let mut random = SeededRandom(1 << 32 | (operations + 1));
        lose_power(env, || random.coin())
    });
}

/// A single operation fails, and all later ones succeed.
#[test]
fn single_failures_lose_nothing() {
    let mut failed_snapshots = 0;
    for operation in 0.. {
        let env = Env::without_sync();
        env.disk.disruptions.once.store(operation, SeqCst);
        let (acknowledged, possible, whole) = run(&env);
        let died = acknowledged < 27;
        failed_snapshots += u64::from(!whole && !died);
        env.disk.disruptions.once.store(i64::MAX, SeqCst);
        check(&env, acknowledged, possible, &format!("without operation {operation}"));
        if env.disk.disruptions.once.load(SeqCst) > 0 && whole && operation > 250 {
            break;
        }
    }
    assert!(failed_snapshots > 50, "the log continued after {failed_snapshots} failed snapshots");
}
