//! The largest cluster: three control nodes, and ten thousand workers that run nothing, each with its own certificate and
//! connections. The leader is killed when half of the tasks have ended.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::failover::retry;
use super::harness::Harness;
use super::table::Row;
use super::{dashboard, pairs};
use crate::metrics::Metrics;
use crate::node::Node;
use crate::proc;

const WORKERS: u64 = 10_000;
/// The workers share so many processes, each with a join token.
const HOSTS: u64 = 10;
const JOBS: u64 = 1_000;
const ELEMENTS: u64 = 2_000;
const JOIN_MAX: Duration = Duration::from_secs(600);
const SCREENS: [&str; 5] = ["overview", "runs", "queue", "nodes", "cluster"];
const WATCH: Duration = Duration::from_secs(10);
const PER_SECOND_MIN: f64 = 100_000.0;
const LEADER_MIB_MAX: f64 = 2048.0;
const COMMIT_SECONDS_MAX: f64 = 5.0;
const PS_SECONDS_MAX: f64 = 0.2;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["chromedriver"])?;
    let workers = harness.scaled(WORKERS).next_multiple_of(HOSTS);
    let mut controls = harness.cluster_with_lease("size", "30s", &[])?;
    let begun = Instant::now();
    let hosts = join(harness, &controls[0], workers)?;
    let mut rows = Vec::new();
    let mut add = |what: &str, figure: String, target: Option<(String, bool)>| {
        eprintln!("  {what}: {figure}");
        let row = Row::new(format!("{workers} workers: {what}"), figure);
        rows.push(match target {
            Some((target, is_met)) => row.target(target, harness.verdict(is_met)),
            None => row,
        });
    };
    add("all have joined", pairs::show(begun.elapsed().as_secs_f64()), None);
    add("idle, in % of a core", idle(&controls, &hosts)?, None);

    let (jobs, array) = (harness.scaled(JOBS), format!("1-{ELEMENTS}"));
    let (begun, tasks) = (Instant::now(), jobs * ELEMENTS);
    let noop = ["--runner", "noop", "--owners", "100", "--clients", "100", "--array", &array];
    controls[1].load(&[&["submit", "--jobs", &jobs.to_string()], &noop[..]].concat())?;
    let latest = jobs.to_string();
    for command in [&["ps"][..], &["why", &latest], &["node", "ls"]] {
        let begun = Instant::now();
        controls[1].run(command)?;
        let seconds = begun.elapsed().as_secs_f64();
        let target = (format!("at most {PS_SECONDS_MAX} s"), seconds <= PS_SECONDS_MAX);
        let what = format!("`{}` at a follower, meanwhile", command.join(" "));
        add(&what, pairs::show(seconds), (command == ["ps"]).then_some(target));
    }
    let left = controls[0].load(&["drain", "--left", &(tasks / 2).to_string()])?;
    let left = left["running"].as_u64().unwrap_or(0) + left["queued"].as_u64().unwrap_or(0);
    let pace = (tasks - left) as f64 / begun.elapsed().as_secs_f64();
    let target = (format!("at least {PER_SECOND_MIN}/s"), pace >= PER_SECOND_MIN);
    add("tasks until the kill", format!("{pace:.0}/s"), Some(target));
    let mib = proc::peak_mib(controls[0].pids()[0])?;
    let target = (format!("at most {LEADER_MIB_MAX} MiB"), mib <= LEADER_MIB_MAX);
    add("the leader's memory at its peak", format!("{mib:.0} MiB"), Some(target));

    controls[0].daemon.kill();
    let killed = Instant::now();
    retry(killed, || controls[1].ask(&["run", "--detach", "--runner", "noop", "--", "noop"]))?;
    let seconds = killed.elapsed().as_secs_f64();
    let target = (format!("at most {COMMIT_SECONDS_MAX} s"), seconds <= COMMIT_SECONDS_MAX);
    add("from the kill to the next commit", pairs::show(seconds), Some(target));
    controls[0].start_again()?;
    controls[1].load(&["drain"])?;
    let what = format!("from the kill to the end of the other {left} tasks");
    add(&what, pairs::show(killed.elapsed().as_secs_f64()), None);
    until_ready(&controls[1], workers)?;
    let lost = Metrics::of(&controls[1])?.get("nodes_lost_total").context("no metric of losses")?;
    add("leases that ran out", lost.to_string(), Some(("none".to_owned(), lost == 0.0)));
    for (screen, seconds) in
        SCREENS.iter().zip(dashboard::load_times(harness, &controls[1], &SCREENS)?)
    {
        add(&format!("the dashboard's {screen}, afterwards"), pairs::show(seconds), None);
    }
    hosts.into_iter().chain(controls.into_iter().rev()).try_for_each(|node| harness.end(node))?;
    Ok(rows)
}

/// Each host is one of the workers.
pub(super) fn join(harness: &Harness, leader: &Node, workers: u64) -> Result<Vec<Node>> {
    let [uses, others] = [workers / HOSTS, workers / HOSTS - 1].map(|count| count.to_string());
    let host = |number| {
        let token = leader.ask(&["cluster", "token", "--roles", "worker", "--uses", &uses])?;
        let name = format!("size-host-{number}");
        let args = ["--name", &name, "--noop-workers", &others, "--noop-slots", "16"];
        Node::join_with(&token, leader, &harness.directory.join(&name), &args)
    };
    let hosts = (0..HOSTS).map(host).collect::<Result<_>>()?;
    until_ready(leader, workers)?;
    Ok(hosts)
}

/// Waits until these workers and the control nodes are ready.
fn until_ready(node: &Node, workers: u64) -> Result<()> {
    let begun = Instant::now();
    loop {
        let listed: Value = serde_json::from_str(&node.ask(&["node", "ls", "--json"])?)?;
        let nodes = listed["nodes"].as_array().context("`node ls` lists no nodes")?;
        let ready = nodes.iter().filter(|node| node["state"] == "ready").count() as u64;
        if ready >= workers + 3 {
            return Ok(());
        }
        eprintln!("  {ready} nodes are ready");
        ensure!(begun.elapsed() < JOIN_MAX, "only {ready} of {workers} workers are ready");
        std::thread::sleep(Duration::from_secs(5));
    }
}

fn idle(controls: &[Node], hosts: &[Node]) -> Result<String> {
    let used = || {
        let of = |nodes: &[Node]| {
            proc::cpu_seconds(&Vec::from_iter(nodes.iter().map(|node| node.pids()[0])))
        };
        anyhow::Ok([of(&controls[..1])?, of(&controls[1..])?, of(hosts)?])
    };
    let before = used()?;
    std::thread::sleep(WATCH);
    let after = used()?;
    let [leader, followers, workers] =
        [0, 1, 2].map(|at| (after[at] - before[at]) / WATCH.as_secs_f64() * 100.0);
    Ok(format!("leader {leader:.0}, both followers {followers:.0}, all workers {workers:.0}"))
}
