//! Daemon, supervisor, shims and engine are killed in a random order while an array runs in containers.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use rustix::process::Signal;

use super::engine::Engine;
use super::image::kill;
use super::*;
use crate::node::Home;

#[test]
fn no_element_is_lost_or_runs_twice_at_once() {
    run(24, 4);
}

#[test]
fn for_five_thousand_elements() {
    run(5_000, 25);
}

/// Something is killed whenever `between` more elements have begun.
fn run(elements: usize, between: usize) {
    let mut engine = Engine::start(&["--shutdown-timeout=1"]);
    let mut node = engine.node(Home::new(), &[]);
    let mark = mark(&node.home().path());
    let note = "echo $WINDLASS_INDEX $WINDLASS_ATTEMPT $step >> /here/notes";
    let script = format!("for step in start a b end; do {note}; sleep 0.1; done # {mark}");
    done(sh(
        &node,
        &format!("-d --image tool --volume .:/here --array 1-{elements} --losses-max 1000"),
        &script,
    ));
    let first = RandomState::new().hash_one(0) as usize % 4;
    for (turn, begun) in (between..elements).step_by(between).enumerate() {
        while read(&node, "notes").matches(" start").count() < begun {
            let status = node.windlass(&["status", "1", "--json"]).json();
            assert!(status["run"]["counts"]["failed"].as_u64().unwrap_or(0) == 0, "{status:#}");
            if status["run"]["ended_at"].is_string() {
                break;
            }
        }
        let named = |name: &'static str| {
            move |pid: &i32| {
                fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|own| own.trim() == name)
            }
        };
        match (first + turn) % 4 {
            0 => node = engine.node(node.crash(), &[]),
            1 => {
                let data = format!("__supervisor\0--dir\0{}", node.home().path().display());
                processes_with(&data).into_iter().for_each(|pid| kill(pid.into()));
            }
            2 => processes_with(&mark)
                .into_iter()
                .filter(named("task-shim"))
                .for_each(|pid| kill(pid.into())),
            _ => engine.restart(Signal::KILL),
        }
    }
    done(node.windlass(&["wait", "1"]));
    assert_eq!(processes_with(&mark), [0; 0]);
    let (notes, mut last) = (read(&node, "notes"), BTreeMap::new());
    for line in notes.lines() {
        let [index, attempt, step] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let attempt: u32 = attempt.parse().unwrap();
        let before = last.insert(index, (attempt, step));
        assert!(
            before.is_none_or(|(earlier, _)| earlier <= attempt),
            "two at once: {line}\n{notes}"
        );
    }
    assert_eq!(last.values().filter(|(_, step)| *step == "end").count(), elements, "{notes}");
    let _node = engine.node(node.crash(), &[]);
    engine.until_empty();
}
