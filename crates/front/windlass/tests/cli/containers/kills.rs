//! Daemon, supervisor, shims, engine and a processor's server are killed in a random order while
//! arrays run in images, in root file systems and on the processor. In the long test, the engine also
//! stays down, hangs and fills its disk, and a registry fails.

use std::collections::BTreeMap;
use std::time::Duration;

use rustix::process::Signal;

use super::engine::Engine;
use super::image::kill;
use super::outages::FlakyRegistry;
use super::*;
use crate::node::Home;
use crate::processors::Script;

/// Between two kills, up to 50 containers start, and each takes seconds on a busy machine.
const TURN_MAX: Duration = Duration::from_secs(600);

#[derive(Clone, Copy)]
enum Failure {
    DaemonKilled,
    SupervisorKilled,
    ShimsKilled,
    EngineKilled,
    ProcessorKilled,
    EngineDown,
    EngineHangs,
    EngineDiskFull,
    RegistryDown,
}

const KILLS: [Failure; 5] = [
    Failure::DaemonKilled,
    Failure::SupervisorKilled,
    Failure::ShimsKilled,
    Failure::EngineKilled,
    Failure::ProcessorKilled,
];
const OUTAGES: [Failure; 4] =
    [Failure::EngineDown, Failure::EngineHangs, Failure::EngineDiskFull, Failure::RegistryDown];

#[test]
fn no_element_is_lost_or_runs_twice_at_once() {
    run([12, 12, 12], 6, &KILLS);
}

#[test]
fn for_five_thousand_elements() {
    run([500, 2_500, 2_000], 50, &[&KILLS[..], &OUTAGES].concat());
}

/// One of the failures happens whenever `between` more elements have begun.
fn run(sizes: [usize; 3], between: usize, failures: &[Failure]) {
    let mut engine = Engine::start_on_disk(512, &["--shutdown-timeout=1"]);
    let mut processor = Script::new();
    let mut registry = None;
    if failures.iter().any(|failure| matches!(failure, Failure::RegistryDown)) {
        registry = Some(FlakyRegistry::start(&engine));
    }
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
    let mut runs = kinds.len();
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
        // Each failure has its turn in every round.
        if turn % failures.len() == 0 {
            first = random.from(0, failures.len() as u64) as usize;
        }
        match failures[(first + turn) % failures.len()] {
            Failure::DaemonKilled => node = engine.node(node.crash(), &[]),
            Failure::SupervisorKilled => kill_all(&format!("__supervisor\0--dir\0{here}"), ""),
            Failure::ShimsKilled => kill_all(&mark, "task-shim"),
            Failure::EngineKilled => engine.restart(Signal::KILL),
            Failure::ProcessorKilled => processor.restart(),
            Failure::EngineDown => engine.stay_down(random.ms(0, 10_000)),
            // About half of the hangs are long enough to degrade the node.
            Failure::EngineHangs => engine.hang(random.ms(5_000, 45_000)),
            Failure::EngineDiskFull => engine.fill_disk(random.ms(1_000, 10_000)),
            Failure::RegistryDown => {
                let registry = registry.as_mut().unwrap();
                let flags =
                    format!("-d --image {} --pull always --losses-max 1000", registry.image());
                registry.fail(random.ms(1_000, 10_000), || _ = done(sh(&node, &flags, "true")));
                runs += 1;
            }
        }
    }
    for run in 1..=runs {
        done(node.windlass(&["wait", &run.to_string()]));
    }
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
