//! Kills the leader of three nodes under load, and measures the time until the next submission is committed and the
//! next task has started. Also kills a worker with all its tasks, and measures the time until a task has started on
//! another node.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use super::harness::{self, Harness};
use super::pairs;
use super::run_well;
use super::table::Row;
use crate::node::Node;

const ROUNDS: u64 = 20;
const SUBMIT_P50_MAX: f64 = 1.2;
const SUBMIT_P95_MAX: f64 = 2.0;
const START_P95_MAX: f64 = 2.5;
const LOST_ROUNDS: u64 = 10;
/// The shortest allowed lease.
const LEASE: &str = "1s";
/// The lease, the margin of 2 s that the leader adds, and one second.
const ELSEWHERE_P95_MAX: f64 = 4.0;
/// The first attempt writes its pid and stays; the second one writes the time of its start.
const TASK: &str =
    "test -e $0 && exec touch $0.again; echo $$ > $0.new; mv $0.new $0; exec sleep 1000000";
/// A longer outage is a failure and not a result.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Runs on all nodes meanwhile.
const LOAD: [&str; 8] =
    ["run", "--detach", "--priority", "10", "--array", "1-1000000", "--", "true"];

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let mut rows = leader_rows(harness)?;
    rows.push(worker_row(harness)?);
    Ok(rows)
}

/// Kills the leader repeatedly. Each node is restarted before the next one is killed.
fn leader_rows(harness: &Harness) -> Result<Vec<Row>> {
    let mut nodes = harness.cluster("failover", &[])?;
    nodes[0].run(&LOAD)?;
    let rounds = harness.scaled(ROUNDS).max(2) as usize;
    let (mut submits, mut starts) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        let leader = leader_of(&nodes)?;
        let survivor = (leader + 1 + round % 2) % nodes.len();
        nodes[leader].daemon.kill();
        let killed = Instant::now();
        retry(killed, || nodes[survivor].ask(&["run", "--detach", "--", "true"]))?;
        submits.push(killed.elapsed().as_secs_f64());
        // The command returns when the task has ended, shortly after its start.
        retry(killed, || nodes[survivor].ask(&["run", "--priority", "90", "--", "true"]))?;
        starts.push(killed.elapsed().as_secs_f64());
        nodes[leader].start_again()?;
        harness::wait_for_voters(&nodes[survivor])?;
    }
    nodes.into_iter().rev().try_for_each(|node| harness.end(node))?;
    let row = |what: &str, seconds: &[f64], share, name: &str, most: f64| {
        let figure = pairs::percentile(seconds, share);
        let work = format!("the leader of three is killed: to the next {what}, {name} of {rounds}");
        let met = harness.verdict(figure <= most);
        Row::new(work, pairs::show(figure)).target(format!("at most {most} s"), met)
    };
    Ok(vec![
        row("committed submit", &submits, 0.50, "p50", SUBMIT_P50_MAX),
        row("committed submit", &submits, 0.95, "p95", SUBMIT_P95_MAX),
        row("task that ran", &starts, 0.95, "p95", START_P95_MAX),
    ])
}

/// Kills a worker repeatedly, as if its machine had died, and measures when its task has started on the other node.
fn worker_row(harness: &Harness) -> Result<Row> {
    let up = |name| ["--peer", "127.0.0.1:0", "--lease", LEASE, "--name", name];
    let other = harness.node("other", &up("other"))?;
    let roles = ["--roles", "worker"];
    let directory = harness.directory.join("dies");
    let mut dies = Node::join(&other, &directory, &[&up("dies")[..], &roles].concat())?;
    let rounds = harness.scaled(LOST_ROUNDS).max(2);
    let mut seconds = Vec::new();
    for round in 0..rounds {
        let file = directory.join(format!("task-{round}"));
        let path = file.to_str().context("the path of the benchmark is no text")?;
        other.run(&["node", "drain", "other", "--detach"])?;
        let run = other.ask(&["run", "--detach", "--", "sh", "-c", TASK, path])?;
        retry(Instant::now(), || fs::read_to_string(&file).context("waiting for the task"))?;
        other.run(&["node", "resume", "other"])?;
        let (task, supervisor) = (fs::read_to_string(&file)?, dies.pids()[1].to_string());
        let killed = SystemTime::now();
        dies.daemon.kill();
        run_well(Command::new("kill").args(["-9", &supervisor, task.trim()]), "kill")?;
        other.run(&["wait", run.trim()])?;
        let started = fs::metadata(format!("{path}.again"))?.modified()?;
        seconds.push(started.duration_since(killed)?.as_secs_f64());
        dies.start_again()?;
    }
    harness.end(dies)?;
    harness.end(other)?;
    let figure = pairs::percentile(&seconds, 0.95);
    let work = format!(
        "a worker with a lease of {LEASE} is killed: to its task elsewhere, p95 of {rounds}"
    );
    let met = harness.verdict(figure <= ELSEWHERE_P95_MAX);
    let target = format!("at most {ELSEWHERE_P95_MAX} s");
    Ok(Row::new(work, pairs::show(figure)).target(target, met))
}

/// The index of the leader.
pub(super) fn leader_of(nodes: &[Node]) -> Result<usize> {
    let leader = harness::wait_for_voters(&nodes[0])?;
    for (place, node) in nodes.iter().enumerate() {
        let version = node.ask(&["version", "--json"])?;
        let version: Value = serde_json::from_str(&version).context("understanding `version`")?;
        if version["server"]["node"].as_str() == Some(&leader) {
            return Ok(place);
        }
    }
    bail!("none of the nodes is the one that leads: {leader}")
}

pub(super) fn retry(since: Instant, mut ask: impl FnMut() -> Result<String>) -> Result<()> {
    loop {
        match ask() {
            Ok(_) => return Ok(()),
            Err(error) if since.elapsed() > RECOVERY_TIMEOUT => return Err(error),
            Err(_) => {}
        }
    }
}
