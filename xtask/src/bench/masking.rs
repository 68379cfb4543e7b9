//! What masking costs a task that prints a lot.

use std::fs;

use anyhow::{Context as _, Result, ensure};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;

const BYTES: u64 = 100_000_000;
/// The pace to reach, relative to the same task with a secret that is not masked.
const PACE_MIN: f64 = 1.0 / 1.1;
const VALUE: &str = "tok_9fK2mQ7xLp4ZsW8vB3nR";
/// It has the first letters of the value, so that the search cannot just skip it.
const LINE: &str = "2026-12-24T01:30:00Z INFO step 4711 of the import took 12 ms, tok_count=93";

/// Runs the task alternately with a masked secret and with one that is not.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let (node, bytes) = (harness.node("masking", &[])?, harness.scaled(BYTES));
    let file = harness.directory.join("secret").display().to_string();
    fs::write(&file, VALUE).with_context(|| format!("writing {file}"))?;
    node.ask(&["secret", "set", "masked", "--file", &file])?;
    node.ask(&["secret", "set", "plain", "--no-mask", "--file", &file])?;
    let probe = node.ask(&["run", "-d", "--secret", "A=masked", "--", "printenv", "A"])?;
    node.ask(&["wait", probe.trim()])?;
    let shown = node.ask(&["logs", "--raw", probe.trim()])?;
    ensure!(shown.trim() == "***", "nothing is masked");
    let script = format!("yes '{LINE}' | head -c {bytes}; echo \"$A\"");
    // A client that follows the output would take longer than the task.
    let run = |secret: &str| {
        let id = node.ask(&["run", "-d", "--secret", secret, "--", "sh", "-c", &script])?;
        node.ask(&["wait", id.trim()]).map(drop)
    };
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [
            Contender::new("with", || run("A=masked")),
            Contender::new("without", || run("A=plain")),
        ],
    )?;
    harness.end(node)?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [with, without] = [0, 1].map(|at| pairs::show(pairs::median(&seconds[at])));
    let row =
        Row::new(format!("a task with a masked secret prints {} MB", bytes / 1_000_000), with)
            .beside(format!("{without} (not masked)"))
            .target(format!("at least {PACE_MIN:.2}"), harness.verdict(ratio >= PACE_MIN));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}
