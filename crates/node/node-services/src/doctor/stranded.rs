//! Finds the runs that would wait for ever. They neither fail nor miss a tick, so no alert of their own tells of them.

use std::collections::BTreeMap;

use model::job::alerts::Trouble;
use model::{FindingKind, RunId};
use proto::api::Finding;
use proto::record::NoteTrouble;
use query::stranded::Lack;
use state_machine::State;

use super::evidence::Evidence;
use super::findings::{CLUSTER, Findings};

const STRANDED_AFTER_MS: u64 = 3_600_000;
/// How many of the latest stranded runs the state remembers. Only one of those raises the alert again.
const TOLD_RUNS_MAX: usize = 1_000;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    let now_ms = evidence.now_ms().max(state.time_ms());
    let runs = query::stranded::runs(state, now_ms.saturating_sub(STRANDED_AFTER_MS));
    if let Some(finding) = describe(&runs) {
        found.add(finding);
    } else {
        let words = "no run is stranded any more".to_owned();
        found.rule_out(Trouble::RunsStranded, CLUSTER, words);
    }
}

/// The command that tells of the stranded runs which are new to the cluster's receivers, if an alert is due for any.
pub fn note_of_stranded_runs(state: &State, now_ms: u64) -> Option<NoteTrouble> {
    let now_ms = now_ms.max(state.time_ms());
    let all = query::stranded::runs(state, now_ms.saturating_sub(STRANDED_AFTER_MS));
    let mut latest = BTreeMap::from_iter(all.into_iter().rev().take(TOLD_RUNS_MAX));
    let runs = latest.keys().map(|run| run.0).collect();
    latest.retain(|run, _| state.alerts().is_stranded_run_due(*run, now_ms));
    let finding = describe(&latest)?;
    Some(NoteTrouble {
        trouble: Trouble::RunsStranded.to_string(),
        subject: CLUSTER.to_owned(),
        summary: finding.text().to_owned(),
        runs,
        ..NoteTrouble::default()
    })
}

fn describe(runs: &BTreeMap<RunId, Lack>) -> Option<Finding> {
    let (first, lack) = runs.first_key_value()?;
    let (cause, repair) = match lack {
        Lack::Nodes => {
            ("no node can take it".to_owned(), "resume or add a node that suits it, or cancel it")
        }
        Lack::Quota => (
            "needs more than its owner's quota allows".to_owned(),
            "raise that quota with `quota set`, or cancel the run",
        ),
        Lack::Turn(hung) => (
            format!("run {hung}, which is ahead of it, has no timeout and does not end"),
            "cancel the run ahead if it hangs, and give its job a `timeout`",
        ),
    };
    let others = if runs.len() > 1 { "; later runs wait too" } else { "" };
    let summary = format!("run {first} has waited for an hour, and {cause}{others}");
    let finding = Finding::new(FindingKind::RunsStranded, summary);
    Some(finding.with_repair(repair, &format!("windlass why {first}")))
}
