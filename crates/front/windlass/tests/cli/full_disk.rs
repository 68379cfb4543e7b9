//! A node with a full disk keeps its data, reports the problem, and recovers when space is freed.

use testkit::{Mount, until};

use crate::node::{Home, Node};

/// Slightly more than a node needs for its first start.
const DISK_MIB: u32 = 224;

/// A node with its own small disk.
fn node() -> (Mount, Node) {
    let home = Home::new();
    let disk = Mount::ext4(&home.path().join("data"), DISK_MIB);
    (disk, home.up())
}

/// Stops the node before the disk is unmounted.
fn end((disk, mut node): (Mount, Node)) {
    assert!(node.windlass(&["down"]).0.status.success());
    node.ended();
    let home = node.into_home();
    drop(disk);
    drop(home);
}

fn takes_work(node: &Node) -> bool {
    let ran = node.windlass(&["run", "--", "echo", "again"]);
    ran.0.status.success() && ran.0.stdout == b"again\n"
}

fn check_in_service(node: &Node) {
    assert!(free(node) > 16 << 20, "{} bytes are free", free(node));
    let ran = node.windlass(&["run", "--", "echo", "again"]);
    assert_eq!(ran.0.stdout, b"again\n", "{ran}");
}

/// Runs a command to its end without output.
fn run(node: &Node, args: &[&str]) -> String {
    let run = node.windlass(&[&["run", "-d"], args].concat());
    let id = String::from_utf8(run.0.stdout.clone()).unwrap().trim().to_owned();
    let ended = node.windlass(&["wait", &id]);
    assert!(run.0.status.success() && ended.0.status.success(), "{run}{ended}");
    id
}

/// The output of a run, and the messages of `logs` on stderr.
fn logs(node: &Node, id: &str) -> (Vec<u8>, String) {
    let shown = node.windlass(&["logs", "--raw", id]);
    let is_incomplete = testkit::text(&shown.0.stderr).contains("the output is incomplete");
    assert_eq!(shown.0.status.code(), Some(is_incomplete.into()), "{shown}");
    (shown.0.stdout, String::from_utf8(shown.0.stderr).unwrap())
}

/// The bytes available to ordinary users.
fn free(node: &Node) -> u64 {
    let stat = rustix::fs::statvfs(node.home().path().join("data")).unwrap();
    stat.f_bavail * stat.f_frsize
}

#[test]
fn an_upload_that_does_not_fit_the_disk_is_refused() {
    let (disk, node) = node();
    let mut large = std::fs::File::create(node.home().path().join("large")).unwrap();
    let mut random = std::io::Read::take(std::fs::File::open("/dev/urandom").unwrap(), free(&node));
    std::io::copy(&mut random, &mut large).unwrap();
    let refused = node.windlass(&["run", "--upload", "large", "--", "true"]);
    assert!(refused.to_string().contains("the disk of the node is nearly full"), "{refused}");
    check_in_service(&node);
    end((disk, node));
}

#[test]
fn files_that_fill_the_disk_when_unpacked_are_the_fault_of_their_task() {
    let (disk, node) = node();
    // Equal chunks are stored once, so the upload itself fits.
    std::fs::write(node.home().path().join("large"), vec![1; free(&node) as usize]).unwrap();
    let run = node.windlass(&["run", "-d", "--upload", "large", "--", "true"]);
    assert!(run.0.status.success(), "{run}");
    node.until(&["status", "1", "--json"], |status| {
        status.to_string().contains("do not fit on the disk")
    });
    node.windlass(&["cancel", "1"]);
    until("the node takes work", || takes_work(&node));
    end((disk, node));
}

#[test]
fn large_output_does_not_take_a_node_out_of_service() {
    let (disk, node) = node();
    // The output of both runs together does not fit the disk.
    for _ in 0..2 {
        let id = run(&node, &["--", "seq", "1", "20000000"]);
        check_in_service(&node);
        let (shown, stderr) = logs(&node, &id);
        // On a slow disk more of the remaining output is dropped.
        assert!(shown.starts_with(b"1\n2\n3\n"), "{stderr}");
    }
    run(&node, &["--array", "1-4", "--", "seq", "1", "12000000"]);
    check_in_service(&node);
    let home = node.crash();
    let node = home.up();
    check_in_service(&node);
    end((disk, node));
}

#[test]
fn a_node_starts_on_a_full_disk_and_a_purge_makes_room() {
    let (disk, node) = node();
    (0..3).for_each(|_| drop(run(&node, &["--", "seq", "1", "6000000"])));
    let home = node.crash();
    disk.fill();
    let node = home.up();
    let purge = node.windlass(&["purge", "--all", "--yes"]);
    assert!(purge.0.status.success(), "{purge}");
    until("the node takes work", || takes_work(&node));
    end((disk, node));
}

#[test]
fn output_is_readable_while_another_file_fills_the_disk() {
    let (disk, node) = node();
    let path = |name: &str| node.home().path().join(name);
    let script = "seq 1 200000; : > written; while [ ! -e go ]; do sleep 0.01; done; seq 1 100000";
    let run = node.windlass(&["run", "-d", "--", "sh", "-c", script]);
    assert!(run.0.status.success(), "{run}");
    until("the first part is written", || path("written").exists());
    let all = (1..=200_000).map(|n| format!("{n}\n")).collect::<String>().into_bytes();
    until("the node has it", || logs(&node, "1").0 == all);
    let filler = disk.fill();
    std::fs::write(path("go"), "").unwrap();
    assert!(node.windlass(&["wait", "1"]).0.status.success());
    let check = || {
        let (shown, stderr) = logs(&node, "1");
        assert!(shown == all, "{} of {} bytes: {stderr}", shown.len(), all.len());
        assert_eq!(stderr.matches("[windlass: ").count(), 1, "{stderr}");
    };
    check();
    std::fs::remove_file(filler).unwrap();
    until("there is room again", || takes_work(&node));
    check();
    end((disk, node));
}

#[test]
fn a_pinned_task_frees_a_disk_that_is_nearly_full() {
    let (disk, node) = node();
    let old_log = node.home().path().join("data/old.log");
    let file = std::fs::File::create(&old_log).unwrap();
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(&file, flags, 0, free(&node) - (7 << 20)).unwrap();
    drop(file);

    let listed = node.windlass(&["run", "--on", "alpha", "--", "ls", old_log.to_str().unwrap()]);
    assert!(listed.stdout().ends_with("old.log\n"), "{listed}");
    node.until(&["node", "ls", "--json"], |nodes| nodes.to_string().contains("is nearly full"));
    assert!(!takes_work(&node));

    run(&node, &["--on", "alpha", "--", "rm", old_log.to_str().unwrap()]);
    until("there is room again", || takes_work(&node));
    end((disk, node));
}

#[test]
fn a_disk_without_a_limit_is_not_full() {
    let home = Home::new();
    let disk = Mount::unlimited(&home.path().join("data"));
    let node = home.up();
    assert!(takes_work(&node));
    end((disk, node));
}
