//! Daemon, supervisor, shims, engine and a processor's server are killed in a random order while
//! arrays run in images, in root file systems and on the processor.

use std::collections::BTreeMap;
use std::time::Duration;

use rustix::process::Signal;

use super::engine::Engine;
use super::image::kill;
use super::*;
use crate::node::Home;
use crate::processors::Script;

/// Between two kills, up to 50 containers start, and each takes seconds on a busy machine.
const TURN_MAX: Duration = Duration::from_secs(600);

#[test]
fn no_element_is_lost_or_runs_twice_at_once() {
    run([12, 12, 12], 6);
}

#[test]
fn for_five_thousand_elements() {
    run([500, 2_500, 2_000], 50);
}

/// Something is killed whenever `between` more elements have begun.
fn run(sizes: [usize; 3], between: usize) {
    let (mut engine, mut processor) = (Engine::start(&["--shutdown-timeout=1"]), Script::new());
    let mut node = engine.node(Home::new(), &[]);
    processor.add_to(&node);
    let (home, elements) = (node.home().path(), sizes.iter().sum());
    make_root(&home.join("root"));
    let (mark, here) = (mark(&home), home.display());
    let kinds = ["--image tool --volume .", "--rootfs root --volume .", "--on n1"];
    for (run, (kind, size)) in kinds.iter().zip(sizes).enumerate() {
        let note = format!("echo {run}/$WINDLASS_INDEX $WINDLASS_ATTEMPT $step >> {here}/notes");
        let script = format!("for step in start a end; do {note}; sleep 0.05; done # {mark}");
        let kind = kind.replace(" .", &format!(" .:{here} --cpus 0.5"));
        done(sh(&node, &format!("-d {kind} --array 1-{size}%3 --losses-max 1000"), &script));
    }
    let mut random = testkit::Rng::new();
    let mut first = 0;
    for (turn, begun) in (between..elements).step_by(between).enumerate() {
        testkit::find_within(TURN_MAX, || {
            let started = read(&node, "notes").matches(" start").count();
            if started >= begun {
                return Ok(());
            }
            let listed = node.windlass(&["ps", "--json"]).json();
            if listed["runs"].as_array().unwrap().iter().all(|run| run["ended_at"].is_string()) {
                Ok(())
            } else {
                Err(format!("{started} of {begun} starts: {listed:#}"))
            }
        });
        // Each of the five has its turn in every round.
        if turn % 5 == 0 {
            first = random.from(0, 5) as usize;
        }
        match (first + turn) % 5 {
            0 => node = engine.node(node.crash(), &[]),
            1 => kill_all(&format!("__supervisor\0--dir\0{here}"), ""),
            2 => kill_all(&mark, "task-shim"),
            3 => engine.restart(Signal::KILL),
            _ => processor.restart(),
        }
    }
    done(node.windlass(&["wait", "1", "2", "3"]));
    assert_eq!(processes_with(&mark), [0; 0]);
    check(&read(&node, "notes"), elements);
    let _node = engine.node(node.crash(), &[]);
    engine.until_empty();
}

/// Kills the processes that have `word` within an argument, and a name that starts with `name`.
pub(super) fn kill_all(word: &str, name: &str) {
    for pid in processes_with(word) {
        if fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|own| own.starts_with(name)) {
            kill(pid.into());
        }
    }
}

fn check(notes: &str, elements: usize) {
    let mut last = BTreeMap::new();
    for line in notes.lines() {
        let [element, attempt, step] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let attempt: u32 = attempt.parse().unwrap();
        let before = last.insert(element, (attempt, step));
        let is_in_order = |(earlier, _)| earlier < attempt || earlier == attempt && step != "start";
        assert!(before.is_none_or(is_in_order), "two at once: {line}\n{notes}");
    }
    assert_eq!(last.values().filter(|(_, step)| *step == "end").count(), elements, "{notes}");
}
