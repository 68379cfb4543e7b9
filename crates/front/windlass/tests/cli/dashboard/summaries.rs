//! The routes that sum up.

use super::*;
use crate::jobs::{apply, line, write};
use crate::node::{Home, until};

#[test]
fn a_map_has_the_state_of_each_element_also_after_a_rerun() {
    let node = Home::new().up();
    let script =
        "case $WINDLASS_INDEX in 14|16) test -e fixed;; 20) test -e fixed || sleep 600;; esac";
    windlass(&node, "run -d --array 10-24:2%1", script);
    let states = |run: u64, query: &str| {
        get(&node, &format!("runs/{run}/tasks/main/map{query}"))["states"].take()
    };
    let expected =
        json!({ "succeeded": "0-1,4", "failed": "2-3", "running": "5", "queued": "6-7" });
    until(|| (states(1, "") == expected).then_some(()));
    windlass(&node, "cancel 1", "");
    node.windlass(&["wait", "1"]);
    assert_eq!(states(1, "?from=3"), json!({ "succeeded": "4", "failed": "3", "canceled": "5-7" }));

    write(&node, "fixed", "");
    windlass(&node, "rerun 1[14]", "");
    node.windlass(&["wait", "2"]);
    let map = get(&node, "runs/2/tasks/main/map?values=time");
    assert_eq!(map["states"], json!({ "succeeded": "0-2,4", "failed": "3", "canceled": "5-7" }));
    assert_eq!(
        (states(2, ""), &map["first"], &map["step"]),
        (map["states"].clone(), &10.into(), &2.into())
    );
    let has_run: Vec<_> = map["values"].as_array().unwrap().iter().map(|us| us != 0).collect();
    assert_eq!(has_run, [true, true, true, true, true, true, false, false]);
    assert_eq!(call(node.api(), &node.token(), "/v1/runs/2/tasks/main/map?from=8", None).0, 422);
}

#[test]
fn a_timeline_has_each_attempt_and_an_array_as_one() {
    let node = Home::new().up();
    let file = "tasks:
- {name: flaky, script: 'test $WINDLASS_ATTEMPT = 2', retries: {attempts: 2, backoff: {base: 10ms}}}
- {name: many, script: 'true', array: 1-5, needs: [flaky]}
- {name: long, script: 'sleep 600', needs: [many]}
- {name: never, script: 'true', needs: [long]}";
    let (status, plan) = call(node.api(), &node.token(), "/v1/plan", Some(file));
    assert_eq!((status, &plan["tasks"][3]["nodes"]), (200, &json!(["alpha"])), "{plan}");
    assert_eq!(call(node.api(), &node.token(), "/v1/runs", Some(file)).1["run"], 1);
    let tasks = until(|| {
        Some(get(&node, "runs/1/timeline")["tasks"].take()).filter(|tasks| tasks[2].is_object())
    });
    let spans = tasks.as_array().unwrap().iter().flat_map(|task| task["spans"].as_array().unwrap());
    let spans: Vec<_> =
        spans.map(|span| (span["state"].as_str().unwrap(), span["ended_at"].is_null())).collect();
    assert_eq!(
        spans,
        [("failed", false), ("succeeded", false), ("succeeded", false), ("running", true)]
    );
}

#[test]
fn the_queue_is_grouped_by_request() {
    let node = Home::new().up();
    windlass(&node, "node drain alpha", "");
    for flags in ["--cpus 1", "--array 1-3", "--priority 90 --cpus 2"] {
        windlass(&node, &format!("run -d {flags}"), "true");
    }
    let groups = get(&node, "queue")["groups"].take();
    let fields = |group: &Value| {
        ["priority", "elements", "runs", "run"].map(|name| group[name].as_u64().unwrap())
    };
    assert_eq!(
        groups.as_array().unwrap().iter().map(fields).collect::<Vec<_>>(),
        [[90, 1, 1, 3], [50, 4, 2, 1]]
    );
    let tasks = get(&node, "queue")["tasks"].take();
    let row = |task: &Value| json!([task["run"], task["owner"], task["elements"]]);
    let rows: Value = tasks.as_array().unwrap().iter().map(row).collect();
    assert_eq!(rows, json!([[3, "ann", 1], [1, "ann", 1], [2, "ann", 3]]));
}

#[test]
fn the_overview_has_failures_missed_ticks_and_what_is_late() {
    let node = Home::new().up();
    node.windlass(&["run", "--", "false"]);
    apply(&node, "name: slow\nschedule: {every: 1s}\ndeadline: 1s\ntasks: [{script: sleep 600}]");
    let overview = until(|| {
        Some(get(&node, "overview"))
            .filter(|day| day["late"][0]["id"] == "slow" && day["ticks_missed"] != 0)
    });
    let failed = overview["hours"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|hour| hour["counts"]["failed"].as_u64());
    assert_eq!((failed.sum::<u64>(), &overview["missed"][0]["reason"]), (1, &"overlap".into()));
    let origins = get(&node, "origins?run=1&run=2&run=99")["origins"].take();
    let started = origins.as_array().unwrap().iter().map(|one| one["schedule"].is_string());
    assert_eq!(started.collect::<Vec<_>>(), [false, true]);
}

