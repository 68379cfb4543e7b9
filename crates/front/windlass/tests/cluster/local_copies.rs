//! Data that every control node stores itself, item lists and history, must survive the loss of the node that received
//! it.

use std::path::Path;

use testkit::{text, until};

use crate::harness::{Harness, Node};

/// The number of item lists on a node's disk.
fn lists(node: &Node) -> usize {
    let names = |dir: &Path| std::fs::read_dir(dir).unwrap().count();
    names(&node.dir().join("blobs"))
}

#[test]
pub(crate) fn an_item_list_survives_the_node_that_received_it() {
    let harness = Harness::new();
    let [mut leads, takes, other] = harness.three();
    let list = harness.path("list");
    std::fs::write(&list, (1..=9).map(|n| format!("item {n}\n")).collect::<String>()).unwrap();

    // A follower receives the list, and the leader hands out its items.
    let list = list.to_str().unwrap();
    let run = ["run", "--each-line", list, "--", "sh", "-c", "echo got $WINDLASS_ITEM"];
    let shown = harness.ask(&takes, &run);
    let shown = text(&shown.stdout);
    assert_eq!(shown.matches("got item").count(), 9, "{shown}");
    until("every control node has it", || {
        [&leads, &takes, &other].iter().all(|node| lists(node) == 1).then_some(())
    });

    // The next leader hands out the remaining items, though the list was never uploaded there.
    let slow = "test $WINDLASS_INDEX -lt 3 || sleep 1; echo got $WINDLASS_ITEM";
    let run = ["run", "-d", "--each-line", list, "--cpus", "2", "--", "sh", "-c", slow];
    let run = harness.json(&takes, &run).unwrap()["run"].as_u64().unwrap().to_string();
    leads.kill();
    let end = harness.ask(&other, &["wait", &run]);
    assert!(end.status.success(), "{}{}", text(&end.stdout), text(&end.stderr));
    // An element may have ended on the old leader, which then has its output.
    leads.restart(&harness);
    until("each element shows its item", || {
        let shown = text(&harness.ask(&other, &["logs", &run]).stdout);
        (1..=9).all(|n| shown.contains(&format!("got item {n}"))).then_some(())
    });
}

#[test]
fn a_list_must_be_on_two_of_three_control_nodes() {
    let harness = Harness::new();
    let [takes, b, c] = harness.three();
    let list = harness.path("list");
    std::fs::write(&list, "one\ntwo\n").unwrap();
    let run =
        ["run", "--each-line", list.to_str().unwrap(), "--", "sh", "-c", "echo $WINDLASS_ITEM"];
    // Replacing the directory by a file prevents the node from storing lists.
    let blobs = [&b, &c].map(|node| node.dir().join("blobs"));
    for dir in &blobs {
        std::fs::remove_dir_all(dir).unwrap();
        std::fs::write(dir, "").unwrap();
    }
    let stderr = harness.first_refusal(&takes, &run);
    assert!(stderr.contains("on 1 of 3 control nodes, and 2 copies are needed"), "{stderr}");
    assert_eq!(
        harness.json(&takes, &["ps", "--all"]).unwrap()["runs"].as_array().unwrap().len(),
        0
    );
    std::fs::remove_file(&blobs[0]).unwrap();
    std::fs::create_dir(&blobs[0]).unwrap();
    let done = harness.ask(&takes, &run);
    assert!(done.status.success(), "two of three nodes have it: {}", text(&done.stderr));
    assert_eq!(lists(&b), 1);
}

#[test]
pub(crate) fn a_control_node_that_lost_its_lists_fetches_them() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    let list = harness.path("list");
    std::fs::write(&list, "one\ntwo\n").unwrap();
    let list = list.to_str().unwrap();
    let run = ["run", "--each-line", list, "--", "sh", "-c", "echo got $WINDLASS_ITEM"];
    assert!(harness.ask(&b, &run).status.success());
    assert_eq!(lists(&a), 1, "the leader fetches the list it needs");
    for entry in std::fs::read_dir(a.dir().join("blobs")).unwrap() {
        std::fs::remove_file(entry.unwrap().path()).unwrap();
    }
    let again = text(&harness.ask(&b, &["rerun", "1"]).stdout);
    assert!(harness.ask(&b, &["wait", again.trim()]).status.success());
    let again = text(&harness.ask(&b, &["logs", again.trim()]).stdout);
    assert!(again.contains("got one") && again.contains("got two"), "{again}");
}

