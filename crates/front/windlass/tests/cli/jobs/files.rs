//! Job files: `plan`, `apply`, versions, and starting their jobs.

use super::{apply, done, refused, write};
use crate::node::{Home, unique_addr};

const GREET: &str = "\
name: greet
params:
  who: world
  times: {type: integer, default: 1}
tasks:
  - command: [printf, '[%s]', '${params.who}', '${HOME}']
";

#[test]
fn a_plan_shows_what_would_change_and_exits_accordingly() {
    let node = Home::new().up();
    apply(&node, GREET);
    insta::assert_snapshot!(node.windlass(&["plan", "job.yaml"]), @r"
    exit code: 0
    --- stdout ---
    greet: no change to version 1
    task main can run now on alpha
    ");
    write(&node, "job.yaml", &format!("{GREET}    timeout: 20m\n"));
    let planned = node.windlass(&["plan", "job.yaml"]);
    assert_eq!(planned.0.status.code(), Some(1), "{planned}");
    assert!(planned.stdout().contains("\n+    timeout: 20m\n"), "{planned}");
    assert_eq!(node.windlass(&["job", "show", "greet", "--json"]).json()["version"], 1);
}

#[test]
fn every_fault_is_shown_with_its_line() {
    let node = Home::new().up();
    write(&node, "bad.yaml", "name: x\ntaks: 1\ntasks:\n  - {command: [a], timeout: soon}\n");
    let shown = node.windlass(&["plan", "bad.yaml"]);
    insta::assert_snapshot!(shown, @r"
    exit code: 255
    --- stderr ---
    error: bad.yaml:2:1: taks: there is no such field
      2 | taks: 1
        | ^^^^
    hint: did you mean `tasks`?
    error: bad.yaml:4:29: tasks[0].timeout: `soon` is not a duration such as `90s`, `1h30m` or `250ms`
      4 |   - {command: [a], timeout: soon}
        |                             ^^^^
    ");
    write(&node, "good.yaml", GREET);
    refused(node.windlass(&["apply", "good.yaml", "bad.yaml"]), "bad.yaml:2:1");
    refused(node.windlass(&["job", "show", "greet"]), "no job");
}

#[test]
fn versions_survive_a_crash_and_can_be_run_and_compared() {
    let address = unique_addr();
    let node = Home::new().up_at(address);
    apply(&node, GREET);
    write(&node, "job.yaml", &GREET.replace("world", "moon"));
    refused(node.windlass(&["apply", "job.yaml", "--if-version", "7"]), "has version 1, not 7");
    done(node.windlass(&["apply", "job.yaml", "--if-version", "1", "--reason", "further"]));

    let node = node.crash().up_at(address);
    assert_eq!(done(node.windlass(&["run", "greet"])), "[moon][${HOME}]");
    assert_eq!(done(node.windlass(&["run", "greet@1"])), "[world][${HOME}]");
    let versions = done(node.windlass(&["job", "versions", "greet", "--diff"]));
    for part in ["user:ann", "further", "-  who: world", "+  who: moon"] {
        assert!(versions.contains(part), "{part}: {versions}");
    }
    done(node.windlass(&["job", "rm", "greet"]));
    refused(node.windlass(&["run", "greet"]), "is not a registered job");
}

#[test]
fn a_parameter_stays_one_argument_and_has_its_type() {
    let node = Home::new().up();
    apply(&node, GREET);
    let who = "a b; $(touch x) ${params.times}\n";
    let shown = done(node.windlass(&["run", "greet", "--param", &format!("who={who}")]));
    assert_eq!(shown, format!("[{who}][${{HOME}}]"));
    refused(node.windlass(&["run", "greet", "--param", "times=often"]), "--param times");
    refused(node.windlass(&["run", "greet", "--param", "times=params.x"]), "`params.x`");
    refused(node.windlass(&["run", "greet@9"]), "has no version 9");
    refused(node.windlass(&["run", "greet", "--param", "whom=me"]), "is not a parameter");
}

#[test]
fn a_name_means_a_job_only_without_two_dashes() {
    let node = Home::new().up();
    apply(&node, &GREET.replace("greet", "echo"));
    assert_eq!(done(node.windlass(&["run", "echo"])), "[world][${HOME}]");
    assert_eq!(done(node.windlass(&["run", "echo", "--", "-n", "x"])), "x");
    assert_eq!(done(node.windlass(&["run", "--name", "echo", "--", "echo"])), "\n");
    assert_eq!(node.windlass(&["job", "show", "echo", "--json"]).json()["version"], 1);
}

#[test]
fn a_file_runs_without_being_registered() {
    let node = Home::new().up();
    write(&node, "once.yaml", "params: {day: never}\ntasks:\n  - script: echo $PARAM_DAY $STAGE\n");
    let run = ["run", "--file", "once.yaml", "--env", "STAGE=test", "--param", "day=today"];
    assert_eq!(done(node.windlass(&run)), "today test\n");
    assert_eq!(node.windlass(&["job", "ls", "--json"]).json()["jobs"], serde_json::json!([]));
}

#[test]
fn the_job_of_a_status_is_a_valid_file() {
    let node = Home::new().up();
    let flags =
        "run --name first --array 1-2 --cpus 0.5 --timeout 20m --retries 2 --lock db -e A=b";
    let run: Vec<&str> = flags.split(' ').chain(["--", "sh", "-c", "echo $A"]).collect();
    done(node.windlass(&run));
    let job = |run| node.windlass(&["status", "--json", run]).json()["job"].take();
    write(&node, "again.json", &job("1").to_string());
    done(node.windlass(&["run", "--file", "again.json"]));
    assert_eq!(job("2"), job("1"));
}

#[test]
fn a_script_is_run_by_the_program_in_its_first_line() {
    let node = Home::new().up();
    let tasks = "tasks:\n- script: |\n    #!/usr/bin/awk -f\n    BEGIN { print ENVIRON[\"PARAM_N\"] * 2 }\n";
    apply(&node, &format!("name: j\nparams: {{n: 21}}\n{tasks}"));
    assert_eq!(done(node.windlass(&["run", "j"])), "42\n");
    assert!(done(node.windlass(&["job", "show", "j"])).contains("script: |"));
}

#[test]
fn a_reference_in_another_spelling_is_refused() {
    let node = Home::new().up();
    write(&node, "job.yaml", "name: j\nparams: {n: 1}\ntasks: [{command: [echo, '${param.n}']}]");
    for command in [&["plan"][..], &["apply"], &["run", "--file"]] {
        let shown = node.windlass(&[command, &["job.yaml"]].concat()).to_string();
        assert!(
            shown.contains("error: job.yaml:3:26: tasks[0].command[1]: `${param.n}`"),
            "{shown}"
        );
    }
}

#[test]
fn errors_have_no_escape_codes() {
    let node = Home::new().up();
    write(&node, "job.yaml", r#"{name: "a\e[2J", tasks: [{script: b}]}"#);
    refused(node.windlass(&["plan", "job.yaml"]), r"`a\u{1b}[2J`");
    refused(node.windlass(&["run", "--name", "a\x1b[2J", "--", "true"]), r"`a\u{1b}[2J`");
}
