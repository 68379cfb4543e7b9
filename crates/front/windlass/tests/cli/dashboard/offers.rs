//! What the node answers before and after a button is pressed, and which commands have a button.

use std::path::Path;

use super::*;
use crate::jobs::days::{backfilled, until_idle, with_waiting_report};
use crate::jobs::{apply, line, read, write};
use crate::node::{Home, until};

/// The commands that change no run, schedule or node, by their first words.
const OTHER_COMMANDS: &str = "ps, tasks, status, graph, why, logs, results, artifact, wait, plan, job ls, \
    job show, job versions, job schema, schedule ls, schedule preview, schedule history, schedule ticks, import, \
    secret, trigger ls, trigger history, alert, lock, share, quota, usage, simulate, history, events, node ls, \
    node status, pool, cluster, doctor, top, ui, login, logout, whoami, access, token, audit, config, version, \
    completions, slurm, help";

fn post(node: &Node, path: &str, body: &str) -> (u16, Value) {
    call(node.api(), &node.token(), &format!("/v1/{path}"), Some(body))
}

/// The text of all files below a directory.
fn sources(dir: &Path) -> String {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let text = |path: &Path| std::fs::read_to_string(path).unwrap();
    paths.map(|path| if path.is_dir() { sources(&path) } else { text(&path) }).collect()
}

#[test]
fn each_action_of_the_command_line_has_a_button_or_is_listed_as_missing() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let guide = read("docs/guides/dashboard.md");
    let (_, section) = guide.split_once("## Actions").unwrap();
    let section = section.split("\n## ").next().unwrap();

    let page = sources(&root.join("crates/front/dashboard/page"));
    for row in section.lines().filter(|row| row.starts_with("| `")) {
        let buttons = Vec::from_iter(row.split('*').skip(1).step_by(2));
        assert!(!buttons.is_empty(), "{row}");
        for button in buttons {
            let labels = [format!("\"{button}\""), format!(">{button}<")];
            assert!(labels.iter().any(|label| page.contains(label)), "no button `{button}`");
        }
    }

    // Another test keeps the reference equal to the program.
    let reference = read("docs/reference/command-line.md");
    let headings = reference.lines().filter_map(|line| line.strip_prefix("## `windlass "));
    let commands = Vec::from_iter(headings.map(|rest| rest.trim_end_matches('`')));
    assert!(commands.contains(&"schedule run"), "{commands:?}");
    let is_below = |command: &str, outer: &str| command.starts_with(&format!("{outer} "));
    for command in &commands {
        let is_group = commands.iter().any(|other| is_below(other, command));
        let is_other =
            OTHER_COMMANDS.split(", ").any(|other| other == *command || is_below(command, other));
        assert!(
            is_group || is_other || section.contains(&format!("`{command}`")),
            "name `{command}` under \"Actions\" in the guide of the dashboard, or in `OTHER_COMMANDS`"
        );
    }
}

#[test]
fn an_action_counts_the_elements_that_it_reaches() {
    let node = Home::new().up();
    let file = "tasks:
- {name: first, script: 'sleep 600', array: 1-20, needs: [gate]}
- {name: gate, approval: true}
- {name: second, script: 'true', array: 1-20, needs: ['first[*]']}
finally: [{name: clean, script: 'true'}]";
    let (status, submitted) = post(&node, "runs", file);
    assert_eq!(status, 201, "{submitted}");
    let reach =
        |query: &str, action: &str| get(&node, &format!("runs/1/actions?{query}"))[action].take();
    assert_eq!(reach("select=first%5B5%5D", "cancel"), 1);
    assert_eq!(reach("select=first", "cancel"), 20);
    assert_eq!(
        get(&node, "runs/1/actions"),
        json!({ "cancel": 41, "move": null, "hold": 42, "release": null, "priority": 42, "rerun": null, "params": {} })
    );

    windlass(&node, "cancel 1", "");
    node.windlass(&["wait", "1"]);
    assert_eq!(reach("", "cancel"), Value::Null);
    assert_eq!(reach("select=first%5B5%5D", "rerun"), 3);
    assert_eq!(reach("", "rerun"), 42);
}

#[test]
fn a_cancel_names_what_else_it_ends() {
    let node = Home::new().up();
    let file = format!(
        "tasks:
- name: parent
  children: true
  script: '{} run -d --not-before 1h -- true; sleep 600'
- {{name: second, script: 'true', needs: [parent]}}
- {{name: third, script: 'true', needs: [second]}}
- {{name: anyway, approval: true, needs: [parent], rule: all_done}}
finally: [{{name: clean, script: 'true'}}]",
        env!("CARGO_BIN_EXE_windlass")
    );
    let (status, submitted) = post(&node, "runs", &file);
    assert_eq!(status, 201, "{submitted}");
    until(|| (call(node.api(), &node.token(), "/v1/runs/2", None).0 == 200).then_some(()));
    for after in ["1", "3", "1:all_done", "2"] {
        windlass(&node, &format!("run -d --after {after}"), "true");
    }

    let ended = |select: &str| {
        get(&node, &format!("runs/1/actions?consequences=true{select}"))["consequences"].take()
    };
    let expected = |child_count: u64, tasks: &[&str], runs: &[u64]| {
        json!({ "child_count": child_count, "tasks": tasks, "task_count": tasks.len(),
            "runs": runs, "run_count": runs.len() })
    };
    assert_eq!(ended(""), expected(1, &[], &[3, 4, 6]));
    assert_eq!(ended("&select=parent"), expected(1, &["second", "third"], &[3, 4, 6]));
    assert_eq!(ended("&select=second"), expected(0, &["third"], &[3, 4]));

    windlass(&node, "cancel 1", "");
    let states = ["2", "3", "4", "5", "6"].map(|run| {
        node.windlass(&["wait", run]);
        get(&node, &format!("runs/{run}"))["run"]["state"].take()
    });
    assert_eq!(states, ["canceled", "failed", "failed", "succeeded", "failed"]);
}

