//! What is kept outside the journal is on as many machines as `cluster status` promises, also after the members
//! have changed.

use std::time::{Duration, SystemTime};

use serde_json::json;
use testkit::{text, until};

use crate::drain_and_remove::until_heard;
use crate::harness::{Harness, Node};

/// Runs a command that must succeed, and returns its output and its notes.
fn succeed(harness: &Harness, node: &Node, words: &[&str]) -> (String, String) {
    let ran = harness.ask(node, words);
    assert!(ran.status.success(), "{words:?}: {}", text(&ran.stderr));
    (text(&ran.stdout), text(&ran.stderr))
}

/// Leaves one of each kind: run 1 has a list, an upload, artifacts and output, and the job `nightly` an upload.
fn leave_data(harness: &Harness, node: &Node) {
    let file = |name: &str, content: &str| {
        std::fs::write(harness.path(name), content).unwrap();
        harness.path(name).display().to_string()
    };
    let (list, upload) = (file("list", "item\n"), file("upload", "uploaded\n"));
    let get = format!("out={}", harness.path("first").display());
    let script = "echo $WINDLASS_ITEM $(cat upload) | tee out";
    let files = ["--each-line", &list, "--upload", &upload, "--get", &get];
    succeed(harness, node, &[&["run"][..], &files, &["--", "sh", "-c", script]].concat());
    let upload = file("nightly", "registered\n");
    let job = ["run", "--name", "nightly", "--every", "1000h", "--upload", &upload];
    succeed(harness, node, &[&job[..], &["--", "cat", "nightly"]].concat());
}

fn assert_data_is_there(harness: &Harness, node: &Node) {
    assert_eq!(succeed(harness, node, &["logs", "--raw", "1"]).0, "item uploaded\n");
    let to = harness.path("got");
    succeed(harness, node, &["artifact", "get", "1", "--to", to.to_str().unwrap()]);
    let got = ["out", "1/out"].iter().find_map(|path| std::fs::read_to_string(to.join(path)).ok());
    assert_eq!(got.as_deref(), Some("item uploaded\n"));
    assert_eq!(succeed(harness, node, &["run", "nightly"]).0, "registered\n");
    let again = succeed(harness, node, &["rerun", "1"]).0;
    succeed(harness, node, &["wait", again.trim()]);
    assert_eq!(succeed(harness, node, &["logs", "--raw", again.trim()]).0, "item uploaded\n");
}

fn until_one_loss_is_survived(harness: &Harness, node: &Node) {
    until("the loss of a machine is survived", || {
        let status = harness.json(node, &["cluster", "status"])?;
        (status["survives"] == harness.survived()[0]).then_some(())
    });
}

fn remove(harness: &Harness, mut gone: Node, at: &Node) {
    gone.end();
    until("it is removed", || harness.json(at, &["node", "rm", gone.name, "--force", "-y"]));
}

#[test]
pub(crate) fn a_drain_hands_over_what_only_that_node_has() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    leave_data(&harness, &a);
    let (said, notes) = succeed(&harness, &a, &["node", "drain", "a"]);
    assert_eq!(said, "a is drained\n");
    assert!(
        notes.contains("that only a has stay there: there is no other control node"),
        "{notes}"
    );
    succeed(&harness, &a, &["node", "resume", "a"]);

    let b = harness.join("b", &a, "control,worker");
    until_heard(&harness, &a, "b");
    let (said, notes) = succeed(&harness, &a, &["node", "drain", "a"]);
    assert!(said == "a is drained\n" && !notes.contains("stay there"), "{said}{notes}");
    remove(&harness, a, &b);
    assert_data_is_there(&harness, &b);
}

#[test]
pub(crate) fn new_nodes_have_everything_once_the_status_promises_it() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    leave_data(&harness, &a);
    let [b, _c] = ["b", "c"].map(|name| harness.join(name, &a, "control,worker"));
    until_one_loss_is_survived(&harness, &b);
    remove(&harness, a, &b);
    assert_data_is_there(&harness, &b);
}

#[test]
pub(crate) fn a_returning_node_copies_what_it_has_missed() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let [mut b, mut c] = ["b", "c"].map(|name| harness.join(name, &a, "control"));
    harness.leader(&a, 3);
    c.end();
    leave_data(&harness, &a);
    c.restart(&harness);
    until("nothing is missing", || {
        let status = harness.json(&c, &["cluster", "status"])?;
        let is_whole = status["survives"] == harness.survived()[0];
        (is_whole && status["missing"] == json!([])).then_some(())
    });
    // The remaining voter keeps only its journal and its history.
    b.end();
    for name in ["files", "blobs", "tails"] {
        std::fs::remove_dir_all(b.dir().join(name)).unwrap();
    }
    a.end();
    // It keeps its address, since it may not have learned the new one of `c`.
    let peer = b.ready["peer"].as_str().unwrap().to_owned();
    b.replace_daemon(harness.start(b.name, &["up", "--peer", &peer]));
    remove(&harness, a, &c);
    let _worker = harness.join("w", &c, "worker");
    assert_data_is_there(&harness, &c);
}

#[test]
pub(crate) fn the_end_of_output_outlives_the_leader_on_which_it_was_written() {
    let harness = Harness::new();
    let [mut leader, other, _third] = harness.three();
    succeed(&harness, &other, &["run", "--on", leader.name, "--", "echo", "precious"]);
    let has_tail = |node: &Node| node.dir().join("tails/00000001.tails").exists();
    assert!(has_tail(&leader), "it is stored before the end is known");
    until("the other one has a copy", || has_tail(&other).then_some(()));
    leader.end();
    assert_eq!(succeed(&harness, &other, &["logs", "1"]).0, "precious\n");
}

