//! Checks for data that comes from a copy: a control node that was reverted, and the rehearsal of a restore.

use model::FindingKind as Kind;
use model::repairs::RENEW_JOURNAL;
use proto::api::Finding;

use super::evidence::Evidence;
use super::findings::Findings;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    for member in evidence.members.iter().filter(|member| member.lost) {
        let name = evidence.name(member.node);
        let summary = format!(
            "node {name} runs on an older copy of its data, or its disk has lost writes, so it gets no entries of the journal"
        );
        let finding = Finding::of_node(Kind::DataReverted, &name, summary);
        let repair =
            "while the other control nodes run, set its journal aside; it then gets theirs";
        found.add(finding.with_repair(repair, RENEW_JOURNAL));
    }

    if evidence.view.state.is_rehearsal() {
        let summary = "this is the rehearsal of a restore: no task starts, no schedule ticks, and no alert is sent";
        found.add(Finding::new(Kind::Rehearsal, summary).with_repair(
            "to continue the cluster, restore without `--rehearse` into an empty directory",
            "windlass cluster snapshot restore FILE --data-dir DIR",
        ));
    }
}
