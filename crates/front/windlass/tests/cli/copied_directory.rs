//! A copy of a data directory that is used on the machine of its original.

use std::process::Command;

use testkit::{find, text};

use crate::node::{Home, runs};

#[test]
fn a_copy_does_not_start_beside_the_node_or_its_tasks() {
    let node = Home::new().up();
    assert!(node.windlass(&["run", "-d", "--", "sleep", "1000"]).0.status.success());
    let task = find(|| node.tasks().first().copied());
    let (original, copy) = (node.dir().to_owned(), node.home().path().join("copy"));
    // The node may remove a file while it is being copied.
    Command::new("cp").arg("-a").args([&original, &copy]).status().unwrap();
    let copy = copy.to_str().unwrap();
    let check_refused = |home: &Home| {
        let said =
            text(&home.windlass(&["up", "--api", "127.0.0.1:0", "--data-dir", copy]).0.stderr);
        assert!(said.contains(&format!("is a copy of `{}`", original.display())), "{said}");
        assert!(!home.windlass(&["down", "--data-dir", copy]).0.status.success());
        assert!(runs(task));
    };

    check_refused(node.home());
    let home = node.crash();
    check_refused(&home);

    let node = home.up();
    assert!(runs(task) && node.windlass(&["run", "--cpus", "0", "--", "true"]).0.status.success());
}
