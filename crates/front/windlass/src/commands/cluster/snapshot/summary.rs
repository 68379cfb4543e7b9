//! Describes the content of a snapshot.

use json::ClusterSnapshot;
use node::cluster_snapshot::SnapshotSummary;

use crate::show::out;

pub(super) fn words(checked: &SnapshotSummary) -> String {
    let head = &checked.head;
    let rows = [
        ("cluster", head.cluster_id.to_string()),
        ("incarnation", head.incarnation.to_string()),
        ("index", head.index.to_string()),
        ("taken", model::instant::rfc3339_ms(head.taken_ms)),
        ("version", format!("{}, level {}", head.version, head.level)),
        ("runs", format!("{} that had not ended", checked.runs)),
        ("nodes", checked.nodes.to_string()),
        ("tokens", checked.tokens.to_string()),
        ("lists", checked.lists.to_string()),
        ("files", model::text::size(checked.file_bytes)),
        ("size", model::text::size(checked.bytes)),
    ];
    rows.iter().map(|(name, value)| format!("{name:<12} {value}\n")).collect()
}

/// Names what cannot go on after a restore.
pub(super) fn warn_of_missing_files(checked: &SnapshotSummary) {
    for list in &checked.lists_missing {
        out::note(format!(
            "the list of items {list} is missing from the snapshot: runs that use it start no more elements until it is uploaded again"
        ));
    }
    if !checked.incomplete.is_empty() {
        out::note(format!(
            "warning: {}; after a restore, tasks that need those files cannot start until their job is applied or submitted again",
            checked.incomplete
        ));
    }
}

pub(super) fn as_json(checked: &SnapshotSummary) -> ClusterSnapshot {
    let head = &checked.head;
    ClusterSnapshot {
        cluster_id: head.cluster_id.to_string(),
        incarnation: head.incarnation,
        index: head.index,
        taken_at: model::instant::rfc3339_ms(head.taken_ms),
        version: head.version.clone(),
        level: head.level,
        runs: checked.runs,
        nodes: checked.nodes,
        tokens: checked.tokens,
        lists: checked.lists,
        lists_missing: checked.lists_missing.clone(),
        file_bytes: (checked.file_bytes > 0).then_some(checked.file_bytes),
        jobs_without_files: checked.incomplete.jobs.clone(),
        runs_without_files: checked.incomplete.runs.iter().map(|(run, _)| run.0).collect(),
        bytes: checked.bytes,
    }
}
