//! Nearly full disks: a leader without space steps down, and nothing is accepted that no majority could store.

use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use serde_json::json;
use testkit::{Mount, text, until};

use crate::harness::Harness;

/// Two segments of the journal and some working space.
const DISK_MIB: u32 = 320;
/// Less than the reserve of a node, but enough for its current work.
const LEFT_BYTES: u64 = 12 << 20;

/// Fills the disk almost completely; returns the file to delete to free it again.
fn nearly_fill(dir: &Path) -> PathBuf {
    let path = dir.join("filler");
    let stat = statvfs(dir).unwrap();
    let free = stat.f_bavail * stat.f_frsize;
    let file = File::create(&path).unwrap();
    fallocate(&file, FallocateFlags::empty(), 0, free - LEFT_BYTES).unwrap();
    path
}

#[test]
fn a_full_leader_steps_down_and_a_full_majority_rejects_jobs() {
    let harness = Harness::new();
    let [of_a, of_b] = ["a", "b"].map(|name| harness.path(name));
    let _mounts = [&of_a, &of_b].map(|dir| Mount::small(dir, DISK_MIB));
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    let c = harness.join("c", &a, "control,worker");
    harness.leader(&a, 3);

    nearly_fill(&of_a);
    until("another one leads", || (harness.leader(&c, 3) != "a").then_some(()));
    let ran = harness.ask(&c, &["run", "--", "echo", "goes on"]);
    assert_eq!(text(&ran.stdout), "goes on\n", "{}", text(&ran.stderr));

    let filler = nearly_fill(&of_b);
    let refused = until("nothing more is taken on", || {
        let job = json!({ "tasks": [{ "name": "main", "command": ["true"] }] });
        let answer = c.rest("POST", "/v1/runs", Some(job));
        // While the leader steps down, the outcome of a request may be unknown, or nobody leads.
        let is_unknown = answer["type"] == "urn:windlass:problem:outcome-unknown";
        let has_no_leader =
            answer["detail"].as_str().is_some_and(|text| text.contains("no leader"));
        (answer["run"].is_null() && !is_unknown && !has_no_leader).then(|| answer.to_string())
    });
    assert!(refused.contains("the disks of `") && refused.contains("nearly full"), "{refused}");
    until("who has room leads", || (harness.leader(&a, 3) == "c").then_some(()));
    std::fs::remove_file(filler).unwrap();
    until("work is taken on again", || {
        harness.ask(&c, &["run", "--", "true"]).status.success().then_some(())
    });
    drop((a, b, c));
}
