//! Graphs: a chain, a random graph next to an array, a very large one, and large files.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use super::harness::{self, Harness};
use super::pairs::{self, Contender};
use super::run_well;
use super::table::Row;
use crate::proc;

const LINKS: u64 = 1_000;
const OVER_SPAWN_SECONDS_MAX: f64 = 0.002;
const TASKS: u64 = 10_000;
const DEPTH: u64 = 100;
const OF_ARRAY_MIN: f64 = 0.8;
const HELD: u64 = 100_000;
const SUBMIT_SECONDS_MAX: f64 = 1.0;
const FILE_SECONDS_MAX: f64 = 4.0;
const CLIENT_MIB_MAX: f64 = 300.0;
const HELD_MIB_MAX: f64 = 100.0;
const PLANNED: u64 = 2_000;
const PLAN_SECONDS_MAX: f64 = 0.3;
/// The parents of each task below the first level.
const PARENTS: usize = 3;

/// How a job file says what its tasks have in common.
#[derive(Clone, Copy)]
enum Style {
    WrittenOut,
    MergeKeys,
}

const STYLES: [(Style, &str); 2] =
    [(Style::WrittenOut, "written out"), (Style::MergeKeys, "with merge keys")];

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    type Part = fn(&Harness) -> Result<Vec<Row>>;
    let parts: [(&str, Part); 5] =
        [("chain", chain), ("random", random), ("large", large), ("files", files), ("plan", plan)];
    let rows = parts.into_iter().flat_map(|(name, part)| {
        part(harness).unwrap_or_else(|error| vec![Row::failed(format!("graphs, {name}"), &error)])
    });
    Ok(rows.collect())
}

fn chain(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("graph-chain", &[])?;
    let links = harness.scaled(LINKS);
    let file = write_job(harness, links, links, Style::WrittenOut)?;
    let bare =
        || (0..links).try_for_each(|_| run_well(&mut Command::new("/bin/true"), "/bin/true"));
    let ours = Contender::new("windlass", || node.run(&["run", "--file", &file]));
    let seconds = pairs::in_turn(harness.pairs, &mut [ours, Contender::new("bare", bare)])?;
    harness.end(node)?;
    let [link, spawn] = [0, 1].map(|at| pairs::median(&seconds[at]) / links as f64);
    let shown = format!("{} ({} in all)", pairs::show(link - spawn), pairs::show(link));
    let row = Row::new(
        format!("a graph that is a chain of {links}: a link over the spawn itself"),
        shown,
    );
    let row = row.beside(format!("{} (spawn alone)", pairs::show(spawn)));
    let target = format!("at most {}", pairs::show(OVER_SPAWN_SECONDS_MAX));
    Ok(vec![row.target(target, harness.verdict(link - spawn <= OVER_SPAWN_SECONDS_MAX))])
}

fn random(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("graph-random", &[])?;
    let tasks = harness.scaled(TASKS);
    let (file, range) =
        (write_job(harness, tasks, DEPTH, Style::WrittenOut)?, format!("1-{tasks}"));
    let graph = Contender::new("graph", || node.run(&["run", "--file", &file]));
    let array =
        Contender::new("array", || node.run(&["run", "--array", &range, "--", "/bin/true"]));
    let seconds = pairs::in_turn(harness.pairs, &mut [graph, array])?;
    harness.end(node)?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let work = format!("{tasks} × /bin/true in a random graph of depth {DEPTH}");
    let row = Row::new(work, pairs::show(pairs::median(&seconds[0])))
        .beside(format!("{} (an array)", pairs::show(pairs::median(&seconds[1]))))
        .target(format!("at least {OF_ARRAY_MIN:.2}"), harness.verdict(ratio >= OF_ARRAY_MIN));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}

/// Each round has a fresh node, on which nothing can start.
fn large(harness: &Harness) -> Result<Vec<Row>> {
    let tasks = harness.scaled(HELD);
    let file = write_job(harness, tasks, DEPTH, Style::WrittenOut)?;
    let [mut calls, mut memory, mut cancels] = [const { Vec::new() }; 3];
    for _ in 0..harness.pairs {
        let node = harness.held_node("graph-large", &[])?;
        calls.push(harness::number(&node.load(&["graph", &file])?, "max_ms")? / 1e3);
        harness.end(node)?;
        let node = harness.held_node("graph-large", &[])?;
        let idle = harness::stable_memory_mib(&node)?;
        node.run(&["run", "--detach", "--file", &file])?;
        memory.push(harness::stable_memory_mib(&node)? - idle);
        let begun = Instant::now();
        node.run(&["cancel", "2"])?;
        cancels.push(begun.elapsed().as_secs_f64());
        if harness::waiting(&node)? > 1 {
            bail!("tasks still wait after the cancel");
        }
        harness.end(node)?;
    }
    let [call, memory, cancel] = [calls, memory, cancels].map(|all| pairs::median(&all));
    let work = format!("{tasks} tasks with {PARENTS} parents each");
    Ok(vec![
        Row::new(format!("{work}: a submit through the API"), pairs::show(call)).target(
            format!("at most {SUBMIT_SECONDS_MAX} s"),
            harness.verdict(call <= SUBMIT_SECONDS_MAX),
        ),
        Row::new(format!("{work}: memory over idle"), format!("{memory:.1} MiB"))
            .target(format!("at most {HELD_MIB_MAX} MiB"), harness.verdict(memory <= HELD_MIB_MAX)),
        Row::new(format!("{work}: `cancel`"), pairs::show(cancel)),
    ])
}

