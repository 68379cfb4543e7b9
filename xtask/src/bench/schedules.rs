//! Schedules: many that are due at once, many that are idle, the lateness of one, one that waits
//! for another, and a long outage.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};

use super::harness::{self, Harness};
use super::pairs;
use super::table::Row;
use crate::node::Node;
use crate::proc;
use crate::programs::Programs;

const DUE: u64 = 10_000;
const DUE_SECONDS_MAX: f64 = 0.5;
const IDLE: u64 = 100_000;
const IDLE_MIB_MAX: f64 = 100.0;
const IDLE_PERCENT_MAX: f64 = 1.0;
const IDLE_WATCH: Duration = Duration::from_secs(20);
const TICKS: u64 = 100;
const LATE_SECONDS_MAX: f64 = 0.020;
const RELEASE_SECONDS_MAX: f64 = 0.050;
/// From 1 January to 1 March.
const RELEASED_DAYS: usize = 60;
/// From Friday evening to Monday morning.
const WEEKEND_HOURS: u64 = 63;
const RECOVERY_SECONDS_MAX: f64 = 1.0;
/// How many files one `apply` gets.
const BATCH: usize = 500;
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["faketime"])?;
    type Part = fn(&Harness) -> Result<Vec<Row>>;
    let parts: [(&str, Part); 5] = [
        ("due", due),
        ("idle", idle),
        ("lateness", lateness),
        ("release", release),
        ("outage", outage),
    ];
    let rows = parts.into_iter().flat_map(|(name, part)| {
        part(harness)
            .unwrap_or_else(|error| vec![Row::failed(format!("schedules, {name}"), &error)])
    });
    Ok(rows.collect())
}

/// Schedules that all tick each minute, on a node that runs their tasks.
fn due(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("due", &[])?;
    let count = harness.scaled(DUE);
    sleep_until_second(60, 1.0);
    let last = register(harness, &node, count, &json!("* * * * *"))?;
    let mut rows = Vec::new();
    for (minute, which) in [(1, "first"), (2, "next")] {
        sleep_until_second(60, 0.0);
        wait_for_run(&node, &last, minute * count)?;
        let seconds = unix_seconds() % 60.0;
        let work = format!("{count} schedules due at once: all runs queued, the {which} minute");
        let met = harness.verdict(seconds <= DUE_SECONDS_MAX);
        let target = format!("at most {DUE_SECONDS_MAX} s");
        rows.push(Row::new(work, pairs::show(seconds)).target(target, met));
    }
    harness.end(node)?;
    Ok(rows)
}

fn idle(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("idle-schedules", &[])?;
    let without = harness::stable_memory_mib(&node)?;
    let count = harness.scaled(IDLE);
    register(harness, &node, count, &json!({ "cron": "H H 29 2 *", "zone": "Europe/Berlin" }))?;
    let grown = harness::stable_memory_mib(&node)? - without;
    let before = proc::cpu_seconds(&node.pids())?;
    sleep(IDLE_WATCH);
    let percent = (proc::cpu_seconds(&node.pids())? - before) / IDLE_WATCH.as_secs_f64() * 100.0;
    harness.end(node)?;
    let work = format!("{count} jobs with a schedule, idle");
    Ok(vec![
        Row::new(format!("{work}: memory over idle"), format!("{grown:.1} MiB"))
            .beside(format!("{without:.1} MiB (idle)"))
            .target(format!("at most {IDLE_MIB_MAX} MiB"), harness.verdict(grown <= IDLE_MIB_MAX)),
        Row::new(format!("{work}: CPU"), format!("{percent:.2} % of a core")).target(
            format!("at most {IDLE_PERCENT_MAX} %"),
            harness.verdict(percent <= IDLE_PERCENT_MAX),
        ),
    ])
}

/// A task notes the time each second. A bare loop starts the same command half a second later.
fn lateness(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("lateness", &[])?;
    let [of_node, of_loop] =
        ["node", "loop"].map(|name| harness.directory.join(format!("late-{name}")));
    let note = |path: &Path| format!("date +%N >> '{}'", path.display());
    let register =
        ["run", "--cron", "* * * * * *", "--seconds", "--name", "late", "--", "sh", "-c"];
    node.run(&[&register[..], &[&note(&of_node)]].concat())?;
    let ticks = harness.scaled(TICKS);
    for _ in 0..=ticks {
        sleep_until_second(1, 0.5);
        Command::new("sh").args(["-c", &note(&of_loop)]).status().context("starting `sh`")?;
    }
    harness.end(node)?;
    let p99 = |path: &Path, due: f64| -> Result<f64> {
        let notes = fs::read_to_string(path).context("no task has noted its time")?;
        let late = notes.lines().filter_map(|ns| Some(ns.parse::<f64>().ok()? / 1e9 - due));
        let late: Vec<f64> = late.collect();
        if (late.len() as u64) < ticks {
            bail!("{} of {ticks} ticks have run", late.len());
        }
        Ok(pairs::percentile(&late, 0.99))
    };
    let (late, bare) = (p99(&of_node, 0.0)?, p99(&of_loop, 0.5)?);
    let row =
        Row::new(format!("from a tick to its running task, p99 of {ticks}"), pairs::show(late));
    let target = format!("at most {}", pairs::show(LATE_SECONDS_MAX));
    let row = row.beside(format!("{} (a loop that sleeps)", pairs::show(bare)));
    Ok(vec![row.target(target, harness.verdict(late <= LATE_SECONDS_MAX))])
}

