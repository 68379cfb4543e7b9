//! A cluster tells the truth about itself when parts of it fail, with either journal.

use testkit::text;

use crate::harness::Harness;

#[test]
fn down_ends_a_node_that_has_only_the_role_control() {
    let harness = Harness::new();
    let mut a = harness.start("a", &["up", "--roles", "control"]);
    let down = harness.ask(&a, &["down"]);
    assert!(down.status.success(), "{}", text(&down.stderr));
    assert!(a.exits_cleanly());
}
