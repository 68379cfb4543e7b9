//! What a node needs from its machine: its files outside the data directory.

use std::fs;

use testkit::find;

use crate::node::Home;

#[test]
fn the_published_token_and_the_ready_file_are_written_again() {
    let node = Home::new().up();
    fs::remove_dir_all(node.home().path().join("state")).unwrap();
    fs::remove_file(node.dir().with_extension("ready")).unwrap();
    find(|| node.windlass(&["run", "--", "true"]).0.status.success());
    assert_eq!(find(|| node.read_ready()), node.ready);
}
