//! Ticks cover periods: what they wait for, stale days, marks, renames, and the day of an alert.

use serde_json::json;

use super::days::states;
use super::{apply, done, line, read, refused, write};
use crate::node::{Home, Node, until};
use crate::rest::client::Call;

/// A job whose schedule has ticks only in March 2026, and whose script runs in the home of the node.
pub(super) fn job(name: &str, cron: &str, more: &str, day: &str, script: &str) -> String {
    let params =
        if day.is_empty() { String::new() } else { format!("day: {{type: date, default: {day}}}") };
    format!(
        "name: {name}
schedule: {{cron: '{cron}', from: 2026-03-01, until: 2026-03-31, {more}}}
params: {{{params}}}
tasks: [{{script: '{script}'}}]"
    )
}

/// `load` and `report` have run for the 2nd and the 3rd of March.
pub(super) fn loaded() -> Node {
    let node = Home::new().up();
    write(&node, "source", "old");
    apply(&node, &job("load", "0 1 * * *", "", "yesterday", "cp source table-$PARAM_DAY"));
    let report = "cp table-$PARAM_DAY page-$PARAM_DAY";
    apply(&node, &job("report", "0 2 * * *", "wait_for: [load]", "yesterday", report));
    done(line(&node, "schedule backfill load --period 2026-03-02..2026-03-03 --downstream"));
    until_states(&node, "report", "succeeded succeeded");
    node
}

#[track_caller]
pub(super) fn until_states(node: &Node, job: &str, expected: &str) {
    until(|| (states(node, job) == expected).then_some(()));
}

#[test]
fn a_day_waits_for_its_own_hours_and_an_unclear_hour_is_refused() {
    let node = Home::new().up();
    let ingest = |more: &str| {
        job("ingest", "5 * * * *", more, "", "test $WINDLASS_PERIOD_START != 2026-03-03T00:00:00Z")
    };
    let script = "echo $PARAM_DAY $WINDLASS_PERIOD_START $WINDLASS_PERIOD_END >> loaded";
    let load = job("load", "0 2 * * *", "wait_for: [ingest]", "yesterday", script);
    let endless = |text: &str| {
        text.replace("until: 2026-03-31", "until: 2099-01-01")
            .replace("from: 2026-03-01", "from: 2098-01-09")
    };
    write(&node, "ingest.yaml", &endless(&ingest("")));
    write(&node, "load.yaml", &endless(&load));
    refused(
        line(&node, "apply ingest.yaml load.yaml"),
        "with `period: ended` in the schedule of `ingest`",
    );
    write(
        &node,
        "ingest.yaml",
        &endless(&ingest("period: begun")).replace("2098-01-09", "2098-01-01"),
    );
    let plan = line(&node, "plan ingest.yaml load.yaml").to_string();
    assert!(plan.contains("2098-01-08 waits for 24 ticks of ingest, 00:05 to 23:05"), "{plan}");

    apply(&node, &ingest("period: begun"));
    apply(&node, &load);
    done(line(
        &node,
        "schedule backfill ingest --period 2026-03-02..2026-03-03 --parallel 4 --downstream",
    ));
    until(|| {
        done(line(&node, "why load"))
            .contains("`ingest` of 2026-03-03 00:05, which has failed")
            .then_some(())
    });
    until_states(&node, "load", "succeeded waiting");
    assert_eq!(read(&node, "loaded"), "2026-03-02 2026-03-02T00:00:00Z 2026-03-03T00:00:00Z\n");

    let ticks = done(line(&node, "schedule ticks load --period 2026-03-02"));
    assert!(
        ticks.contains("2026-03-03 02:00  2026-03-02  succeeded") && !ticks.contains("03-04"),
        "{ticks}"
    );
    let why = done(line(&node, "why load --period 2026-03-03"));
    assert!(
        why.contains("it covers 2026-03-03") && why.contains("backfill ingest --unfinished"),
        "{why}"
    );
    let path = "/v1/schedules/load/states?from=2026-03-03&to=2026-03-03&by_period=true";
    let tick = Call::get(&node, path).answer().with(200)["ticks"][0].take();
    assert_eq!(
        json!([tick["at"], tick["period_start"]]),
        json!(["2026-03-04T02:00:00Z", "2026-03-03T00:00:00Z"])
    );
}

