//! What jobs and unfinished runs have after a restore: their files, results and children.

use std::os::unix::fs::PermissionsExt;

use proto::api::TakeSnapshotRequest;

use super::{GATE, reach, states, submit};
use crate::grpc::{Client, connected};
use crate::jobs::{apply, done, read, write};
use crate::node::{Home, Node, until};
use crate::rest::client::Call;

/// Short enough to wait for its expiry.
const LEASE: [&str; 2] = ["--lease", "1s"];
const WARNING: &str = "the snapshot lacks the files of job `nightly`, run 1 (`g`)";

/// Saves a snapshot, and continues from it in the same place with nothing else of the data. Also
/// returns all that `save`, `check` and `restore` have printed.
pub(crate) fn restored(mut node: Node, flags: &[&str]) -> (Node, [String; 3]) {
    let saved = node.windlass(&[&["cluster", "snapshot", "save", "c.snap"], flags].concat());
    done(node.windlass(&["down"]));
    node.ended();
    let home = node.into_home();
    std::fs::remove_dir_all(home.path().join("data")).unwrap();
    let checked = home.windlass(&["cluster", "snapshot", "check", "c.snap"]);
    let restored =
        home.windlass(&["cluster", "snapshot", "restore", "c.snap", "--data-dir", "data"]);
    let printed = [saved, checked, restored].map(|shown| {
        assert!(shown.0.status.success(), "{shown}");
        shown.to_string()
    });
    (home.up_with(&LEASE), printed)
}

/// A node with a registered job and a waiting run that have uploads and artifacts.
fn with_files() -> Node {
    let node = Home::new().up_with(&LEASE);
    write(&node, "input", "uploaded\n");
    apply(&node, "name: nightly\nfiles: [input]\ntasks: [{script: cat input}]");
    apply(&node, "name: plain\ntasks: [{script: 'true'}]");
    let job = "tasks:
- {name: make, script: echo made > out, artifacts: [out]}
- {name: aside, script: echo aside > report; chmod 600 report; echo 7 > $WINDLASS_RESULT, artifacts: [report]}
- {name: ask, needs: [make], approval: true}
- {name: use, needs: [make, ask], script: cat needs/make/out}";
    submit(&node, job);
    reach(&node, "make=succeeded aside=succeeded ask=waiting use=waiting");
    node
}

#[test]
fn a_snapshot_has_the_files_of_jobs_and_runs() {
    let node = with_files();
    write(&node, "lines", "one\n");
    let fed =
        ["--stdin=input", "--each-line", "lines", "--", "sh", "-c", "echo $WINDLASS_ITEM; cat"];
    done(node.windlass(&[&["run", "-d", "--name", "fed", "--after", "g"], &fed[..]].concat()));
    let (node, printed) = restored(node, &[]);
    assert!(!printed.concat().contains("lacks"), "{printed:#?}");
    assert_eq!(done(node.windlass(&["run", "nightly"])), "uploaded\n");
    done(node.windlass(&["artifact", "get", "g/aside"]));
    assert_eq!(read(&node, "report"), "aside\n");
    let mode = node.home().path().join("report").metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let aside = node.windlass(&["status", "--json", "g/aside"]).json();
    assert_eq!(aside["elements"][0]["result"], "7", "{aside:#}");
    done(node.windlass(&["approve", "g"]));
    done(node.windlass(&["wait", "fed"]));
    assert_eq!(done(node.windlass(&["logs", "--raw", "g/use"])), "made\n");
    assert_eq!(done(node.windlass(&["logs", "--raw", "fed"])), "one\nuploaded\n");
}

#[test]
fn without_its_files_a_snapshot_names_the_jobs() {
    let (node, printed) = restored(with_files(), &["--no-files"]);
    for text in printed {
        assert!(text.contains(&format!("warning: {WARNING}; ")), "{text}");
    }
    let checked = node.windlass(&["cluster", "snapshot", "check", "--json", "c.snap"]).json();
    assert_eq!(checked["jobs_without_files"], serde_json::json!(["nightly"]));
    assert_eq!(checked["runs_without_files"], serde_json::json!([1]));
    // Now they are wanted, but no node has them.
    let saved = node.windlass(&["cluster", "snapshot", "save", "c.snap"]);
    assert_eq!(saved.0.status.code(), Some(1), "{saved}");
    let saved = saved.to_string();
    assert!(saved.contains(WARNING) && saved.contains("no node that answered"), "{saved}");
}

