//! What `run` does with the standard input and the umask of its caller.

use crate::jobs::{done, refused, write};
use crate::node::{CommandOutput, Home, Node};

/// Runs a script that finds `windlass` in its PATH.
pub(crate) fn bash(node: &Node, script: &str) -> CommandOutput {
    let start = format!("PATH=$PATH:${{0%/*}}; {script}");
    let mut bash = testkit::wrap(&["bash", "-c", &start], &node.command(&[]));
    CommandOutput(bash.output().unwrap())
}

#[test]
fn input_that_no_task_would_get_is_refused() {
    let node = Home::new().up();
    write(&node, "job.yaml", "tasks: [{script: wc -l}]");
    write(&node, "count.sh", "windlass run -- wc -l || exit\ntrue");
    for script in [
        "seq 3 | windlass run -- wc -l",
        "seq 3 | windlass run -d --file job.yaml",
        "seq 3 | windlass run --cron @daily --name a -- wc -l",
        "windlass run -- wc -l < count.sh",
        "count() { timeout 60 windlass run -- wc -l; }; read a <<< b; seq 3 | count",
        "seq 3 | bash count.sh",
        "seq 3 | sh count.sh",
        "seq 3 | sh count.sh 10< /dev/null",
        "until test -e ended; do sleep 0.05; done | { windlass run -- wc -l; code=$?; touch ended; exit $code; }",
    ] {
        refused(bash(&node, script), "the task would not get your standard input");
    }
    assert_eq!(node.windlass(&["ps", "--all", "--json"]).json()["runs"], serde_json::json!([]));
}

#[test]
fn input_that_arrives_during_the_run_fails_the_command() {
    let node = Home::new().up();
    let script = "mkfifo open; windlass run -- sh -c 'echo late > open' <> open";
    refused(bash(&node, script), "submitted without your standard input");
}

#[test]
fn loops_and_pipes_that_stay_silent_are_left_alone() {
    let node = Home::new().up();
    write(&node, "lines", "1\n2\n");
    write(&node, "loop.sh", "while read n; do windlass run -- echo $n 2> /dev/null; done");
    write(&node, "one.sh", "windlass run -- echo $1\ntrue");
    for script in [
        "seq 2 | while read n; do windlass run -- echo $n; done",
        "while read n; do echo $(windlass run -- echo $n); done < lines",
        "while read n; do timeout 60 sh one.sh $n; done < <(seq 2)",
        "seq 2 | sh loop.sh",
        "seq 2 | bash loop.sh",
        "printf 'windlass run -- echo 1\\necho 2\\n' | sh",
        "true | windlass run -- seq 2",
        "mkfifo open; windlass run -- seq 2 <> open",
        "windlass run --raw --parallel 1 --each-line /dev/stdin -- printenv WINDLASS_ITEM < lines",
    ] {
        let shown = bash(&node, script);
        assert_eq!(shown.to_string(), "exit code: 0\n--- stdout ---\n1\n2\n", "{script}");
    }
}

#[test]
fn tasks_get_the_umask_of_their_caller_unless_they_have_one() {
    let node = Home::new().up();
    write(&node, "job.yaml", "tasks: [{script: umask}]");
    write(&node, "own.yaml", "tasks: [{script: umask, process: {umask: '027'}}]");
    for (script, expected) in [
        ("umask 077; windlass run -- sh -c umask", "0077\n"),
        ("umask 002; windlass run --file job.yaml", "0002\n"),
        ("umask 077; windlass run --file own.yaml", "0027\n"),
        ("umask 077; windlass run --umask 022 -- sh -c umask", "0022\n"),
        ("umask 077; windlass run --output out -- true; stat -c %a out", "600\n"),
        (
            "(umask 077; windlass run --cron @yearly --name a -- sh -c umask >&2); windlass run a",
            "0077\n",
        ),
    ] {
        assert_eq!(done(bash(&node, script)), expected, "{script}");
    }
}
