//! Counts requests and their results.

use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::node::NodeClient;

/// The most runs looked up individually at the end.
const LOOKED_UP_MAX: usize = 1_000;
/// The most distinct errors that are stored.
const ERRORS_MAX: usize = 20;

/// Counters shared by all threads.
#[derive(Default)]
pub(super) struct Tally {
    /// Acknowledged runs.
    acknowledged: Mutex<Vec<u64>>,
    pub(super) refused: AtomicU64,
    pub(super) reads: AtomicU64,
    pub(super) kills: AtomicU64,
    /// The number of fetched artifacts that were wrong, and of those that were right.
    artifacts: [AtomicU64; 2],
    /// The end of the log of each daemon that exited without being killed.
    deaths: Mutex<Vec<String>>,
    /// Unexpected errors of clients with their number.
    errors: Mutex<Vec<(String, u64)>>,
}

impl Tally {
    pub(super) fn acknowledge(&self, run: u64) {
        self.acknowledged.lock().expect("the lock is not poisoned").push(run);
    }

    pub(super) fn submitted(&self) -> usize {
        self.acknowledged.lock().expect("the lock is not poisoned").len()
    }

    pub(super) fn record_death(&self, log_tail: String) {
        self.deaths.lock().expect("the lock is not poisoned").push(log_tail);
    }

    pub(super) fn record_artifact(&self, is_right: bool) {
        self.artifacts[usize::from(is_right)].fetch_add(1, Ordering::Relaxed);
    }

    /// Fails unless artifacts were fetched, and all had what their tasks wrote.
    pub(super) fn check_artifacts(&self) -> Result<String> {
        match self.artifacts.each_ref().map(|count| count.load(Ordering::Relaxed)) {
            [0, right] if right > 0 => Ok(format!("all {right} were right")),
            [wrong, right] => bail!("{wrong} were wrong and {right} right"),
        }
    }

    /// Fails if a daemon exited without being killed.
    pub(super) fn check_deaths(&self) -> Result<String> {
        let deaths = self.deaths.lock().expect("the lock is not poisoned");
        match deaths.last() {
            None => Ok("it ended only when it was killed".to_owned()),
            Some(last) => {
                bail!("it ended {} times by itself, the last time with: {last}", deaths.len())
            }
        }
    }

    /// Records an error of a client. Rejections by an overloaded node and errors after a kill are expected.
    pub(super) fn record_error(&self, error: &anyhow::Error) {
        let text = format!("{error:#}");
        let message = text.lines().find(|line| line.starts_with("error: ")).unwrap_or(&text);
        if message.contains("no node answers") {
            return;
        }
        if is_refusal(message) {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let message: String =
            message.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
        let mut errors = self.errors.lock().expect("the lock is not poisoned");
        if let Some((_, count)) = errors.iter_mut().find(|(other, _)| *other == message) {
            *count += 1;
        } else if errors.len() < ERRORS_MAX {
            errors.push((message, 1));
        }
    }

    /// Looks up acknowledged runs, or an even sample of them: each must have ended or been purged.
    pub(super) fn look_up(&self, node_client: &NodeClient) -> Result<String> {
        let runs = self.acknowledged.lock().expect("the lock is not poisoned").clone();
        let step = runs.len().div_ceil(LOOKED_UP_MAX).max(1);
        let (mut ended, mut purged) = (0, 0);
        for run in runs.iter().step_by(step) {
            match node_client.ask(&["status", &run.to_string(), "--json"]) {
                Ok(shown) => {
                    let shown: Value =
                        serde_json::from_str(&shown).context("understanding `status`")?;
                    if !has_ended(&shown) {
                        bail!("run {run} was acknowledged and has not ended: {shown}");
                    }
                    ended += 1;
                }
                Err(error) if format!("{error:#}").contains("purged") => purged += 1,
                Err(error) => bail!("run {run} was acknowledged and is not known: {error:#}"),
            }
        }
        Ok(format!("of {} runs {ended} have ended and {purged} were purged", ended + purged))
    }
}

fn is_refusal(message: &str) -> bool {
    ["room", "full", "too many", "queue"].iter().any(|word| message.contains(word))
}

/// Whether a run in the output of `status --json` has ended.
fn has_ended(shown: &Value) -> bool {
    let run = shown.get("run").filter(|run| run.is_object()).unwrap_or(shown);
    run["ended_at"].is_string()
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |of: &AtomicU64| of.load(Ordering::Relaxed);
        writeln!(
            f,
            "{} runs acknowledged, {} refused for want of room, {} reads, {} kills",
            self.submitted(),
            count(&self.refused),
            count(&self.reads),
            count(&self.kills)
        )?;
        let errors = self.errors.lock().expect("the lock is not poisoned");
        errors.iter().try_for_each(|(message, count)| writeln!(f, "  {count} × {message}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_counted_except_rejections() {
        let tally = Tally::default();
        for text in ["x failed\nerror: run 7 is gone", "error: run 8 is gone", "error: no room"] {
            tally.record_error(&anyhow::anyhow!(text.to_owned()));
        }
        let shown = tally.to_string();
        assert!(
            shown.contains("1 refused") && shown.contains("2 × error: run 0 is gone"),
            "{shown}"
        );
    }

    #[test]
    fn an_ended_run_has_an_end_time() {
        let shown = |text| serde_json::from_str(text).unwrap();
        assert!(has_ended(&shown(r#"{"run": {"ended_at": "2026-01-01T00:00:00Z"}}"#)));
        assert!(has_ended(&shown(r#"{"run": 7, "ended_at": "2026-01-01T00:00:00Z"}"#)));
        assert!(!has_ended(&shown(r#"{"run": 7, "ended_at": null}"#)));
    }
}
