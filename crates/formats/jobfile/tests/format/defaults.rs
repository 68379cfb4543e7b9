//! What the top of a file sets for all tasks.

use jobfile::Options;
use model::JobDefinition;

use crate::helpers::{job, read, task};

/// Checks that a file is the same job as one whose tasks have everything themselves.
#[track_caller]
fn check(top: &str, own: &str, expected: &str) {
    let expected = read(&format!("tasks: [{{{expected}}}]\nfinally: [{{name: z, {expected}}}]"));
    let tasks = format!("tasks: [{{{own}}}]\nfinally: [{{name: z, {own}}}]");
    for text in [format!("{top}\n{tasks}"), format!("{tasks}\n{top}")] {
        assert_eq!(read(&text), expected, "{text}");
    }
}

fn with_files(text: &str) -> Result<JobDefinition, Vec<String>> {
    let read_file = |path: &str| match path {
        "a.env" => Ok("A=a\nB=a\nC=a\nD=a\nE=a".to_owned()),
        "b.env" => Ok("B=b\nC=b".to_owned()),
        "bad.env" => Ok("A=a\nhunter2".to_owned()),
        "own.env" => Ok("WINDLASS_A=a".to_owned()),
        _ => Err("it is missing".to_owned()),
    };
    let line = |fault: document::Fault| format!("{} {}", fault.position.line, fault.message());
    let read = jobfile::read_with_files(text, &Options::default(), &read_file);
    read.map_err(|faults| faults.into_iter().map(line).collect())
}

#[track_caller]
fn refused(text: &str, expected: &str) {
    let faults = with_files(text).expect_err("it has a fault");
    assert!(faults.len() == 1 && faults[0].starts_with(expected), "{faults:#?}");
}

#[test]
fn a_task_gets_the_defaults_that_it_lacks() {
    let top = "defaults: {script: a, timeout: 1.5h, locks: [db], cwd: /srv}";
    check(top, "priority: 1", "script: a, timeout: 90m, locks: [db], cwd: /srv, priority: 1");
    let own = "command: [b], timeout_ms: 5, locks: [], cwd: null";
    check(top, own, own);
}

#[test]
fn maps_are_completed() {
    check(
        "defaults: {resources: {cpus: 2, memory: 1G}, retries: {attempts: 1, backoff: {base: 1s}}}",
        "script: a, resources: {memory: 500MB}, retries: 3",
        "script: a, resources: {cpus: 2, memory: 500M}, retries: {attempts: 3, backoff: {base: 1s}}",
    );
    check("defaults: {container: {image: a}}", "script: a, container: null", "script: a");
    check("defaults: {array: 1-9%2}", "script: a, array: 1-3", "script: a, array: 1-3");
}

#[test]
fn the_closest_value_of_a_variable_counts() {
    let text = "env_file: [a.env, b.env]\nenv: {C: job, D: job, E: job}\ndefaults: {env: {D: default}}\n\
        tasks: [{script: a, env: {E: own}}]";
    let expected = read(&task("env: {C: job, D: default, E: own}"));
    let found = with_files(text).unwrap().job.tasks.remove(0);
    assert_eq!(found.env, expected.job.tasks[0].env);
    assert_eq!(found.secrets[0].value, b"A=a\0B=b\0C=b\0D=a\0E=a\0");
    check("env: {A: a, B: b}", "script: a, secrets: [A]", "script: a, secrets: [A], env: {B: b}");
    check("env: {A: a}\ndefaults: {secrets: [A]}", "script: a", "script: a, secrets: [A]");
}

#[test]
fn a_script_is_run_by_the_closest_shell() {
    let top = "shell: bash -euo pipefail";
    check(top, "script: a", "command: [bash, -euo, pipefail, -c, a]");
    check(top, "script: a, shell: zsh", "command: [zsh, -e, -c, a]");
    check(top, "script: a, shell: /bin/sh +e", "command: [/bin/sh, -c, a]");
    check("shell: bash", "script: a | b", "command: [bash, -e, -o, pipefail, -c, a | b]");
    check("shell: bash +e", "script: a | b", "command: [bash, +e, -c, a | b]");
    check(
        "shell: zsh\ndefaults: {shell: ksh, script: a}",
        "priority: 1",
        "command: [ksh, -e, -c, a], priority: 1",
    );
    for own in ["command: [/bin/sh, -c, a]", r##"script: "#!/bin/zsh\na""##] {
        check(&format!("{top}\ndefaults: {{script: b}}"), own, own);
    }
    let other = read("tasks: [{shell: awk -f, script: 'BEGIN { print 6 * 7 }'}]");
    let words = &other.job.tasks[0].command;
    let ran = std::process::Command::new(&words[0]).args(&words[1..]).output().unwrap();
    assert_eq!(ran.stdout, b"42\n");
}

