//! Runs know their day: what lists show, repairs, backfills of failed days, and the output of all runs.

use serde_json::json;

use super::{apply, done, line, read, refused, write};
use crate::node::{Home, Node, until};
use crate::rest::client::Call;

/// It fails on the days that are in the file `bad`.
pub(crate) fn daily(node: &Node) -> String {
    format!(
        "name: daily
schedule: {{cron: '30 23 * 3 *', zone: America/Los_Angeles, until: 2026-04-01}}
params: {{day: {{type: date, default: today}}, region: eu}}
tasks: [{{cwd: '{}', script: 'echo $PARAM_DAY $PARAM_REGION | tee -a days; ! grep -q $PARAM_DAY bad'}}]",
        node.home().path().display()
    )
}

pub(crate) fn until_idle(node: &Node) {
    node.until(&["schedule", "ls", "--json"], |listed| {
        listed["schedules"][0]["backfill"] == 0 && listed["schedules"][0]["running"] == json!([])
    });
}

/// The runs 1 to 4 are those of four days, of which the second and the third have failed.
pub(crate) fn backfilled() -> Node {
    let node = Home::new().up();
    write(&node, "bad", "2026-03-02 2026-03-03");
    apply(&node, &daily(&node));
    done(line(&node, "schedule backfill daily --from 2026-03-01 --to 2026-03-04"));
    until_idle(&node);
    write(&node, "bad", "");
    write(&node, "days", "");
    node
}

#[test]
fn failed_days_of_a_backfill_show_until_they_are_repaired() {
    let node = backfilled();
    let overview = || Call::get(&node, "/v1/overview").answer().with(200)["backfills"].take();
    assert!(done(line(&node, "ps --all")).contains("for 2026-03-02 23:30\n"));
    assert!(
        done(line(&node, "schedule ls"))
            .contains("the backfill of 2026-03-02 23:30 and 1 more has failed")
    );
    assert_eq!(overview()[0]["backfill_failed"], 2);
    assert!(done(line(&node, "why 2")).contains("rerun --failed"));

    done(line(&node, "rerun --failed 2"));
    done(line(&node, "wait 5"));
    assert!(
        done(line(&node, "schedule history daily")).contains("run 2 failed, repaired by run 5")
    );
    let run = line(&node, "status 2 --json").json()["run"].take();
    assert_eq!(
        json!([run["state"], run["repaired_by"], run["tick"]]),
        json!(["failed", 5, "2026-03-02T23:30:00-08:00"])
    );
    assert!(!done(line(&node, "why 2")).contains("rerun"));

    refused(line(&node, "schedule backfill daily --failed --param colour=red"), "colour");
    done(line(&node, "schedule backfill daily --failed --param region=us"));
    until_idle(&node);
    assert_eq!(read(&node, "days"), "2026-03-02 eu\n2026-03-03 us\n");
    assert_eq!(line(&node, "status 3 --json").json()["run"]["repaired_by"], 6);
    assert_eq!(overview(), json!([]));
    assert!(!done(line(&node, "schedule ls")).contains("failed"));
}

#[test]
fn why_names_a_pause_and_earlier_failures() {
    let node = backfilled();
    done(line(&node, "schedule pause daily --reason moving"));

    let repair = "schedule backfill daily --failed --from 2026-03-02T23:30:00-08:00 --to 2026-03-03T23:30:00-08:00";
    let why = line(&node, "why daily").to_string();
    assert!(why.contains("daily is paused") && why.contains(repair), "{why}");
    assert!(done(line(&node, repair)).contains("2 ticks queued"));
}

#[test]
fn backfills_with_other_parameters_do_not_mix() {
    let node = Home::new().up();
    apply(&node, &daily(&node).replace("echo", "sleep 600; echo"));
    done(line(
        &node,
        "schedule backfill daily --from 2026-03-01 --to 2026-03-02 --param region=us",
    ));
    refused(
        line(&node, "schedule backfill daily --from 2026-03-03 --to 2026-03-03"),
        "other parameters",
    );
    done(line(&node, "schedule backfill daily --cancel"));
    done(line(&node, "schedule backfill daily --from 2026-03-03 --to 2026-03-03"));
}

