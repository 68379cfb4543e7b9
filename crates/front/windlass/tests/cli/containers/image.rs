//! Images, run by a real engine.

use std::os::unix::fs::{MetadataExt, PermissionsExt};

use rustix::process::{Pid, Signal, kill_process};

use super::engine::Engine;
use super::*;
use crate::node::{Home, join};

const TOOL: &str = "--image tool";

pub(super) fn kill(pid: i64) {
    let _ = kill_process(Pid::from_raw(pid as i32).unwrap(), Signal::KILL);
}

#[test]
fn an_image_keeps_the_promises_of_a_process() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    streams_and_codes_pass_through(&node, TOOL);
    files_and_results_come_back(&node, TOOL);
    a_stop_ends_all_of_it(&node, TOOL);
    engine.docker(&["create", "--name=model", "--entrypoint=echo", "--stop-signal=USR1", "tool"]);
    engine.docker(&["commit", "model", "picky"]);
    engine.docker(&["rm", "model"]);
    a_script_runs_and_gets_the_stop_signal_of_its_image(&node);
    signals_reach_the_program_of_a_script(&node, TOOL);
    memory_is_limited(&node, TOOL);
    let shared = |flags: &str| {
        let kibibytes =
            done(sh(&node, &format!("{TOOL} {flags}"), "df -k /dev/shm | awk 'END { print $2 }'"));
        kibibytes.trim().parse::<u64>().unwrap() << 10
    };
    let all =
        node.windlass(&["node", "ls", "--json"]).json()["nodes"][0]["capacity"]["memory_bytes"]
            .take();
    assert!(shared("").abs_diff(all.as_u64().unwrap() / 2) < 1 << 20);
    assert_eq!([shared("--memory-max 200M"), shared("--memory-max 32M")], [200 << 20, 64 << 20]);
    crate::exec::a_command_runs_inside(&node, TOOL);
    crate::by_hand::terminals::a_shell_has_a_real_terminal(&node, TOOL);
    crate::by_hand::ports::a_port_inside_is_reached(&node, TOOL);
    crate::checkpoints::a_task_continues_from_its_checkpoint(&node, TOOL);
    crate::checkpoints::a_pipe_does_not_hide_the_answer(&node, TOOL);
    assert_eq!(engine.containers(), "");

    assert_eq!(done(node.windlass(&["run", "--image", "tool"])), "own\n");
    write(
        &node,
        "job.yaml",
        "tasks:\n- container: {image: tool, user: app, entrypoint: sh}\n  command: [-c, 'id -u; pwd']",
    );
    assert_eq!(done(node.windlass(&["run", "--file", "job.yaml"])), "700\n/\n");
    refused(sh(&node, "--image other --pull never", "true"), "the image is not on the node");
    refused(
        sh(&Home::new().up(), TOOL, "true"),
        "--image: no node that could run it has a container engine",
    );
}

#[test]
fn another_user_gets_no_more_through_the_engine() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    let (home, nobody) = (node.home().path(), "--image tool --run-as nobody");
    fs::set_permissions(&home, fs::Permissions::from_mode(0o755)).unwrap();
    fs::create_dir_all(home.join("own/below")).unwrap();
    std::os::unix::fs::chown(home.join("own"), Some(65_534), None).unwrap();
    symlink("data", home.join("link")).unwrap();
    done(sh(
        &node,
        &format!("{nobody} --volume ./own:/own"),
        "touch /own/made; echo 1 > $WINDLASS_RESULT",
    ));
    assert_eq!(fs::metadata(home.join("own/made")).unwrap().uid(), 65_534);
    assert_eq!(done(sh(&node, nobody, "id -u")), "65534\n");
    for (flags, why) in [
        ("--get a --volume $WINDLASS_WORKDIR/a:/a", "may mount a part of its directory"),
        ("--container-user root", "only a task of the node's own user may choose the user"),
        ("--volume ./data/token:/token", "the user may not enter"),
        ("--volume ./own/below:/below", "users other than root can modify"),
        ("--volume ./link/token:/token", "is a symbolic link"),
        ("--volume cache:/cache", "use a volume of the engine"),
        ("--nice -5", "negative nice value"),
    ] {
        refused(sh(&node, &format!("{nobody} {flags}"), "true"), why);
    }
}

