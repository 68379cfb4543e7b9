//! What limits cost an array of short tasks.

use anyhow::Result;

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;

const COUNT: u64 = 10_000;
/// The pace to reach, relative to the array without limits.
const PACE_MIN: f64 = 0.9;

/// Runs the array alternately with and without limits.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let (node, count) = (harness.node("limits", &[])?, harness.scaled(COUNT));
    let range = format!("1-{count}");
    let run = |flags: &[&str]| {
        node.run(&[&["run", "--array", &range], flags, &["--", "/bin/true"]].concat())
    };
    let limits = [
        "--memory-max",
        "64MiB",
        "--cpus-max",
        "1",
        "--enforce",
        "required",
        "--pending-timeout",
        "1m",
    ];
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [Contender::new("with", || run(&limits)), Contender::new("without", || run(&[]))],
    )?;
    harness.end(node)?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [with, without] = [0, 1].map(|at| pairs::show(pairs::median(&seconds[at])));
    let row = Row::new(format!("{count} × /bin/true with limits"), with)
        .beside(format!("{without} (without)"))
        .target(format!("at least {PACE_MIN:.2}"), harness.verdict(ratio >= PACE_MIN));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}
