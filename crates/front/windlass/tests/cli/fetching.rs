//! What a download does to the files that are there already.

use crate::jobs::{done, line, read, refused, write};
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

#[test]
fn an_upload_that_was_edited_here_is_not_replaced() {
    for flags in ["-d --upload log --get log", "-d --upload log"] {
        let node = Home::new().up();
        write(&node, "log", "head ");
        done(sh(&node, flags, "printf a >> log"));
        done(sh(&node, flags, "printf b >> log"));
        done(line(&node, "wait 1 2"));
        done(line(&node, "artifact get 1"));

        let second = line(&node, "artifact get 2");
        assert_eq!(second.0.status.code(), Some(1), "{second}");
        refused(second, "`log` is kept, and that of the run is `log.run-2`");
        assert_eq!([read(&node, "log"), read(&node, "log.run-2")], ["head a", "head b"]);
    }
}

#[test]
fn an_edit_during_a_run_is_kept() {
    let node = Home::new().up();
    write(&node, "log", "old");
    let script = format!("printf typed > {}/log; printf new > log", node.home().path().display());
    let ran = sh(&node, "--upload log --get log", &script);
    assert_eq!(ran.0.status.code(), Some(125), "{ran}");
    assert_eq!([read(&node, "log"), read(&node, "log.run-1")], ["typed", "new"]);
}

#[test]
fn a_run_and_its_reruns_replace_what_they_have_fetched() {
    let node = Home::new().up();
    write(&node, "log", "run ");
    done(sh(&node, "--upload log --get log", "printf $WINDLASS_RUN >> log"));
    for (again, expected) in [
        ("artifact get 1", "run 1"),
        ("rerun --wait 1", "run 2"),
        ("rerun --wait 1", "run 3"),
        ("artifact get 1", "run 1"),
    ] {
        done(line(&node, again));
        assert_eq!(read(&node, "log"), expected, "{again}");
    }
}

#[test]
fn an_output_that_stems_from_the_upload_is_pointed_out() {
    let node = Home::new().up();
    write(&node, "out", "old");
    for (flags, script, is_noted) in [
        ("--upload out --get out", "true", true),
        ("--upload out --get o*=copy", "true", true),
        ("--upload out --get o*", "touch other", false),
        ("--upload out --get-optional out", "true", false),
        ("--each-file out --get {}", "true $WINDLASS_ITEM", false),
        ("--upload out --get out", "echo new > out", false),
    ] {
        let ran = sh(&node, flags, script);
        let has_note = ran.to_string().contains("has come back as it was uploaded");
        assert_eq!(has_note, is_noted, "{flags}: {ran}");
        done(ran);
    }
}