#[test]
fn a_shell_that_cannot_work_is_refused() {
    refused(&task("shell: bash"), "3 tasks[0].shell: only applies to a `script`");
    refused(
        r##"tasks: [{shell: zsh, script: "#!/bin/sh\na"}]"##,
        "1 tasks[0].shell: cannot be used",
    );
    refused(&job("shell: bash {0}"), "1 shell: receives the script automatically");
    refused(&job("defaults: {shell: ''}"), "1 defaults.shell: is empty");
    refused(
        "params: {a: b}\nshell: python3\ntasks: [{script: 'print(${params.a})'}]",
        "3 tasks[0].script: ",
    );
}

#[test]
fn a_fault_in_what_all_tasks_get_is_reported_once_where_it_is() {
    let tasks = "tasks: [{name: a, script: a}, {name: b, script: b}]";
    for (top, expected) in [
        ("defaults: {timeout: soon}", "2 defaults.timeout: "),
        ("defaults: {cwd: data}", "2 defaults.cwd: must be an absolute path"),
        ("defaults: {name: c}", "2 defaults.name: cannot be a default"),
        ("env: {WINDLASS_A: a}", "2 env: `WINDLASS_A`"),
        (
            "env_file: own.env",
            "2 env_file: line 1 of `own.env` has a name that begins with WINDLASS_",
        ),
        ("env_file: bad.env", "2 env_file: line 2 of `bad.env` is not `NAME=VALUE`"),
        ("env_file: [a.env, c.env]", "2 env_file[1]: it is missing"),
    ] {
        refused(&format!("{tasks}\n{top}"), expected);
    }
    refused("env: {A: a}\ntasks: [{script: a, priority: x}]", "2 tasks[0].priority: ");
}

#[test]
fn only_the_command_line_reads_files() {
    let faults = jobfile::read(&job("env_file: a.env"), &Options::default()).unwrap_err();
    assert!(faults[0].problem.contains("only the command line"), "{faults:?}");
}

#[test]
fn the_copies_count_towards_the_size_of_the_job() {
    let tasks = "- {runner: noop}\n".repeat(100);
    for list in ["tasks", "finally"] {
        let text = format!("env: {{A: {}}}\n{list}:\n{tasks}", "a".repeat(500_000));
        assert!(with_files(&text).unwrap_err()[0].contains("more than 32 MiB"));
    }
}

#[test]
fn a_description_and_optional_artifacts_are_kept() {
    let text = "description: |\n  One.\n  Two.\ntasks: [{script: a, artifacts: [a], optional_artifacts: [b]}]";
    let found = read(text).job;
    assert_eq!(found.description, "One.\nTwo.\n");
    assert_eq!(found.tasks[0].files.required_and_optional().1, ["b"]);
    refused(&task("optional_artifacts: [../a]"), "3 tasks[0].optional_artifacts: `../a`");
    refused(&job(&format!("description: {}", "a".repeat(5_000))), "1 description: must be");
}

#[test]
fn a_script_bypasses_only_the_entry_point_of_its_image() {
    let entrypoint = |fields: &str| {
        let text = format!("defaults: {{container: {{image: a}}}}\ntasks: [{{{fields}}}]");
        read(&text).job.tasks[0].container.entrypoint.clone()
    };
    assert_eq!(entrypoint("script: a").as_deref(), Some(""));
    assert_eq!(entrypoint("script: a, shell: bash").as_deref(), Some(""));
    assert_eq!(entrypoint("script: a, container: {entrypoint: env}").as_deref(), Some("env"));
    assert_eq!(entrypoint("command: [/bin/sh, -e, -c, a]"), None);
    assert_eq!(entrypoint("command: [/bin/sh, -c, a]"), None);
}
