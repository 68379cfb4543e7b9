//! Tasks in containers. What holds for a process is checked here for each kind of container.

mod awaited_images;
pub(crate) mod engine;
mod image;
mod imported;
mod kills;
mod mock_registry;
mod outages;
mod pinned;
mod podman;
mod pulls;
mod registry;
mod rootfs;

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::jobs::{done, read, refused, write};
use crate::node::{CommandOutput, Node, until};

const EAT: &str = "exec dd if=/dev/zero of=/dev/null bs=64M count=1";

/// Makes a root file system with busybox in `dir`, and `dir.tar` of it.
pub(crate) fn make_root(dir: &Path) {
    testkit::needs::programs(&["busybox"]);
    for name in ["bin", "etc", "tmp"] {
        fs::create_dir_all(dir.join(name)).unwrap();
    }
    fs::set_permissions(dir.join("tmp"), fs::Permissions::from_mode(0o1777)).unwrap();
    fs::copy("/bin/busybox", dir.join("bin/busybox")).unwrap();
    for name in "sh cat dd echo env grep id ls mkdir pwd rm sleep stty touch tr true tty".split(' ')
    {
        symlink("busybox", dir.join("bin").join(name)).unwrap();
    }
    fs::write(dir.join("etc/passwd"), "root:x:0:0::/root:/bin/sh\napp:x:700:701::/srv:/bin/sh\n")
        .unwrap();
    fs::write(dir.join("etc/group"), "root:x:0:\nvideo:x:44:app\n").unwrap();
    pack(dir, &dir.with_extension("tar"), "-cf");
}

fn pack(dir: &Path, file: &Path, flags: &str) {
    assert!(
        Command::new("tar")
            .arg("-C")
            .arg(dir)
            .arg(flags)
            .arg(file)
            .arg(".")
            .status()
            .unwrap()
            .success()
    );
}

/// Runs a script with these flags.
fn sh(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags: Vec<_> = flags.split_whitespace().collect();
    node.windlass(&[&["run"], &flags[..], &["--", "sh", "-c", script]].concat())
}

fn element(node: &Node) -> Value {
    node.windlass(&["status", "last", "--json"]).json()["elements"][0].take()
}

fn attempts(node: &Node) -> Vec<Value> {
    element(node)["attempts"].as_array().unwrap().clone()
}

fn until_printed(node: &Node, text: &str) {
    until(|| node.windlass(&["logs", "last"]).stdout().contains(text).then_some(()));
}

/// A word that only processes of this test have among their arguments.
fn mark(dir: &Path) -> String {
    format!("mark{}", dir.file_name().unwrap().display())
}

