//! The faults of files, each with its line and column.

use jobfile::Options;
use model::job::Fault;

use crate::helpers::{NIGHTLY, VALIDATOR, job, task};

fn line(fault: &document::Fault) -> String {
    let document::Position { line, column, .. } = fault.position;
    format!("{line}:{column} {} ({})", fault.message(), fault.hint.as_deref().unwrap_or_default())
}

/// Each fault must begin as expected; `…` skips to a later part of its problem or hint.
#[track_caller]
fn check(text: &str, expected: &[&str]) {
    let faults = jobfile::read(text, &Options::default()).err().unwrap_or_default();
    let found: Vec<String> = faults.iter().map(line).collect();
    let matches = |(found, expected): (&String, &&str)| {
        let (start, later) = expected.split_once('…').unwrap_or((expected, ""));
        found.starts_with(start) && found.contains(later)
    };
    let good = found.len() == expected.len() && found.iter().zip(expected).all(matches);
    assert!(good, "{text}\nfound {found:#?}\nexpected {expected:#?}");
}

#[test]
fn a_file_must_contain_a_job() {
    check("# nothing\n", &["1:1 job: the file is empty"]);
    check("- a", &["1:1 job: must be a map"]);
    check("name: a", &["1:1 tasks: a job needs at least one task"]);
    check("taks: [{command: [x]}]", &["1:1 taks: there is no such field…`tasks`?"]);
    check(
        "tasks: [a, {name: b}]",
        &["1:9 tasks[0]: must be a map", "1:12 tasks[1].command: needs"],
    );
    check("tasks: [{scirpt: a}]", &["1:10 tasks[0].scirpt: there is no…`script`?"]);
    check("tasks: [{command: a b}]", &["1:19 tasks[0].command: must be a list…`script`"]);
    check("tasks: [{command: [a, ~]}]", &["1:23 tasks[0].command[1]: has no value…quotes"]);
    check(&job("retries: 3"), &["1:1 retries: there is no…field of a task"]);
    check(&" ".repeat(33 << 20), &["0:0 the file has"]);
    let options = Options { needs_name: true, ..Options::default() };
    assert!(
        line(&jobfile::read(&task(""), &options).unwrap_err()[0])
            .starts_with("1:1 name: is missing")
    );
}

#[test]
fn faults_of_a_task() {
    for (fields, fault) in [
        ("priorty: 1", "3:3 tasks[0].priorty: there is no such field…`priority`?"),
        ("cpus: 1", "3:3 tasks[0].cpus: there is no…`resources`"),
        ("priority: 101", "3:13 tasks[0].priority: `101` is not a whole number from 0 to 100"),
        ("at_most_once: yes", "3:17 tasks[0].at_most_once: `yes` is not `true` or `false`"),
        ("on_lost: Wait", "3:12 tasks[0].on_lost: `Wait` is not one of…`wait`?"),
        ("success_codes: [1, 256]", "3:22 tasks[0].success_codes[1]: `256` is not"),
        ("env: {A: }", "3:9 tasks[0].env.A: has no value"),
        ("env: {A: 1, WINDLASS_B: 2}", "3:15 tasks[0].env: `WINDLASS_B`"),
        ("cwd: data", "3:8 tasks[0].cwd: must be an absolute path"),
        ("cwd: ~/data", "3:8 tasks[0].cwd: `~` is not expanded"),
        ("timeout: 20", "3:12 tasks[0].timeout: `20` is not a duration with a unit"),
        ("timeout: [1m]", "3:3 tasks[0].timeout: must be a duration or a map"),
        ("timeout: 9999d", "3:12 tasks[0].timeout: must be at most ten years"),
        ("timeout: {total: 9999d}", "3:20 tasks[0].timeout.total: must be at most"),
        ("timeout: {run: 9999d}", "3:18 tasks[0].timeout.run: must be at most"),
        ("grace_ms: 999999999999999", "3:13 tasks[0].grace_ms: must be at most"),
        ("resources: {memory: 1XB}", "3:23 tasks[0].resources.memory: `1XB` is not a size"),
        ("array: 5-1", "3:10 tasks[0].array: `5-1` is not an array"),
        ("array: {first: 1}", "3:3 tasks[0].array.last: is missing"),
        ("array: {first: 1, last: x}", "3:27 tasks[0].array.last: `x` is not"),
        ("max_failed: {}", "3:3 tasks[0].max_failed: must have one of"),
        ("retries: {on: [1, often]}", "3:21 tasks[0].retries.on[1]: `often` is not"),
        ("warn: {signal: USR1}", "3:3 tasks[0].warn.before: is missing"),
        ("warn: {signal: USR1, before: 1}", "3:32 tasks[0].warn.before: `1` is not"),
        ("warn: {signal: USR1, before: 1s}", "3:3 tasks[0].warn: requires a `timeout`"),
        ("timeout: x\n  warn: {signal: 1, before: 1s}", "3:12 tasks[0].timeout: `x`"),
        ("placement: {headroom_percent: 5}", "3:33 tasks[0].placement.headroom_percent: is for"),
        ("locks: [a, a=2]", "3:14 tasks[0].locks[1]: `a` is listed twice"),
        ("secrets: [A, B=?]", "3:16 tasks[0].secrets: `?` is not the name of a secret"),
        ("secrets: {A: null}", "3:13 tasks[0].secrets.A: has no value…`secrets: [A=NAME]`"),
        ("needs: [a]", "3:11 tasks[0].needs: `a` is not a task of this job"),
        (
            "resources: {memory: 512}",
            "3:23 tasks[0].resources.memory: no program runs in 512 bytes…unit",
        ),
        ("limits: {memory: 512}", "3:20 tasks[0].limits.memory: must be at least 4 MiB"),
    ] {
        check(&task(fields), &[fault]);
    }
}