#[test]
fn a_day_that_is_loaded_again_makes_its_report_stale_until_one_repair() {
    let node = loaded();
    write(&node, "source", "new");
    done(line(&node, "rerun 1 --wait"));
    until_states(&node, "report", "stale succeeded");

    let repair = "schedule backfill report --unfinished --downstream";
    for command in ["schedule ls", "schedule ticks report", "why report", "doctor"] {
        let shown = line(&node, command).to_string();
        assert!(shown.contains("stale") && shown.contains(repair), "{shown}");
    }
    assert_eq!(Call::get(&node, "/v1/overview").answer().with(200)["unfinished"][0]["stale"], 1);

    done(line(&node, "schedule backfill load --unfinished --downstream"));
    until_states(&node, "report", "succeeded succeeded");
    assert_eq!([read(&node, "page-2026-03-02"), read(&node, "page-2026-03-03")], ["new", "old"]);
}

#[test]
fn a_partial_rerun_does_not_make_a_stale_day_green() {
    let node = loaded();
    let tasks =
        "tasks: [{name: build, script: 'true'}, {name: mail, needs: [build], script: 'true'}]";
    let sent = job("sent", "0 3 * * *", "wait_for: [report]", "yesterday", "true");
    apply(&node, &sent.replace("tasks: [{script: 'true'}]", tasks));
    done(line(&node, "schedule backfill sent --period 2026-03-02"));
    until_states(&node, "sent", "succeeded");

    done(line(&node, "rerun 1 --wait"));
    until_states(&node, "sent", "stale");
    refused(line(&node, "rerun sent"), "one of `report` that is stale");
    let repair = "schedule backfill report --unfinished --downstream";
    for command in ["schedule ticks sent", "why sent"] {
        assert!(line(&node, command).to_string().contains(repair), "{command}");
    }

    done(line(&node, "schedule backfill report --unfinished"));
    until_states(&node, "report", "succeeded succeeded");
    refused(line(&node, "rerun sent --from mail"), "no results can be kept");
}

#[test]
fn a_failed_day_keeps_no_results_after_its_input_has_run_again() {
    let node = loaded();
    let tasks =
        "tasks: [{name: read, script: 'true'}, {name: mail, needs: [read], script: 'test -e up'}]";
    let sent = job("sent", "0 3 * * *", "wait_for: [load]", "yesterday", "true");
    apply(&node, &sent.replace("tasks: [{script: 'true'}]", tasks));
    done(line(&node, "schedule backfill sent --period 2026-03-02..2026-03-03"));
    until_states(&node, "sent", "failed failed");

    write(&node, "up", "");
    done(line(&node, "rerun 1 --wait"));
    until_states(&node, "report", "stale succeeded");
    refused(line(&node, "rerun --failed 5"), "no results can be kept");
    done(line(&node, "rerun --failed 6 --wait"));
    assert_eq!(states(&node, "sent"), "failed succeeded");
}

#[test]
fn a_job_that_works_on_a_period_does_not_run_without_a_tick() {
    let node = Home::new().up();
    apply(&node, &job("stated", "5 * * * *", "period: ended", "", "true"));
    apply(&node, &job("named", "0 1 * * *", "", "yesterday", "echo $WINDLASS_PERIOD_START"));
    for name in ["stated", "named"] {
        refused(line(&node, &format!("run {name}")), &format!("`windlass schedule run {name}`"));
    }
    apply(&node, &job("dated", "0 1 * * *", "", "yesterday", "echo $PARAM_DAY"));
    assert_eq!(done(line(&node, "run dated --param day=2026-03-02")), "2026-03-02\n");
}

#[test]
fn another_date_counts_for_no_tick() {
    let node = loaded();
    let backfill = "schedule backfill load --period 2026-03-04 --param day=2026-03-09";
    refused(line(&node, backfill), "the tick is for `day=2026-03-04`");

    std::fs::remove_file(node.home().path().join("source")).unwrap();
    done(line(&node, "schedule backfill load --period 2026-03-04"));
    until_states(&node, "load", "succeeded succeeded failed");
    write(&node, "source", "new");
    done(line(&node, "job rm report"));
    let rerun = line(&node, "rerun 5 --param day=2026-03-09 --wait");
    assert!(rerun.to_string().contains("counts for no tick"), "{rerun}");
    assert_eq!(read(&node, "table-2026-03-09"), "new");
    assert_eq!(states(&node, "load"), "succeeded succeeded failed");
}

