//! Output that is also written to named files.

use std::os::unix::fs::MetadataExt;

use crate::jobs::{done, line, masked, read, refused, write};
use crate::node::{Home, NOBODY, Node};

fn run(node: &Node, flags: &str, script: &str) -> crate::node::CommandOutput {
    node.windlass(&Vec::from_iter(
        ["run"].into_iter().chain(flags.split(' ')).chain(["--", "sh", "-c", script]),
    ))
}

#[test]
fn a_shared_file_that_keeps_its_content_gets_a_warning() {
    let node = Home::new().up();
    for (flags, warns) in [
        ("--array 1-2 --output %a --error %A", true),
        ("--array 1-2 --output %j --error /dev/null", false),
        ("--array 1-2 --output same --append", false),
        ("--output same", false),
    ] {
        let ran = run(&node, &format!("-d {flags}"), "true");
        assert_eq!(testkit::text(&ran.0.stderr).contains("is not emptied first"), warns, "{ran}");
    }
}

#[test]
fn elements_share_a_file_only_as_a_log_and_keep_all_their_lines() {
    let node = Home::new().up();
    refused(run(&node, "--array 1-3 --output all", "true"), "--keep-order");
    done(run(&node, "--array 1-3 --parallel 1 --output all --append", "echo $WINDLASS_INDEX"));
    assert_eq!(read(&node, "all"), "1\n2\n3\n");
}

#[test]
fn an_attempt_whose_lines_never_reach_its_file_fails() {
    let node = Home::new().up();
    refused(run(&node, "--output /dev/full", "echo lost"), "file `/dev/full` is incomplete");
    assert_eq!(node.windlass(&["status", "1", "--json"]).json()["run"]["state"], "failed");
}

#[test]
fn a_masked_secret_fails_an_attempt_whose_file_is_data() {
    let node = Home::new().up();
    write(&node, "key", "very-secret");
    let wait = |flags: &str, script: &str| {
        let id = done(run(&node, &format!("-d --secret-file KEY=key --output {flags}"), script));
        line(&node, &format!("wait {id}"))
    };
    assert_eq!(wait("out --error err", "echo $KEY").0.status.code(), Some(1));
    let status = done(line(&node, "status 1 --json"));
    assert!(status.contains("--no-mask"), "{status}");
    assert_eq!(read(&node, "out"), "***\n");

    done(wait("out --error err", "echo '***'; echo $KEY >&2"));
    for log in ["out", "out --error ./out", "out --error err --append", "/dev/null --error err"] {
        done(wait(log, "echo $KEY"));
    }
}

#[test]
fn each_element_has_its_file_and_logs_has_the_same() {
    let node = Home::new().up();
    write(&node, "1-2.txt", "from an earlier run\n");
    let script = "seq 100000 | tail -n $WINDLASS_INDEX; echo oh >&2";
    done(run(&node, "--array 1-2 --output %A-%a.txt --error errors --append", script));
    assert_eq!(read(&node, "1-2.txt"), "from an earlier run\n99999\n100000\n");
    assert_eq!(read(&node, "errors"), "oh\noh\n");
    assert_eq!(done(line(&node, "logs --raw --stdout 1[1]")), "100000\n");
    done(run(&node, "-d --output 1-2.txt", "seq 100000"));
    done(line(&node, "wait 2"));
    assert_eq!(
        read(&node, "1-2.txt").lines().count(),
        100_000,
        "it is emptied, and complete at the end"
    );
    assert!(done(line(&node, "status 2")).contains("writes output to 1-2.txt"));
}

#[test]
fn the_command_is_still_the_main_process_and_keeps_its_input() {
    let node = Home::new().up();
    write(&node, "input", "in\n");
    // `wait` in Perl returns only when no child is left.
    let script =
        "cat; perl -e '1 until wait < 0'; test $WINDLASS_ATTEMPT = 2 && kill -USR1 $$; exit 1";
    let ran = run(&node, "--output out --stdin=input --retries 1 --retry-backoff 1ms", script);
    assert_eq!((ran.0.status.code(), read(&node, "out").as_str()), (Some(138), "in\n"), "{ran}");
}

