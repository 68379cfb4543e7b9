//! Supervisors, or all processes of a node, are killed at random moments under load: lost attempts are repeated, but
//! never overlap.

use proto::api::{ElementStatus, OutputChunk};
use proto::job::outcome::Ending;

use model::TaskSpec;
use testkit::{Rng, pause};

use crate::load::{Accepted, Kinds, Load};
use crate::task_log::{self, LogEntry, TaskLog};
use crate::victim::Victim;

const KILLS: usize = 20;

#[test]
fn twenty_supervisor_kills_cause_no_loss_and_no_overlap() {
    let mut rng = Rng::new();
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let load = Load::new(&task_log, Kinds::Short);
    load.during(&mut victim, 1, &mut rng, |victim, rng| {
        for _ in 0..KILLS {
            pause(rng.ms(100, 900));
            match rng.from(0, 3) {
                0 => {
                    victim.kill_supervisor_and_guard();
                    victim.kill();
                    victim.start();
                    victim.ready();
                }
                1 => victim.kill_supervisor(),
                _ => victim.kill_supervisor_and_guard(),
            }
        }
    });
    let client = victim.client();
    client.until_all_ended();
    let accepted = load.accepted.into_inner().unwrap();
    let mut entries = task_log.entries();
    let mut lost = 0;
    for run in &accepted {
        let shown = client.run(run.run);
        assert_eq!(shown.elements.len(), run.indices.len(), "{run:?}");
        let output = client.output(run.run);
        for element in &shown.elements {
            let lines = entries.remove(&(run.run, element.index)).unwrap_or_default();
            lost += check_element(run, element, &lines);
            check_output(run, element, &output);
        }
    }
    assert!(entries.is_empty(), "tasks ran that were not submitted: {entries:?}");
    println!("{} runs, {lost} attempts lost", accepted.len());
    assert!(lost > 0, "too few runs to prove anything");
    victim.down();
}

/// All attempts but the last were lost, and each started after the previous one had ended. Returns the number of lost
/// attempts.
fn check_element(run: &Accepted, element: &ElementStatus, lines: &[LogEntry]) -> usize {
    let details = format!("{run:?}\n{element:#?}\n{lines:#?}");
    let numbers = element.attempts.iter().map(|attempt| attempt.number);
    assert!(numbers.eq(1..=element.attempts.len() as u32), "{details}");
    let fences = element.attempts.windows(2).all(|pair| pair[0].fence < pair[1].fence);
    assert!(fences, "later attempts must have higher fences: {details}");
    assert!(lines.is_sorted_by_key(|line| line.attempt), "attempts overlap: {details}");
    let (last, earlier) = element.attempts.split_last().unwrap();
    for attempt in earlier {
        assert_eq!(attempt.state, "lost", "{details}");
        check_lines(attempt.number, attempt.fence, lines, &details);
    }
    let (starts, ends) = check_lines(last.number, last.fence, lines, &details);
    if element.state == "lost" {
        let losses = TaskSpec::LOSSES_MAX_DEFAULT as usize + 1;
        assert_eq!(element.attempts.len(), losses, "it was lost before its limit: {details}");
        return losses;
    }
    let (state, code) = run.end.of(element.index);
    assert_eq!((starts, ends), (1, 1), "it must have run: {details}");
    assert_eq!(element.state, state.to_string(), "{details}");
    let shown = match last.outcome.as_ref().unwrap().ending.as_ref().unwrap() {
        Ending::Exited(code) => *code as i32,
        Ending::Signaled(signal) => 128 + *signal as i32,
        other => panic!("{other:?}: {details}"),
    };
    assert_eq!(Some(shown), code, "{details}");
    earlier.len()
}

/// The number of starts and ends of an attempt, each at most one.
fn check_lines(number: u32, fence: u64, lines: &[LogEntry], details: &str) -> (usize, usize) {
    let own: Vec<&LogEntry> = lines.iter().filter(|line| line.attempt == number).collect();
    assert!(own.iter().all(|line| line.fence == fence && line.pid == own[0].pid), "{details}");
    let starts = own.iter().filter(|line| line.start).count();
    let counts = (starts, own.len() - starts);
    assert!(counts.0 <= 1 && counts.1 <= counts.0, "an attempt ran twice: {details}");
    counts
}

/// The last attempt has its complete output, a lost one has the beginning of it.
fn check_output(run: &Accepted, element: &ElementStatus, chunks: &[OutputChunk]) {
    for attempt in &element.attempts {
        let own = chunks.iter().filter(|chunk| {
            (chunk.index, chunk.attempt) == (element.index, attempt.number) && chunk.stream == 1
        });
        let written: Vec<u8> = own.flat_map(|chunk| chunk.data.iter().copied()).collect();
        let expected = task_log::stdout(run.lines);
        let whole = attempt.state != "lost";
        let right = if whole { written == expected } else { expected.starts_with(&written) };
        let (has, of) = (written.len(), expected.len());
        assert!(right, "{has} of {of} bytes of attempt {}: {run:?}\n{element:#?}", attempt.number);
    }
}
