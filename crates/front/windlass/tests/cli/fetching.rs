//! What a download does to the files that are there already.

use crate::jobs::{done, line, read, write};
use crate::node::{CommandOutput, Home, Node};

fn sh(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags = Vec::from_iter(flags.split(' '));
    node.windlass(&[&["run"], &flags[..], &["--", "sh", "-c", script]].concat())
}

#[test]
fn a_later_download_renames_as_the_run_would_have() {
    let node = Home::new().up();
    write(&node, "model", "baseline");
    done(sh(&node, "-d --get model=v2", "printf new > model"));
    done(line(&node, "wait 1"));
    done(line(&node, "artifact get 1"));
    assert_eq!([read(&node, "model"), read(&node, "v2")], ["baseline", "new"]);
    done(line(&node, "artifact get 1 --to plain"));
    assert_eq!(read(&node, "plain/model"), "new");

    done(sh(&node, "-d --array 1-2 --get model=all", "printf $WINDLASS_INDEX > model"));
    done(line(&node, "wait 2"));
    done(line(&node, "artifact get 2[2]"));
    assert_eq!([read(&node, "model"), read(&node, "all/2/model")], ["baseline", "2"]);
}