/// A backfill of two jobs. One notes the time as its last step, and the one that waits as its first.
fn release(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("release", &[])?;
    let notes = |name: &str| harness.directory.join(format!("release-{name}"));
    for (name, work, wait_for) in
        [("load", "sleep 0.2;", json!([])), ("report", "", json!(["load"]))]
    {
        let script = format!("{work} date +%s.%N >> '{}'", notes(name).display());
        let tasks = json!([{ "script": script, "resources": { "cpus": 0.1 } }]);
        let schedule = json!({ "cron": "@daily", "until": "2026-01-01", "wait_for": wait_for });
        let job = json!({ "name": name, "schedule": schedule, "tasks": tasks });
        let path = notes(name).with_extension("json");
        fs::write(&path, job.to_string()).context("writing a job file")?;
        node.run(&["apply", &path.display().to_string()])?;
    }
    let range = ["--from", "2025-01-01", "--to", "2025-03-01"];
    node.run(&[&["schedule", "backfill", "load", "--downstream"][..], &range].concat())?;

    let times = |name: &str| -> Vec<f64> {
        let text = fs::read_to_string(notes(name)).unwrap_or_default();
        text.lines().filter_map(|line| line.parse().ok()).collect()
    };
    let deadline = Instant::now() + 4 * TIMEOUT;
    while times("report").len() < RELEASED_DAYS {
        if Instant::now() > deadline {
            bail!("{} of {RELEASED_DAYS} days have run", times("report").len());
        }
        sleep(Duration::from_millis(100));
    }
    harness.end(node)?;

    let days = times("load").into_iter().zip(times("report"));
    let delays: Vec<f64> = days.map(|(ended, started)| started - ended).collect();
    let delay = pairs::percentile(&delays, 0.99);
    let work = format!("from a day's success to the task that waited, p99 of {RELEASED_DAYS}");
    let target = format!("at most {}", pairs::show(RELEASE_SECONDS_MAX));
    let row = Row::new(work, pairs::show(delay));
    Ok(vec![row.target(target, harness.verdict(delay <= RELEASE_SECONDS_MAX))])
}

/// The schedules are registered under the right clock. The node then starts with one that is set forward.
fn outage(harness: &Harness) -> Result<Vec<Row>> {
    let script = harness.directory.join("in-the-future");
    let binary = harness.programs.windlass.display();
    let line = format!("exec faketime --exclude-monotonic -f +{WEEKEND_HOURS}h '{binary}' \"$@\"");
    fs::write(&script, format!("#!/bin/sh\n{line}\n")).context("writing a script")?;
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).context("writing a script")?;
    let future = Programs { windlass: script, ..harness.programs.clone() };
    let mut node = Node::start(&harness.programs, &harness.directory.join("outage"), &[])?;
    let count = harness.scaled(DUE);
    sleep_until_second(60, 1.0);
    let last = register(harness, &node, count, &json!("* * * * *"))?;
    node.stop()?;

    let begun = Instant::now();
    let node = Node::start(&future, &harness.directory.join("outage"), &[])
        .context("this needs `faketime`")?;
    let ready = begun.elapsed().as_secs_f64();
    wait_for_run(&node, &last, count)?;
    let seconds = begun.elapsed().as_secs_f64();
    let ledger: Value =
        serde_json::from_str(&node.ask(&["schedule", "history", &last, "--json"])?)?;
    let ticks = ledger["ticks"].as_array().into_iter().flatten();
    let recorded: u64 = ticks.filter_map(|entry| entry["count"].as_u64()).sum();
    if recorded < WEEKEND_HOURS * 60 {
        bail!("the ledger has only {recorded} ticks");
    }
    harness.end(node)?;
    let work =
        format!("{count} schedules, {WEEKEND_HOURS} h of minutes missed: start to all recorded");
    let row = Row::new(work, pairs::show(seconds));
    let row = row.beside(format!("{} (start to ready)", pairs::show(ready)));
    let met = harness.verdict(seconds <= RECOVERY_SECONDS_MAX);
    Ok(vec![row.target(format!("at most {RECOVERY_SECONDS_MAX} s"), met)])
}

/// Registers jobs with one schedule each. Returns the name of the last, whose ticks come after those of the others.
fn register(harness: &Harness, node: &Node, count: u64, schedule: &Value) -> Result<String> {
    let names: Vec<String> = (0..count).map(|number| format!("job-{number:06}")).collect();
    for batch in names.chunks(BATCH) {
        let mut args = vec!["apply".to_owned()];
        for (position, name) in batch.iter().enumerate() {
            let tasks = [json!({ "name": "main", "command": ["/bin/true", name] })];
            let job = json!({ "name": name, "schedule": schedule, "tasks": tasks });
            let path = harness.directory.join(format!("job-{position}.json"));
            fs::write(&path, job.to_string()).context("writing a job file")?;
            args.push(path.display().to_string());
        }
        node.run(&args.iter().map(String::as_str).collect::<Vec<_>>())?;
    }
    names.last().cloned().context("there is no job")
}

/// Waits until the latest tick of the job has created this run, which shows that no tick before it was left out.
fn wait_for_run(node: &Node, job: &str, run: u64) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let listed: Value = serde_json::from_str(&node.ask(&["schedule", "ls", job, "--json"])?)?;
        let last = &listed["schedules"][0]["last"];
        if last["run"] == run {
            return Ok(());
        }
        if Instant::now() > deadline {
            bail!("the last tick of {job} should have run {run}, but is {last}");
        }
        sleep(Duration::from_millis(10));
    }
}

/// Sleeps until the clock is `second` seconds into its next period.
fn sleep_until_second(period_seconds: u32, second: f64) {
    sleep(Duration::from_secs_f64((second - unix_seconds()).rem_euclid(period_seconds.into())));
}

fn unix_seconds() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
