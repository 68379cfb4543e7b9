//! Finds the runs that would wait for ever. They neither fail nor miss a tick, so no alert of their own tells of them.

use model::FindingKind;
use model::job::alerts::Trouble;
use proto::api::Finding;
use query::stranded::Lack;

use super::evidence::Evidence;
use super::findings::{CLUSTER, Findings};

const STRANDED_AFTER_MS: u64 = 3_600_000;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    let now_ms = evidence.now_ms().max(state.time_ms());
    let runs = query::stranded::runs(state, now_ms.saturating_sub(STRANDED_AFTER_MS));
    let Some((first, lack)) = runs.first_key_value() else {
        let words = "no run is stranded any more".to_owned();
        found.rule_out(Trouble::RunsStranded, CLUSTER, words);
        return;
    };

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
    found.add(finding.with_repair(repair, &format!("windlass why {first}")));
}
