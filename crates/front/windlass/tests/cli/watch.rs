//! Commands that explain what happened: `why`, `events`, `history`, and the details of a failure.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::node::{Home, Node, until};
use crate::rest::client::Call;

/// The reason codes of the first group.
fn codes(node: &Node, id: &str) -> Vec<String> {
    let value = node.windlass(&["why", "--json", id]).json();
    let reasons = value["groups"][0]["reasons"].as_array().unwrap().clone();
    reasons.iter().map(|reason| reason["code"].as_str().unwrap().to_owned()).collect()
}

/// The printed events, and the index to resume after.
fn events(node: &Node, args: &[&str]) -> (Vec<serde_json::Value>, u64) {
    let shown = node.windlass(&[&["events", "--json"], args].concat());
    let lines = shown.stdout();
    let stderr = String::from_utf8(shown.0.stderr.clone()).unwrap();
    let token = stderr.rsplit("--after ").next().unwrap().trim_end_matches(['`', '\n']);
    let token = token.parse().unwrap_or_else(|_| panic!("{stderr}"));
    (lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect(), token)
}

#[test]
fn why_explains_queued_running_and_ended_runs() {
    let node = Home::new().up();
    let hold = [
        "run",
        "-d",
        "--cpus",
        "4",
        "--name",
        "hold",
        "--",
        "sh",
        "-c",
        "while test ! -e go; do sleep 0.05; done",
    ];
    node.windlass(&hold);
    node.until(&["status", "--json", "1"], |run| run["run"]["state"] == "running");
    node.windlass(&["run", "-d", "--", "false"]);
    assert_eq!(codes(&node, "1"), ["runs"]);
    assert_eq!(codes(&node, "2"), ["no_room"]);
    let shown = node.windlass(&["why", "2"]).stdout();
    assert!(shown.starts_with("2/main  queued for "), "{shown}");
    for words in [
        "node alpha has too few free resources: cpus (needs 1; 0 of 4 free)",
        "held by run 1 (hold) of ann: 1 element",
    ] {
        assert!(shown.contains(words), "{shown}");
    }
    std::fs::write(node.home().path().join("go"), "").unwrap();
    assert_eq!(node.windlass(&["wait", "2"]).0.status.code(), Some(1));
    let shown = node.windlass(&["why", "2"]).stdout();
    assert!(shown.starts_with("2/main  failed, "), "{shown}");
    // Ignore where lines are wrapped.
    let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(shown.contains("exit code 1 on node alpha after "), "{shown}");
    assert!(shown.contains("the job allows no retry"), "{shown}");
    check!(node, ["why", "99"], @r"
    exit code: 1
    --- stderr ---
    error: cannot ask why `99`: there is no run 99
    hint: `windlass ps --all` lists all runs
    ");
}

#[test]
fn events_are_listed_and_can_be_resumed() {
    let node = Home::new().up();
    node.windlass(&["run", "--name", "a", "--array", "1-3", "--", "true"]);
    let (listed, token) = events(&node, &["--run", "1"]);
    let kinds: Vec<_> = listed.iter().map(|event| event["kind"].as_str().unwrap()).collect();
    assert_eq!((kinds[0], *kinds.last().unwrap()), ("run_created", "run_ended"), "{listed:#?}");
    let ended: u64 = listed
        .iter()
        .filter(|event| event["kind"] == "attempt_ended")
        .map(|event| event["count"].as_u64().unwrap())
        .sum();
    assert_eq!(ended, 3, "{listed:#?}");
    node.windlass(&["run", "--name", "b", "--", "false"]);
    let after = token.to_string();
    let (listed, last) = events(&node, &["--after", &after, "--kind", "run_created,run_ended"]);
    let listed: Vec<_> =
        listed.iter().map(|e| (e["run"].as_u64(), e["exit_code"].as_i64())).collect();
    assert_eq!(listed, [(Some(2), None), (Some(2), Some(1))]);
    assert!(last > token);
    let of_a = events(&node, &["--name", "a", "--state", "succeeded", "--kind", "run_ended"]).0;
    assert_eq!(of_a.len(), 1);
    let ahead = node.windlass(&["events", "--after", "999999999"]);
    let stderr = String::from_utf8(ahead.0.stderr).unwrap();
    assert!(stderr.contains("index 999999999 does not exist yet"), "{stderr}");
}

#[test]
fn events_can_be_followed() {
    let node = Home::new().up();
    let mut follow = node.command(&["events", "-f", "-n", "0", "--kind", "run_ended", "--json"]);
    let mut follow = follow.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(follow.stdout.take().unwrap()).lines();
    // It is unknown when the command starts to listen, so submit runs until one is reported.
    let listed = std::thread::spawn(move || lines.next());
    while !listed.is_finished() {
        node.windlass(&["run", "--", "true"]);
    }
    let line = listed.join().unwrap().unwrap().unwrap();
    assert!(line.contains(r#""kind":"run_ended""#), "{line}");
    follow.kill().unwrap();
    follow.wait().unwrap();
}

#[test]
fn following_ends_with_an_index_even_if_there_was_no_event() {
    let node = Home::new().up();
    let mut follow = node.command(&["events", "-f", "-n", "0", "--kind", "run_ended"]);
    let follow = follow.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    // It asks for the index first, and then for what follows.
    let has_asked = |line: String| line.contains(r#"/Events",method"#) && line.ends_with(" 2");
    until(|| Call::get(&node, "/metrics").lines().any(has_asked).then_some(()));
    let home = node.crash();
    let ended = follow.wait_with_output().unwrap();
    let stderr = String::from_utf8(ended.stderr).unwrap();
    assert!(!ended.status.success() && stderr.starts_with("error: "), "{stderr}");

    let node = home.up();
    node.windlass(&["run", "--", "true"]);
    let after = stderr.rsplit("--after ").next().unwrap().trim_end_matches(['`', '\n']);
    assert_eq!(events(&node, &["--after", after, "--kind", "run_ended"]).0.len(), 1, "{stderr}");
}

#[test]
fn history_lists_ended_runs_with_their_attempts() {
    let node = Home::new().up();
    node.windlass(&[
        "run",
        "--name",
        "n",
        "--retries",
        "1",
        "--retry-backoff",
        "10ms",
        "--",
        "false",
    ]);
    node.windlass(&["run", "--", "true"]);
    let all = node.windlass(&["history", "--json"]).json();
    let listed: Vec<_> =
        all["runs"].as_array().unwrap().iter().map(|run| (&run["run"], &run["attempts"])).collect();
    assert_eq!(listed, [(&2.into(), &1.into()), (&1.into(), &2.into())]);
    let failed = node.windlass(&["history", "--json", "--state", "failed"]).json();
    assert_eq!(failed["runs"].as_array().unwrap().len(), 1);
    assert_eq!(failed["runs"][0]["exit_code"], 1);
    check!(node, ["history", "--name", "nobody"], @r"
    exit code: 0
    --- stdout ---
    RUN  NAME  STATE  EXIT  ENDED  WAITED  TOOK  CPU  MEM  IO  TRIES  COMMAND
    --- stderr ---
    windlass: no finished run matches; `windlass ps` shows unfinished ones
    ");
}

#[test]
fn failures_are_counted_in_active_runs() {
    let node = Home::new().up();
    let script = "test $WINDLASS_INDEX -gt 3 || exit 1; exec sleep 600";
    node.windlass(&["run", "-d", "--array", "1-4", "--", "sh", "-c", script]);
    node.until(&["ps", "--json"], |ps| {
        let counts = &ps["runs"][0]["counts"];
        counts["failed"] == 3 && counts["running"] == 1
    });
    let shown = node.windlass(&["ps"]).stdout();
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let lines: Vec<_> = shown.lines().map(words).collect();
    assert_eq!(lines[0], ["RUN", "NAME", "STATE", "DONE", "AGE", "TOOK", "FAILED", "COMMAND"]);
    assert_eq!(lines[1][..4], ["1", "-", "running", "3/4"]);
    assert_eq!(lines[1][6..8], ["3", "sh"]);
}

#[test]
fn a_failure_shows_the_end_of_its_stderr() {
    let node = Home::new().up();
    let script = "seq 20; seq 20 >&2; test $WINDLASS_INDEX -ne 2";
    node.windlass(&["run", "--array", "1-3", "--", "sh", "-c", script]);
    node.windlass(&["run", "--", "sh", "-c", "echo 'no such key' >&2; exit 1"]);
    let note_of = |args: &[&str]| {
        // If the output does not arrive at once, `status` only says how to get it.
        until(|| {
            let shown = node.windlass(&[&["status"], args].concat());
            String::from_utf8(shown.0.stderr).ok().filter(|note| !note.contains("` shows what "))
        })
    };
    insta::assert_snapshot!(note_of(&["2"]), @r"
    windlass: the end of what 2/main wrote to stderr; `windlass logs --stderr 2/main` shows all
      no such key
    ");
    insta::assert_snapshot!(note_of(&["1"]), @r"
    windlass: the end of what 1/main[2] wrote to stderr; `windlass logs --stderr '1/main[2]'` shows all
      18
      19
      20
    ");
    assert_eq!(note_of(&["1/main[2]"]).lines().count(), 11);
    for other in [&["1/main[3]"][..], &["2", "--json"]] {
        assert_eq!(note_of(other), "", "{other:?}");
    }
}