#[test]
fn rest_and_grpc_add_files_on_request() {
    let node = with_files();
    let check = |bytes: &[u8], warning: &str, files: bool| {
        assert_eq!(warning, if files { "" } else { WARNING });
        std::fs::write(node.home().path().join("c.snap"), bytes).unwrap();
        let checked = node.windlass(&["cluster", "snapshot", "check", "--json", "c.snap"]).json();
        assert_eq!(checked["file_bytes"].is_u64(), files, "{checked}");
        assert_eq!(checked["jobs_without_files"].is_null(), files, "{checked}");
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (query, files) in [("", false), ("?files=true", true)] {
        let got = Call::get(&node, format!("/v1/cluster/snapshot{query}")).answer();
        check(&got.body, got.header("windlass-warning"), files);
        let (mut bytes, mut warning) = (Vec::new(), String::new());
        runtime.block_on(async {
            let mut client = Client::new(connected(node.api(), &node.token()).await);
            let pieces = client.take_snapshot(TakeSnapshotRequest { files }).await;
            let mut pieces = pieces.unwrap().into_inner();
            while let Some(piece) = pieces.message().await.unwrap() {
                bytes.extend(piece.data);
                warning.push_str(&piece.warning);
            }
        });
        check(&bytes, &warning, files);
    }
}

/// A node with a parent that has got past its named child, and then runs `rest` in its first attempt.
fn with_parent(rest: &str) -> Node {
    let node = Home::new().up_with(&LEASE);
    let child = "echo ran >> log; echo 42 > $WINDLASS_RESULT; echo printed";
    let script = format!(
        "windlass run --name step -- sh -c '{child}'
         windlass status --json step > seen-$WINDLASS_ATTEMPT
         test ! -e fail-$WINDLASS_ATTEMPT
         test $WINDLASS_ATTEMPT != 1 || {{ echo > reached; {rest}; }}"
    );
    let flags = ["--children", "--retries", "2", "--retry-backoff", "10ms"];
    done(node.windlass(&[&["run", "-d"], &flags[..], &["--", "sh", "-ec", &script]].concat()));
    until(|| (!read(&node, "reached").is_empty()).then_some(()));
    node
}

#[track_caller]
fn check_second_attempt(node: &Node, log: &str) {
    let ended = node.windlass(&["wait", "1"]);
    assert!(ended.0.status.success(), "{ended}{}", node.windlass(&["logs", "1"]));
    assert_eq!(read(node, "log"), log);
    let seen: serde_json::Value = serde_json::from_str(&read(node, "seen-2")).unwrap();
    assert_eq!(seen["elements"][0]["result"], "42", "{seen:#}");
}

#[test]
fn a_parent_gets_past_its_named_child_after_a_restore() {
    let (node, _) = restored(with_parent("sleep 1000"), &[]);
    check_second_attempt(&node, "ran\n");
    assert_eq!(states(&node, "step"), "main=succeeded");
}

#[test]
fn a_named_child_is_not_purged_before_its_parent_has_ended() {
    let node = with_parent(&format!("{GATE}; exit 1"));
    let purged = node.windlass(&["purge", "--all", "-y"]).to_string();
    assert!(purged.contains("0 runs with") && purged.contains("is a named child"), "{purged}");
    // The purge is replayed.
    let node = node.crash().up_with(&LEASE);
    assert_eq!(node.windlass(&["purge", "--all", "-y", "--json"]).json()["kept"], 1);
    write(&node, "go", "");
    check_second_attempt(&node, "ran\n");
    assert_eq!(node.windlass(&["purge", "--all", "-y", "--json"]).json()["runs"], 2);
}

#[test]
fn a_named_child_that_history_has_lost_runs_again() {
    let mut node = with_parent("sleep 1000");
    // The third attempt finds the child of the second.
    write(&node, "fail-2", "");
    done(node.windlass(&["cluster", "snapshot", "save", "first.snap"]));
    done(node.windlass(&["down"]));
    node.ended();
    let home = node.into_home();
    done(home.windlass(&[
        "cluster",
        "snapshot",
        "restore",
        "first.snap",
        "--data-dir",
        "data",
        "--replace",
    ]));
    std::fs::remove_dir_all(home.path().join("data/history")).unwrap();
    check_second_attempt(&home.up_with(&LEASE), "ran\nran\n");
}

#[test]
fn a_run_that_is_repeated_after_a_restore_keeps_a_copy_of_its_output_file() {
    let node = Home::new().up_with(&LEASE);
    let script = "echo again$WINDLASS_RESTORED_IN";
    done(node.windlass(&["run", "-d", "--hold", "--output", "old", "--", "sh", "-c", script]));
    let (node, _) = restored(node, &[]);
    // The first stands for what run 1 has written after the snapshot.
    for name in ["old", "new"] {
        write(&node, name, "finished\n");
    }

    done(node.windlass(&["release", "1"]));
    done(node.windlass(&["wait", "1"]));
    assert_eq!([read(&node, "old"), read(&node, ".old.before-2")], ["again\n", "finished\n"]);
    done(node.windlass(&["run", "--output", "new", "--", "true"]));
    assert!(!node.home().path().join(".new.before-2").exists());
}
