//! Daemon and supervisor are killed, and nothing replaces them: the guard ends all that the tasks
//! have started, but nothing that a later supervisor has.

use std::fs::read_to_string;

use runner::containment::Kind;

use super::kinds::kinds;
use super::support::*;

/// Leaves a child behind that has its own session, no parent and no variables, and writes its pid
/// to FILE. The task itself goes on.
const RUNAWAY: &str = "( env -i setsid sh -c 'echo $$ > FILE; trap : TERM HUP; \
                       while :; do sleep 1000; done' & ); while :; do sleep 1000; done";

fn kill(pid: u32) {
    let pid = rustix::process::Pid::from_raw(pid as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
}

/// Starts such a task; returns the pid of the child it has left behind.
fn runaway(node: &mut Node, index: u32) -> u32 {
    let file = node.path(&format!("runaway{index}"));
    node.started(&shell(&RUNAWAY.replace("FILE", file.to_str().unwrap())), index);
    let number = || read_to_string(&file).unwrap_or_default().trim().parse().ok();
    wait_until("it has left one behind", || number().is_some());
    number().unwrap()
}

#[test]
fn the_guard_kills_the_tasks_of_a_supervisor_that_is_not_replaced() {
    for kind in kinds() {
        let mut node = Node::guarded(kind);
        let left = [1, 2, 3].map(|index| runaway(&mut node, index));
        node.hang_up();
        kill(supervisor_pid(&node));
        wait_until("the guard leaves", || node.supervisor.try_wait().unwrap().is_some());
        assert!(!left.iter().any(|pid| is_alive(*pid)), "{kind}: {left:?}\n{}", node.log());
        assert_eq!(
            processes_with(&format!("WINDLASS_NODE_ID={}", node.id)),
            Vec::<u32>::new(),
            "{kind}"
        );
        node.checks_leftovers = false;
    }
}

#[test]
fn the_guard_spares_the_tasks_of_the_next_supervisor() {
    for kind in kinds() {
        let mut node = Node::guarded(kind);
        for index in 0..5 {
            let left = runaway(&mut node, index);
            let guard = node.supervisor.id();
            kill(supervisor_pid(&node));
            node.launch_again();
            node.reconnect(4000);
            let pid = node.started(&task(&["sleep", "1000"]), 100 + index);
            wait_until("the guard leaves", || !is_alive(guard));
            assert!(is_alive(pid) && !is_alive(left), "{kind}: {}", node.log());
        }
    }
}

#[test]
fn killing_the_guard_spares_the_supervisor() {
    let mut node = Node::guarded(Kind::Weak);
    let supervisor = supervisor_pid(&node);
    let pid = node.started(&task(&["sleep", "1000"]), 1);
    kill(node.supervisor.id());
    node.supervisor.wait().unwrap();
    assert!(is_alive(supervisor) && is_alive(pid));
    node.run(&task(&["true"]), 2);
    node.checks_leftovers = false;
}

#[test]
fn the_guard_kills_fork_bombs_and_frozen_processes() {
    for kind in kinds() {
        let mut node = Node::guarded(kind);
        let ready = node.path("ready");
        let bomb = "trap '' TERM; : > READY; bomb() { bomb & i=0; while [ $i -lt 20 ]; do \
                    sleep 0.05; i=$((i+1)); done; }; bomb; wait";
        node.started(&shell(&bomb.replace("READY", ready.to_str().unwrap())), 1);
        wait_until("it is ready", || ready.exists());
        let left = runaway(&mut node, 2);
        if kind == Kind::V1 {
            // With v1, a frozen process does not die of SIGKILL before it is thawed.
            std::fs::write(node.base().unwrap().join("freezer.state"), "FROZEN").unwrap();
        }
        node.hang_up();
        kill(supervisor_pid(&node));
        wait_until("the guard leaves", || node.supervisor.try_wait().unwrap().is_some());
        assert!(!is_alive(left), "{kind}");
        assert_eq!(
            processes_with(&format!("WINDLASS_NODE_ID={}", node.id)),
            Vec::<u32>::new(),
            "{kind}"
        );
        node.checks_leftovers = false;
    }
}

#[test]
fn the_guard_continues_a_stopped_supervisor() {
    for kind in kinds() {
        let mut node = Node::guarded(kind);
        for index in 1..=2 {
            testkit::processes::signal(supervisor_pid(&node).into(), testkit::Signal::STOP);
            node.started(&task(&["sleep", "1000"]), index);
            node.stop(index, model::StopCause::Cancel);
            assert_eq!(node.end(index).stopped, Some(model::StopCause::Cancel), "{kind}");
        }
    }
}
