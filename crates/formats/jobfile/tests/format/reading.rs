//! What valid files mean.

use jobfile::Options;
use model::definition::{AlertKind, Deadline, Timing};

use crate::helpers::{LONG, NIGHTLY, job, read, read_with, task, with_secret, within};

#[test]
fn short_and_long_spellings_of_a_task_mean_the_same() {
    for (short, long) in [
        (
            "resources: {cpus: 0.5, memory: 1MiB}",
            "resources: {cpu_milli: 500, memory_bytes: 1048576}",
        ),
        ("timeout: 20m", "timeout_ms: 1200000"),
        ("timeout: 0", "timeout_ms: null"),
        ("timeout: {run: 1s, pending: 2s}", "timeout_ms: 1000\n  pending_timeout: 2s"),
        ("timeout: {start: 1s, total: 2s}", "start_timeout: 1s\n  total_timeout_ms: 2e3"),
        ("grace: 1h30m", "grace_ms: 5400000"),
        ("array: 1-500%40", "array: {first: 1, last: 500, parallel_max: 40}"),
        ("array: 7", "array: {first: 7, last: 7}"),
        ("max_failed: 5", "max_failed: {count: 5}"),
        ("max_failed: 5%", "max_failed: {percent: 5}"),
        ("retries: 3", "retries: {attempts: 3}"),
        (
            "retries: {backoff: {base: 1s, max: 2s}}",
            "retries: {backoff: {base_ms: 1000, max_ms: 2000}}",
        ),
        ("retries: {backoff: {jitter: 5%}}", "retries: {backoff: {jitter_percent: 5}}"),
        ("retries: {on: [75, SIGKILL]}", "retries: {on: {codes: [75], signals: [9]}}"),
        ("retries: {not_on: [timeout]}", "retries: {not_on: {reasons: [timeout]}}"),
        (
            "timeout: 1m\n  warn: {signal: USR1, before: 1s}",
            "timeout: 1m\n  warn: {signal: 10.0, before_ms: 1000}",
        ),
        ("placement: spread", "placement: {policy: spread}"),
        ("locks: [gpu=2, db]", "locks: {db: 1, gpu: 2}"),
        ("secrets: [TOKEN, A=b]", "named_secrets: {A: b, TOKEN: TOKEN}"),
        ("env: {B: 1.10, A: True}", "env: {A: 'True', B: '1.10'}"),
        ("process: {umask: 027}", "process: {umask: '027'}"),
    ] {
        assert_eq!(read(&task(short)), read(&task(long)), "{short}");
    }
    assert_eq!(read("tasks: [{script: a b}]"), read("tasks: [{command: [/bin/sh, -e, -c, a b]}]"));
}

#[test]
fn short_and_long_spellings_of_a_job_mean_the_same() {
    for (short, long) in [
        ("schedule: '@daily'", "schedule: [{name: 1, cron: '@daily', zone: utc}]"),
        (
            "schedule: ['@daily', {every: 1m}]",
            "schedule: [{cron: '@daily'}, {name: 2, every_ms: 60000}]",
        ),
        ("schedule: {every: 1m, catch_up: all}", "schedule: {every: 1m, catch_up: {policy: all}}"),
        ("schedule: {at: 2026-12-24T18:00+01:00}", "schedule: {at: 2026-12-24T17:00Z}"),
        (
            "on: {failed: {job: a}}\nschedule: '@daily'",
            "schedule: {cron: '@daily', on: {failed: [{job: a}]}}",
        ),
        ("params: {a: eu, b: }", "params: {b: {}, a: {type: string, default: eu}}"),
        ("$schema: x\nactor: a\norigin: b\nx-anything: [1]", ""),
    ] {
        assert_eq!(read(&job(short)), read(&job(long)), "{short}");
    }
    read(&job("schedule: {cron: '*/5 * * * * *', seconds: true}"));
}

#[test]
fn schedules_inherit_from_the_top_of_the_job() {
    let schedules = read(NIGHTLY).schedules;
    let kinds = |at: usize| schedules[at].alerts.iter().map(|alert| alert.on).collect::<Vec<_>>();
    assert_eq!(kinds(0), [AlertKind::Late, AlertKind::Failed, AlertKind::Failed]);
    assert_eq!(kinds(1), [AlertKind::Late]);
    assert_eq!(schedules[0].deadline, Some(Deadline::TimeOfDay(360)));
    assert_eq!(schedules[1].deadline, Some(Deadline::After(60_000)));
    assert_eq!((&*schedules[2].name, &*schedules[0].zone), ("3", "Europe/Berlin"));
    assert_eq!(
        Some(&schedules[2].timing),
        model::instant::parse_ms("2026-12-24T17:00Z").map(Timing::At).as_ref()
    );
}

#[test]
fn every_task_holds_the_locks_of_the_job() {
    let text = format!("locks: [a=2, b, c]\n{}", task("locks: [a, b=3]"));
    let job = read(&text).job;
    assert_eq!(job.tasks, read(&task("locks: [a=2, b=3, c]")).job.tasks);
    assert_eq!(job.graph.locks, read(&task("locks: [a=2, b, c]")).job.tasks[0].locks);
}