#[test]
pub(crate) fn the_status_and_a_drain_say_what_has_no_room_elsewhere() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let get = format!("out={}", harness.path("first").display());
    succeed(&harness, &a, &["run", "--get", &get, "--", "sh", "-c", "seq 1000000 > out"]);
    let [b, _c] = ["b", "c"].map(|name| {
        let (token, peer) = (harness.token(&a, &[]), a.ready["peer"].as_str().unwrap());
        let join = ["join", peer, "--token", &token, "--peer", "127.0.0.1:0"];
        harness.start(name, &[&join[..], &["--files-disk", "1MiB"]].concat())
    });
    harness.leader(&b, 3);
    let expected = format!("survives  {}\nmissing   `b` lacks 6.", harness.survived()[1]);
    // The text differs while the report of `a`, or an answer of etcd, is late.
    until("the cause is named", || {
        let status = succeed(&harness, &b, &["cluster", "status"]).0;
        let has_causes = status.matches("set by `up --files-disk`").count() == 2;
        (has_causes && status.contains(&expected)).then_some(()).ok_or(status)
    });
    let notes = succeed(&harness, &b, &["node", "drain", "a"]).1;
    assert!(notes.contains("stay there: `b` cannot copy them: files that are in use"), "{notes}");

    a.kill();
    let to = harness.path("got").display().to_string();
    let notes = text(&harness.ask(&b, &["artifact", "get", "1", "--to", &to]).stderr);
    assert!(notes.contains("no reachable control node has the files"), "{notes}");
    assert!(!notes.contains("no node answers at"), "{notes}");
}

#[test]
pub(crate) fn history_that_could_not_be_copied_at_first_is_copied_later() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let mut b = harness.join("b", &a, "control");
    succeed(&harness, &a, &["run", "--", "true"]);
    b.stop();
    std::fs::write(b.dir().join("history/incomplete"), "").unwrap();
    b.restart(&harness);
    until("nothing is missing", || {
        (harness.json(&b, &["cluster", "status"])?["missing"] == json!([])).then_some(())
    });
    assert!(harness.log("b").contains("history was copied from another node"));
    succeed(&harness, &b, &["status", "1"]);
}

#[test]
pub(crate) fn only_the_artifacts_of_deleted_runs_expire() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let job = "tasks: [{name: build, script: echo built > bin, artifacts: [bin]}, {name: ok, approval: true}]";
    std::fs::write(harness.path("job.yaml"), job).unwrap();
    succeed(&harness, &a, &["run", "-d", "--file", harness.path("job.yaml").to_str().unwrap()]);
    succeed(&harness, &a, &["wait", "1/build"]);
    let get = format!("old={}", harness.path("first").display());
    succeed(&harness, &a, &["run", "--get", &get, "--", "sh", "-c", "echo old > old"]);
    succeed(&harness, &a, &["run", "-d", "--get", "gone", "--", "sh", "-c", "echo gone > gone"]);
    succeed(&harness, &a, &["wait", "3"]);
    succeed(&harness, &a, &["purge", "3", "-y"]);
    a.stop();
    let files = |node: &Node| std::fs::read_dir(node.dir().join("files")).unwrap();
    for file in files(&a) {
        let long_ago = SystemTime::now() - Duration::from_secs(8 * 86_400);
        std::fs::File::open(file.unwrap().path()).unwrap().set_modified(long_ago).unwrap();
    }
    let has = |node: &Node, content: &str| {
        node.dir().join("files").join(hex::encode(files::hash(content.as_bytes()))).exists()
    };
    assert!(has(&a, "gone\n"));
    a.restart(&harness);
    until("those of the third run have expired", || (!has(&a, "gone\n")).then_some(()));

    let to = harness.path("got");
    for run in ["1", "2"] {
        succeed(&harness, &a, &["artifact", "get", run, "--to", to.to_str().unwrap()]);
    }
    let b = harness.join("b", &a, "control");
    until("a new control node has the old ones too", || has(&b, "old\n").then_some(()));
}

#[test]
fn only_the_old_output_of_deleted_runs_expires() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let mut b = harness.join("b", &a, "worker");
    // This is enough for files of their own.
    for node in ["a", "b", "a", "b"] {
        let run = succeed(&harness, &a, &["run", "-d", "--on", node, "--", "seq", "300000"]).0;
        succeed(&harness, &a, &["wait", run.trim()]);
    }
    let own = |node: &Node, run: u32| node.dir().join(format!("output/own/{run}-0-0-1"));

    b.stop();
    let long_ago = SystemTime::now() - Duration::from_secs(40 * 86_400);
    for dir in [own(&a, 1), own(&b, 2), own(&a, 3), own(&b, 4)] {
        let files = std::fs::read_dir(&dir).unwrap().map(|file| file.unwrap().path());
        for path in files.chain([dir.clone()]) {
            std::fs::File::open(path).unwrap().set_modified(long_ago).unwrap();
        }
    }
    succeed(&harness, &a, &["purge", "3", "4", "-y"]);
    b.restart(&harness);

    let is_left = || own(&a, 3).join("001.out").exists() || own(&b, 4).join("001.out").exists();
    until("that of the deleted runs is removed", || (!is_left()).then_some(()));
    for run in ["1", "2"] {
        assert_eq!(succeed(&harness, &a, &["logs", run]).0.lines().count(), 300_000);
    }
}
