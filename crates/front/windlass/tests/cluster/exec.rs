//! Commands inside of a task on another node, its terminal and its ports.

use testkit::{text, until};

use crate::gangs::until_ready;
use crate::harness::Harness;

#[test]
pub(crate) fn every_node_reaches_a_task_on_every_other() {
    let harness = Harness::new();
    let [a, b, c] = harness.three();
    let worker = harness.join("w", &a, "worker");
    let token = harness
        .ask(&a, &["token", "create", "ops", "--role=admin", "--run-as=@node", "--allow-exec"]);
    std::fs::write(harness.path("token"), token.stdout).unwrap();
    let token = format!("--token-file={}", harness.path("token").display());
    for on in ["a", "b", "w"] {
        let run = harness.ask(&a, &["run", "-d", "--on", on, "--", "sleep", "600"]);
        let id = text(&run.stdout).trim().to_owned();
        for node in [&a, &b, &c] {
            until("it runs", || {
                let status = harness.json(node, &["status", &id])?;
                (status["elements"][0]["state"] == "running").then_some(())
            });
        }
        for node in [&a, &b, &c, &worker] {
            let ran =
                harness.ask(node, &["exec", &token, &id, "--", "printenv", "WINDLASS_NODE_NAME"]);
            assert_eq!(text(&ran.stdout), format!("{on}\n"), "{}", text(&ran.stderr));
        }
    }
}

/// A server of tmux with one window, which ends when this is dropped.
struct Tmux<'a>(&'a Harness);

impl Tmux<'_> {
    fn call(&self, words: &[&str]) -> String {
        let mut tmux = testkit::command("tmux".as_ref(), &self.0.path(""));
        text(
            &tmux.env("SHELL", "/bin/sh").args(["-S", "tmux"]).args(words).output().unwrap().stdout,
        )
    }

    fn until_shown(&self, wanted: &str) {
        testkit::find(|| {
            let shown = self.call(&["capture-pane", "-p"]);
            if shown.contains(wanted) { Ok(()) } else { Err(shown) }
        });
    }

    fn enter(&self, line: &str, wanted: &str) {
        self.call(&["send-keys", line, "Enter"]);
        self.until_shown(wanted);
    }
}

impl Drop for Tmux<'_> {
    fn drop(&mut self) {
        self.call(&["kill-server"]);
    }
}

#[test]
fn shells_in_tmux_reach_a_worker_through_a_follower_and_end_with_their_window() {
    testkit::needs::programs(&["tmux"]);
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let [_leader, other, _third] = harness.three();
    let _worker = harness.join("w", &other, "worker");
    until_ready(&harness, &other, 4);
    assert!(harness.ask(&other, &["slurm", "link", "links"]).status.success());
    let tmux = Tmux(&harness);
    tmux.call(&["new-session", "-d", "-x", "100", "-y", "40", "/bin/sh"]);
    let (links, binary) = (harness.path("links"), testkit::binary());
    tmux.enter(
        &format!("export WINDLASS_NODE={} PATH={}:$PATH; echo set$?", other.api(), links.display()),
        "set0",
    );
    for (number, start) in [
        (1, "srun -w w --pty env PS1=in1''1: sh".to_owned()),
        (2, "salloc -w w -n2 env PS1=in2''2: sh".to_owned()),
        // Without SIGHUP, the client learns that the window is closed only from the end of its input.
        (
            3,
            format!(
                "env --ignore-signal=HUP {} run -it --on w -- env PS1=in3''3: sh",
                binary.display()
            ),
        ),
    ] {
        tmux.enter(&format!("clear; {start}; echo code $?"), &format!("in{number}{number}:"));
        tmux.enter("echo on $WINDLASS_NODE_NAME $(stty size)", "on w 40 100");
        if number == 2 {
            tmux.enter("echo ranks $(srun printenv SLURM_PROCID | sort)", "ranks 0 1");
            tmux.enter("srun sleep 1 & wait $!; echo behind $?", "behind 0");
        }
        if number < 3 {
            tmux.enter("exit 5", "code 5");
        }
    }
    tmux.call(&["resize-window", "-x", "90", "-y", "30"]);
    tmux.enter("until [ \"$(stty size)\" = '30 90' ]; do :; done; echo resized$?", "resized0");
    drop(tmux);
    let ended = until("it has ended", || {
        harness.json(&other, &["status", "3"]).filter(|it| !it["run"]["ended_at"].is_null())
    });
    assert_eq!(ended["run"]["state"], "canceled", "{ended}");
}