/// The processes that have `word` within an argument.
fn processes_with(word: &str) -> Vec<i32> {
    let all = fs::read_dir("/proc").unwrap().flatten();
    let has = |entry: &fs::DirEntry| {
        fs::read(entry.path().join("cmdline"))
            .is_ok_and(|line| String::from_utf8_lossy(&line).contains(word))
    };
    all.filter(has).filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// Starts a task that ignores SIGTERM and never ends, and returns the word that its processes have.
fn start_stubborn(node: &Node, flags: &str) -> String {
    let mark = mark(&node.home().path());
    let script = format!(
        "trap 'echo asked' TERM; echo ready $WINDLASS_ATTEMPT; while :; do sleep 0.1; done # {mark}"
    );
    done(sh(node, &format!("-d {flags}"), &script));
    until_printed(node, "ready 1");
    mark
}

fn streams_and_codes_pass_through(node: &Node, kind: &str) {
    let ran =
        sh(node, kind, "pwd; echo $$ | grep -cx 1; ls /usr 2>/dev/null; echo last >&2; exit 3");
    let stderr = String::from_utf8_lossy(&ran.0.stderr);
    assert_eq!((ran.0.status.code(), ran.stdout().as_str()), (Some(3), "/\n0\n"), "{ran}");
    assert!(stderr.starts_with("last\n"), "{ran}");
    assert_eq!(done(sh(node, &format!("{kind} --no-init --cwd /a/b"), "echo $$ $PWD")), "1 /a/b\n");
    assert_eq!(done(sh(node, kind, "dd if=/dev/zero bs=1M count=3 2>/dev/null")).len(), 3 << 20);
    for init in ["", " --no-init"] {
        let line = format!("run {kind}{init} -- missing");
        assert_eq!(
            node.windlass(&line.split(' ').collect::<Vec<_>>()).0.status.code(),
            Some(127),
            "{line}"
        );
    }
    write(node, "in", "quiet");
    let ran = sh(
        node,
        &format!("{kind} --stdin=in --env LD_PRELOAD=/x --ulimit nofile=77"),
        "tr a-z A-Z; echo $LD_PRELOAD; ulimit -n",
    );
    assert_eq!(
        (ran.stdout().as_str(), ran.to_string().contains("preload")),
        ("QUIET/x\n77\n", false),
        "{ran}"
    );
    let line = format!("run {kind} --array 4-4 --replace s -- echo s");
    assert!(done(node.windlass(&line.split(' ').collect::<Vec<_>>())).ends_with("4\n"));
}

fn files_and_results_come_back(node: &Node, kind: &str) {
    write(node, "word", "hello\n");
    fs::create_dir(node.home().path().join("shared")).unwrap();
    write(node, "shared/more", "world\n");
    let flags = format!("{kind} --upload word --get out --volume ./shared:/in:ro");
    done(sh(node, &flags, "cat word /in/more > out; echo 7 > $WINDLASS_RESULT; ! touch /in/new"));
    assert_eq!(
        (read(node, "out").as_str(), &element(node)["result"]),
        ("hello\nworld\n", &"7".into())
    );
    done(sh(node, kind, "! ls /left && touch /left"));
    done(sh(node, kind, "! ls /left && touch /left"));
    refused(sh(node, &format!("{kind} --volume ./missing:/in"), "true"), "missing");
}

fn a_stop_ends_all_of_it(node: &Node, kind: &str) {
    done(sh(node, &format!("-d {kind}"), "echo ready; exec sleep 600"));
    until_printed(node, "ready");
    done(node.windlass(&["cancel", "last"]));
    assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(143));

    let polite = "trap 'echo asked; exit 9' TERM; echo ready; while :; do sleep 0.1; done";
    done(sh(node, &format!("-d {kind}"), polite));
    until_printed(node, "ready");
    done(node.windlass(&["cancel", "last"]));
    assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(9));
    assert!(node.windlass(&["logs", "last"]).stdout().contains("asked"));

    let mark = start_stubborn(node, &format!("{kind} --grace 1s"));
    done(node.windlass(&["cancel", "last"]));
    assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(137));
    assert_eq!(processes_with(&mark), [0; 0], "it has ended only once its container is gone");
    assert!(!attempts(node)[0]["summary"].to_string().contains("memory"));
    let notes = node.home().path().join("data/containers/attempts");
    until(|| (fs::read_dir(&notes).unwrap().count() == 0).then_some(()));
}

/// The image `picky` has the entry point `echo` and the stop signal SIGUSR1.
fn a_script_runs_and_gets_the_stop_signal_of_its_image(node: &Node) {
    let script = "for s in USR1 TERM; do trap \"echo $s; test $s = TERM || exit 9\" $s; done; \
        echo ready $((6 * 7)); while :; do sleep 0.1 || :; done";
    let job = format!("tasks:\n- container: {{image: picky, network: none}}\n  script: '{script}'");
    write(node, "picky.yaml", &job);
    done(node.windlass(&["run", "-d", "--file", "picky.yaml"]));
    until_printed(node, "ready 42");

    done(node.windlass(&["signal", "last", "TERM"]));
    until_printed(node, "TERM\n");
    done(node.windlass(&["cancel", "last"]));
    assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(9));
}

/// The program is the child of a shell that dies of SIGTERM at once.
fn signals_reach_the_program_of_a_script(node: &Node, kind: &str) {
    let program = "trap 'echo warned' USR1; trap 'sleep 0.5; echo saved; exit' TERM; \
        echo ready; while :; do sleep 0.1; done";
    let script = format!("trap : USR1; sh -c \"{program}\"; echo wrong");
    // A named signal also keeps the container for a moment, so the stop is tried without one too.
    for (is_warned, expected) in [(false, "ready\nsaved\n"), (true, "ready\nwarned\nsaved\n")] {
        done(sh(node, &format!("-d {kind} --grace 10m"), &script));
        until_printed(node, "ready");
        if is_warned {
            done(node.windlass(&["signal", "last", "USR1"]));
            until_printed(node, "warned");
        }

        done(node.windlass(&["cancel", "last"]));
        assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(143));
        assert_eq!(node.windlass(&["logs", "last"]).stdout(), expected);
    }
}