#[test]
fn both_spellings_at_once_are_a_fault() {
    for (fields, fault) in [
        ("script: a", "3:11 tasks[0].script: cannot be used together with `command`"),
        ("timeout: 1s\n  timeout_ms: 1000", "3:12 tasks[0].timeout: cannot…`timeout_ms`"),
        ("timeout: {start: 1s}\n  start_timeout: 1s", "3:20 tasks[0].timeout.start: is also set"),
        ("resources: {cpus: 1, cpu_milli: 1}", "3:21 tasks[0].resources.cpus: cannot"),
        ("secrets: [A]\n  named_secrets: {B: b}", "3:3 tasks[0].secrets: cannot"),
    ] {
        check(&task(fields), &[fault]);
    }
}

#[test]
fn faults_of_parameters_and_schedules() {
    for (lines, fault) in [
        ("params: {a: {type: dat}}", "1:20 params.a.type: `dat` is not…`date`?"),
        ("params: {a: {type: date, default: x}}", "1:35 params.a.default: `x` is not a date"),
        ("params: {a: [1]}\nlabels: {b: '${params.a}'}", "1:10 params.a: must be"),
        ("params: {a: x}\nlabels: {b.c: '${params.d}'}", "2:15 labels.b.c: `d` is not a parameter"),
        ("params: {a: }\nschedule: '@daily'", "2:11 schedule: …has no default"),
        ("schedule: 5/15 * * * *", "1:11 schedule: …5-59/15"),
        ("schedule: ['@daily', {cron: x}]", "1:29 schedule[1].cron:"),
        ("schedule: {zone: UTC}", "1:1 schedule: needs one of"),
        ("schedule: {corn: '@daily'}", "1:12 schedule.corn: there is no…`cron`?"),
        ("schedule: {every: 5}", "1:19 schedule.every: `5` is not a duration"),
        ("schedule: {every_ms: 5}", "1:22 schedule.every_ms: must be whole seconds"),
        ("schedule: {cron: '@daily', every: 1m}", "1:35 schedule.every: a schedule has only one"),
        ("schedule: {every: 1m, seconds: true}", "1:32 schedule.seconds: is only for `cron`"),
        ("schedule: {at: 24.12.2026}", "1:16 schedule.at: `24.12.2026` is not a time"),
        ("schedule: {every: 1m, zone: new york}", "1:29 schedule.zone:…`America/New_York`?"),
        ("schedule: {every: 1m, zone: Europe/Berln}", "1:29 schedule.zone:…`Europe/Berlin`?"),
        ("schedule: {every: 1m, zone: UTC+1}", "1:29 schedule.zone:…`Etc/GMT-1`"),
        ("params: {a: x, A: y}", "1:13 params.a: `a` and `A` would both set `PARAM_A`"),
        ("name: café", "1:7 name: `café` is not a name: the letters a to z"),
        ("schedule: {every: 1m, overlap: forbid}", "1:32 schedule.overlap: `forbid` is not"),
        ("schedule: {every: 1m, exclude: [x]}", "1:33 schedule.exclude[0]: is neither"),
        (
            "schedule: {every: 1m, on: {late: {job: a}}}",
            "1:28 schedule.on.late: needs a `deadline`",
        ),
        ("schedule: {every: 1m, on: {failed: {}}}", "1:28 schedule.on.failed: needs exactly one"),
        (
            "schedule: {every: 1m, on: {failed: [{job: '?'}]}}",
            "1:43 schedule.on.failed[0].job: `?`",
        ),
        (
            "on: {failed: {webhook: x}}\nschedule: ['@daily', {every: 1m}]",
            "1:24 on.failed: `x` is not",
        ),
        ("on: {late: {job: a}}\nschedule: '@daily'", "1:6 on.late: needs a `deadline`"),
        ("deadline: 25:00\non: {late: {job: a}}\nschedule: '@daily'", "1:11 deadline: `25:00`"),
        ("deadline: 06:00", "1:1 deadline: is for schedules"),
        ("finally: [{name: z, needs: [y], command: [x]}]", "1:29 finally[0].needs: `y` is not"),
    ] {
        check(&job(lines), &[fault]);
    }
    let script = "params: {a: x}\ntasks: [{script: \"#!/usr/bin/perl\\nprint ${params.a}\"}]";
    check(script, &["2:18 tasks[0].script: `${params.a}` cannot be used here…$PARAM_A"]);
    let script = "params: {a: x}\ntasks: [{script: 'echo ${params.a}'}]";
    check(script, &["2:18 tasks[0].script: `${params.a}` cannot be used here…$PARAM_A"]);
}