#[test]
fn a_container_outlives_the_daemon_but_not_its_shim_supervisor_or_engine() {
    let mut engine = Engine::start(&["--shutdown-timeout=1"]);
    let node = engine.node(Home::new(), &[]);
    let mark = start_stubborn(&node, "--image tool --grace 0s");
    let node = engine.node(node.crash(), &[]);
    let id = node.ready["node_id"].as_str().unwrap().to_owned();
    assert_eq!(engine.containers(), format!("windlass-1-0-0-1-{id:.8}\n"));

    let is_shim = |pid: &i32| {
        fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "task-shim\n")
    };
    kill(processes_with(&mark).into_iter().find(is_shim).unwrap().into());
    until_printed(&node, "ready 2");
    assert_eq!(engine.containers(), format!("windlass-1-0-0-2-{id:.8}\n"));

    // Without a daemon there is no next supervisor, so the guard has to do it.
    let (supervisor, home) = (node.ready["supervisor_pid"].as_i64().unwrap(), node.crash());
    kill(supervisor);
    engine.until_empty();
    engine.docker(&[
        "create",
        "--label",
        &format!("windlass.node={id}"),
        "--label",
        "windlass.attempt=9-0-0-1",
        "tool",
    ]);
    engine.docker(&["create", "--name", "foreign", "tool"]);
    let node = engine.node(home, &[]);
    until_printed(&node, "ready 3");
    until(|| (engine.containers() == format!("windlass-1-0-0-3-{id:.8}\nforeign\n")).then_some(()));

    done(node.windlass(&["cancel", "last"]));
    done(sh(
        &node,
        "-d --image tool",
        "echo ready $WINDLASS_ATTEMPT; test $WINDLASS_ATTEMPT != 1 || exec sleep 600",
    ));
    until_printed(&node, "ready 1");
    engine.restart(Signal::TERM);
    done(node.windlass(&["wait", "last"]));
    assert_eq!(
        attempts(&node)[0]["state"],
        "lost",
        "the engine's SIGTERM is no failure of the task"
    );
}

#[test]
fn a_container_that_outlives_its_engine_is_found_again() {
    let mut engine = Engine::start(&["--live-restore"]);
    let node = engine.node(Home::new(), &[]);
    done(sh(
        &node,
        "-d --image tool --volume .:/here",
        "until test -e /here/go; do cat /here/say; sleep 0.1; done; exit 5",
    ));
    write(&node, "say", "before\n");
    until_printed(&node, "before");
    engine.restart(Signal::KILL);
    write(&node, "say", "after\n");
    until_printed(&node, "after");
    write(&node, "go", "");
    assert_eq!(
        (node.windlass(&["wait", "last"]).0.status.code(), attempts(&node).len()),
        (Some(5), 1)
    );

    let status = an_exit_without_the_engine_counts(&node, TOOL, |is_up| {
        if is_up { engine.start_again() } else { engine.stop(Signal::TERM) }
    });
    assert!(status.contains("perhaps incomplete: its container engine was down"), "{status}");
    an_exit_without_the_engine_counts(&node, TOOL, |is_up| {
        engine.signal(if is_up { Signal::CONT } else { Signal::STOP });
    });
}

#[test]
fn at_the_end_of_a_lease_a_container_is_killed_without_its_engine() {
    let engine = Engine::start(&[]);
    let alpha = Home::new().up_with(&["--peer", "127.0.0.1:0", "--lease", "12s"]);
    let socket = engine.dir.path().join("sock");
    let _beta = join(&alpha, "true", "worker", &["--container-engine", socket.to_str().unwrap()]);
    let mark = start_stubborn(&alpha, "--image tool --grace 0s --on-lost fail");
    engine.signal(Signal::STOP);
    alpha.signal(Signal::STOP);
    until(|| processes_with(&mark).is_empty().then_some(()));
    engine.signal(Signal::CONT);
    engine.until_empty();
    alpha.signal(Signal::CONT);
    alpha.until(&["status", "last", "--json"], |status| status["run"]["state"] == "lost");
}

#[test]
fn a_node_without_its_engine_says_so_and_loses_no_work() {
    let mut engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    engine.stop(Signal::TERM);
    done(sh(&node, "-d --image tool --losses-max 0", "true"));

    let says = |args: &[&str], text: &str| {
        until(|| node.windlass(args).stdout().contains(text).then_some(()));
    };
    says(&["why", "1", "--json"], "takes no tasks with an image: its container engine is down");
    says(&["doctor", "--json"], "node alpha is degraded: its container engine is down");
    done(sh(&node, "", "true"));

    engine.start_again();
    done(node.windlass(&["wait", "1"]));
    node.until(&["node", "ls", "--json"], |listed| listed["nodes"][0]["state"] == "ready");
}

#[test]
fn a_node_without_root_reaches_the_processes_and_files_of_root() {
    let engine = Engine::start(&[]);
    for (path, mode) in [(engine.dir.path(), 0o711), (&engine.socket(), 0o660)] {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    std::os::unix::fs::chown(engine.socket(), Some(crate::node::NOBODY), None).unwrap();
    let node = Home::new().up_as_nobody(&["--container-engine", engine.socket().to_str().unwrap()]);
    signals_reach_the_program_of_a_script(&node, TOOL);
    private_files_of_other_users_are_kept(&node, TOOL);
    files_of_other_users_are_removed(&node, TOOL);
    engine.until_empty();
}
