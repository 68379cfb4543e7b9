//! The journal in a local etcd next to the built-in one, and the keyspace next to an etcd with the same keys.

use std::time::Instant;

use anyhow::{Result, ensure};
use testkit::etcd::Etcd;

use super::harness::{self, Harness};
use super::pairs::{self, Contender};
use super::table::Row;
use super::{failover, noop};
use crate::node::Node;
use crate::proc;

const ARRAY: u64 = 10_000;
const ARRAY_SHARE_MIN: f64 = 0.85;
const NOOPS: u64 = 1_000_000;
const NOOPS_SHARE_MIN: f64 = 0.3;
const FAILOVERS: u64 = 10;
/// The default of `--journal-lock`, and one second.
const FAILOVER_SECONDS_MAX: f64 = 6.0;
const KEYS: u64 = 1_000_000;
const PAGING_MIB_MAX: f64 = 50.0;
/// The most rounds of the work that takes seconds.
const LONG_ROUNDS_MAX: usize = 3;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["target/etcd"])?;
    let etcd = Etcd::start(1);
    let (count, noops) = (harness.scaled(ARRAY), harness.scaled(NOOPS));
    let array =
        |node: &Node| node.run(&["run", "--array", &format!("1-{count}"), "--", "/bin/true"]);
    let array = Work { name: "array", up: &[], run: &array, rounds: harness.pairs };
    let rounds = harness.pairs.min(LONG_ROUNDS_MAX);
    let noop = Work { name: "noop", up: noop::UP, run: &|node| noop::run(node, noops), rounds };
    let mut rows = vec![
        array.row(harness, &etcd, format!("{count} × /bin/true"), ARRAY_SHARE_MIN)?,
        noop.row(harness, &etcd, format!("{noops} × noop"), NOOPS_SHARE_MIN)?,
        failover_row(harness, &etcd)?,
    ];
    rows.extend(paging_rows(harness, &etcd, rounds)?);
    Ok(rows)
}

/// What is done alternately on a node with each journal.
struct Work<'a> {
    name: &'a str,
    up: &'a [&'a str],
    run: &'a dyn Fn(&Node) -> Result<()>,
    rounds: usize,
}

impl Work<'_> {
    fn row(&self, harness: &Harness, etcd: &Etcd, work: String, least: f64) -> Result<Row> {
        let journal = etcd.address(self.name);
        let on_etcd = harness.node("on-etcd", &[self.up, &["--journal", &journal]].concat())?;
        let built_in = harness.node("built-in", self.up)?;
        let mut contenders =
            [&on_etcd, &built_in].map(|node| Contender::new(self.name, || (self.run)(node)));
        let seconds = pairs::in_turn(self.rounds, &mut contenders)?;
        drop(contenders);
        [on_etcd, built_in].into_iter().try_for_each(|node| harness.end(node))?;
        Ok(compared(harness, format!("{work}, journal in etcd"), &seconds, "built-in", least))
    }
}

fn compared(harness: &Harness, work: String, seconds: &[Vec<f64>], other: &str, least: f64) -> Row {
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let row = Row::new(work, pairs::show(pairs::median(&seconds[0])))
        .beside(format!("{} ({other})", pairs::show(pairs::median(&seconds[1]))))
        .target(format!("at least {least:.2}"), harness.verdict(ratio >= least));
    Row { ratio: Some(ratio), ..row }
}

fn failover_row(harness: &Harness, etcd: &Etcd) -> Result<Row> {
    let journal = etcd.address("failover");
    let up = |name| ["--peer", "127.0.0.1:0", "--journal", &journal, "--name", name];
    let mut nodes = vec![harness.node("etcd-1", &up("etcd-1"))?];
    for name in ["etcd-2", "etcd-3"] {
        nodes.push(Node::join(&nodes[0], &harness.directory.join(name), &up(name))?);
    }
    let mut seconds = Vec::new();
    for _ in 0..harness.scaled(FAILOVERS).max(2) {
        let leader = failover::leader_of(&nodes)?;
        let survivor = (leader + 1) % nodes.len();
        nodes[leader].daemon.kill();
        let killed = Instant::now();
        failover::retry(killed, || nodes[survivor].ask(&["run", "--detach", "--", "true"]))?;
        seconds.push(killed.elapsed().as_secs_f64());
        nodes[leader].start_again()?;
    }
    nodes.into_iter().try_for_each(|node| harness.end(node))?;
    let longest = pairs::percentile(&seconds, 1.0);
    let work = format!(
        "the leader is killed, journal in etcd: to the next committed submit, longest of {}",
        seconds.len()
    );
    let met = harness.verdict(longest <= FAILOVER_SECONDS_MAX);
    Ok(Row::new(work, pairs::show(longest))
        .target(format!("at most {FAILOVER_SECONDS_MAX} s"), met))
}

fn paging_rows(harness: &Harness, etcd: &Etcd, rounds: usize) -> Result<[Row; 2]> {
    let node = harness.held_node("keyspace", &["--keyspace", "127.0.0.1:0"])?;
    let keys = harness.scaled(KEYS);
    node.run(&["run", "--detach", "--array", &format!("1-{keys}"), "--", "true"])?;
    let before = proc::peak_mib(node.pids()[0])?;
    let ours = node.daemon.ready["keyspace"].as_str().unwrap_or_default();
    let theirs = format!("http://{}", etcd.endpoints()[0]);
    let page = |args: &[&str]| {
        let found = harness::number(&node.load(&[&["keys"], args].concat())?, "keys")?;
        ensure!(found == keys as f64, "found {found} of {keys} keys");
        Ok(())
    };
    page(&[ours, "--copy-to", &theirs])?;
    let seconds = pairs::in_turn(
        rounds,
        &mut [
            Contender::new("windlass", || page(&[ours])),
            Contender::new("etcd", || page(&[&theirs, "--etcd"])),
        ],
    )?;
    let grown = proc::peak_mib(node.pids()[0])? - before;
    harness.end(node)?;
    let work = format!("paging through {keys} keys");
    let memory =
        Row::new(format!("{work}: growth of the peak of memory"), format!("{grown:.0} MiB"))
            .target(
                format!("at most {PAGING_MIB_MAX} MiB"),
                harness.verdict(grown <= PAGING_MIB_MAX),
            );
    Ok([compared(harness, work, &seconds, "etcd", 1.0), memory])
}