#[test]
fn a_stalled_file_delays_the_end_and_after_a_cancel_the_rest_is_in_logs() {
    let node = Home::new().up();
    // A pipe that nobody reads stands for the file server.
    done(run(&node, "--cpus 0", "mkfifo 2 3 4"));
    let start = |id: &str, script| {
        done(run(&node, &format!("-d --cpus 0 --grace 10s --output {id}"), script));
        std::fs::File::open(node.home().path().join(id)).unwrap()
    };
    let resumed = start("2", "seq 30000");
    let _ended = start("3", "seq 30000");
    let _blocked = start("4", "trap '' TERM; seq 300000");
    for id in [2, 3] {
        let why = || done(line(&node, &format!("why {id}")));
        testkit::until("it waits", || why().contains("its output file is not complete"));
    }

    testkit::until("it ignores SIGTERM", || !done(line(&node, "logs --raw 4")).is_empty());
    done(line(&node, "cancel 3 4"));
    for (id, last) in [(3, "\n30000\n"), (4, "\n300000\n")] {
        assert!(!line(&node, &format!("wait {id}")).0.status.success());
        assert!(done(line(&node, &format!("logs --raw {id}"))).ends_with(last), "run {id}");
    }

    assert_eq!(std::io::read_to_string(resumed).unwrap().lines().count(), 30_000);
    done(line(&node, "wait 2"));
}

#[test]
fn a_stop_does_not_wait_for_a_file_on_a_frozen_disk() {
    let node = Home::new().up();
    let disk = testkit::Mount::ext4(&node.home().path().join("disk"), 8);
    let flags = "-d --cpus 0 --grace 1s --output disk/%j";
    let wait = "echo ready; until test -e go; do sleep 0.05; done";
    done(run(&node, flags, &format!("{wait}; echo rest; sleep 600")));
    done(run(&node, flags, &format!("{wait}; echo rest; echo > disk/own")));
    let until_logged = |text: &str| {
        for id in [1, 2] {
            testkit::until(text, || done(line(&node, &format!("logs --raw {id}"))).contains(text));
        }
    };
    until_logged("ready");

    let frozen = disk.freeze();
    write(&node, "go", "");
    until_logged("rest");
    done(run(&node, &format!("{flags} --start-timeout 1s"), "echo its file is never opened"));
    done(line(&node, "cancel 2 1"));
    let until_state = |id, state: &str| {
        node.until(&["status", id, "--json"], |run| run["elements"][0]["state"] == state);
    };
    until_state("1", "canceled");
    until_state("3", "timed_out");

    // A process of the task itself is waited for.
    until_state("2", "stopping");
    drop(frozen);
    until_state("2", "canceled");
}

#[test]
fn a_file_that_cannot_be_opened_fails_the_task_before_its_command() {
    let node = Home::new().up();
    refused(
        run(&node, "--output missing/out", "touch ran"),
        "cannot write output to `missing/out`",
    );
    assert!(!node.home().path().join("ran").exists());
    refused(run(&node, "--output 100%", "true"), "--output: `100%`");
    refused(run(&node, "--output /dev/full", "echo kept; false"), "cannot write more output");
}

#[test]
fn the_file_is_opened_as_the_user_of_the_task() {
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("needs root");
    }
    let node = Home::new().up();
    let open = std::os::unix::fs::PermissionsExt::from_mode(0o777);
    std::fs::set_permissions(node.home().path(), open).unwrap();
    write(&node, "of-root", "kept");
    refused(run(&node, "--run-as nobody --output of-root", "true"), "Permission denied");
    done(run(&node, "--run-as nobody --output own", "echo hi"));
    assert_eq!(read(&node, "of-root"), "kept");
    assert_eq!(node.home().path().join("own").metadata().unwrap().uid(), NOBODY);
}

#[test]
fn a_task_with_a_file_starts_like_any_other() {
    let node = Home::new().up();
    let flags = "--nice 3 --umask 027 --ulimit core=0:5 --env A=b";
    let script = "nice; umask; ulimit -Hc; ulimit -n; echo $A; pwd; ls /proc/self/fd
        grep -E '^Sig(Blk|Ign)' /proc/self/status; cat /proc/self/oom_score_adj; cut -d' ' -f6 /proc/$$/stat | grep -cx $$";
    let plain = done(run(&node, flags, script));
    done(run(&node, &format!("{flags} --output out"), script));
    assert_eq!(read(&node, "out"), plain);
    for (flags, why) in [("--cwd /nowhere", "/nowhere"), ("--ulimit nofile=9:unlimited", "nofile")]
    {
        refused(run(&node, &format!("{flags} --output out"), "true"), why);
    }
}

