//! Common mistakes on the command line, and the hints for them.

use std::os::unix::fs::symlink;

use crate::node::{CommandOutput, Filtered, Home, Node, filters};

/// These mistakes are detected without a node.
struct NoNode(Home);

impl NoNode {
    fn windlass(&self, args: &[&str]) -> CommandOutput {
        self.0.windlass(args)
    }
}

impl Filtered for NoNode {
    fn filters(&self) -> insta::Settings {
        filters(&self.0, "127.0.0.1:7400")
    }
}

#[test]
fn a_missing_separator_is_suggested() {
    let no_node = NoNode(Home::new());
    check!(no_node, ["run", "ls", "-la"], @r"
    exit code: 2
    --- stderr ---
    error: `ls` is not a registered job
    hint: to run a command, put `--` before it: windlass run -- ls -la
    ");
    check!(no_node, ["run", "--name", "x", "make", "--jobs", "4"], @r"
    exit code: 2
    --- stderr ---
    error: `make` is not a registered job
    hint: to run a command, put `--` before it: windlass run --name x -- make --jobs 4
    ");
    check!(no_node, ["run", "echo a | cat"], @r"
    exit code: 2
    --- stderr ---
    error: `echo a | cat` is not a registered job
    hint: to run a command, put `--` before it: windlass run -- sh -c 'echo a | cat'
    ");
}

#[test]
fn a_range_that_the_shell_has_expanded_is_joined() {
    let no_node = NoNode(Home::new());
    for flags in
        ["--matrix seed=1 seed=2 seed=3", "--matrix=seed=1 --matrix=seed=2 --matrix=seed=3"]
    {
        let line = format!("run {flags} -- echo {{seed}}");
        let refused = no_node.windlass(&Vec::from_iter(line.split(' ')));
        assert_eq!(refused.0.status.code(), Some(2), "{refused}");
        assert!(refused.to_string().contains("seed=1,2,3"), "{refused}");
    }
}

#[test]
fn commands_of_other_programs_are_translated() {
    let no_node = NoNode(Home::new());
    check!(no_node, ["submit", "--", "make"], @r"
    exit code: 2
    --- stderr ---
    error: there is no command `submit`
    hint: `windlass run -d -- COMMAND` submits a command and does not wait for it; `windlass slurm link DIR` makes `sbatch` itself work
    ");
    check!(no_node, ["kill", "-9", "309"], @r"
    exit code: 2
    --- stderr ---
    error: there is no command `kill`
    hint: `windlass cancel ID` stops a run
    ");
    check!(no_node, ["scontrol", "hold", "309"], @r"
    exit code: 2
    --- stderr ---
    error: there is no command `scontrol`
    hint: `windlass hold ID`, `release ID` and `priority N ID` change runs that wait
    ");
    check!(no_node, ["run", "--gres", "1", "--", "make"], @r"
    exit code: 2
    --- stderr ---
    error: `run` has no flag `--gres`
    hint: `--gpus 1` reserves one
    ");
    check!(no_node, ["run", "--follow", "--", "make"], @r"
    exit code: 2
    --- stderr ---
    error: `run` has no flag `--follow`
    hint: `run` follows by default, unless you use `--detach`; `windlass logs -f ID` follows later
    ");
    check!(no_node, ["run", "--memory", "lots", "--", "make"], @r"
    exit code: 2
    --- stderr ---
    error: invalid value 'lots' for '--memory <SIZE>': `lots` is not a size such as `512MiB`, `4GiB` or `1000` (bytes)

    For more information, try '--help'.
    ");
    let ids = no_node.windlass(&["help", "ids"]).stdout();
    assert_eq!(ids, no_node.windlass(&["help", "selectors"]).stdout());
    let help = no_node.windlass(&["help"]).stdout();
    let topics = help.split("`windlass help TOPIC`:\n").nth(1).unwrap();
    for topic in topics.lines().filter_map(|line| line.split_whitespace().next()) {
        let help = no_node.windlass(&["help", topic]);
        assert!(help.0.status.success(), "{topic}: {help}");
    }
}

#[test]
fn a_reservation_without_a_unit_is_refused() {
    let node = Home::new().up();
    check!(node, ["run", "--memory", "512", "--", "echo", "done"], @r"
    exit code: 2
    --- stderr ---
    error: --memory: no program runs in 512 bytes
    hint: add a unit to the number, as in `512M`
    ");
    check!(node, ["run", "--memory", "1048576", "--", "echo", "done"], @r"
    exit code: 0
    --- stdout ---
    done
    ");
}

#[test]
fn a_run_without_an_array_has_no_index() {
    let node = Home::new().up();
    node.windlass(&["run", "--", "true"]);
    check!(node, ["status", "1/main[1]"], @r"
    exit code: 1
    --- stderr ---
    error: cannot show `1/main[1]`: `1/main[1]` selects no element of run 1
    hint: `windlass status 1` shows its elements; a run without an array has no index
    ");
    check!(node, ["logs", "1[1]"], @r"
    exit code: 1
    --- stderr ---
    error: cannot show the output of `1[1]`: `1[1]` selects no element of run 1
    hint: `windlass status 1` shows its elements; a run without an array has no index
    ");
}

#[test]
fn a_shell_command_in_quotes_causes_a_warning() {
    let node = Home::new().up();
    check!(node, ["run", "--", "echo a | cat"], @r"
    exit code: 127
    --- stderr ---
    windlass: `echo a | cat` is treated as the name of one program; to run it in a shell: `windlass run -- sh -c 'echo a | cat'`
    windlass: run 1 dead: `echo a | cat`: not in the task's PATH, or its interpreter is missing
    ");
}

/// Creates something that looks like a virtual environment of Python.
fn environment(node: &Node) -> String {
    let bin = node.home().path().join("env/bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::fs::write(bin.join("../pyvenv.cfg"), "").unwrap();
    testkit::write_script(&bin.join("mytool"), "echo mine");
    symlink("/bin/sh", bin.join("sh")).unwrap();
    format!("{}:/usr/bin:/bin", bin.display())
}

#[test]
fn a_task_runs_the_same_program_as_its_caller() {
    let node = Home::new().up();
    let path = environment(&node);
    let run = |args: &[&str]| {
        let mut command = node.command(&["run"]);
        CommandOutput(command.args(args).env("PATH", &path).output().unwrap())
    };
    let stderr = |shown: &CommandOutput| String::from_utf8(shown.0.stderr.clone()).unwrap();
    let same = run(&["--", "sh", "-c", "mytool"]);
    assert_eq!((same.stdout().as_str(), stderr(&same).as_str()), ("mine\n", ""));
    assert_eq!(run(&["--", "printenv", "PATH"]).stdout().trim(), task_variables::PATH);
    let missing = run(&["--", "mytool"]);
    assert_eq!(missing.0.status.code(), Some(127), "{missing}");
    assert!(stderr(&missing).contains("the task does not find `mytool`"), "{missing}");
    let own = run(&["--env", "PATH", "--", "mytool"]);
    assert_eq!((own.stdout().as_str(), stderr(&own).as_str()), ("mine\n", ""));
}

/// Files as saved by Windows programs and spreadsheets.
#[test]
fn lists_with_byte_order_marks_are_read() {
    let node = Home::new().up();
    let path = node.home().path().join("list");
    let run = |kind: &str, list: &[u8]| {
        std::fs::write(&path, list).unwrap();
        let script = "echo \"<$WINDLASS_ITEM>\"";
        node.windlass(&["run", kind, "list", "--", "sh", "-c", script])
    };
    // Elements print in any order.
    let sorted = |shown: &CommandOutput| {
        let mut lines: Vec<String> = shown.stdout().lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let mark = "\u{feff}";
    let lines = run("--each-line", format!("{mark}one\r\ntwo").as_bytes());
    assert_eq!(sorted(&lines), ["[1] <one>", "[2] <two>"], "{lines}");
    let items = run("--each-item", format!("{mark}[\"one\", 2]\r\n").as_bytes());
    assert_eq!(sorted(&items), ["[1] <one>", "[2] <2>"], "{items}");
    for (kind, text) in [("--each-line", "one\n"), ("--each-item", "[\"one\"]")] {
        let utf16 =
            format!("{mark}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        assert!(run(kind, &utf16).stdout().ends_with("<one>\n"));

        let refused = run(kind, &utf16[2..]);
        assert_eq!(refused.0.status.code(), Some(125), "{refused}");
        let stderr = String::from_utf8(refused.0.stderr).unwrap();
        assert!(stderr.starts_with("error: cannot read `list`: line 1 is not text"), "{stderr}");
    }
    // Secrets and tokens are text files as well.
    std::fs::write(&path, format!("{mark}key\r\n")).unwrap();
    let secret = ["run", "--secret-env", "KEY=@list", "--", "sh", "-c", "test \"$KEY\" = key"];
    assert_eq!(node.windlass(&secret).0.status.code(), Some(0));
    std::fs::write(&path, format!("{mark}{}\r\n", node.token())).unwrap();
    assert!(node.windlass(&["ps", "--token-file", "list"]).0.status.success());
}
