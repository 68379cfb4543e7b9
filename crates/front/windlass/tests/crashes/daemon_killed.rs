//! The daemon is killed at random moments: no acknowledged run is lost, and tasks are not affected.

use std::collections::BTreeMap;

use proto::api::{ElementStatus, OutputChunk};
use proto::job::outcome::Ending;
use testkit::{Home, Rng, pause};

use crate::load::{Accepted, End, Kinds, Load};
use crate::task_log::{self, LogEntry, TaskLog};
use crate::victim::Victim;

const KILLS: usize = 200;
const SUBMITTERS: usize = 3;
/// How late a sleeping task may finish, even on a busy machine.
const LATE_S: f64 = 60.0;

#[test]
fn nothing_is_lost_in_two_hundred_daemon_kills() {
    let mut rng = Rng::new();
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let supervisor = victim.supervisor_pid();
    let load = Load::new(&task_log, Kinds::All);
    load.during(&mut victim, SUBMITTERS, &mut rng, |victim, rng| {
        for kills in 1..=KILLS {
            live_for_a_random_time(victim, rng);
            // The kills keep pace with the clients, so that they prove as much on a slow machine.
            load.until_done(kills / 2, kills / 40);
            victim.kill();
            victim.start();
        }
        victim.ready();
    });
    assert_eq!(victim.supervisor_pid(), supervisor, "the supervisor was never restarted");

    let client = victim.client();
    client.until_all_ended();
    let accepted = load.accepted.into_inner().unwrap();
    let mut entries = task_log.entries();
    for run in &accepted {
        let shown = client.run(run.run);
        assert_eq!(shown.elements.len(), run.indices.len(), "{run:?}");
        let mut output = outputs(&client.output(run.run));
        for element in &shown.elements {
            let lines = entries.remove(&(run.run, element.index)).unwrap_or_default();
            check_element(run, element, &lines);
            let written = output.remove(&element.index).unwrap_or_default();
            check_output(run, element, &lines, written);
        }
        assert!(output.is_empty(), "output of unknown elements: {output:?}");
        check_exit(run, client.end(run.run).exit_code);
    }
    assert!(entries.is_empty(), "tasks ran that were not submitted: {entries:?}");
    let elements: usize = accepted.iter().map(|run| run.indices.len()).sum();
    println!("{} runs with {elements} elements", accepted.len());
    victim.down();
}

#[test]
fn a_node_killed_during_initialization_can_be_restarted() {
    const NODES: usize = 10;
    const KILLS: usize = 4;
    let mut rng = Rng::new();
    for _ in 0..NODES {
        let mut victim = Victim::not_started(Home::new());
        for _ in 0..KILLS {
            victim.start();
            pause(rng.ms(0, 120));
            victim.kill();
        }
        victim.start();
        victim.ready();
        let client = victim.client();
        let run = client.submit(&task_log::job(&["sh", "-c", "exit 3"]), "");
        assert_eq!(client.end(run).exit_code, 3);
        victim.down();
    }
}

/// Some daemons are killed before they serve, especially under load.
fn live_for_a_random_time(victim: &mut Victim, rng: &mut Rng) {
    match rng.from(0, 4) {
        0 => pause(rng.ms(0, 40)),
        1 => pause(rng.ms(40, 200)),
        _ => {
            victim.ready();
            pause(rng.ms(0, 250));
        }
    }
}

