//! Schedules on a single node: ticks, outages, restores, and what people do with them.

use std::time::Duration;

use serde_json::Value;

use super::{FAR, apply, done, ledger, line, read, refused, run_tick, write};
use crate::node::{Home, unique_addr, until};

/// Long enough for a tick to be too old.
const OUTAGE: Duration = Duration::from_secs(3);
const EACH_SECOND: [&str; 4] = ["run", "--cron", "* * * * * *", "--seconds"];

fn unix_seconds(time: &Value) -> u64 {
    model::instant::parse_ms(time.as_str().unwrap()).unwrap() / 1_000
}

/// Checks that the entries of a schedule with a tick each second leave none out and have none twice.
#[track_caller]
fn assert_complete(ticks: &[Value]) {
    let mut ranges: Vec<_> = (ticks.iter())
        .map(|tick| (unix_seconds(&tick["at"]), tick["count"].as_u64().unwrap()))
        .collect();
    ranges.sort_unstable();
    let is_complete = ranges.windows(2).all(|pair| pair[0].0 + pair[0].1 == pair[1].0);
    assert!(is_complete, "{ticks:#?}");
}

/// Whether a tick has run after one with this reason.
fn has_run_after(ticks: &[Value], reason: &str) -> bool {
    ticks.iter().skip_while(|tick| tick["reason"] != reason).any(|tick| tick["outcome"] == "ran")
}

#[test]
fn each_tick_runs_once_and_knows_its_time() {
    let node = Home::new().up();
    let job = ["--overlap", "allow", "--name", "note", "--", "sh", "-c", "echo $WINDLASS_TICK"];
    done(node.windlass(&[&EACH_SECOND[..], &job].concat()));
    let ticks = ledger(&node, "note", |ticks| ticks.len() >= 3);
    assert_complete(&ticks);
    for tick in ticks {
        let run = tick["run"].to_string();
        done(node.windlass(&["wait", &run]));
        assert_eq!(done(node.windlass(&["logs", &run])).trim(), tick["at"]);
    }
}

#[test]
fn a_tick_is_skipped_while_the_last_one_runs_unless_it_is_forced() {
    let node = Home::new().up();
    apply(&node, &format!("name: nap\nschedule: {FAR}\ntasks: [{{command: [sleep, '600']}}]"));
    assert_eq!(done(node.windlass(&["schedule", "run", "nap"])), "1\n");
    refused(node.windlass(&["schedule", "run", "nap"]), "--force");
    assert_eq!(done(node.windlass(&["schedule", "run", "nap", "--force"])), "2\n");
    let ticks = ledger(&node, "nap", |ticks| ticks.len() == 3);
    assert_eq!((&ticks[1]["reason"], &ticks[1]["run"]), (&"overlap".into(), &1.into()));
}

#[test]
fn ticks_of_an_outage_are_recorded() {
    let address = unique_addr();
    let node = Home::new().up_at(address);
    let job = ["--catch-up", "skip", "--overlap", "allow", "--name", "t", "--", "true"];
    done(node.windlass(&[&EACH_SECOND[..], &job].concat()));
    ledger(&node, "t", |ticks| !ticks.is_empty());
    let home = node.crash();
    std::thread::sleep(OUTAGE);
    let node = home.up_at(address);
    assert_complete(&ledger(&node, "t", |ticks| has_run_after(ticks, "window")));
    let events = done(node.windlass(&["events", "--kind", "schedule_missed"]));
    assert!(events.contains("missed(window)"), "{events}");
}

#[test]
fn a_tick_that_an_outage_has_cost_is_late() {
    let address = unique_addr();
    let node = Home::new().up_at(address);
    let schedule = "{every: 1s, catch_up: skip, deadline: 1s}";
    apply(&node, &format!("name: t\nschedule: {schedule}\ntasks: [{{command: ['true']}}]"));
    let home = node.crash();
    std::thread::sleep(OUTAGE + OUTAGE);
    let node = home.up_at(address);
    let ticks = ledger(&node, "t", |ticks| ticks.iter().any(|tick| tick["reason"] == "window"));
    let lost = ticks.iter().find(|tick| tick["reason"] == "window").unwrap();
    let late = done(node.windlass(&["events", "--kind", "schedule_late"]));
    let mut seconds = unix_seconds(&lost["at"])..=unix_seconds(&lost["last_at"]);
    let alert =
        |second: u64| format!("tick of {}", model::instant::rfc3339_seconds(second * 1_000));
    assert!(seconds.any(|second| late.contains(&alert(second))), "{lost}\n{late}");
}

