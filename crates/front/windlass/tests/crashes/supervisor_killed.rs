//! The supervisor is killed. Its guard ends the remaining processes; if the guard is killed as well, the next
//! supervisor finds them. An element runs again only after all of them are proven gone.

use std::collections::BTreeSet;
use std::fs::File;

use model::{Attempt, Element, RunId, TaskSpec};
use proto::job::OnLost;
use proto::job::outcome::Ending;
use rustix::fs::{FlockOperation, flock};
use segments::Store;
use testkit::processes::runs;
use testkit::{Signal, until};

use crate::task_log::{OUTLIVES, TaskLog, task};
use crate::victim::Victim;

/// Longer than any test.
const LONG: f64 = 600.0;

#[test]
fn orphans_are_unknown_until_proven_gone() {
    let task_log = TaskLog::new();
    let victim = Victim::new();
    let client = victim.client();
    let run = client.submit(&task_log.job(1, LONG, "first"), "");
    client.until_state(run, "running");
    let orphan = started(&task_log, run);

    // With the daemon paused no other supervisor starts, so the orphan survives.
    victim.signal(Signal::STOP);
    victim.kill_supervisor_and_guard();
    let lock = File::open(victim.home.path().join("data/supervisor.lock")).unwrap();
    until("the lock is free", || flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok());
    victim.signal(Signal::CONT);
    let shown = client.until_state(run, "unknown");
    assert_eq!(shown.elements[0].state, "unknown");
    assert_eq!(shown.elements[0].attempts.len(), 1);
    assert!(runs(orphan), "the orphan is still running");
    assert_eq!(task_log.entries()[&(run, 0)].len(), 1, "nothing replaces it");
    drop(lock);

    let shown = client.until_state(run, "succeeded");
    assert!(!runs(orphan), "it was killed before the next attempt");
    let attempts = &shown.elements[0].attempts;
    let states: Vec<_> = attempts.iter().map(|a| (a.number, a.state.as_str())).collect();
    assert_eq!(states, [(1, "lost"), (2, "succeeded")]);
    assert!(attempts[0].fence < attempts[1].fence);
    let lines = task_log.entries().remove(&(run, 0)).unwrap();
    let lines: Vec<_> = lines.iter().map(|line| (line.attempt, line.start)).collect();
    assert_eq!(lines, [(1, true), (2, true), (2, false)]);
    victim.down();
}

#[test]
fn no_process_survives_if_daemon_and_supervisor_are_killed() {
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let client = victim.client();
    let runaway = ["sh", "-c", "( env -i setsid sleep 600 & ); sleep 600 & sleep 600"];
    let runaway = client.submit(&crate::task_log::job(&runaway), "");
    let run = client.submit(&task_log.job(1, LONG, "first"), "");
    client.until_state(run, "running");
    client.until_state(runaway, "running");
    let orphan = started(&task_log, run);

    victim.kill();
    victim.kill_supervisor();
    until("its guard ends all, and leaves", || {
        victim.tasks().is_empty() && victim.supervisors_and_guards().is_empty()
    });
    assert!(!runs(orphan));

    victim.start();
    victim.ready();
    client.until_state(run, "succeeded");
    assert_eq!(client.run(run).elements[0].attempts.len(), 2);
    client.cancel(runaway, "seen enough");
    client.end(runaway);
    victim.down();
}

#[test]
fn the_next_supervisor_finds_orphans_of_killed_processes() {
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let client = victim.client();
    // A process in a new session whose parent has exited still belongs to the task.
    let runaway = ["sh", "-c", "setsid sleep 600 & sleep 600"];
    let runaway = crate::task_log::job(&[&OUTLIVES[..], &runaway].concat());
    let runaway = client.submit(&runaway, "");
    let run = client.submit(&task_log.job(1, LONG, "first"), "");
    client.until_state(run, "running");
    let orphan = started(&task_log, run);
    until("all of the other has started", || victim.tasks().len() >= 5);

    victim.signal(Signal::STOP);
    victim.kill_supervisor_and_guard();
    victim.kill();
    let orphans = victim.tasks();
    assert!(orphans.contains(&orphan) && orphans.len() >= 5, "{orphans:?}");
    assert!(orphans.iter().all(|pid| runs(*pid)), "the orphans are still running");

    victim.start();
    victim.ready();
    client.until_state(run, "succeeded");
    assert!(orphans.iter().all(|pid| !runs(*pid)), "all of them were found and killed");
    let shown = client.until(runaway, |shown| {
        let attempts = &shown.elements[0].attempts;
        attempts.len() == 2 && attempts[1].state == "running"
    });
    assert_eq!(shown.elements[0].attempts[0].state, "lost");
    client.cancel(runaway, "seen enough");
    client.end(runaway);
    victim.down();
}