#[test]
fn every_task_gets_the_files_of_the_job_before_its_own() {
    let text =
        "tasks: [{name: a, command: [x], files: [own]}, {name: b, command: [x]}]\nfiles: [all]";
    let tasks = read_with(text, &within("/srv")).job.tasks;
    let paths =
        |at: usize| tasks[at].files.uploads.iter().map(|file| &file.path).collect::<Vec<_>>();
    assert_eq!(paths(0), ["all", "own"]);
    assert_eq!(paths(1), ["all"]);
    assert!(tasks.iter().all(|task| task.files.has_directory && task.cwd.is_empty()));
}

#[test]
fn the_directory_is_the_default_and_the_base_of_cwd() {
    let cwd = |text: &str, directory| read_with(text, &within(directory)).job.tasks.remove(0).cwd;
    for (field, expected) in [
        ("", "/srv"),
        ("cwd: .", "/srv"),
        ("cwd: ./a/../b/", "/srv/a/../b"),
        ("cwd: /tmp", "/tmp"),
        ("cwd: null", ""),
        ("cwd: ${params.a}/b\nparams: {a: /x}", "${params.a}/b"),
        ("cwd: b/${params.a}\nparams: {a: x}", "/srv/b/${params.a}"),
    ] {
        assert_eq!(cwd(&task(field), "/srv"), expected, "{field}");
    }
    assert_eq!(cwd(&job("params: {a: x}"), "/${params.a}"), "/$${params.a}");
    assert_eq!(read(&task("")).job.tasks[0].cwd, "");
}

#[test]
fn secrets_of_the_options_fill_in_what_the_file_lacks() {
    let values = |fields: &str| -> Vec<_> {
        let mut job = read_with(&task(fields), &with_secret("B", "given")).job;
        job.tasks.remove(0).secrets.into_iter().map(|secret| secret.value).collect()
    };
    assert_eq!(values("secrets: {B: null}"), [b"given"]);
    assert_eq!(values("secrets: {C: other}"), [b"given", b"other"]);
    assert_eq!(values("secrets: {B: mine}"), [b"mine"]);
    assert!(values("secrets: [B]").is_empty());
}

#[test]
fn the_json_of_a_job_is_a_valid_file() {
    let mut expected = serde_json::from_str::<json::Job>(LONG).unwrap().into_spec().unwrap();
    let shown = serde_json::to_string(&json::Job::from(&expected)).unwrap();
    expected.actor.clear();
    expected.origin.clear();
    assert_eq!(read(LONG).job, expected);
    assert_eq!(read_with(&shown, &with_secret("KEY", "hunter2")).job, expected);
    assert!(!format!("{:?}", jobfile::read(LONG, &Options::default())).contains("hunter2"));
}

#[test]
fn tasks_can_share_fields() {
    let shared =
        "x-all: &all {retries: 3, timeout: 1m}\ntasks: [{<<: *all, command: [x], retries: 4}]";
    assert_eq!(read(shared), read(&task("retries: 4\n  timeout: 1m")));
}

#[test]
fn line_endings_and_a_byte_order_mark_do_not_matter() {
    assert_eq!(read(&format!("\u{feff}{}", NIGHTLY.replace('\n', "\r\n"))), read(NIGHTLY));
}

/// `read_with` also reads the text as a large file, in which similar tasks are copied, and compares.
#[test]
fn a_task_inherits_nothing_from_the_one_before() {
    let tasks = [
        "{name: a, command: [x, 1], needs: [], env: {A: one}}",
        "{name: b, command: [true], needs: [a], env: {A: one}}",
        "{name: c, command: [z], needs: [], env: {A: one}}",
        "{name: d, command: [z], needs: [a, b], env: {A: two}}",
        "{name: e, command: [z], needs: [d], env: {B: two}}",
        "{name: f, command: [z], needs: [d], cwd: below}",
        "{name: g, command: [z], needs: [f], cwd: below}",
        "{name: h, command: [z], needs: [f], success_codes: [1]}",
        "{name: i, command: [z], needs: [f], success_codes: [1, 2]}",
        "{name: j, command: [z], needs: [f]}",
        "{name: k, command: [z]}",
        "{name: l, script: one}",
        "{name: m, script: two}",
    ];
    let job = read_with(&format!("tasks: [{}]", tasks.join(", ")), &within("/here")).job;
    assert_eq!(job.tasks.len(), tasks.len());
}

#[test]
fn a_schedule_waits_for_jobs_and_schedules() {
    let text =
        job("schedule: {cron: '@daily', wait_for: [load, 'shop/sync:eu'], wait_timeout: 2h}");
    let schedule = read(&text).schedules.remove(0);
    let names = Vec::from_iter(schedule.wait_for.iter().map(ToString::to_string));
    assert_eq!(names, ["load", "shop/sync:eu"]);
    assert_eq!(schedule.wait_timeout_ms, 7_200_000);

    let faults = jobfile::read(&text.replace("load", "a b"), &Default::default()).unwrap_err();
    assert!(faults[0].message().contains("`a b` is not the name of a job"), "{faults:?}");
}
