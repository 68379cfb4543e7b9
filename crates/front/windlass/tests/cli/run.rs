//! `run` passes everything about a task on to its caller.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::node::{CommandOutput, Home, Node, unique_addr, until, without_retry_notice};

#[test]
fn output_and_exit_code_pass_through() {
    let node = Home::new().up();
    check!(node, ["run", "--", "sh", "-c", "echo out; echo err >&2"], @r"
    exit code: 0
    --- stdout ---
    out
    --- stderr ---
    err
    ");
    check!(node, ["run", "--", "sh", "-c", "printf 'no newline'; exit 3"], @r"
    exit code: 3
    --- stdout ---
    no newline
    ");
    check!(node, ["run", "--success-codes", "3", "--", "sh", "-c", "exit 3"], @r"exit code: 0");
    check!(node, ["run", "--", "sh", "-c", "kill -9 $$"], @r"
    exit code: 137
    --- stderr ---
    windlass: run 4 failed: signal 9 (SIGKILL)
    ");
    let late = node.windlass(&["run", "--timeout", "500ms", "--", "sleep", "60"]).to_string();
    assert!(late.starts_with("exit code: 124\n") && late.contains("run 5 timed_out: "), "{late}");
    // The timeout also limits the start.
    assert!(late.contains("signal 15 (SIGTERM)") || late.contains("not executed within"), "{late}");
    check!(node, ["run", "--", "./is-not-there"], @r"
    exit code: 127
    --- stderr ---
    windlass: run 6 dead: `./is-not-there`: no such file, or its interpreter is missing
    ");
    check!(node, ["run", "--", "/etc/passwd"], @r"
    exit code: 126
    --- stderr ---
    windlass: run 7 dead: cannot execute `/etc/passwd`: Permission denied (os error 13)
    ");
    check!(node, ["run", "--cwd", "/is/not/there", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    windlass: run 8 dead: cannot change to `/is/not/there`: No such file or directory (os error 2); name a directory of the node with `--cwd`, or send files along with `--upload`
    ");
}

#[test]
fn output_bytes_are_unchanged() {
    let node = Home::new().up();
    let shown = node.windlass(&["run", "--", "printf", r"\377\000\n\r\t"]);
    assert_eq!(shown.0.stdout, b"\xff\x00\n\r\t");
}

#[test]
fn a_task_gets_the_requested_environment() {
    let node = Home::new().up();
    let script = "pwd; echo $A $WINDLASS_RUN $WINDLASS_TASK $WINDLASS_INDEX $WINDLASS_ATTEMPT; readlink /proc/self/fd/0";
    check!(node, ["run", "--env", "A=b c", "--name", "n", "--", "sh", "-c", script], @r"
    exit code: 0
    --- stdout ---
    [DIR]
    b c 1 main 0 1
    /dev/null
    ");
    check!(node, ["run", "--cwd", "/usr", "--", "pwd"], @r"
    exit code: 0
    --- stdout ---
    /usr
    ");
}

/// The working directory keeps the path of the shell: a link may have another target on another node.
#[test]
fn the_working_directory_keeps_its_path() {
    let node = Home::new().up();
    let (real, link) = (node.home().path().join("real"), node.home().path().join("link"));
    std::fs::create_dir(&real).unwrap();
    std::os::unix::fs::symlink(&real, &link).unwrap();
    let run = |pwd: &Path, args: &[&str]| {
        let args = [&["run", "-d"], args, &["--", "true"]].concat();
        let shown =
            CommandOutput(node.command(&args).current_dir(&link).env("PWD", pwd).output().unwrap());
        let run = shown.stdout().trim().to_owned();
        assert!(!run.is_empty(), "{shown}");
        let status = node.windlass(&["status", "--json", &run]).json();
        let cwd = status["job"]["tasks"][0]["cwd"].as_str().unwrap().to_owned();
        (run, PathBuf::from(cwd))
    };
    assert_eq!(run(&link, &[]).1, link);
    assert_eq!(run(&link, &["--cwd", "sub"]).1, link.join("sub"));
    for wrong in [Path::new("/"), Path::new("link"), &real.join("../link"), &link.join("gone")] {
        assert_eq!(run(wrong, &[]).1, real, "{}", wrong.display());
    }
    // A key also finds runs of an earlier version, which submitted resolved links.
    let key = ["--idempotency-key", "k"];
    let first = run(&real, &key);
    assert_eq!(run(&link, &key), first);
    let args = [&["run"], &key[..], &["--", "true"]].concat();
    let again = node.command(&args).current_dir(&link).env("PWD", &link).output().unwrap();
    assert!(again.status.success(), "{}", CommandOutput(again));
}

#[test]
fn the_output_of_an_array_has_index_prefixes() {
    let node = Home::new().up();
    let script = "test $WINDLASS_INDEX -lt 2 || { echo to $WINDLASS_INDEX; exit $WINDLASS_INDEX; }";
    check!(node, ["run", "--array", "1-3%1", "--", "sh", "-c", script], @r"
    exit code: 2
    --- stdout ---
    [2] to 2
    [3] to 3
    --- stderr ---
    windlass: run 1 failed: exit code 2 (1 succeeded, 2 failed)
    ");
    check!(node, ["run", "--raw", "--array", "4-4", "--", "sh", "-c", script], @r"
    exit code: 4
    --- stdout ---
    to 4
    ");
    check!(node, ["run", "--array", "1-2", "--", "true"], @r"exit code: 0");
}

#[test]
fn json_contains_submission_output_and_result() {
    let node = Home::new().up();
    let shown = node.windlass(&["run", "--json", "--", "sh", "-c", "echo hi; exit 4"]);
    let lines = shown.stdout();
    let lines: Vec<serde_json::Value> =
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let events: Vec<_> = lines.iter().map(|line| line["event"].as_str().unwrap()).collect();
    assert_eq!(events, ["submitted", "output", "ended"]);
    assert_eq!((&lines[1]["data"], &lines[1]["run"]), (&"hi\n".into(), &lines[0]["run"]));
    assert_eq!(lines[2]["exit_code"], 4);
    assert_eq!(shown.0.status.code(), Some(4));
}

#[test]
fn a_key_submits_once() {
    let node = Home::new().up();
    check!(node, ["run", "-d", "--idempotency-key", "k", "--", "echo", "hi"], @r"
    exit code: 0
    --- stdout ---
    1
    ");
    check!(node, ["run", "-d", "--idempotency-key", "k", "--", "echo", "hi"], @r"
    exit code: 0
    --- stdout ---
    1
    ");
    check!(node, ["run", "--idempotency-key", "k", "--", "echo", "hi"], @r"
    exit code: 0
    --- stdout ---
    hi
    ");
    check!(node, ["run", "-d", "--idempotency-key", "k", "--", "echo", "ho"], @r"
    exit code: 125
    --- stderr ---
    error: cannot submit: the idempotency key was used for another job, which is run 1
    hint: give this job a key of its own, or leave the key out
    ");
    check!(node, ["run", "-d", "--", "echo", "hi"], @r"
    exit code: 0
    --- stdout ---
    2
    ");
}

#[test]
fn impossible_jobs_are_rejected() {
    let node = Home::new().up();
    check!(node, ["run", "--cpus", "99", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    error: cannot submit: the job is not valid: --cpus: no node has cpus 99; the maximum on any node: cpus 4, memory 1 GiB
    hint: ask for less; `windlass node ls` shows what nodes have
    ");
    check!(node, ["run", "--memory", "2GiB", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    error: cannot submit: the job is not valid: --memory: no node has cpus 1, memory 2 GiB; the maximum on any node: cpus 4, memory 1 GiB
    hint: ask for less; `windlass node ls` shows what nodes have
    ");
}

/// A running `run` command.
struct Running {
    child: Child,
    stdout: BufReader<ChildStdout>,
}

impl Running {
    fn start(node: &Node, command: &[&str]) -> Running {
        let mut child = node
            .command(&[&["run", "--"], command].concat())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        Running { child, stdout }
    }

    fn shows(&mut self, line: &str) {
        let mut read = String::new();
        self.stdout.read_line(&mut read).unwrap();
        assert_eq!(read, format!("{line}\n"));
    }

    /// The rest of stdout, all of stderr, and the exit code.
    fn ended(mut self) -> (String, String, Option<i32>) {
        let (mut stdout, mut stderr) = (String::new(), String::new());
        self.stdout.read_to_string(&mut stdout).unwrap();
        self.child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        (stdout, without_retry_notice(&stderr), self.child.wait().unwrap().code())
    }
}

/// A named pipe on which a task waits.
fn gate(home: &Home) -> PathBuf {
    let path = home.path().join("gate");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    path
}

#[test]
fn ctrl_c_cancels_and_waits_for_the_end() {
    let node = Home::new().up();
    let mut run = Running::start(&node, &["sh", "-c", "echo started; exec sleep 600"]);
    run.shows("started");
    kill_process(Pid::from_raw(run.child.id() as i32).unwrap(), Signal::INT).unwrap();
    let (stdout, stderr, code) = run.ended();
    assert_eq!((stdout.as_str(), code), ("", Some(143)));
    insta::assert_snapshot!(stderr, @r"
    windlass: canceling run 1; press Ctrl-C again to exit without waiting
    windlass: run 1 canceled: signal 15 (SIGTERM)
    ");
    let status = node.windlass(&["status", "--json", "1"]).json();
    assert_eq!(status["canceled"]["reason"], "Ctrl-C");
}

#[test]
fn a_run_survives_a_crash_of_the_node() {
    let node = Home::new().up_at(unique_addr());
    let gate = gate(node.home());
    let script = "echo one; read x < $1; echo $x; exit 3";
    let mut run = Running::start(&node, &["sh", "-c", script, "sh", gate.to_str().unwrap()]);
    run.shows("one");
    let addr = node.api().parse().unwrap();
    let node = node.crash().up_at(addr);
    std::fs::OpenOptions::new().write(true).open(&gate).unwrap().write_all(b"two\n").unwrap();
    let (output, errors, code) = run.ended();
    assert_eq!((output.as_str(), code), ("two\n", Some(3)));
    // The client reports a restart only if it is slow.
    let notice = format!("windlass: the node at {addr} does not answer\n");
    assert!(errors.is_empty() || errors == notice, "{errors}");
    let runs = node.windlass(&["ps", "--all", "--json"]).json();
    assert_eq!(runs["runs"].as_array().unwrap().len(), 1, "nothing was submitted twice");
}

#[test]
fn a_closed_pipe_does_not_change_the_exit_code() {
    let node = Home::new().up();
    let gate = gate(node.home());
    let script = "echo one; read x < $1; echo two; exit 3";
    let mut run = Running::start(&node, &["sh", "-c", script, "sh", gate.to_str().unwrap()]);
    run.shows("one");
    drop(run.stdout);
    std::fs::OpenOptions::new().write(true).open(&gate).unwrap().write_all(b"x\n").unwrap();
    assert_eq!(run.child.wait().unwrap().code(), Some(3));
}

#[test]
fn the_last_lines_and_what_comes_after_them_are_shown() {
    let node = Home::new().up();
    let script = "seq 5; while ! test -e go; do sleep 0.02; done; echo 6; echo 7";
    node.windlass(&["run", "-d", "--", "sh", "-c", script]);
    let shown =
        until(|| Some(node.windlass(&["logs", "-n", "2", "1"]).stdout()).filter(|s| s == "4\n5\n"));
    assert_eq!(shown, "4\n5\n");
    let follow =
        node.command(&["logs", "--follow", "--tail", "1", "1"]).stdout(Stdio::piped()).spawn();
    std::fs::write(node.home().path().join("go"), "").unwrap();
    let followed = follow.unwrap().wait_with_output().unwrap();
    assert!(b"5\n6\n7\n".ends_with(&followed.stdout) && followed.stdout.ends_with(b"7\n"));
    assert_eq!(
        node.windlass(&["logs", "--since", "2000-01-01", "1"]).stdout(),
        "1\n2\n3\n4\n5\n6\n7\n"
    );
    let timed = node.windlass(&["logs", "--timestamps", "-n", "1", "1"]).stdout();
    assert!(timed.starts_with("20") && timed.ends_with("Z 7\n"), "{timed}");
}

#[test]
fn the_last_lines_of_long_output_have_the_offsets_of_their_streams() {
    let node = Home::new().up();
    let script = "echo early >&2; seq 300000; head -c 200000 /dev/zero | tr '\\0' x; echo";
    assert_eq!(node.windlass(&["run", "--", "sh", "-c", script]).stdout().len(), 2_188_896);

    let last = node.windlass(&["logs", "--stdout", "-n", "2", "1"]).stdout();
    assert!(last == format!("300000\n{}\n", "x".repeat(200_000)), "{} bytes", last.len());
    assert_eq!(node.windlass(&["logs", "--stderr", "-n", "2", "1"]).0.stderr, b"early\n");

    let pieces = node.windlass(&["logs", "--stdout", "--json", "-n", "1", "1"]).stdout();
    let first: serde_json::Value = serde_json::from_str(pieces.lines().next().unwrap()).unwrap();
    assert_eq!(first["offset"], 1_988_895);
}

#[test]
fn the_whole_environment_is_taken_along() {
    let node = Home::new().up();
    let script = "echo $COLOR $SIZE $TERM$WINDLASS_NODE";
    let run = ["run", "--env-all", "--env", "SIZE=2", "--", "sh", "-c", script];
    let mut command = node.command(&run);
    command.envs([("COLOR", "red"), ("SIZE", "1"), ("TERM", "xterm")]);
    assert_eq!(command.output().unwrap().stdout, b"red 2\n");
}
