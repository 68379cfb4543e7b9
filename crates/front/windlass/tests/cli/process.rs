//! Options for the process of a task, its input and command, and the nodes that may run it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;

use model::job::limits::STDIN_BYTES_MAX;

use crate::arrays::with_stdin;
use crate::node::{CommandOutput, Home, join, until};

#[test]
fn a_process_gets_its_umask_nice_value_and_limits() {
    let node = Home::new().up();
    let flags = "run --umask 027 --nice 19 --ulimit nofile=100:200 --ulimit core=0 -- sh -c";
    let script = "umask; nice; ulimit -n; ulimit -Hn; ulimit -c";
    check!(node, flags.split(' ').chain([script]).collect::<Vec<_>>(), @r"
    exit code: 0
    --- stdout ---
    0027
    19
    100
    200
    0
    ");
}

#[test]
fn merged_output_keeps_its_order() {
    let node = Home::new().up();
    let script = "for i in $(seq 200); do echo out $i; echo err $i >&2; done";
    let shown = node.windlass(&["run", "--merge-output", "--", "sh", "-c", script]);
    let expected: String = (1..=200).map(|i| format!("out {i}\nerr {i}\n")).collect();
    assert_eq!((shown.stdout(), shown.0.stderr.as_slice()), (expected, &b""[..]));
}

#[test]
fn a_task_reads_the_standard_input_of_run() {
    let node = Home::new().up();
    let sorted = with_stdin(&node, &["run", "--stdin", "--", "sort"], b"b\na\n");
    assert_eq!(sorted.to_string(), "exit code: 0\n--- stdout ---\na\nb\n");
    // These bytes would mark a text in UTF-16.
    let bytes = b"\xff\xfe\0\n";
    assert_eq!(with_stdin(&node, &["run", "--stdin", "--", "cat"], bytes).0.stdout, bytes);
    fs::write(node.home().path().join("input"), "one\ntwo\n").unwrap();
    check!(node, ["run", "--stdin=input", "--array", "1-2%1", "--", "wc", "-l"], @r"
    exit code: 0
    --- stdout ---
    [1] 2
    [2] 2
    ");
    let large = File::create(node.home().path().join("large")).unwrap();
    large.set_len(STDIN_BYTES_MAX).unwrap();
    let count = ["run", "--stdin=large", "--", "wc", "-c"];
    assert_eq!(node.windlass(&count).stdout(), format!("{STDIN_BYTES_MAX}\n"));
    large.set_len(STDIN_BYTES_MAX + 1).unwrap();
    let refused = node.windlass(&count).to_string();
    assert!(refused.contains("`large` is too large for `--stdin`"), "{refused}");
    assert!(refused.contains("hint: put it into a file that the nodes can read"), "{refused}");
}

#[test]
fn items_and_indices_replace_a_text_in_the_command() {
    let node = Home::new().up();
    fs::write(node.home().path().join("list"), "a b\n$(date)\n").unwrap();
    let list = ["run", "--each-line", "list", "--parallel", "1", "--replace", "{}", "--"];
    check!(node, [&list[..], &["echo", "<{}>", "{}"]].concat(), @r"
    exit code: 0
    --- stdout ---
    [1] <a b> a b
    [2] <$(date)> $(date)
    ");
    check!(node, ["run", "--raw", "--array", "7-7", "--replace", "%", "--", "echo", "n%"], @r"
    exit code: 0
    --- stdout ---
    n7
    ");
    check!(node, [&list[..], &["sh", "-c", "rm {}"]].concat(), @r#"
    exit code: 2
    --- stderr ---
    error: --replace: `{}` would become part of a shell script, which could then run an item as code; write "$WINDLASS_ITEM" there
    "#);
}

#[test]
fn names_of_files_may_have_any_bytes() {
    let node = Home::new().up();
    let names = [&b"caf\xe9"[..], b"two\nlines"];
    for (name, content) in names.into_iter().zip(["first\n", "second\n"]) {
        fs::write(node.home().path().join(OsStr::from_bytes(name)), content).unwrap();
    }
    let list = [names[0], names[1], b""].join(&b'\0');
    let each = ["run", "--raw", "--parallel", "1", "-0", "--each-line", "-", "--replace", "{}"];
    let shown = with_stdin(&node, &[&each[..], &["--", "cat", "{}"]].concat(), &list);
    assert_eq!(shown.stdout(), "first\nsecond\n", "{shown}");

    let mut cat = node.command(&["run", "--", "cat"]);
    let shown = CommandOutput(cat.arg(OsStr::from_bytes(names[0])).output().unwrap());
    assert_eq!(shown.stdout(), "first\n", "{shown}");
    let status = node.windlass(&["status", "last"]).stdout();
    assert!(status.contains(r"cat $'caf\351'"), "{status}");
}

#[test]
fn nodes_are_selected_by_label_and_name() {
    let alpha = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let _beta = join(&alpha, "true", "worker", &["--label", "disk=ssd"]);
    let run = |flags: &[&str]| {
        let script = ["--", "sh", "-c", "echo $WINDLASS_NODE_NAME"];
        alpha.windlass(&[&["run"][..], flags, &script].concat())
    };
    for (flags, name) in [
        (&["--constraint", "disk=ssd"][..], "beta\n"),
        (&["--constraint", "disk!=ssd"], "alpha\n"),
        (&["--prefer", "disk", "--placement", "spread"], "beta\n"),
        (&["--prefer", "!disk", "--placement", "spread"], "alpha\n"),
        (&["--on", "alpha"], "alpha\n"),
        (&["--on", "beta", "--on", "gamma"], "beta\n"),
    ] {
        let shown = run(flags);
        assert_eq!(shown.stdout(), name, "{flags:?}: {shown}");
    }
    for (flags, expected) in [
        (&["--constraint", "gpu=a100"][..], "`gpu=a100`"),
        (&["--on", "gamma"], "`gamma`"),
        (&["--reserve", "license=1"], "`license`"),
    ] {
        let refused = run(flags);
        let (code, text) = (refused.0.status.code(), refused.to_string());
        let flag = format!("the job is not valid: {}", flags[0]);
        assert!(code == Some(125) && text.contains(&flag) && text.contains(expected), "{text}");
    }
}

#[test]
fn a_counted_resource_limits_how_many_tasks_run() {
    let node = Home::new().up_with(&["--resource", "license=1"]);
    let run = ["run", "--reserve", "license=1"];
    // Without the reservation, four of them would run at the same time.
    let script = "mkdir lock && sleep 0.1 && rmdir lock";
    let array = [&run[..], &["--array", "1-4", "--", "sh", "-c", script]].concat();
    let shown = node.windlass(&array);
    assert_eq!(shown.0.status.code(), Some(0), "{shown}");

    node.windlass(&[&run[..], &["-d", "--", "sleep", "600"]].concat());
    node.until(&["status", "--json", "2"], |status| status["run"]["state"] == "running");
    node.windlass(&[&run[..], &["-d", "--", "true"]].concat());
    until(|| node.windlass(&["why", "3"]).stdout().contains("license").then_some(()));
    let nodes = node.windlass(&["node", "ls"]).stdout();
    assert!(nodes.contains("license 1/1"), "{nodes}");
    node.windlass(&["cancel", "2"]);
    assert_eq!(node.windlass(&["wait", "3"]).0.status.code(), Some(0));
}
