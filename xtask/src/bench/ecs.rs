//! How many requests running tasks cost on ECS, counted by a mock.

use std::fs::{self, File};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::Value;
use testkit::ecs::{Ecs, FLAGS, IDLE_IMAGE, KEYS};

use super::harness::Harness;
use super::table::Row;
use crate::node::Node;

const TASKS: u64 = 1_000;
/// Long enough for two searches for tasks without an attempt.
const WATCH: Duration = Duration::from_secs(65);
/// ECS starts 20 tasks a second.
const PATIENCE: Duration = Duration::from_secs(300);
const REQUESTS_PER_SECOND_MAX: f64 = 10.0;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let (ecs, node, count) = (Ecs::start(), harness.node("ecs", &[])?, harness.scaled(TASKS));
    let keys = harness.directory.join("ecs-keys");
    fs::write(&keys, KEYS)?;
    let mut set = node.node_client().client(&["secret", "set", "keys"]);
    ensure!(set.stdin(File::open(keys)?).output()?.status.success(), "the keys are not stored");
    let (slots, array) = (count.to_string(), format!("1-{count}"));
    let own = ["--name", "aws", "--slots", &slots, "--secret", "keys", "--aws-endpoint", &ecs.url];
    node.ask(&[&["node", "add"], &FLAGS[..], &own].concat())?;
    node.ask(&["run", "-d", "--on", "aws", "--image", IDLE_IMAGE, "--array", &array])?;
    wait_for_running(&node, count)?;

    let (before, began) = (ecs.requests(""), Instant::now());
    std::thread::sleep(WATCH);
    let rate = (ecs.requests("") - before) as f64 / began.elapsed().as_secs_f64();
    let interrupted = Instant::now();
    node.ask(&["node", "drain", "aws", "-d"])?;
    ecs.interrupt("SpotInterruption");
    wait_for_running(&node, 0)?;
    let noticed = format!("all ends seen in {:.1} s", interrupted.elapsed().as_secs_f64());
    let row = Row::new(format!("{count} running tasks on ECS"), format!("{rate:.1} requests/s"))
        .beside(noticed)
        .target("at most 10", harness.verdict(rate <= REQUESTS_PER_SECOND_MAX));
    harness.end(node).map(|()| vec![row])
}

fn wait_for_running(node: &Node, count: u64) -> Result<()> {
    testkit::poll(PATIENCE, || {
        let status = node.ask(&["status", "last", "--json"]).map_err(|error| error.to_string())?;
        let status: Value = serde_json::from_str(&status).map_err(|error| error.to_string())?;
        let counts = &status["run"]["counts"];
        let running = counts["running"].as_u64().unwrap_or(0);
        if running == count { Ok(()) } else { Err(counts.to_string()) }
    })
}