#[test]
fn a_result_recorded_by_a_dead_supervisor_counts() {
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let client = victim.client();
    let mut job = task_log.job(7, 0.3, "7");
    // A lost result would fail the run, which is what this test must detect.
    task(&mut job).on_lost = OnLost::Fail as i32;
    let gate = r#"until [ -e "$GROUND/gate" ]; do sleep 0.02; done; exec "$@""#;
    task(&mut job).command.splice(0..0, ["sh", "-c", gate, "gate"].map(str::to_owned));
    let run = client.submit(&job, "");
    client.until_state(run, "running");
    victim.signal(Signal::STOP);
    task_log.open_gate();
    let element = Element { run: RunId(run), task: 0, index: 0 };
    let wanted = BTreeSet::from([Attempt { element, number: 1 }]);
    let output = Store::open(victim.home.path().join("data/output"));
    until("its end is on disk", || !output.recover(&wanted).is_empty());
    victim.kill_supervisor_and_guard();
    victim.kill();

    victim.start();
    let end = client.end(run);
    assert_eq!((end.exit_code, end.summary.as_str()), (7, "failed: exit code 7"));
    let shown = client.run(run);
    assert_eq!(shown.elements[0].attempts.len(), 1);
    let attempt = &shown.elements[0].attempts[0];
    assert!(attempt.started_us > 0 && attempt.ended_us - attempt.started_us >= 250_000);
    let written: Vec<u8> = client.output(run).into_iter().flat_map(|chunk| chunk.data).collect();
    assert_eq!(written.len(), crate::task_log::stdout(7).len() + "0\n".len());
    assert_eq!(task_log.entries()[&(run, 0)].len(), 2, "it ran once");
    victim.down();
}

#[test]
fn elements_are_lost_at_once_or_after_their_limit() {
    let task_log = TaskLog::new();
    let victim = Victim::new();
    let client = victim.client();
    let mut fail = task_log.job(0, LONG, "0");
    task(&mut fail).on_lost = OnLost::Fail as i32;
    let mut once = task_log.job(0, LONG, "0");
    task(&mut once).at_most_once = true;
    let requeue = task_log.job(0, LONG, "0");
    let [fail, once, requeue] = [fail, once, requeue].map(|job| client.submit(&job, ""));
    for run in [fail, once] {
        client.until_state(run, "running");
        started(&task_log, run);
    }
    let tries = TaskSpec::LOSSES_MAX_DEFAULT + 1;
    for number in 1..=tries {
        client.until(requeue, |shown| {
            let last = shown.elements[0].attempts.last();
            last.is_some_and(|last| (last.number, last.state.as_str()) == (number, "running"))
        });
        until("it has logged its start", || {
            let lines = task_log.entries().remove(&(requeue, 0)).unwrap_or_default();
            lines.iter().any(|line| line.attempt == number)
        });
        victim.kill_supervisor_and_guard();
    }
    for (run, tries) in [(fail, 1), (once, 1), (requeue, tries)] {
        let end = client.end(run);
        assert_eq!(end.exit_code, 125, "{end:?}");
        let shown = client.run(run);
        assert_eq!(shown.elements[0].state, "lost");
        let attempts = &shown.elements[0].attempts;
        assert_eq!(attempts.len(), tries as usize);
        for attempt in attempts {
            let ending = attempt.outcome.as_ref().unwrap().ending.as_ref().unwrap();
            assert!(matches!(ending, Ending::Gone(_)), "{attempt:?}");
            assert_eq!(attempt.because.as_ref().unwrap().actor, "supervisor-lost");
        }
        let starts = task_log.entries().remove(&(run, 0)).unwrap().len();
        assert_eq!(starts, tries as usize);
    }
    victim.down();
}

/// The process of the first attempt, once it has logged its start.
fn started(task_log: &TaskLog, run: u64) -> u64 {
    until("the task has started", || task_log.entries().contains_key(&(run, 0)));
    task_log.entries()[&(run, 0)][0].pid
}