#[test]
fn the_cancel_of_one_element_names_the_task_that_needs_all() {
    let node = Home::new().up();
    let file = "tasks:
- {name: each, array: 1-2, script: 'sleep 600'}
- {name: sum, script: 'true', needs: [each]}";
    assert_eq!(post(&node, "runs", file).0, 201);
    let reach = get(&node, "runs/1/actions?consequences=true&select=each%5B1%5D");
    assert_eq!((&reach["cancel"], &reach["consequences"]["tasks"]), (&json!(1), &json!(["sum"])));
}

#[test]
fn a_rerun_is_counted_in_the_chosen_version() {
    let node = Home::new().up();
    let job = |tasks: &str| format!("{{name: grow, tasks: [{tasks}]}}");
    let kept = "{name: kept, script: 'true', array: 1-3}";
    apply(
        &node,
        &job(&format!("{{name: gone, script: 'true'}}, {{name: lost, script: 'true'}}, {kept}")),
    );
    windlass(&node, "run grow", "");
    apply(&node, &job(&format!("{kept}, {{name: new, script: 'true', array: 1-10}}")));

    let count = |query: &str| get(&node, &format!("runs/1/actions?{query}"))["rerun"].take();
    assert_eq!([count(""), count("latest=true")], [5, 13]);
    assert_eq!([count("select=kept"), count("select=kept&latest=true")], [3, 13]);
}

#[test]
fn a_repeated_backfill_runs_no_tick_again() {
    let node = backfilled();
    write(&node, "bad", "2026-03-02");
    let request = |query: &str, from: &str, to: &str| {
        let body = json!({ "from": from, "to": to, "local": true }).to_string();
        post(&node, &format!("schedules/daily/backfill?{query}"), &body)
    };
    request("", "2026-03-01", "2026-03-02");
    until_idle(&node);

    let ledger = get(&node, "schedules/daily/ticks?limit=2");
    let again = format!("unless_since={}", ledger["ticks"][1]["decided_at"].as_str().unwrap());
    let (status, answer) = request(&again, "2026-03-01", "2026-03-03");
    assert_eq!((status, &answer["left_out"]), (200, &json!(2)), "{answer}");
    until_idle(&node);
    assert_eq!(read(&node, "days"), "2026-03-01 eu\n2026-03-02 eu\n2026-03-03 eu\n");

    let (status, answer) = request("", "2026-03-03", "2026-03-01");
    assert!(status == 422 && answer.to_string().contains("must not be before"), "{answer}");
}

#[test]
fn actions_on_ticks_tell_what_they_do_downstream() {
    let node = with_waiting_report();
    let warnings = |run: u64| get(&node, &format!("runs/{run}/actions"))["rerun_warnings"].take();
    assert!(warnings(1)[0].as_str().unwrap().contains("will be stale"));
    assert_eq!([warnings(2), warnings(5)], [Value::Null, Value::Null]);

    let archive = "name: archive
schedule: {cron: '55 23 * 3 *', zone: America/Los_Angeles, until: 2026-04-01, wait_for: [report]}
tasks: [{script: 'true'}]";
    apply(&node, archive);
    let day = "schedules/archive/states?from=2026-03-02&to=2026-03-02&obstacles=true";
    let missing = get(&node, day)["ticks"][0].take();
    assert_eq!([&missing["state"], &missing["awaited"][0]["schedule"]], ["missing", "report"]);

    windlass(&node, "schedule backfill archive --from 2026-03-02 --to 2026-03-02", "");
    let cancel = |dry_run: bool| {
        let body = json!({ "cancel": true, "dry_run": dry_run }).to_string();
        post(&node, "schedules/report/backfill", &body).1
    };
    let planned = cancel(true);
    assert_eq!(planned["dropped"], 2, "{planned}");
    assert_eq!(planned["downstream"][0]["schedule"], "archive", "{planned}");
    assert_eq!(planned, cancel(false));
}