#[test]
fn ticks_since_a_snapshot_are_not_repeated_after_its_restore() {
    let lease = ["--lease", "1s"];
    let node = Home::new().up_with(&lease);
    let job =
        ["--catch-up", "all", "--overlap", "allow", "--name", "t", "--cwd", "/", "--", "true"];
    done(node.windlass(&[&EACH_SECOND[..], &job].concat()));
    done(node.windlass(&["lock", "set", "db", "3"]));
    done(line(&node, "alert mail-server 127.0.0.1:1 --from a@example.org --domain example.org"));
    refused(line(&node, "alert set ops job:tell"), "a named receiver cannot start a job");
    done(line(&node, "alert set ops ann@example.org"));
    let receivers = done(line(&node, "alert receivers"));
    done(node.windlass(&["cluster", "snapshot", "save", "c.snap"]));
    let saved = ledger(&node, "t", |_| true).len();
    ledger(&node, "t", |ticks| ticks.len() > saved);
    done(node.windlass(&["down"]));

    let (home, snapshot) = (Home::new(), node.home().path().join("c.snap"));
    let restore = ["cluster", "snapshot", "restore", "--data-dir", "data", "--reason", "fire"];
    done(home.windlass(&[&restore[..], &[snapshot.to_str().unwrap()]].concat()));
    let again = home.up_with(&lease);
    let ticks = ledger(&again, "t", |ticks| has_run_after(ticks, "restore"));
    assert_eq!(ticks[0]["outcome"], "unknown", "{ticks:#?}");
    assert_complete(&ticks);
    assert_eq!(again.windlass(&["lock", "ls", "--json"]).json()["locks"][0]["size"], 3);
    assert_eq!(done(line(&again, "alert receivers")), receivers);
}

#[test]
fn a_paused_schedule_records_its_ticks_and_says_why() {
    let node = Home::new().up();
    done(node.windlass(&[&EACH_SECOND[..], &["--name", "t", "--", "true"]].concat()));
    done(node.windlass(&["schedule", "pause", "t", "--reason", "new disk"]));
    assert!(done(node.windlass(&["schedule", "ls"])).contains("t is paused (user:ann): new disk"));
    let is_range = |tick: &Value| tick["reason"] == "paused" && tick["count"].as_u64() >= Some(3);
    assert_complete(&ledger(&node, "t", |ticks| ticks.last().is_some_and(is_range)));
    done(node.windlass(&["schedule", "resume", "t"]));
    let ticks = ledger(&node, "t", |ticks| has_run_after(ticks, "paused"));
    assert_complete(&ticks);
    assert_eq!(ticks.iter().filter(|tick| tick["reason"] == "paused").count(), 1, "{ticks:#?}");
    let audit = done(node.windlass(&["audit"]));
    for action in ["apply-job", "pause-schedule", "resume-schedule"] {
        assert!(audit.contains(action), "{audit}");
    }
}

#[test]
fn plan_and_apply_say_what_becomes_of_a_pause() {
    let node = Home::new().up();
    let job =
        |schedules: &str| format!("name: t\nschedule: [{schedules}]\ntasks: [{{command: [a]}}]");
    apply(&node, &job(FAR));
    done(node.windlass(&["schedule", "pause", "t", "--reason", "repairs"]));
    let others = "{at: 2098-01-01 00:00}";
    write(&node, "job.yaml", &job(&format!("{others}, {FAR}")));
    let added = done(node.windlass(&["apply", "job.yaml"]));
    assert!(added.contains("; t:1 stays paused (user:ann: repairs)"), "{added}");
    done(node.windlass(&["schedule", "resume", "t:1"]));

    for command in ["plan", "apply"] {
        let shown = node.windlass(&[command, "job.yaml"]).to_string();
        assert!(shown.contains("; t:2 stays paused (user:ann: repairs)"), "{shown}");
        assert!(shown.contains("next tick 2098"), "{shown}");
    }

    let renamed = format!("{others}, {{name: late, at: 2099-02-01 00:00}}");
    for schedules in [renamed.as_str(), others] {
        write(&node, "job.yaml", &job(schedules));
        for command in ["plan", "apply"] {
            refused(
                node.windlass(&[command, "job.yaml"]),
                "`t:2` would be removed, but it is paused",
            );
        }
    }
    let listed = done(node.windlass(&["schedule", "ls"]));
    assert!(listed.contains("t:2 is paused (user:ann): repairs"), "{listed}");

    done(node.windlass(&["schedule", "pause", "t"]));
    apply(&node, &job(others));
}

#[test]
fn a_schedule_pauses_itself_after_failures() {
    let node = Home::new().up();
    let schedule = "{at: 2099-01-01 00:00, pause_after_failures: 2}";
    apply(&node, &format!("name: bad\nschedule: {schedule}\ntasks: [{{command: ['false']}}]"));
    let paused =
        || node.windlass(&["schedule", "ls", "--json"]).json()["schedules"][0]["paused"].take();
    run_tick(&node, "bad");
    assert_eq!(paused(), Value::Null);
    run_tick(&node, "bad");
    assert_eq!(paused()["reason"], "2 runs in a row have failed, the last was run 2");
}

