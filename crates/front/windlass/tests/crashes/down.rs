//! `down` with running tasks: each gets its grace period, and restarts later if its job allows it.

use testkit::processes::runs;
use testkit::until;

use crate::task_log::{TaskLog, job, task};
use crate::victim::Victim;

#[test]
fn down_honors_the_grace_period_and_tasks_restart_later() {
    let task_log = TaskLog::new();
    let victim = Victim::new();
    let client = victim.client();
    let path = victim.home.path();
    // The first attempt cleans up on SIGTERM; the second one just ends.
    let tidy = format!(
        "trap 'echo tidied; sleep 0.3; touch {0}/tidied; exit 0' TERM
         [ $WINDLASS_ATTEMPT = 2 ] && exit 6
         echo waits; while :; do sleep 0.05; done",
        path.display()
    );
    let tidy = client.submit(&job(&["sh", "-c", &tidy]), "");
    let mut stubborn = job(&["sh", "-c", "trap '' TERM; [ $WINDLASS_ATTEMPT = 2 ] || sleep 600"]);
    task(&mut stubborn).grace_ms = Some(200);
    let stubborn = client.submit(&stubborn, "");
    // More elements than fit, so that some have never started.
    let mut many = task_log.job(1, 600.0, "first");
    let array =
        proto::job::Array { first: 1, last: 20, step: 1, parallel_max: 0, indices: String::new() };
    task(&mut many).array = Some(array);
    let many = client.submit(&many, "");
    for run in [tidy, stubborn, many] {
        client.until_state(run, "running");
    }
    until("the tidy one waits", || {
        client.output(tidy).iter().any(|chunk| chunk.data.starts_with(b"waits"))
    });
    until("the array has started", || !task_log.entries().is_empty());
    let orphans = victim.tasks();
    assert!(orphans.len() >= 4, "{orphans:?}");
    // `down` checks that nothing is left, which shows something only if all is found while it exists.
    assert!(victim.supervisors().contains(&victim.supervisor_pid()));
    let id = model::NodeId(victim.node_id().unwrap().parse().unwrap());
    for (_, cgroup) in runner::containment::cgroup_dirs(id) {
        assert_eq!(victim.cgroups().contains(&cgroup), cgroup.exists(), "{cgroup:?}");
    }

    let home = victim.down();
    assert!(home.path().join("tidied").exists(), "it had its grace period");
    let started = task_log.entries();
    assert!(started.len() < 20 && started.values().all(|lines| lines.len() == 1), "{started:?}");

    let victim = Victim::at(home);
    let client = victim.client();
    assert_eq!(client.end(tidy).exit_code, 6);
    assert_eq!(client.end(stubborn).exit_code, 0);
    until("the first of the array runs again", || {
        let entries = task_log.entries();
        started.keys().all(|element| entries[element].iter().any(|line| line.attempt == 2))
    });
    for run in [tidy, stubborn] {
        let shown = client.run(run);
        let attempts = &shown.elements[0].attempts;
        assert_eq!(attempts.len(), 2, "{attempts:#?}");
        assert_eq!(attempts[0].state, "lost");
        let first = attempts[0].outcome.as_ref().unwrap();
        assert_eq!(first.stopped(), proto::job::StopCause::Down);
    }
    let output = client.output(tidy).into_iter().filter(|chunk| chunk.stream == 1);
    let output: Vec<u8> = output.flat_map(|chunk| chunk.data).collect();
    assert_eq!(String::from_utf8(output).unwrap(), "waits\ntidied\n");
    client.cancel(many, "seen enough");
    client.end(many);
    victim.down();
}

#[test]
fn a_node_killed_during_down_resumes_at_the_next_start() {
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let supervisor = victim.supervisor_pid();
    let client = victim.client();
    // It keeps the node from ending until the test lets it go.
    let gate = victim.home.path().join("gate");
    let script =
        format!("trap '' TERM; echo here; until [ -e {} ]; do sleep 0.02; done", gate.display());
    let mut stubborn = job(&["sh", "-c", &script]);
    task(&mut stubborn).grace_ms = Some(600_000);
    let stubborn = client.submit(&stubborn, "");
    let gentle = client.submit(&task_log.job(3, 600.0, "first"), "");
    until("both have started", || {
        !task_log.entries().is_empty() && !client.output(stubborn).is_empty()
    });
    let mut down = victim.home.command(&["down", "-N", &victim.api]);
    let mut down = down.stderr(std::process::Stdio::null()).spawn().unwrap();
    until("the tasks are told to stop", || !runs(task_log.entries()[&(gentle, 0)][0].pid));
    victim.kill();
    assert_ne!(down.wait().unwrap().code(), None);

    victim.start();
    victim.ready();
    std::fs::write(gate, "").unwrap();
    let fresh = client.submit(&task_log.job(0, 0.0, "5"), "");
    assert_eq!(client.end(fresh).exit_code, 5);
    assert_eq!(client.end(stubborn).exit_code, 0);
    assert_eq!(client.end(gentle).exit_code, 0);
    for run in [stubborn, gentle] {
        let attempts = client.run(run).elements[0].attempts.len();
        assert_eq!(attempts, 2, "it was stopped only once");
    }
    assert_eq!(
        victim.supervisor_pid(),
        supervisor,
        "the new daemon does not continue the shutdown"
    );
    victim.down();
}