#[test]
fn a_preview_is_that_of_the_command_line() {
    let node = Home::new().up();
    let printed = node.windlass(&[
        "schedule",
        "preview",
        "H 2 29 2 *",
        "--zone=Asia/Tokyo",
        "--name=a",
        "--json",
    ]);
    assert_eq!(
        get(&node, "preview?cron=H+2+29+2+*&zone=Asia/Tokyo&name=a&limit=5"),
        printed.json()
    );
    let (status, problem) = call(node.api(), &node.token(), "/v1/preview?cron=61+*+*+*+*", None);
    assert!(status == 422 && problem.to_string().contains("minute"), "{problem}");
}

#[test]
fn a_job_is_failing_from_its_first_failure_until_a_run_succeeds() {
    let node = Home::new().up();
    for words in ["a -- true", "a -- false", "b -- false", "a -- false", "b -- true"] {
        line(&node, &format!("run --name {words}"));
    }
    windlass(&node, "run -d --hold --name a", "true");
    windlass(&node, "cancel 6", "");
    for _ in 0..2 {
        line(&node, "run -- test -e fixed");
    }
    write(&node, "fixed", "");
    windlass(&node, "rerun 7", "");
    windlass(&node, "wait 9", "");
    let failing = get(&node, "overview")["failing"].take();
    let facts = |one: &Value| {
        json!([one["job"], one["failures"], one["latest"]["run"], one["last_success"]])
    };
    assert_eq!(
        Vec::from_iter(failing.as_array().unwrap().iter().map(facts)),
        [json!([null, 1, 8, null]), json!(["a", 2, 4, 1])]
    );
    assert_eq!(failing[1]["since"], get(&node, "runs/2")["run"]["ended_at"]);
    assert_eq!(get(&node, "runs/7/reruns")["runs"][0]["run"], 9);
    assert_eq!(get(&node, "runs/8/reruns")["runs"], json!([]));
}

#[test]
fn a_grid_follows_tasks_by_name_through_versions() {
    let node = Home::new().up();
    apply(&node, "name: etl\ntasks: [{name: old, script: 'true'}, {name: load, script: 'false'}]");
    line(&node, "run etl");
    apply(
        &node,
        "name: etl\ntasks: [{name: load, script: 'true'}, {name: ask, needs: [load], approval: true}]",
    );
    windlass(&node, "run -d etl", "");
    let grid = until(|| {
        Some(get(&node, "grid?job=etl"))
            .filter(|grid| grid["runs"][0]["states"]["succeeded"] == "0")
    });
    assert_eq!(grid["tasks"], json!(["load", "ask", "old"]));
    assert_eq!(grid["runs"][0]["states"], json!({ "succeeded": "0", "waiting": "1" }));
    assert_eq!(
        (&grid["runs"][1]["states"], &grid["runs"][1]["version"]),
        (&json!({ "failed": "0", "succeeded": "2" }), &json!(1))
    );
    let latest = get(&node, "latest-runs?job=etl&job=other/etl")["jobs"].take();
    assert_eq!((&latest["etl"][1]["state"], &latest["other/etl"]), (&json!("failed"), &json!([])));
    assert_eq!(get(&node, "grid?job=etl&limit=1")["tasks"], json!(["load", "ask"]));
}

#[test]
fn the_periods_of_usage_add_up_to_the_whole() {
    let node = Home::new().up();
    windlass(&node, "run --cpus 2", "sleep 1.1");
    let submitted = get(&node, "runs/1")["run"]["submitted_at"].take();
    let series = |step_ms: u64| {
        format!("usage/series?since={}&step_ms={step_ms}", submitted.as_str().unwrap())
    };
    let hours: Vec<f64> =
        serde_json::from_value(get(&node, &series(500))["cpu_hours_reserved"]["ann"].take())
            .unwrap();
    let whole = get(&node, "usage")["rows"][0]["cpu_hours_reserved"].as_f64().unwrap();
    assert!(hours.iter().filter(|hours| **hours > 0.0).count() >= 3, "{hours:?}");
    assert!((hours.iter().sum::<f64>() - whole).abs() < 1e-9, "{hours:?} of {whole}");
    for step_ms in [0, 1] {
        assert_eq!(
            call(node.api(), &node.token(), &format!("/v1/{}", series(step_ms)), None).0,
            422
        );
    }
}

#[test]
fn the_end_of_output_is_that_of_one_stream() {
    let node = Home::new().up();
    windlass(&node, "run", "seq 100000 >&2; echo out");
    let end = get(&node, "runs/1/output/end?stream=stderr");
    let text = end["text"].as_str().unwrap();
    assert_eq!(
        (text.len(), text.ends_with("\n100000\n"), &end["is_cut"]),
        (16 << 10, true, &json!(true))
    );
    assert_eq!(
        get(&node, "runs/1/output/end?stream=stdout"),
        json!({ "text": "out\n", "is_cut": false })
    );
}