#[test]
fn the_output_of_all_runs_is_searched_only_if_asked_for() {
    let node = backfilled();
    let latest = line(&node, "logs daily --since 7d");
    assert!(
        latest.stdout() == "2026-03-04 eu\n" && latest.to_string().contains("`--all-runs`"),
        "{latest}"
    );
    let found = done(line(&node, "logs daily --all-runs --since 7d --grep -0[13].eu$"));
    assert_eq!(found, "[1/main] 2026-03-01 eu\n[3/main] 2026-03-03 eu\n");
    assert!(
        line(&node, "logs daily/gone --all-runs").to_string().contains("4 of 4 runs are left out")
    );
    refused(line(&node, "logs 1 --grep ("), "is not a valid regular expression");
    refused(line(&node, "logs 1 --all-runs"), "needs the name of a job");
    refused(line(&node, "logs weekly --all-runs"), "weekly");
}

#[test]
fn a_repair_is_of_one_schedule_and_needs_the_parameters_of_the_failure() {
    let node = Home::new().up();
    let schedules = "[{name: eu, cron: '0 6 1 1 *'}, {name: us, cron: '0 6 1 1 *'}]";
    apply(
        &node,
        &format!(
            "name: two\nschedule: {schedules}\nparams: {{code: '0'}}\ntasks: [{{script: 'exit $PARAM_CODE'}}]"
        ),
    );
    for (run, name) in [(1, "eu"), (2, "us")] {
        done(line(
            &node,
            &format!(
                "schedule backfill two:{name} --from 2026-01-01 --to 2026-01-01 --param code=1"
            ),
        ));
        line(&node, &format!("wait {run}"));
    }
    refused(line(&node, "schedule backfill two:eu --failed"), "run 1 has failed with `code=1`");
    done(line(&node, "schedule backfill two:eu --failed --param code=0"));
    done(line(&node, "wait 3"));
    let repair =
        |run: u64| line(&node, &format!("status {run} --json")).json()["run"]["repaired_by"].take();
    assert_eq!(json!([repair(1), repair(2)]), json!([3, null]));

    done(line(&node, "purge --name two --yes"));
    refused(line(&node, "schedule backfill two:us --failed"), "in a backfill with 1 `--param`");
    done(line(&node, "schedule backfill two:us --failed --param code=0"));
}

#[test]
fn days_that_a_quota_has_refused_count_as_failed() {
    let node = Home::new().up();
    apply(&node, &daily(&node));
    done(line(&node, "quota set --default --runs 0"));
    done(line(&node, "schedule backfill daily --from 2026-03-01 --to 2026-03-02"));
    assert!(done(line(&node, "schedule ls")).contains("2 failed in a backfill"));
    assert_eq!(done(line(&node, "schedule backfill daily --failed --dry-run")).lines().count(), 2);
}

#[test]
fn a_backfill_waits_for_room_in_the_quota_of_runs() {
    let node = Home::new().up();
    write(&node, "bad", "");
    apply(&node, &daily(&node));
    done(line(&node, "quota set --default --runs 1"));
    done(line(&node, "run -d -- sleep 600"));
    done(line(&node, "schedule backfill daily --from 2026-03-01 --to 2026-03-03 --parallel 3"));
    assert!(done(line(&node, "why daily")).contains("it waits until the quota of"));

    done(line(&node, "cancel 1"));
    until(|| (states(&node, "daily") == "succeeded succeeded succeeded").then_some(()));
}