fn files(harness: &Harness) -> Result<Vec<Row>> {
    let (tasks, mut rows) = (harness.scaled(HELD), Vec::new());
    for (style, name) in STYLES {
        let file = write_job(harness, tasks, DEPTH, style)?;
        let rounds = (0..harness.pairs).map(|_| submit_file(harness, &file));
        let (seconds, mib): (Vec<_>, Vec<_>) = rounds.collect::<Result<_>>()?;
        let [seconds, mib] = [seconds, mib].map(|all| pairs::median(&all));
        let work = format!("`run --detach --file` of {tasks} tasks, {name}");
        rows.push(Row::new(work.clone(), pairs::show(seconds)).target(
            format!("at most {FILE_SECONDS_MAX} s"),
            harness.verdict(seconds <= FILE_SECONDS_MAX),
        ));
        rows.push(Row::new(format!("{work}: the client's peak"), format!("{mib:.0} MiB")).target(
            format!("at most {CLIENT_MIB_MAX} MiB"),
            harness.verdict(mib <= CLIENT_MIB_MAX),
        ));
    }
    Ok(rows)
}

/// Submits a file to a fresh node. Returns the seconds, and the client's peak memory in MiB.
fn submit_file(harness: &Harness, file: &str) -> Result<(f64, f64)> {
    let node = harness.held_node("graph-file", &[])?;
    let (begun, mut mib) = (Instant::now(), 0.0);
    let mut client = node.node_client().client(&["run", "--detach", "--file", file]);
    let mut client = client.spawn().context("starting `run --file`")?;
    let status = loop {
        // Only a living process tells its peak, which it has reached when it waits for the node.
        mib = proc::peak_mib(client.id()).unwrap_or(mib);
        match client.try_wait()? {
            Some(status) => break status,
            None => thread::sleep(Duration::from_millis(5)),
        }
    };
    let seconds = begun.elapsed().as_secs_f64();
    harness.end(node)?;
    if !status.success() {
        bail!("`run --file` failed: {status}");
    }
    Ok((seconds, mib))
}

fn plan(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("graph-plan", &[])?;
    let (tasks, mut rows) = (harness.scaled(PLANNED), Vec::new());
    for (style, name) in STYLES {
        let file = write_job(harness, tasks, DEPTH, style)?;
        let plan = || match node.node_client().client(&["plan", &file]).output()? {
            // The job would be registered.
            planned if planned.status.code() == Some(1) => Ok(()),
            planned => bail!("`plan` failed: {}", String::from_utf8_lossy(&planned.stderr)),
        };
        let seconds =
            pairs::median(&pairs::in_turn(harness.pairs, &mut [Contender::new("plan", plan)])?[0]);
        let row = Row::new(format!("`plan` of {tasks} tasks, {name}"), pairs::show(seconds));
        let target = format!("at most {}", pairs::show(PLAN_SECONDS_MAX));
        rows.push(row.target(target, harness.verdict(seconds <= PLAN_SECONDS_MAX)));
    }
    harness.end(node)?;
    Ok(rows)
}

/// Writes a job file whose tasks need random ones of the level before theirs. Returns its path.
fn write_job(harness: &Harness, tasks: u64, depth: u64, style: Style) -> Result<String> {
    let width = tasks.div_ceil(depth);
    let mut seed = 1u64;
    let (head, shared) = match style {
        Style::WrittenOut => ("", "command: [/bin/true]"),
        Style::MergeKeys => ("x-defaults: &defaults {command: [/bin/true]}\n", "<<: *defaults"),
    };
    let mut text = format!("name: graph\n{head}tasks:\n");
    for at in 0..tasks {
        let mut needs = BTreeSet::new();
        while at >= width && needs.len() < PARENTS.min(width as usize) {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            needs.insert(format!("t{}", (at / width - 1) * width + (seed >> 33) % width));
        }
        let needs = needs.into_iter().collect::<Vec<_>>().join(", ");
        writeln!(text, "  - name: t{at}\n    needs: [{needs}]\n    {shared}")?;
    }
    let path = harness.directory.join("graph.yaml");
    fs::write(&path, text).context("writing a job file")?;
    Ok(path.display().to_string())
}
