//! Webhooks, watches, and the search of output.

use std::net::TcpStream;
use std::process::Command;
use std::time::{Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testkit::{PATIENCE, poll};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;
use super::{http, run_well};
use crate::node::Node;

const DELIVERIES: u64 = 50;
const KEYS: u64 = 100_000;
/// Each run prints these lines of 80 bytes on each of three nodes. An attempt keeps no more than 100 MiB.
const LINES: u64 = 1_050_000;
const RUNS: usize = 4;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("events", &["--peer", "127.0.0.1:0"])?;
    let rows = vec![deliveries(harness, &node)?, watch(harness, &node)?, grep(harness, &node)?];
    harness.end(node)?;
    Ok(rows)
}

fn now_us() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64
}

fn apply(harness: &Harness, node: &Node, job: &Value) -> Result<()> {
    let file = harness.directory.join("event.json");
    std::fs::write(&file, job.to_string())?;
    node.run(&["apply", &file.to_string_lossy()])
}

fn deliveries(harness: &Harness, node: &Node) -> Result<Row> {
    let secret = harness.directory.join("secret");
    std::fs::write(&secret, "bench")?;
    node.run(&["secret", "set", "hook", "--file", &secret.to_string_lossy()])?;
    let tasks = json!([{ "command": ["date", "+%s%6N"] }]);
    apply(
        harness,
        node,
        &json!({ "name": "hook", "webhook": { "secret": "hook" }, "tasks": tasks }),
    )?;
    let deliver = |number: u64| {
        let (headers, sent_us) =
            (format!("Host: {}\r\nX-Gitlab-Token: bench\r\n", node.api()), now_us());
        let answer = http::call_with(
            TcpStream::connect(node.api())?,
            "POST /hooks/hook",
            &headers,
            &number.to_string(),
        )?;
        let run = serde_json::from_str::<Value>(&answer)?["run"].to_string();
        Ok((node.ask(&["logs", "-f", &run])?.trim().parse::<u64>()? - sent_us) as f64 / 1e6)
    };
    let seconds =
        pairs::median(&(0..harness.scaled(DELIVERIES)).map(deliver).collect::<Result<Vec<_>>>()?);
    let row = Row::new("from a delivery to its running task", pairs::show(seconds));
    Ok(row.target("at most 50 ms", harness.verdict(seconds <= 0.05)))
}

fn watch(harness: &Harness, node: &Node) -> Result<Row> {
    let (count, file) = (harness.scaled(KEYS), harness.directory.join("keys"));
    let write = |count| {
        std::fs::write(
            &file,
            (0..count).map(|key| format!("incoming/file-{key}.csv\n")).collect::<String>(),
        )
    };
    let until_known = |count: u64| {
        let known = format!("keys: {count} ");
        poll(PATIENCE, || node.ask(&["trigger", "ls"]).is_ok_and(|listed| listed.contains(&known)))
    };
    write(count)?;
    let job = json!({
        "name": "watch", "params": { "key": {} },
        "watch": { "task": "list", "param": "key", "every": "1h", "skip_existing": true },
        "tasks": [{ "name": "list", "command": ["cat", file] }, { "name": "work", "command": ["true"] }],
    });
    apply(harness, node, &job)?;
    until_known(count)?;
    let mut seconds = Vec::new();
    for count in count + 1..=count + 5 {
        node.run(&["trigger", "pause", "watch"])?;
        write(count)?;
        let begun = Instant::now();
        node.run(&["trigger", "resume", "watch"])?;
        until_known(count)?;
        seconds.push(begun.elapsed().as_secs_f64());
    }
    let seconds = pairs::median(&seconds);
    let row =
        Row::new(format!("a look that prints {count} keys, one of them new"), pairs::show(seconds));
    Ok(row.target("at most 1 s", harness.verdict(seconds <= 1.0)))
}

fn grep(harness: &Harness, node: &Node) -> Result<Row> {
    let join = |name| {
        let args = ["--name", name, "--peer", "127.0.0.1:0"];
        Node::join(node, &harness.directory.join(format!("events-{name}")), &args)
    };
    let (workers, lines) = ([join("w1")?, join("w2")?], harness.scaled(LINES));
    poll(PATIENCE, || {
        node.ask(&["node", "ls"]).is_ok_and(|listed| listed.matches(" ready").count() == 3)
    })?;
    let file = harness.directory.join("text");
    let file = file.to_str().context("the path is no text")?;
    let script = format!("{{ seq -f 'line %074.0f' {lines}; echo needle; }} > {file}");
    run_well(Command::new("sh").args(["-c", &script]), "sh")?;
    // With pauses, because output that comes faster than the disk takes it is dropped.
    let print = format!("split --bytes 2M --filter 'cat; sleep 0.1' {file}");
    for _ in 0..RUNS {
        node.run(&["run", "-d", "--name", "text", "--each-node", "--", "sh", "-c", &print])?;
        node.run(&["wait", "text"])?;
    }
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [
            Contender::new("windlass", || {
                let found = node.ask(&["logs", "text", "--all-runs", "--grep", "needle"])?;
                ensure!(found.lines().count() == 3 * RUNS, "lines are missing:\n{found}");
                Ok(())
            }),
            Contender::new("grep", || {
                Command::new("grep")
                    .arg("needle")
                    .args([file; 3 * RUNS])
                    .output()
                    .map(drop)
                    .context("starting grep")
            }),
        ],
    )?;
    workers.into_iter().try_for_each(|worker| harness.end(worker))?;
    std::fs::remove_file(file)?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [ours, bare] = [0, 1].map(|at| pairs::show(pairs::median(&seconds[at])));
    let row = Row::new(
        format!("`--grep` through {} MB on three nodes", lines * 240 * RUNS as u64 / 1_000_000),
        ours,
    )
    .beside(format!("{bare} (`grep`)"))
    .target("at least 0.33", harness.verdict(ratio >= 1.0 / 3.0));
    Ok(Row { ratio: Some(ratio), ..row })
}