#[test]
fn a_repeated_request_for_a_tick_starts_no_other() {
    let node = Home::new().up();
    let job = "{name: slow, schedule: {cron: '0 0 29 2 *', overlap: queue_all}, tasks: [{approval: true}]}";
    apply(&node, job);
    let request = |since: &str| {
        let (status, mut answer) =
            post(&node, "schedules/slow/run", &json!({ "unless_since": since }).to_string());
        assert_eq!(status, 200, "{answer}");
        answer["tick"]["run"].take()
    };
    let [past, future] = ["2020-01-01T00:00:00Z", "2200-01-01T00:00:00Z"];
    assert_eq!([request(past), request(past)], [1, 1]);
    assert_eq!([request(future), request(past)], [Value::Null, Value::Null]);
    let schedule = get(&node, "schedules/slow")["schedules"][0].take();
    assert_eq!((&schedule["running"], &schedule["waiting"]), (&json!([1]), &json!(1)));
}

#[test]
fn simultaneous_requests_for_a_tick_start_one() {
    let node = Home::new().up();
    apply(
        &node,
        "{name: slow, schedule: {cron: '0 0 29 2 *', overlap: allow}, tasks: [{approval: true}]}",
    );
    let (api, token) = (node.api(), node.token());
    let body = r#"{"unless_since": "2020-01-01T00:00:00Z"}"#;
    let request = || call(api, &token, "/v1/schedules/slow/run", Some(body));
    let answers = std::thread::scope(|scope| {
        [(); 8].map(|()| scope.spawn(request)).map(|thread| thread.join().unwrap())
    });
    for (status, answer) in answers {
        assert_eq!((status, &answer["tick"]["run"]), (200, &json!(1)), "{answer}");
    }
}

#[test]
fn a_plan_is_refused_where_a_submission_is() {
    let node = Home::new().up();
    windlass(&node, "quota set --default --runs 0", "");
    for (task, status, why) in [
        ("resources: {cpus: 1.2.3}", 422, "tasks[0].resources.cpus: "),
        ("resources: {cpus: 9999}", 422, "tasks[0].resources.cpus: "),
        (
            "resources: {memory: 512}",
            422,
            "tasks[0].resources.memory: no program runs in 512 bytes",
        ),
        ("secrets: [UNKNOWN]", 422, "UNKNOWN"),
        ("name: fine", 409, "allows no runs"),
    ] {
        let file = format!("tasks: [{{script: 'true', {task}}}]");
        let planned = post(&node, "plan", &file);
        assert_eq!(planned, post(&node, "runs", &file));
        assert!(planned.0 == status && planned.1.to_string().contains(why), "{planned:?}");
    }
}

#[test]
fn the_audit_log_is_filtered_by_a_bare_name() {
    let node = Home::new().up();
    for name in ["sam", "samuel"] {
        let create = format!("token create {name} --role submitter --run-as @node");
        let job = "tasks: [{approval: true}]";
        assert_eq!(call(node.api(), &windlass(&node, &create, ""), "/v1/runs", Some(job)).0, 201);
    }
    let changes = line(&node, "audit --actor sam --json").json()["changes"].take();
    assert_eq!((&changes[0]["actor"], &changes[1]), (&json!("token:sam"), &Value::Null));

    let offered = get(&node, "audit/filters");
    for (list, value) in [("actors", "token:samuel"), ("actions", "mark-ticks")] {
        assert!(offered[list].as_array().unwrap().contains(&value.into()), "{offered}");
    }
}

#[test]
fn a_pipeline_has_each_job_after_those_that_it_waits_for() {
    let node = with_waiting_report();
    let hourly = "name: archive
schedule: {cron: '0 */12 * 3 *', zone: America/Los_Angeles, period: begun, until: 2026-04-01, wait_for: [report]}
tasks: [{script: 'true'}]";
    apply(&node, hourly);
    windlass(&node, "schedule backfill archive --from 2026-03-02 --to 2026-03-02", "");
    let rows = |query: &str| {
        let pipeline = get(&node, &format!("pipeline?{query}"));
        let row = |schedule: &Value| {
            let days = schedule["days"].as_object().unwrap().iter();
            let days = days.map(|(day, one)| {
                format!("{} {}×{}", &day[8..], one["count"], one["tick"]["state"])
            });
            format!("{}: {}", schedule["schedule"], Vec::from_iter(days).join(", "))
                .replace('"', "")
        };
        Vec::from_iter(pipeline["schedules"].as_array().unwrap().iter().map(row))
    };

    let expected = [
        "daily: 01 1×succeeded, 02 1×failed, 03 1×failed, 04 1×succeeded",
        "report: 01 1×succeeded, 02 1×waiting, 03 1×waiting, 04 1×succeeded",
        "archive: 02 2×waiting",
    ];
    until(|| (rows("job=report") == expected).then_some(()));
    assert_eq!(
        rows("job=archive&to=2026-03-01"),
        ["daily: 01 1×succeeded", "report: 01 1×succeeded", "archive: "]
    );
    assert_eq!(call(node.api(), &node.token(), "/v1/pipeline?job=none", None).0, 404);

    windlass(&node, "schedule mark daily 2025-03-01 --to 2025-03-31 --reason old", "");
    let latest = get(&node, "pipeline?job=daily");
    assert_eq!(
        (&latest["days"][0], &latest["earlier"]),
        (&json!("2025-03-05"), &json!("2025-03-04"))
    );
}