#[test]
pub(crate) fn a_purge_affects_all_nodes_permanently() {
    let harness = Harness::new();
    let [a, b, mut c] = harness.three();
    for name in ["gone", "stays"] {
        assert!(harness.ask(&a, &["run", "--name", name, "--", "echo", "secret"]).status.success());
    }
    let listed = |node: &Node| {
        let runs = harness.json(node, &["ps", "--all"])?["runs"].as_array()?.clone();
        Some(runs.iter().map(|run| run["name"].clone()).collect::<Vec<_>>())
    };
    let purged = harness.json(&b, &["purge", "--name", "gone", "-y"]).unwrap();
    assert_eq!(purged["runs"], 1);
    assert_eq!(listed(&b).unwrap(), ["stays"], "immediately at the node that was called");
    for node in [&a, &c] {
        until("it is gone there, too", || (listed(node)? == ["stays"]).then_some(()));
    }
    assert!(harness.ask(&a, &["run", "--name", "gone", "--", "true"]).status.success());
    c.end();
    c.restart(&harness);
    until("only what had ended by then is gone", || {
        (listed(&c)? == ["gone", "stays"]).then_some(())
    });
}

#[test]
fn a_new_control_node_receives_the_history() {
    let harness = Harness::new();
    // Frequent snapshots truncate the journal, so that the new node has to start from a snapshot.
    let words = ["up", "--peer", "127.0.0.1:0", "--checkpoint-size", "10KiB"];
    let a = harness.start("a", &words);
    let mut runs = 0;
    until("the beginning of the journal is gone", || {
        let run =
            ["run", "--name", "one", "--array", "1-40", "--", "sh", "-c", "echo $WINDLASS_INDEX"];
        assert!(harness.ask(&a, &run).status.success());
        runs += 1;
        let snapshots = std::fs::read_dir(a.dir().join("journal")).unwrap();
        let names = snapshots.filter_map(|entry| entry.unwrap().file_name().into_string().ok());
        let whole = names.filter(|name| name.ends_with(".snapshot")).count();
        (runs > 3 && whole > 1).then_some(())
    });
    let b = harness.join("b", &a, "control");
    until("its history is there", || {
        let known = harness.json(&b, &["ps", "--all"])?;
        (known["runs"].as_array()?.len() == runs).then_some(())
    });
    let copied = harness.log("b").matches("history was copied from another node").count();
    assert_eq!(copied, 1, "{}", harness.log("b"));
    let [ours, theirs] = [&b, &a].map(|node| text(&harness.ask(node, &["audit"]).stdout));
    assert_eq!(ours, theirs);
    assert_eq!(ours.matches("submit").count(), runs);
}

#[test]
pub(crate) fn a_list_that_every_control_node_has_lost_is_not_waited_for() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control");
    std::fs::write(harness.path("list"), "an item\n").unwrap();
    harness.json(&a, &["run", "-d", "--", "sleep", "600"]).unwrap();
    let run = ["run", "-d", "--after", "1:all_done", "--stdin=list", "--", "true"];
    harness.json(&a, &run).unwrap();
    until("both have it", || (lists(&a) + lists(&b) == 2).then_some(()));
    until("both have lost it", || {
        for node in [&a, &b] {
            let files = std::fs::read_dir(node.dir().join("blobs")).unwrap().flatten();
            files.for_each(|file| _ = std::fs::remove_file(file.path()));
        }
        (lists(&a) + lists(&b) == 0).then_some(())
    });
    harness.json(&a, &["cancel", "1"]).unwrap();
    until("it is tried again", || {
        let status = harness.json(&a, &["status", "2"])?;
        (status["elements"][0]["attempts"].as_array()?.len() > 1).then_some(())
    });
}