#[test]
fn salloc_outlasts_the_daemons_of_its_node_and_of_the_node_that_it_calls() {
    testkit::needs::programs(&["tmux"]);
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let a = harness.start_first("a");
    let mut running = harness.join("x", &a, "worker");
    let join_token = harness.token(&a, &["--roles", "worker"]);
    let peer = a.ready["peer"].as_str().unwrap();
    let api = testkit::unique_addr().to_string();
    let mut called = harness.start("w", &["join", peer, "--token", &join_token, "--api", &api]);
    until_ready(&harness, &a, 3);
    assert!(harness.ask(&a, &["slurm", "link", "links"]).status.success());
    let token = harness.ask(&a, &["token", "create", "ann", "--role=operator", "--run-as=@node"]);
    let token = String::from_utf8(token.stdout).unwrap();

    let tmux = Tmux(&harness);
    tmux.call(&["new-session", "-d", "-x", "100", "-y", "40", "/bin/sh"]);
    let variables = format!("WINDLASS_NODE={} WINDLASS_TOKEN={}", called.api(), token.trim());
    tmux.enter(&format!("{variables} links/salloc -w x env PS1=in''side: sh"), "inside:");
    tmux.enter("kept=1; echo set$kept", "set1");

    for daemon in [&mut running, &mut called] {
        let api = if daemon.name == "w" { daemon.api() } else { "127.0.0.1:0" }.to_owned();
        daemon.kill();
        daemon.replace_daemon(harness.start(daemon.name, &["up", "--api", &api]));
        // What is typed at the moment of the failure can be lost.
        let file = harness.path(&format!("{}.typed", daemon.name));
        until("the shell is back", || {
            tmux.call(&["send-keys", &format!("echo $kept > {}", file.display()), "Enter"]);
            std::fs::read_to_string(&file).ok().filter(|text| text == "1\n")
        });
    }

    drop(tmux);
    let ended = until("it has ended", || {
        harness.json(&a, &["status", "1"]).filter(|it| !it["run"]["ended_at"].is_null())
    });
    assert_eq!(ended["run"]["state"], "canceled", "{ended}");
}

#[test]
fn steps_at_terminals_outlast_a_daemon_but_not_their_caller() {
    testkit::needs::programs(&["tmux"]);
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let a = harness.start_first("a");
    let mut workers = ["w", "x"].map(|name| harness.join(name, &a, "worker"));
    until_ready(&harness, &a, 3);
    assert!(harness.ask(&a, &["slurm", "link", "links"]).status.success());
    let write = |name: &str, content: &str| std::fs::write(harness.path(name), content).unwrap();
    let line_in = |name: &str| {
        until(name, || {
            std::fs::read_to_string(harness.path(name)).ok()?.strip_suffix('\n').map(str::to_owned)
        })
    };

    let step = r#"trap 'exit 7' INT; echo $WINDLASS_NODE_NAME > node; echo began $(stty size)
        until test -e go; do sleep 0.05; done; echo in the gap; echo > written
        read keys; until test "$(stty size)" = '30 90'; do sleep 0.05; done; echo got $keys
        while :; do sleep 0.05; done"#;
    write("step.sh", step);
    // With `set -m`, the process has its own group, like a job of an interactive shell.
    write("stubborn.sh", "trap '' HUP; set -m; sleep 600 & echo $! > stubborn; wait");
    let job = r#"links/srun -r1 -N1 -n1 --pty sh step.sh; echo code $?
        export WINDLASS_GANG_TOKEN=${WINDLASS_GANG_TOKEN:-$WINDLASS_TOKEN}
        sh -c 'echo $$ > caller; exec "$0" rsh 1 "cd $PWD; sh stubborn.sh"' "$1"; sleep 600"#;
    write("job.sh", job);

    let tmux = Tmux(&harness);
    tmux.call(&["new-session", "-d", "-x", "100", "-y", "40", "/bin/sh"]);
    let salloc = format!("links/salloc -N2 -w w,x sh job.sh {}", testkit::binary().display());
    tmux.enter(&format!("WINDLASS_NODE={} {salloc}", a.api()), "began 40 100");

    let name = line_in("node");
    let second = workers.iter_mut().find(|node| node.name == name).unwrap();
    second.kill();
    write("go", "");
    line_in("written");
    tmux.call(&["send-keys", "typed", "Enter"]);
    tmux.call(&["resize-window", "-x", "90", "-y", "30"]);
    second.restart(&harness);
    tmux.until_shown("in the gap\ntyped\ngot typed");
    tmux.call(&["send-keys", "C-c"]);
    tmux.until_shown("code 7");

    let [stubborn, caller] =
        ["stubborn", "caller"].map(|name| line_in(name).parse::<u64>().unwrap());
    assert!(testkit::processes::runs(stubborn));
    testkit::processes::signal(caller, rustix::process::Signal::KILL);
    until("nothing of the step is left", || !testkit::processes::runs(stubborn));
}