/// The element has ended once with the expected result, and Windlass reports what happened.
fn check_element(run: &Accepted, element: &ElementStatus, lines: &[LogEntry]) {
    let details = format!("{run:?}\n{element:#?}\n{lines:#?}");
    let (state, code) = run.end.of(element.index);
    assert_eq!(element.state, state.to_string(), "{details}");
    if run.end == End::Canceled && element.attempts.is_empty() {
        assert!(lines.is_empty(), "it ran although it was canceled before its start: {details}");
        return;
    }
    assert_eq!(element.attempts.len(), 1, "no attempt was lost: {details}");
    let attempt = &element.attempts[0];
    let outcome = attempt.outcome.as_ref().unwrap();
    assert_eq!(attempt.number, 1, "{details}");
    match outcome.ending.as_ref().unwrap() {
        Ending::Exited(shown) => {
            assert!(code.is_none_or(|code| code == *shown as i32), "{details}")
        }
        Ending::Signaled(shown) => {
            assert!(code.is_none_or(|code| code == 128 + *shown as i32), "{details}");
        }
        Ending::NotStarted(_) => {
            // On a busy machine a short timeout may expire before the program is executed.
            let early = matches!(run.end, End::Canceled | End::TimedOut);
            assert!(early && lines.is_empty(), "{details}");
            return;
        }
        Ending::Gone(_) => panic!("a result was lost: {details}"),
    }
    let starts = lines.iter().filter(|line| line.start).count();
    let ends = lines.len() - starts;
    let expected = if run.end.ends_by_itself() { (1, 1) } else { (starts.min(1), 0) };
    assert_eq!((starts, ends), expected, "it must run exactly once: {details}");
    assert!(lines.iter().all(|line| (line.attempt, line.fence) == (1, attempt.fence)), "{details}");
    assert!(lines.iter().all(|line| line.pid == lines[0].pid), "{details}");

    let took_s = (attempt.ended_us as f64 - attempt.started_us as f64) / 1e6;
    assert!(
        attempt.placed_ms > 0 && attempt.started_us / 1000 + 1 >= attempt.placed_ms,
        "{details}"
    );
    assert!(took_s >= 0.0 && attempt.started_us > 0, "{details}");
    if let ([start, end], true) = (lines, run.end.ends_by_itself()) {
        // Both times are rounded down to 10 ms.
        let truly_s = end.boot_s - start.boot_s;
        assert!(took_s >= truly_s - 0.02 && took_s < run.seconds + LATE_S, "{details}");
        assert!(truly_s >= run.seconds - 0.02, "{details}");
    }
}

/// stdout and stderr of each index. Gaps and messages about missing output fail the test.
fn outputs(chunks: &[OutputChunk]) -> BTreeMap<u32, [Vec<u8>; 2]> {
    let mut outputs: BTreeMap<u32, [Vec<u8>; 2]> = BTreeMap::new();
    for chunk in chunks {
        let text = String::from_utf8_lossy(&chunk.data);
        assert!(chunk.stream <= 2, "output is missing: {text}");
        assert_eq!(chunk.attempt, 1);
        let stream = &mut outputs.entry(chunk.index).or_default()[chunk.stream as usize - 1];
        assert_eq!(chunk.offset, stream.len() as u64);
        stream.extend_from_slice(&chunk.data);
    }
    outputs
}

fn check_output(
    run: &Accepted,
    element: &ElementStatus,
    lines: &[LogEntry],
    written: [Vec<u8>; 2],
) {
    let expected = [task_log::stdout(run.lines), format!("{}\n", element.index).into_bytes()];
    let whole = run.end.ends_by_itself();
    for (stream, (written, expected)) in written.iter().zip(&expected).enumerate() {
        let right = if whole { written == expected } else { expected.starts_with(written) };
        let (has, of) = (written.len(), expected.len());
        assert!(right, "stream {stream} has {has} of {of} bytes: {run:?}\n{element:#?}\n{lines:?}");
    }
}

/// An array exits like the failed element with the lowest index.
fn check_exit(run: &Accepted, shown: i32) {
    let expected = match run.end {
        End::Widened(_) => 0,
        End::TimedOut => 124,
        End::Canceled => return assert_ne!(shown, 0, "{run:?}"),
        end => {
            let codes = run.indices.iter().filter_map(|index| end.of(*index).1);
            codes.into_iter().find(|code| *code != 0).unwrap_or(0)
        }
    };
    assert_eq!(shown, expected, "{run:?}");
}