/// The states of the ticks of a job, oldest first.
pub(super) fn states(node: &Node, job: &str) -> String {
    let listed = line(node, &format!("schedule ticks {job} --json")).json();
    let ticks = listed["ticks"].as_array().unwrap().iter().rev();
    Vec::from_iter(ticks.map(|tick| tick["state"].as_str().unwrap())).join(" ")
}

#[test]
fn a_schedule_does_not_outlast_the_job_that_it_waits_for() {
    let node = Home::new().up();
    let attempt = |name: &str, schedules: &str| {
        let job = format!("name: {name}\nschedule: [{schedules}]\ntasks: [{{script: 'true'}}]");
        write(&node, "job.yaml", &job);
        line(&node, "apply job.yaml")
    };
    let load = |until: &str| format!("{{cron: '0 23 * * *', from: 2098-01-01, until: {until}}}");
    let report =
        |more: &str| format!("{{cron: '0 2 * * *', from: 2098-01-02, wait_for: [load], {more}}}");
    done(attempt("load", &load("2098-01-31")));
    refused(attempt("report", &report("")), "whose ticks from 2098-02-02T02:00:00Z on");
    done(attempt("report", &report("until: 2098-02-01")));
    refused(attempt("load", &load("2098-01-30")), "`load` ends before `report`");

    // Another schedule takes over.
    done(attempt("load", &(load("2098-01-30") + ", {cron: '0 22 * * *', from: 2098-01-31}")));
    done(attempt("report", &report("")));
}

/// `daily` as in [`backfilled`], and `report`, whose second and third day wait for it.
pub(crate) fn with_waiting_report() -> Node {
    let node = backfilled();
    let report = daily(&node)
        .replace("name: daily", "name: report")
        .replace("30 23 * 3 *'", "45 23 * 3 *', wait_for: [daily]")
        .replace("tee -a days", "tee -a reports");
    apply(&node, &report);
    done(line(&node, "schedule backfill report --from 2026-03-01 --to 2026-03-04"));
    until(|| (states(&node, "report") == "succeeded waiting waiting succeeded").then_some(()));
    node
}

#[test]
fn a_job_waits_for_a_day_until_that_is_repaired_or_marked() {
    let node = with_waiting_report();
    let day = "2026-03-02T23:30-08:00";
    let repair = format!("schedule backfill daily --unfinished --from {day} --to {day}");
    for command in ["why report", "schedule history report"] {
        let shown = done(line(&node, command));
        assert!(
            shown.contains("`daily` of 2026-03-02 23:30") && shown.contains(&repair),
            "{shown}"
        );
    }

    assert!(done(line(&node, "schedule ticks daily")).contains("run 2 failed"));

    let days = "--from 2026-03-01 --to 2026-03-04";
    let plan = line(&node, &format!("schedule backfill daily {days} --downstream --dry-run"));
    for said in
        ["daily: 2 ticks that succeeded", "report: 2 ticks would", "report: 2 ticks left out"]
    {
        assert!(plan.to_string().contains(said), "{plan}");
    }

    done(line(&node, &repair));
    until(|| (states(&node, "report") == "succeeded succeeded waiting succeeded").then_some(()));
    refused(line(&node, "schedule mark daily 2026-03-03 --reason="), "must say why");
    done(line(&node, "schedule mark daily 2026-03-03 --reason holiday"));
    assert!(done(line(&node, "why 3")).contains("its tick is marked as done"));
    until(|| (read(&node, "reports").ends_with("2026-03-02 eu\n2026-03-03 eu\n")).then_some(()));
    until(|| done(line(&node, "audit --json")).contains("holiday").then_some(()));
    assert_eq!(read(&node, "days"), "2026-03-02 eu\n");
}