#[test]
fn faults_of_all_steps_are_reported_at_once_and_in_order() {
    let text =
        task("cwd: a\n  process: {umask: 9}\n  grace: 1\n  x: 1\nschedule: '* *'\nname: '?'");
    check(&text, &["3:8 ", "4:20 ", "5:10 ", "6:3 ", "7:11 ", "8:7 "]);
    let many = format!("tasks:\n{}", "- {command: x, y: z}\n".repeat(500));
    assert_eq!(jobfile::read(&many, &Options::default()).unwrap_err().len(), 100);
}

#[test]
fn faults_of_a_node_are_placed_in_the_file() {
    for (field, problem, expected) in [
        ("name", "x", "1:7 name: x"),
        ("tasks[1].resources", "x", "45:5 tasks[1].resources: x"),
        ("tasks[0].resources", "x", "28:5 tasks[0].resources: x"),
        ("tasks[0].named_secrets", "`db-password`", "32:22 tasks[0].secrets:"),
        ("tasks[0].locks", "x", "4:1 locks: x"),
        ("schedule[0].on.failed", "`hook-key`", "13:57 on.failed:"),
        ("tasks[7].name", "x", "27:1 tasks[7].name: x"),
        ("", "x", "1:1 job: x"),
    ] {
        let fault = Fault { field: field.into(), problem: problem.into() };
        let found = line(&jobfile::locate(NIGHTLY, &[fault])[0]);
        assert!(found.starts_with(expected), "{field}: {found}");
    }
}

#[test]
fn the_schema_refuses_faults_and_knows_task_graphs() {
    let is_valid = |task| VALIDATOR.is_valid(&serde_json::json!({ "tasks": [task] }));
    assert!(is_valid(
        serde_json::json!({ "needs": ["a"], "rule": "all_done", "limits": { "memory": "1G" } })
    ));
    for task in
        [r#"{"comand":[]}"#, r#"{"timeout":20}"#, r#"{"rule":"x"}"#, r#"{"warn":{"signal":1}}"#]
    {
        assert!(!is_valid(task.parse().unwrap()), "{task}");
    }
}

#[test]
fn a_matrix_with_a_faulty_value_is_not_called_empty() {
    check(&task("matrix: {a: 1}"), &["3:15 tasks[0].matrix.a: must be a list"]);
    check(&task("matrix: {a: [[1, 2]]}"), &["3:16 tasks[0].matrix.a[0]: must be…as one text"]);
    check(&task("matrix: {a: [null]}"), &["3:16 tasks[0].matrix.a[0]: has no value…as one text"]);
    check(&task("matrix: {}"), &["3:…tasks[0].matrix: has no names"]);
}

#[test]
fn a_large_file_is_checked_like_a_small_one() {
    let tasks: String =
        (0..=5_000).map(|at| format!("- {{name: t{at}, command: [echo]}}\n")).collect();
    let unknown = "tasks:\n- {name: a, needs: [b], command: [echo]}";
    let twice = "tasks:\n- {name: t0, command: [echo]}";
    let reference = "tasks:\n- {name: a, needs: [t0], env: {X: '${tasks.b.result}'}, command: [a]}";

    for (head, fault) in [
        (unknown, "2:21 tasks[0].needs: `b` is not a task of this job"),
        (twice, "3:10 tasks[1].name: `t0` is the name of an earlier task"),
        (reference, "2:…tasks[0].env.X: `b` is not a task of this job"),
        ("namespace: ''\ntasks:", "1:12 namespace: `` is not a name"),
        ("name: a b\ntasks:", "1:7 name: `a b` is not a name"),
    ] {
        check(&format!("{head}\n{tasks}"), &[fault]);
    }
}