#[test]
fn schedule_run_makes_the_reports_of_its_period_stale() {
    let node = Home::new().up();
    // The next tick is months away, and the last one has covered the present.
    let yearly = |name: &str, more: &str| {
        format!(
            "name: {name}\nschedule: {{cron: '@yearly', period: begun, {more}}}\ntasks: [{{script: 'true'}}]"
        )
    };
    apply(&node, &yearly("load", ""));
    apply(&node, &yearly("report", "wait_for: [load]"));
    let today = &model::instant::rfc3339_seconds(system::now_ms())[..10];
    done(line(&node, &format!("schedule backfill load --period {today} --downstream")));
    until_states(&node, "report", "succeeded");

    done(line(&node, "schedule run load"));
    until_states(&node, "report", "stale");
}

#[test]
fn past_days_keep_their_states_when_an_edit_changes_the_periods() {
    let node = loaded();
    let days = |job: &str| {
        let listed = line(&node, &format!("schedule ticks {job} --json")).json();
        let day = |tick: &serde_json::Value| {
            let [start, state] =
                ["period_start", "state"].map(|field| tick[field].as_str().unwrap());
            format!("{} {state}", &start[5..13])
        };
        Vec::from_iter(listed["ticks"].as_array().unwrap().iter().rev().map(day)).join(", ")
    };
    done(line(&node, "schedule backfill report --period 2026-03-04"));
    until_states(&node, "report", "succeeded succeeded waiting");

    let load = |more: &str| job("load", "0 1 * * *", more, "today", "cp source table-$PARAM_DAY");
    apply(&node, &load(""));
    assert_eq!(days("load"), "03-02T00 succeeded, 03-03T00 succeeded");
    assert_eq!(states(&node, "report"), "succeeded succeeded missing");
    refused(line(&node, "rerun 1"), "changed the periods of `load`");

    // Only one day in Los Angeles lies wholly within the two.
    write(&node, "load.yaml", &load("zone: America/Los_Angeles"));
    write(&node, "report.yaml", &job("report", "0 2 * * *", "", "yesterday", "true"));
    let applied = line(&node, "apply load.yaml report.yaml");
    assert!(applied.to_string().contains("2 past ticks are not done"), "{applied}");
    assert_eq!(days("load"), "03-01T08 missing, 03-02T08 succeeded, 03-03T08 missing");
    done(line(&node, "schedule backfill load --unfinished"));
    until_states(&node, "load", "succeeded succeeded succeeded");
}

#[test]
fn a_mark_of_several_days_takes_the_future_ones_too() {
    let node = Home::new().up();
    apply(&node, "name: load\nschedule: '@yearly'\ntasks: [{script: 'true'}]");
    let year: u32 = model::instant::rfc3339_seconds(system::now_ms())[..4].parse().unwrap();
    let mark = format!("schedule mark load {year}-01-01 --to {}-01-01 --reason closed", year + 1);
    assert_eq!(done(line(&node, &mark)).matches("-01-01").count(), 2);
}

#[test]
fn a_backfill_leaves_marked_days_alone_and_refuses_one_date_for_several() {
    let node = loaded();
    let marked =
        done(line(&node, "schedule mark load --period 2026-03-04 --downstream --reason closed"));
    assert_eq!(
        marked,
        "load: 2026-03-05 01:00 marked as done\nreport: 2026-03-05 02:00 marked as done\n"
    );

    let backfill = "schedule backfill load --period 2026-03-03..2026-03-04";
    let plan = line(&node, &format!("{backfill} --dry-run"));
    assert!(
        plan.stdout().lines().count() == 1 && plan.to_string().contains("leaves out 1 tick"),
        "{plan}"
    );
    assert_eq!(
        done(line(&node, "schedule backfill load --period 2026-03-04 --dry-run")).lines().count(),
        1
    );
    let two_days = "schedule backfill load --period 2026-03-02..2026-03-03 --param day=2026-03-02";
    refused(line(&node, two_days), "all 2 ticks would get the same value");
}