#[test]
fn why_explains_a_job_whose_only_tick_has_stopped_waiting() {
    let node = Home::new().up();
    write(&node, "bad", "");
    apply(&node, &daily(&node));
    let report = daily(&node)
        .replace("name: daily", "name: report")
        .replace("30 23 * 3 *'", "45 23 * 3 *', wait_for: [daily], wait_timeout: 1s");
    apply(&node, &report);
    done(line(&node, "schedule backfill report --from 2026-03-02 --to 2026-03-02"));

    node.until(&["why", "report", "--json"], |why| why["waiting_ticks"][0]["state"] == "missing");
    assert!(done(line(&node, "why report")).contains("it has waited"));

    let why = line(&node, "why report --json").json();
    for command in why["waiting_ticks"][0]["repairs"].as_array().unwrap() {
        done(line(&node, command.as_str().unwrap().strip_prefix("windlass ").unwrap()));
    }
    until(|| (states(&node, "report") == "succeeded").then_some(()));
    assert_eq!(read(&node, "days"), "2026-03-02 eu\n2026-03-02 eu\n");
}

#[test]
fn apply_checks_what_a_job_waits_for() {
    let node = Home::new().up();
    let file = |name: &str, schedule: &str| {
        let rest = "params: {day: {type: date, default: today}}\ntasks: [{script: 'true'}]";
        let schedule = format!("{{at: 2099-01-01 06:00, {schedule}}}");
        write(
            &node,
            &format!("{name}.yaml"),
            &format!("name: {name}\nschedule: {schedule}\n{rest}"),
        );
    };
    file("report", "wait_for: [load]");
    refused(line(&node, "plan report.yaml"), "no job `load`");
    file("load", "wait_for: [report]");
    refused(line(&node, "apply report.yaml load.yaml"), "cycle");
    file("load", "wait_for: [load]");
    done(line(&node, "apply report.yaml load.yaml"));
    assert_eq!(line(&node, "job show load --json").json()["downstream"], json!(["report"]));
    refused(line(&node, "job rm load"), "`report` waits for it");
    write(&node, "load.yaml", "name: load\ntasks: [{script: 'true'}]");
    assert!(line(&node, "apply load.yaml").to_string().contains("`report` waits for the schedule"));
    assert_eq!(done(line(&node, "job rm load report")), "report: removed\nload: removed\n");
}

#[test]
fn a_backfill_is_canceled_and_resumed_downstream_too() {
    let node = with_waiting_report();
    apply(&node, &daily(&node).replace("echo", "sleep 600; echo"));
    done(line(&node, "schedule backfill daily --from 2026-03-01 --to 2026-03-04 --downstream"));
    let canceled = line(&node, "schedule backfill daily --cancel").to_string();
    assert!(canceled.contains("report: 3 ticks dropped"), "{canceled}");
    assert!(canceled.contains("schedule backfill report --cancel"), "{canceled}");
    // The first day of `daily` still runs, so its report is still repeated.
    assert_eq!(states(&node, "report"), "waiting missing missing succeeded");

    done(line(&node, "schedule mark daily 2026-03-02 --to 2026-03-03 --reason holiday"));
    let resume =
        "schedule backfill daily --unfinished --downstream --from 2026-03-02 --to 2026-03-04";
    done(line(&node, "schedule pause report"));
    refused(line(&node, resume), "`report` downstream is paused");
    done(line(&node, "schedule resume report"));
    assert!(done(line(&node, resume)).contains("report: 2 ticks queued"));
}

#[test]
fn later_days_of_a_job_that_waits_for_itself_get_no_parameter_unasked() {
    let node = Home::new().up();
    write(&node, "bad", "");
    apply(&node, &daily(&node).replace("zone:", "wait_for: [daily], zone:"));
    done(line(&node, "schedule backfill daily --from 2026-03-01 --to 2026-03-02"));
    until(|| (states(&node, "daily") == "succeeded succeeded").then_some(()));

    let first = "schedule backfill daily --from 2026-03-01 --to 2026-03-01 --downstream";
    refused(line(&node, &format!("{first} --param region=us")), "waits for itself");
    assert!(done(line(&node, first)).contains("2 ticks queued"));

    for (day, is_after_gap) in [("03", false), ("06", true)] {
        let range = format!("--from 2026-03-{day} --to 2026-03-{day}");
        let plan = line(&node, &format!("schedule backfill daily {range} --dry-run")).to_string();
        assert_eq!(plan.contains("but not for the tick of 2026-03-0"), is_after_gap, "{plan}");
    }
}

