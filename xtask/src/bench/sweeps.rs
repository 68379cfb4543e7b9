//! What a matrix costs to submit, and a large table of results to print.

use std::fs::{self, File};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;
use crate::proc;

const ELEMENTS: u64 = 100_000;
const SECONDS_MAX: f64 = 0.3;
const MIB_MAX: f64 = 100.0;
/// The pace to reach, relative to an array.
const PACE_MIN: f64 = 0.9;
/// Submissions in one measurement.
const SUBMISSIONS: usize = 20;
const SCRIPT: &str = r#"echo "{\"loss\": 0.$$, \"steps\": $WINDLASS_INDEX}" > "$WINDLASS_RESULT""#;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    Ok(std::iter::once(submit(harness)?).chain(results(harness)?).collect())
}

/// The flag for a name with this many values.
fn matrix(name: &str, values: u64) -> String {
    format!("--matrix={name}={}", Vec::from_iter((0..values).map(|n| n.to_string())).join(","))
}

fn submit(harness: &Harness) -> Result<Row> {
    let node = harness.held_node("matrix", &[])?;
    let flags = ["a", "b", "c"].map(|name| matrix(name, 100));
    let run = |flags: &[&str]| {
        let line = [&["run", "--detach"], flags, &["--", "echo", "{a}"]].concat();
        (0..SUBMISSIONS).try_for_each(|_| node.ask(&line).map(drop))
    };
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [
            Contender::new("matrix", || run(&flags.each_ref().map(String::as_str))),
            Contender::new("array", || run(&["--array", "1-1000000"])),
        ],
    )?;
    harness.end(node)?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [matrix, array] =
        [0, 1].map(|at| pairs::show(pairs::median(&seconds[at]) / SUBMISSIONS as f64));
    let row = Row::new("`run --detach` with a matrix of 1,000,000 combinations", matrix)
        .beside(format!("{array} (an array)"))
        .target(format!("at least {PACE_MIN}"), harness.verdict(ratio >= PACE_MIN));
    Ok(Row { ratio: Some(ratio), ..row })
}

fn results(harness: &Harness) -> Result<Vec<Row>> {
    let (node, hundreds) = (harness.node("results", &[])?, harness.scaled(ELEMENTS).div_ceil(100));
    let flags = [matrix("lr", 100), matrix("seed", hundreds)];
    node.ask(&["run", "--detach", &flags[0], &flags[1], "--", "sh", "-c", SCRIPT])?;
    node.ask(&["wait", "1"])?;
    let (file, mut times, mut mib) = (harness.directory.join("results.txt"), Vec::new(), 0.0_f64);
    for _ in 0..harness.pairs {
        let (begun, mut client) =
            (Instant::now(), node.node_client().client(&["results", "1", "--sort", "loss"]));
        let mut client =
            client.stdout(File::create(&file)?).spawn().context("starting `results`")?;
        while client.try_wait()?.is_none() {
            mib = mib.max(proc::peak_mib(client.id()).unwrap_or(0.0));
            thread::sleep(Duration::from_millis(5));
        }
        times.push(begun.elapsed().as_secs_f64());
        ensure!(
            fs::read_to_string(&file)?.lines().count() as u64 == hundreds * 100 + 1,
            "rows are missing"
        );
    }
    harness.end(node)?;
    let (work, seconds) =
        (format!("`results --sort` of {} elements", hundreds * 100), pairs::median(&times));
    Ok(vec![
        Row::new(work.clone(), pairs::show(seconds))
            .target(format!("{SECONDS_MAX} s"), harness.verdict(seconds <= SECONDS_MAX)),
        Row::new(format!("{work}: the client's peak"), format!("{mib:.0} MiB"))
            .target(format!("{MIB_MAX} MiB"), harness.verdict(mib <= MIB_MAX)),
    ])
}
