//! Which day and period a run gets that no tick has started, and when it is refused.

use super::periods::{job, loaded, until_states};
use super::{apply, done, line, read, refused, set_secret, write};
use crate::node::{Home, until};

#[test]
fn a_run_has_the_period_of_the_run_that_starts_it_or_is_refused() {
    let node = Home::new().up();
    let script = "echo $WINDLASS_PERIOD_START >> periods";
    let report = job("report", "0 5 * * *", "period: yesterday", "", script);
    apply(&node, &report);
    refused(line(&node, "run --file job.yaml"), "the run of a file has none");

    set_secret(&node, "hook", "open sesame");
    write(&node, "hooked.yaml", &format!("webhook: {{secret: hook}}\n{report}"));
    refused(line(&node, "apply hooked.yaml"), "its runs have no period");

    let load = job("load", "0 1 * * *", "", "yesterday", "true");
    apply(&node, &format!("on: {{succeeded: {{job: report}}, runs: all}}\n{load}"));
    done(line(&node, "run load"));
    done(line(&node, "schedule backfill load --period 2026-03-09"));
    until(|| (read(&node, "periods") == "2026-03-09T00:00:00Z\n").then_some(()));
}

#[test]
fn children_work_on_the_day_and_in_the_environment_of_their_parent() {
    let node = Home::new().up();
    let params = "{day: {type: date, default: today}, other: {type: date, default: today}}";
    let tasks = "[{script: echo $PARAM_DAY $PARAM_OTHER $DATA >> log}]";
    let part = format!("name: part\nparams: {params}\nenv: {{DATA: real}}\ntasks: {tasks}");
    apply(&node, &part);
    write(&node, "part.yaml", &part);

    let script = "windlass run part; windlass run --file part.yaml";
    let drive = job("drive", "0 1 * * *", "zone: Asia/Tokyo", "yesterday", script);
    write(
        &node,
        "drive.yaml",
        &format!("env: {{DATA: real}}\n{}", drive.replace("{script:", "{children: true, script:")),
    );
    done(line(&node, "apply drive.yaml --env DATA=test"));
    done(line(&node, "schedule backfill drive --period 2026-03-09"));
    let expected = "2026-03-09 2026-03-10 real\n2026-03-09 2026-03-10 test\n";
    until(|| (read(&node, "log") == expected).then_some(()));
}

#[test]
fn a_day_that_others_wait_for_runs_only_as_a_tick() {
    let node = loaded();
    refused(line(&node, "run load --param day=2026-03-02"), "schedule backfill load --period");
    done(line(&node, "run report --param day=2026-03-02"));
}

#[test]
fn neither_a_file_nor_a_rerun_rewrites_an_awaited_day_outside_of_its_tick() {
    let node = loaded();
    let load = job("load", "0 1 * * *", "", "yesterday", "true");
    write(&node, "load.yaml", &load);
    for command in
        ["run --file load.yaml", "rerun 1 --file load.yaml", "rerun 1 --param day=2026-03-03"]
    {
        refused(line(&node, command), "jobs wait for the days of `load`");
    }

    write(&node, "staged.yaml", &format!("namespace: staging\n{load}"));
    done(line(&node, "run --file staged.yaml"));
    done(line(&node, "run --file load.yaml --name trial"));
    done(line(&node, "run --name load -- true"));
    done(line(&node, "rerun 1 --latest --param day=2026-03-02"));
}

#[test]
fn the_child_of_an_awaited_tick_is_repeated_only_with_that_tick() {
    let node = Home::new().up();
    let load = job("load", "0 1 * * *", "", "yesterday", "windlass run -- true");
    apply(&node, &load.replace("{script:", "{children: true, script:"));
    done(line(&node, "schedule backfill load --period 2026-03-02"));
    until_states(&node, "load", "succeeded");
    done(line(&node, "rerun 2 --wait"));

    apply(&node, &job("report", "0 2 * * *", "wait_for: [load]", "yesterday", "true"));
    for child_or_its_rerun in ["rerun 2", "rerun 3"] {
        refused(line(&node, child_or_its_rerun), "`windlass rerun 1` repeats the tick");
    }
    done(line(&node, "rerun 1 --wait"));
}

#[test]
fn no_alert_starts_a_job_that_waits_or_whose_days_are_awaited() {
    let node = loaded();
    let plain = |name: &str, more: &str| job(name, "0 3 * * *", more, "yesterday", "true");
    let fetch = |next: &str| format!("on: {{succeeded: {{job: {next}}}}}\n{}", plain("fetch", ""));
    let attempt = |verb: &str, text: &str| {
        write(&node, "new.yaml", text);
        line(&node, &format!("{verb} new.yaml"))
    };
    refused(attempt("plan", &fetch("load")), "`report` waits for the days of `load`");
    refused(attempt("apply", &fetch("report")), "would not wait for `load`");
    refused(line(&node, "run --on-success job:load -- true"), "jobs wait for the days of `load`");

    // The chain comes first.
    apply(&node, &plain("clean", ""));
    apply(&node, &fetch("clean"));
    refused(attempt("apply", &plain("clean", "wait_for: [load]")), "would not wait for `load`");
    refused(attempt("apply", &plain("sum", "wait_for: [clean]")), "`sum` waits for the days");

    // One request replaces the alert with a wait.
    write(&node, "clean.yaml", &plain("clean", "wait_for: [fetch]"));
    done(attempt("apply clean.yaml", &plain("fetch", "")));
}

#[test]
fn a_rerun_starts_the_next_job_or_says_how_to() {
    let node = Home::new().up();
    let params = "{day: {type: date, default: yesterday}}";
    apply(
        &node,
        &format!("name: report\nparams: {params}\ntasks: [{{script: echo $PARAM_DAY >> days}}]"),
    );
    let load = job("load", "0 1 * * *", "", "yesterday", "test -e source");
    apply(&node, &format!("on: {{succeeded: {{job: report}}}}\n{load}"));
    done(line(&node, "schedule backfill load --period 2026-03-09"));
    line(&node, "wait 1");

    write(&node, "source", "");
    let repair = line(&node, "rerun 1");
    assert!(!repair.to_string().contains("does not start"), "{repair}");
    until(|| (read(&node, "days") == "2026-03-09\n").then_some(()));

    let repeat = line(&node, "rerun 2");
    assert!(
        repeat.to_string().contains("`windlass run report --param day=2026-03-09`"),
        "{repeat}"
    );
}