#[test]
fn no_tick_downstream_is_repeated_for_a_tick_on_request() {
    let node = Home::new().up();
    apply(&node, "name: load\nschedule: {at: 2099-01-01 00:00}\ntasks: [{script: 'false'}]");
    let schedule = "{every: 1s, wait_for: [load], wait_timeout: 1s}";
    apply(&node, &format!("name: report\nschedule: {schedule}\ntasks: [{{script: 'true'}}]"));
    line(&node, "schedule run load");
    until(|| (states(&node, "load") == "failed").then_some(()));
    let ticks_before = states(&node, "report").split(' ').count();
    until(|| (states(&node, "report").split(' ').count() > ticks_before + 1).then_some(()));

    let plan = line(&node, "schedule backfill load --failed --downstream --dry-run").to_string();
    assert!(plan.contains("1 tick would") && !plan.contains("report"), "{plan}");
}

#[test]
fn a_partial_rerun_counts_with_the_failures_that_it_inherits() {
    let node = Home::new().up();
    write(&node, "bad", "");
    let task = format!("cwd: '{}', script: 'test ! -e bad'", node.home().path().display());
    let tasks = format!("[{{name: eu, {task}}}, {{name: us, {task}}}]");
    apply(&node, &format!("name: load\nschedule: {{cron: '0 6 2 3 *'}}\ntasks: {tasks}"));
    done(line(&node, "schedule backfill load --from 2026-03-02 --to 2026-03-02"));
    line(&node, "wait 1");
    std::fs::remove_file(node.home().path().join("bad")).unwrap();

    for (run, part, state) in [(2, "1/eu", "failed"), (3, "2/us", "succeeded")] {
        done(line(&node, &format!("rerun {part}")));
        line(&node, &format!("wait {run}"));
        assert_eq!(states(&node, "load"), state);
    }
}

#[test]
fn a_rerun_keeps_no_success_that_a_later_run_of_its_tick_has_repeated() {
    let node = Home::new().up();
    let build = "{name: build, script: 'until test ! -e slow; do sleep 0.05; done; test ! -e bad'}";
    let tasks = format!("[{build}, {{name: notify, needs: [build], script: 'true'}}]");
    apply(&node, &format!("name: load\nschedule: {{cron: '0 6 2 3 *'}}\ntasks: {tasks}"));
    let backfill = "schedule backfill load --from 2026-03-02 --to 2026-03-02";
    done(line(&node, backfill));
    done(line(&node, "wait 1"));

    write(&node, "slow", "");
    write(&node, "bad", "");
    done(line(&node, backfill));
    refused(line(&node, "rerun 1/notify"), "run 2 has repeated it");
    std::fs::remove_file(node.home().path().join("slow")).unwrap();
    line(&node, "wait 2");
    refused(line(&node, "rerun 1/notify"), "run 2 has repeated it");

    std::fs::remove_file(node.home().path().join("bad")).unwrap();
    done(line(&node, "rerun 1/build --wait"));
    refused(line(&node, "rerun 1/notify"), "run 3 has repeated it");

    // Run 4 only inherits `build`, so run 3 still has its latest result.
    done(line(&node, "rerun 3/notify --wait"));
    done(line(&node, "rerun 3/notify --wait"));
    done(line(&node, "rerun 5/notify --wait"));
    refused(line(&node, "rerun 1/notify --latest"), "run 3 has repeated it");
    refused(line(&node, "rerun 1/notify"), "rerun tasks of run 6");
    done(line(&node, "rerun 1 --wait"));
    assert_eq!(states(&node, "load"), "succeeded");
}
