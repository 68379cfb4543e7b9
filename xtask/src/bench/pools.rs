//! The time from a submission until the provider of a pool is asked for a machine.

use std::fs;
use std::time::Instant;

use anyhow::Result;
use testkit::{PATIENCE, poll, write_script};

use super::harness::Harness;
use super::pairs;
use super::table::Row;
use crate::node::Node;
use crate::programs::Programs;

const ROUNDS: u64 = 20;
const SECONDS_MAX: f64 = 2.0;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let dir = harness.directory.join("pools");
    let provider = r#"test $1 != start || : > "${0%/*}/asked""#;
    write_script(&dir.join("windlass-provider-noted"), provider);
    std::os::unix::fs::symlink(&harness.programs.windlass, dir.join("real"))?;
    write_script(&dir.join("windlass"), r#"PATH="${0%/*}:$PATH" exec "${0%/*}/real" "$@""#);
    let programs = Programs { windlass: dir.join("windlass"), ..harness.programs.clone() };
    let node = Node::start(&programs, &dir, &["--peer", "127.0.0.1:0"])?;
    let mut seconds = Vec::new();
    for round in 0..harness.scaled(ROUNDS) {
        let (name, each) = (format!("p{round}"), ["--cpus", "1", "--memory", "1GiB"]);
        node.run(
            &[&["pool", "add", &name, "--provider", "noted", "--max", "1"], &each[..]].concat(),
        )?;
        let begun = Instant::now();
        node.run(&["run", "--detach", "--constraint", &format!("pool={name}"), "--", "true"])?;
        poll(PATIENCE, || fs::remove_file(dir.join("asked")).is_ok())?;
        seconds.push(begun.elapsed().as_secs_f64());
    }
    harness.end(node)?;
    let most = seconds.iter().copied().fold(0.0, f64::max);
    let shown = format!("{}, at most {}", pairs::show(pairs::median(&seconds)), pairs::show(most));
    let row = Row::new("from a submission to the request for a machine", shown);
    Ok(vec![row.target("at most 2 s", Some(most <= SECONDS_MAX))])
}