/// Lets a task exit with 7 while its engine is away. Then its timeout passes, and that of a task that still runs.
/// `set_up` takes the engine away for `false`, and brings it back for `true`. Returns the status of the first task.
fn an_exit_without_the_engine_counts(
    node: &Node,
    kind: &str,
    mut set_up: impl FnMut(bool),
) -> String {
    let mark = mark(&node.home().path());
    let _ = fs::remove_file(node.home().path().join("ends"));
    let [ends, stays] = ["ends", "stays"].map(|file| {
        let script = format!(
            "echo ready; until test -e /here/{file}; do sleep 0.1; done; exit 7 # {mark}{file}"
        );
        let flags = format!("-d {kind} --volume .:/here --cpus 0.1 --timeout 1h");
        let run = done(sh(node, &flags, &script));
        until_printed(node, "ready");
        run.trim().to_owned()
    });
    let is_shim = |pid: &i32| {
        fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "task-shim\n")
    };
    let until_ended = |file: &str| {
        until(|| processes_with(&format!("{mark}{file}")).iter().all(is_shim).then_some(()));
    };

    set_up(false);
    write(node, "ends", "");
    until_ended("ends");
    for run in [&ends, &stays] {
        done(node.windlass(&["timeout", "1ms", run]));
    }
    until_ended("stays");
    set_up(true);

    for (run, code) in [(&ends, 7), (&stays, 124)] {
        assert_eq!(node.windlass(&["wait", run]).0.status.code(), Some(code));
        let status = node.windlass(&["status", run, "--json"]).json();
        assert_eq!(status["elements"][0]["attempts"].as_array().unwrap().len(), 1, "{status}");
    }
    done(node.windlass(&["status", &ends])).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The node must not be root.
fn private_files_of_other_users_are_kept(node: &Node, kind: &str) {
    let script = "umask 077; mkdir -p kept/a; echo one > kept/a/file; echo two > kept/file; \
        echo 5 > $WINDLASS_RESULT; busybox chown -R 700 kept $WINDLASS_RESULT";
    done(sh(node, &format!("{kind} --get kept --container-user 0"), script));
    assert_eq!(element(node)["result"], "5");
    assert_eq!([read(node, "kept/a/file"), read(node, "kept/file")], ["one\n", "two\n"]);
    let mode = fs::metadata(node.home().path().join("kept/file")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

/// The node must not be root.
fn files_of_other_users_are_removed(node: &Node, kind: &str) {
    write(node, "word", "hello\n");
    let script = "for top in /work /run/windlass; do mkdir -p $top/a/b/c $top/open; touch $top/a/b/c/d $top/open/e; \
        busybox chown -R 700 $top/a; busybox chmod -R 700 $top/a; done; busybox chown 700 /work && echo written";
    let ran = sh(node, &format!("{kind} --upload word --container-user 0"), script);
    assert_eq!(ran.stdout(), "written\n", "{ran}");

    let data = node.home().path().join("data");
    for dir in ["work".to_owned(), format!("containers/users/{}", crate::node::NOBODY)] {
        let is_of_attempt =
            |entry: fs::DirEntry| entry.file_name().to_string_lossy().ends_with("-0-0-1");
        until(|| {
            (!fs::read_dir(data.join(&dir)).unwrap().flatten().any(is_of_attempt)).then_some(())
        });
    }
}

fn memory_is_limited(node: &Node, kind: &str) {
    testkit::needs::root();
    refused(sh(node, &format!("{kind} --memory-max 32M"), EAT), "out of memory (limit 32 MiB)");
    let killed = sh(node, &format!("{kind} --memory-max 32M"), "kill -9 $$");
    assert!(
        killed.0.status.code() == Some(137) && !killed.to_string().contains("memory"),
        "{killed}"
    );
}