#[test]
fn a_backfill_runs_past_ticks_in_order_with_their_dates() {
    let node = Home::new().up();
    apply(
        &node,
        "name: load
params: {day: {type: date, default: yesterday}}
schedule: {cron: '30 0 * * *', zone: Europe/Berlin}
tasks: [{script: echo $PARAM_DAY $WINDLASS_TICK >> days}]",
    );
    done(node.windlass(&["schedule", "pause", "load"]));
    let backfill = ["schedule", "backfill", "load", "--from", "2026-03-28", "--to", "2026-03-30"];
    assert_eq!(done(node.windlass(&[&backfill[..], &["--dry-run"]].concat())).lines().count(), 3);
    assert_eq!(node.windlass(&["ps", "--all", "--json"]).json()["runs"], serde_json::json!([]));
    done(node.windlass(&backfill));
    let days = until(|| Some(read(&node, "days")).filter(|days| days.lines().count() >= 3));
    insta::assert_snapshot!(days, @r"
    2026-03-27 2026-03-27T23:30:00Z
    2026-03-28 2026-03-28T23:30:00Z
    2026-03-29 2026-03-29T22:30:00Z
    ");
}

#[test]
fn missed_ticks_are_made_up_for_once_and_side_by_side() {
    let node = Home::new().up();
    let script = "echo $WINDLASS_TICK >> ticks; until test -e go; do sleep 0.01; done";
    let flags = ["--name", "t", "--cpus", "0.1", "--", "sh", "-c", script];
    done(node.windlass(&[&EACH_SECOND[..], &flags].concat()));
    ledger(&node, "t", |ticks| {
        ticks.iter().filter(|tick| tick["outcome"] == "skipped").count() >= 4
    });
    done(node.windlass(&["schedule", "pause", "t"]));
    let skipped =
        ledger(&node, "t", |_| true).into_iter().filter(|tick| tick["outcome"] == "skipped");
    let last = Vec::from_iter(skipped)[3]["at"].take();
    let backfill = format!("schedule backfill t --missed --to {}", last.as_str().unwrap());
    assert!(done(line(&node, &format!("{backfill} --parallel 3"))).contains("4 ticks queued"));

    // The backfill has its turn after the run of the first tick.
    let live_runs = || line(&node, "ps --json").json()["runs"].as_array().unwrap().len();
    until(|| (read(&node, "ticks").lines().count() == 1).then_some(()));
    assert_eq!(live_runs(), 1);
    done(line(&node, "cancel 1"));
    until(|| (read(&node, "ticks").lines().count() == 4).then_some(()));
    assert!(line(&node, &backfill).to_string().contains("no tick to backfill"));
    assert_eq!(live_runs(), 3);
    write(&node, "go", "");
    until(|| (read(&node, "ticks").lines().count() == 5).then_some(()));
}

#[test]
fn a_command_does_not_replace_the_job_of_another_node() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let _beta = crate::node::join(&node, "true", "worker", &[]);
    let register = |rest: &str| line(&node, &format!("run --cron @yearly --name backup {rest}"));
    done(register("-- true"));
    done(register("--on alpha -- true"));
    for rest in ["--on beta -- true", "-- true"] {
        refused(register(rest), "is pinned to `alpha`");
    }
    assert!(done(register("--on alpha -- false")).contains("updated to version 3"));
}

#[test]
fn last_is_a_run_on_request_but_not_that_of_a_tick() {
    let node = Home::new().up();
    done(line(&node, "run --cron @yearly --name long -- sleep 600"));
    assert_eq!(done(line(&node, "schedule run long")).trim(), "1");
    done(line(&node, "run --every 1s --name tick -- true"));
    until(|| line(&node, "status 2").0.status.success().then_some(()));
    assert!(done(line(&node, "cancel last")).starts_with("1: "));
}

#[test]
fn a_file_and_a_command_do_not_drop_each_others_settings() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let _beta = crate::node::join(&node, "true", "worker", &[]);
    let register = |rest: &str| line(&node, &format!("run --cron @yearly --name backup {rest}"));
    let file = |more: &str| {
        format!("name: backup\nschedule: '@yearly'\ntasks: [{{command: [date]{more}}}]")
    };
    done(register("--on alpha --timeout 1h -- true"));
    done(register("--on alpha -- true"));

    write(&node, "job.yaml", &file(""));
    refused(line(&node, "apply job.yaml"), "`nodes: {names: [alpha]}`");
    apply(&node, &file(", nodes: {names: [alpha]}"));
    apply(&node, &file(", timeout: 1h"));

    refused(register("-- true"), "`timeout`");
    done(register("--timeout 2h -- true"));
}