#[test]
fn a_renamed_job_keeps_its_failed_day_and_the_ticks_that_wait_for_it() {
    let node = loaded();
    std::fs::remove_file(node.home().path().join("source")).unwrap();
    done(line(&node, "schedule backfill load --period 2026-03-04 --downstream"));
    until_states(&node, "load", "succeeded succeeded failed");

    let orders = job("orders", "0 1 * * *", "", "yesterday", "echo fixed > table-$PARAM_DAY");
    write(&node, "orders.yaml", &format!("renamed_from: load\n{orders}"));
    refused(line(&node, "apply orders.yaml"), "`report` waits for it");
    let report =
        job("report", "0 2 * * *", "wait_for: [orders]", "yesterday", "cp table-$PARAM_DAY page");
    write(&node, "report.yaml", &report);
    done(line(&node, "apply orders.yaml report.yaml"));
    refused(line(&node, "job show load"), "load");
    assert_eq!(states(&node, "orders"), "succeeded succeeded failed");
    assert_eq!(states(&node, "report"), "succeeded succeeded waiting");
    assert!(done(line(&node, "apply orders.yaml")).contains("unchanged"));
    refused(line(&node, "rerun --failed 5"), "schedule backfill orders --from");

    done(line(&node, "schedule backfill orders --failed"));
    until_states(&node, "report", "succeeded succeeded succeeded");
    assert_eq!(read(&node, "page"), "fixed\n");

    // Its history goes on under the new name, also in pages.
    let mut path = "/v1/schedules/orders/ticks?limit=3".to_owned();
    let mut page = Call::get(&node, &path).answer().with(200);
    assert_eq!(page["ticks"].as_array().unwrap().len(), 3);
    path.push_str(&format!("&cursor={}", page["next_cursor"].as_str().unwrap()));
    page = Call::get(&node, &path).answer().with(200);
    assert_eq!(json!([page["ticks"][0]["run"], page["ticks"][1]]), json!([1, null]));
}

#[test]
fn a_job_that_an_alert_starts_works_on_the_day_of_its_cause() {
    let node = Home::new().up();
    let params = "{day: {type: date, default: yesterday}, other: {type: date, default: today}}";
    apply(
        &node,
        &format!(
            "name: report\nparams: {params}\ntasks: [{{script: echo $PARAM_DAY $PARAM_OTHER >> days}}]"
        ),
    );
    let load = job("load", "0 1 * * *", "zone: Asia/Tokyo", "today", "true");
    apply(&node, &format!("on: {{succeeded: {{job: report}}, runs: all}}\n{load}"));
    done(line(&node, "schedule backfill load --period 2026-03-09"));
    until(|| (read(&node, "days") == "2026-03-09 2026-03-09\n").then_some(()));
}

#[test]
fn the_lock_of_a_job_holds_between_its_tasks() {
    let node = Home::new().up();
    let tasks = "[{name: stage, script: 'true'}, {name: gate, needs: [stage], approval: true}]";
    apply(&node, &format!("name: mart\nlocks: [warehouse]\ntasks: {tasks}"));
    done(line(&node, "run -d mart"));
    until(|| done(line(&node, "ps")).contains("approval").then_some(()));
    done(line(&node, "run -d mart"));
    assert!(
        done(line(&node, "why 2/stage"))
            .contains("the lock `warehouse` of its job is held by run 1")
    );
    let lock = line(&node, "lock ls --json").json()["locks"][0].take();
    assert_eq!(json!([lock["held"], lock["holders"], lock["waiting"]]), json!([1, [1], 1]));
    assert!(done(line(&node, "job show mart")).contains("\nlocks:"));

    done(line(&node, "approve 1/gate"));
    done(line(&node, "wait 2/stage"));
}

#[test]
fn a_rename_to_a_name_that_is_taken_says_that_both_jobs_stay() {
    let node = Home::new().up();
    let text = |name: &str| job(name, "0 1 * * *", "", "yesterday", "true");
    apply(&node, &text("load"));
    apply(&node, &text("orders"));
    write(&node, "orders.yaml", &format!("renamed_from: load\n{}", text("orders")));
    let applied = line(&node, "apply orders.yaml");
    assert!(applied.to_string().contains("`load` is not renamed"), "{applied}");
    done(line(&node, "job show load"));
}

#[test]
fn a_tick_downstream_that_runs_is_repeated_after_its_end() {
    let node = loaded();
    let script = "cp table-$PARAM_DAY copy; until test -e go; do sleep 0.1; done";
    apply(&node, &job("slow", "0 3 * * *", "wait_for: [load]", "yesterday", script));
    done(line(&node, "schedule backfill slow --period 2026-03-02"));
    until(|| (read(&node, "copy") == "old").then_some(()));

    write(&node, "source", "new");
    done(line(&node, "schedule backfill load --period 2026-03-02 --downstream"));
    write(&node, "go", "");
    until_states(&node, "slow", "succeeded");
    assert_eq!(read(&node, "copy"), "new");
}
