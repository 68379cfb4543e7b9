//! Locks.

use super::{done, refused};
use crate::node::Home;

#[test]
fn a_lock_keeps_elements_apart() {
    let node = Home::new().up();
    let alone = "mkdir held && sleep 0.05 && rmdir held";
    done(node.windlass(&["run", "--array", "1-8", "--lock", "db", "--", "sh", "-c", alone]));
}

#[test]
fn a_run_waits_for_a_lock_and_says_so_until_it_is_larger() {
    let node = Home::new().up();
    done(node.windlass(&["run", "-d", "--lock", "db", "--", "sleep", "600"]));
    node.until(&["lock", "ls", "--json"], |listed| listed["locks"][0]["holders"][0] == 1);
    done(node.windlass(&["run", "-d", "--lock", "db", "--", "true"]));
    let why = done(node.windlass(&["why", "2"]));
    assert!(why.contains("the lock `db` is held by run 1"), "{why}");
    refused(node.windlass(&["run", "--lock", "db=2", "--", "true"]), "windlass lock set db 2");
    done(node.windlass(&["lock", "set", "db", "2"]));
    done(node.windlass(&["wait", "2"]));
}
