//! The longest time that a quota allows.

use crate::jobs::{done, refused};
use crate::node::Home;

#[test]
fn a_quota_gives_its_time_to_tasks_without_a_timeout_and_refuses_a_longer_one() {
    let node = Home::new().up();
    done(node.windlass(&["quota", "set", "--default", "--max-time", "1s"]));
    assert_eq!(node.windlass(&["run", "--", "sleep", "600"]).0.status.code(), Some(124));
    refused(node.windlass(&["run", "--timeout", "2s", "--", "true"]), "a timeout of at most 1");
    done(node.windlass(&["run", "--every", "1h", "--name", "tick", "--", "sleep", "600"]));
    node.windlass(&["schedule", "run", "tick"]);
    node.until(&["status", "tick", "--json"], |status| status["run"]["state"] == "timed_out");
    done(node.windlass(&["quota", "set", "ann", "--max-time", "unlimited"]));
    done(node.windlass(&["run", "--timeout", "2h", "--", "true"]));
}