#[test]
fn the_forker_is_replaced_and_leaves_a_task_none_of_its_descriptors() {
    let node = Home::new().up();
    // Both the copier and the forkers are children of the supervisor.
    let script = r#"echo copied; until test -s out; do :; done; for dir in /proc/[0-9]*; do
            read -r pid name _ parent _ < $dir/stat && test $parent = $PPID || continue
            case $name in "(task-output)") ls -l $dir/fd;; "(exe)") kill -9 $pid && echo killed;; esac
        done > held 2> /dev/null; true"#;
    for _ in 0..8 {
        done(run(&node, "--output out", script));
        let held = read(&node, "held");
        assert!(held.contains("killed"), "{held}");
        assert!(
            held.contains("/out") && !held.contains("socket") && !held.contains("cgroup"),
            "{held}"
        );
    }
}

/// The exit code and stderr of a run whose stdout goes to the file `out`.
fn redirected(node: &Node, flags: &str, script: &str) -> (Option<i32>, String) {
    let words = Vec::from_iter(
        ["run"].into_iter().chain(flags.split(' ')).chain(["--", "sh", "-c", script]),
    );
    let file = std::fs::File::create(node.home().path().join("out")).unwrap();
    let ended = node.command(&words).stdout(file).output().unwrap();
    (ended.status.code(), String::from_utf8(ended.stderr).unwrap())
}

#[test]
fn masked_stdout_fails_in_a_file_and_in_a_pipe() {
    let node = Home::new().up();
    write(&node, "key", "very-secret");
    let flags = "--secret-file KEY=key";
    let (code, said) = redirected(&node, flags, "echo $KEY");
    assert_eq!((code, read(&node, "out").as_str()), (Some(125), "***\n"));
    assert!(said.contains("--no-mask"), "{said}");

    let (code, said) = redirected(&node, flags, "echo '***'; echo $KEY >&2");
    assert_eq!(code, Some(0), "{said}");

    assert_eq!(masked(run(&node, flags, "echo $KEY")), "***\n");
    let status = node.windlass(&["status", "3", "--json"]).json();
    assert_eq!(status["elements"][0]["attempts"][0]["outcome"]["stdout_masked"], true);
    assert_eq!(run(&node, flags, "echo $KEY; exit 3").0.status.code(), Some(3));
}

#[test]
fn a_repeated_attempt_is_cut_from_a_file_or_reported() {
    let node = Home::new().up();
    let flags = "--retries 1 --retry-backoff 1ms";
    let flaky = "echo row $WINDLASS_ATTEMPT; test $WINDLASS_ATTEMPT = 2";
    let silent = "test $WINDLASS_ATTEMPT = 2 || { echo row; exit 1; }";
    for (script, expected) in [(flaky, "row 2\n"), (silent, "")] {
        let (code, said) = redirected(&node, flags, script);
        assert_eq!((code, read(&node, "out").as_str()), (Some(0), expected), "{said}");

        let (code, said) = redirected(&node, &format!("{flags} --array 1-2"), script);
        assert!(code == Some(125) && said.contains("--keep-order"), "{said}");

        refused(run(&node, flags, script), "attempts that were repeated");
        assert_eq!(done(run(&node, &format!("{flags} --keep-order"), script)), expected);
    }
}

#[test]
fn a_named_file_loses_the_rows_of_a_repeated_attempt_and_keeps_its_errors() {
    let node = Home::new().up();
    let flags = "-d --retries 1 --retry-backoff 1ms --output %j.csv --error %j.err";
    let flaky = "echo row $WINDLASS_ATTEMPT; echo oh >&2; test $WINDLASS_ATTEMPT = 2";
    done(run(&node, flags, flaky));
    done(run(&node, &format!("{flags} --append"), flaky));
    done(line(&node, "wait 1 2"));
    assert_eq!([read(&node, "1.csv"), read(&node, "1.err")], ["row 2\n", "oh\noh\n"]);
    assert_eq!(read(&node, "2.csv"), "row 1\nrow 2\n");
}

#[test]
fn a_named_file_keeps_the_rows_before_a_checkpoint() {
    let node = Home::new().up();
    let file = node.home().path().join("rows").display().to_string();
    let script = "echo row $WINDLASS_ATTEMPT; test -e $WINDLASS_CHECKPOINT/saved && exit
        trap 'touch $WINDLASS_CHECKPOINT/saved; exit 85' USR1; while :; do sleep 0.05; done";
    done(run(&node, &format!("--checkpoint USR1 --checkpoint-every 1s --output {file}"), script));
    assert_eq!(read(&node, "rows"), "row 1\nrow 2\n");
}
