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

#[test]
fn a_file_that_was_written_after_the_submission_is_kept_without_any_record() {
    let node = Home::new().up();
    write(&node, "out", "earlier");
    write(&node, "job.yaml", "tasks: [{script: printf new > out, artifacts: [out]}]");
    done(line(&node, "run --file job.yaml"));
    for _ in 0..2 {
        done(line(&node, "artifact get 1"));
        assert_eq!(read(&node, "out"), "new");
    }

    write(&node, "out", "mine");
    refused(line(&node, "artifact get 1"), "written here in the meantime");
    assert_eq!([read(&node, "out"), read(&node, "out.run-1")], ["mine", "new"]);
}

#[test]
fn a_rerun_does_not_bring_back_an_old_upload_over_an_edit() {
    let node = Home::new().up();
    write(&node, "code", "old");
    write(&node, "job.yaml", "tasks: [{files: [code], script: touch out, artifacts: ['.']}]");
    done(line(&node, "run --file job.yaml"));
    write(&node, "code", "mine");
    done(line(&node, "rerun --wait 1"));
    line(&node, "artifact get 2");
    assert_eq!(read(&node, "code"), "mine");
}

#[test]
fn a_rerun_leaves_alone_what_was_fetched_later() {
    let node = Home::new().up();
    let script = "test $WINDLASS_INDEX$WINDLASS_RUN != 21 && printf made > m-$WINDLASS_INDEX";
    done(sh(&node, "-d --matrix s=1,2 --get m-{s}", &format!(": $WINDLASS_ITEM; {script}")));
    line(&node, "wait 1");
    done(line(&node, "artifact get 1 --succeeded"));
    write(&node, "m-1", "better");
    done(line(&node, "rerun --failed --wait 1"));
    assert_eq!([read(&node, "m-1"), read(&node, "m-2")], ["better", "made"]);
}

#[test]
fn a_rerun_notices_another_run_in_the_place_of_what_it_inherits() {
    for (get, first) in [("m-{s}", "m-1"), ("m-*", "1/m-1")] {
        let node = Home::new().up();
        let flags = format!("--matrix s=1,2 --get {get}");
        let script =
            "test $WINDLASS_INDEX$WINDLASS_RUN != 21 && printf $WINDLASS_RUN > m-$WINDLASS_ITEM_S";
        sh(&node, &flags, script);
        done(sh(&node, &flags, script));
        refused(line(&node, "rerun --failed --wait 1"), &format!("`{first}` is kept"));
        assert_eq!([read(&node, first), read(&node, &format!("{first}.run-3"))], ["2", "1"]);
    }
}

#[test]
fn what_a_failure_has_left_replaces_nothing() {
    let node = Home::new().up();
    write(&node, "out", "good");
    let failed = sh(&node, "--get out", "printf half > out; exit 3");
    assert_eq!(failed.0.status.code(), Some(3), "{failed}");
    refused(line(&node, "artifact get 1"), "with what a failure has left");
    assert_eq!([read(&node, "out"), read(&node, "out.run-1")], ["good", "half"]);
}

#[test]
fn a_named_file_that_is_still_the_uploaded_one_counts_as_missing() {
    let node = Home::new().up();
    write(&node, "out", "old");
    refused(sh(&node, "--upload out --get out", "touch other"), "it has left no new `out`");
    assert_eq!(sh(&node, "--upload out --get out", "exit 3").0.status.code(), Some(3));
    done(sh(&node, "--upload out --get out", "printf old > out"));
}

#[test]
fn the_download_of_an_incomplete_sweep_fails() {
    let node = Home::new().up();
    done(sh(&node, "-d --array 1-3 --get m", "test $WINDLASS_INDEX != 3 && printf new > m"));
    line(&node, "wait 1");
    refused(line(&node, "artifact get 1"), "1 element is unfinished or without success");
    assert_eq!(read(&node, "2/m"), "new");
    done(line(&node, "artifact get 1 --succeeded"));
    done(line(&node, "artifact get 1[1-2]"));
}

#[test]
fn files_of_an_earlier_run_are_named() {
    let node = Home::new().up();
    done(sh(&node, "--get out", "mkdir out; touch out/a out/b"));
    let second = sh(&node, "--get out", "mkdir out; touch out/a out/c");
    assert!(second.to_string().contains("not from `2`: `out/b`"), "{second}");
    done(second);
    refused(sh(&node, "--upload out --get out", "rm out/b; echo new > out/a"), "`out/b`");

    done(sh(&node, "--array 1-3 --get m", "touch m"));
    refused(sh(&node, "--array 1-2 --get m", "touch m"), "not from `5`: `3`");
    done(sh(&node, "--array 4-5 --get m", "touch m"));
}

#[test]
fn a_smaller_sweep_fails_the_download_whatever_it_adds() {
    let script = ": $WINDLASS_ITEM; mkdir out; touch out/score out/log-$WINDLASS_RUN";
    for values in ["5,6", "5"] {
        let node = Home::new().up();
        done(sh(&node, "--matrix lr=1,2,3 --get out=res", script));
        refused(sh(&node, &format!("--matrix lr={values} --get out=res"), script), "`res/3`");
    }
}

#[test]
fn a_larger_sweep_is_noticed_by_files_with_other_names() {
    let node = Home::new().up();
    let script = "touch $WINDLASS_INDEX.csv";
    done(sh(&node, "--array 1-3 --get *.csv", script));
    done(line(&node, "artifact get 1[3] --to 2024"));
    // Another stage replaces only its own files.
    for _ in 0..2 {
        done(sh(&node, "--array 1-2 --get plot", "touch plot"));
    }

    let smaller = sh(&node, "--array 1-2 --get *.csv", script);
    assert!(!smaller.to_string().contains("`2024`"), "{smaller}");
    refused(smaller, "not from `4`: `3`");
    refused(line(&node, "artifact get 4"), "not from `4`: `3`");

    std::fs::remove_dir_all(node.home().path().join("3")).unwrap();
    done(line(&node, "artifact get 4"));
}

#[test]
fn chosen_elements_of_an_array_may_be_repeated() {
    let node = Home::new().up();
    for indices in ["1-4", "1", "1,4", "1-3:2", "2-3"] {
        done(sh(&node, &format!("--array {indices} --get m"), "touch m"));
    }
}

#[test]
fn a_task_may_delete_its_inputs() {
    for (flags, may_delete) in [
        ("--upload work/data --get work/data", true),
        ("--upload work/data/in --get work/data", true),
        ("--upload work --get work/data/in.gz", true),
        ("--upload work --get work/data", false),
    ] {
        let node = Home::new().up();
        std::fs::create_dir_all(node.home().path().join("work/data")).unwrap();
        write(&node, "work/data/in", "raw");
        let ran = sh(&node, flags, "mv work/data/in work/data/in.gz");
        assert_eq!(ran.0.status.success(), may_delete, "{flags}: {ran}");
        assert_eq!([read(&node, "work/data/in"), read(&node, "work/data/in.gz")], ["raw", "raw"]);
    }
}

#[test]
fn fewer_matches_than_before_fail_the_download() {
    let node = Home::new().up();
    write(&node, "input.csv", "mine");
    done(sh(&node, "--get *.csv", "touch a.csv b.csv c.csv"));
    write(&node, "c.csv", "edited");

    let fewer = sh(&node, "--get *.csv", "touch a.csv");
    let text = fewer.to_string();
    assert!(!text.contains("`input.csv`") && !text.contains("`c.csv`"), "{text}");
    refused(fewer, "not from `2`: `b.csv`");
    refused(line(&node, "artifact get 2"), "not from `2`: `b.csv`");

    std::fs::remove_file(node.home().path().join("b.csv")).unwrap();
    done(line(&node, "artifact get 2"));
}

#[test]
fn runs_may_add_to_a_collection() {
    let node = Home::new().up();
    for name in ["a", "b", "a"] {
        done(sh(&node, "--get *.png", &format!("touch {name}.png")));
    }
    for name in ["a", "b"] {
        done(sh(&node, "--get out", &format!("mkdir out; touch out/latest out/{name}")));
    }
    for values in ["1,2", "2"] {
        done(line(&node, &format!("run --matrix s={values} --get m-{{s}} -- touch m-{{s}}")));
    }
}

#[test]
fn an_element_without_files_does_not_keep_those_of_an_earlier_run() {
    for (flags, script, old) in [
        ("--array 1-3 --get-optional m", "touch m", "`2/m`"),
        ("--array 1-3 --get @changed=all", "touch m", "`all/2/m`"),
        ("--matrix s=1,2,3 --get-optional m-{s}", "touch m-$WINDLASS_ITEM_S", "`m-2`"),
    ] {
        let node = Home::new().up();
        done(sh(&node, flags, script));
        refused(sh(&node, flags, &format!("test $WINDLASS_INDEX = 2 || {script}")), old);
        refused(line(&node, "artifact get 2"), old);
    }
}

#[test]
fn an_element_that_is_left_out_does_not_keep_the_files_of_an_earlier_run() {
    for (get, old) in [("m-*", "2/m-2"), ("m-*=all", "all/2/m-2"), ("m-{s}", "m-2")] {
        let node = Home::new().up();
        let flags = format!("--matrix s=1,2,3 --get {get}");
        let script = "test $WINDLASS_INDEX$WINDLASS_RUN != 22 && touch m-$WINDLASS_ITEM_S";
        done(sh(&node, &flags, script));
        done(sh(&node, &format!("-d {flags}"), script));
        line(&node, "wait 2");
        refused(line(&node, "artifact get 2 --succeeded"), &format!("not from `2`: `{old}`"));

        std::fs::remove_file(node.home().path().join(old)).unwrap();
        done(line(&node, "artifact get 2 --succeeded"));
    }
}

/// A node after a run that has left `model` and `log` in `work/out`.
fn with_old_outputs() -> Node {
    let node = Home::new().up();
    let script = "mkdir -p work/out; cd work/out; printf old > model; printf old > log";
    done(sh(&node, "--get work/out", script));
    node
}

#[test]
fn an_old_output_that_an_upload_takes_along_is_no_result() {
    for (get, script) in [
        ("--get work/out", "printf new > work/out/log"),
        ("--get work/out/*", "printf new > work/out/log"),
        ("--get-optional work/out/model", "true"),
    ] {
        let node = with_old_outputs();
        let old = "not from `2`: `work/out/model`";
        refused(sh(&node, &format!("--upload work {get}"), script), old);
        refused(line(&node, "artifact get 2"), old);

        std::fs::remove_file(node.home().path().join("work/out/model")).unwrap();
        done(line(&node, "artifact get 2 --to clean"));
        assert!(!node.home().path().join("clean/work/out/model").exists());
    }
}

#[test]
fn an_uploaded_file_beside_an_old_output_makes_no_collection() {
    let node = with_old_outputs();
    write(&node, "work/out/.gitkeep", "");
    let ran = sh(&node, "--upload work --get work/out", "printf new > work/out/log");
    refused(ran, "not from `2`: `work/out/model`");
}

#[test]
fn a_sweep_does_not_spread_an_old_output() {
    let node = with_old_outputs();
    done(sh(&node, "--array 1-2 --upload work --get work/out", "printf new > work/out/log"));
    assert_eq!(read(&node, "2/work/out/log"), "new");
    assert!(!node.home().path().join("2/work/out/model").exists());
}

#[test]
fn a_task_may_build_on_old_outputs() {
    for (flags, script) in [
        ("--upload work --get work/out", "printf new > work/out/log; touch work/out/more"),
        ("--upload work --get work/out", "cd work/out; printf old > model; printf old > log"),
        ("--upload work --upload work/out --get work/out", "printf new > work/out/log"),
        ("--upload work/out --get work/out/*", "printf new > work/out/log"),
        ("--upload work/out/model --get-optional work/out/model", "true"),
    ] {
        let node = with_old_outputs();
        done(sh(&node, flags, script));
        assert_eq!(read(&node, "work/out/model"), "old", "{flags}");
    }
}

#[test]
fn an_output_may_be_written_again_with_its_content_and_time() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("work")).unwrap();
    write(&node, "work/cfg", "c");
    for _ in 0..3 {
        let ran = sh(&node, "--upload work --get work/out", "cd work; mkdir -p out; cp -p cfg out");
        assert!(!ran.to_string().contains("as it was uploaded"), "{ran}");
        done(ran);
    }
    done(line(&node, "artifact get 3 --to clean"));
    assert_eq!(read(&node, "clean/work/out/cfg"), "c");
}

#[test]
fn a_link_to_what_would_be_lost_arrives_as_a_copy() {
    let node = Home::new().up();
    write(&node, "table", "input");
    let script = "mkdir -p ckpt/9 out/run; printf weights > ckpt/9/w; ln -s 9 ckpt/last; cd out
        ln -s ../ckpt/last/w best; ln -s ../ckpt/9 all
        ln -s run latest; ln -s ../table input; ln -s none dangling; ln -s loop loop; ln -s .. up";
    done(sh(&node, "--upload table --get out", script));
    assert_eq!([read(&node, "out/best"), read(&node, "out/all/w")], ["weights", "weights"]);
    for name in ["latest", "input", "dangling", "loop", "up"] {
        assert!(node.home().path().join("out").join(name).is_symlink(), "{name}");
    }
    assert!(!done(line(&node, "artifact ls 1")).contains("ckpt"));
}

#[test]
fn what_only_a_failure_leaves_is_no_old_result() {
    let node = Home::new().up();
    sh(&node, "--get-optional crash", "touch crash; exit 3");
    done(sh(&node, "--get-optional crash", "true"));
}

#[test]
fn a_new_name_does_not_depend_on_the_cache() {
    let node = Home::new().up();
    done(sh(&node, "-d --get model=v2", "printf new > model"));
    done(line(&node, "wait 1"));
    let got =
        node.command(&["artifact", "get", "1"]).env("XDG_CACHE_HOME", "/nowhere").output().unwrap();
    assert!(got.status.success());
    assert_eq!(read(&node, "v2"), "new");
}

#[test]
fn the_layout_does_not_depend_on_what_has_finished() {
    let node = Home::new().up();
    let job = "tasks:
- {name: make, array: 1-2, script: printf made > m, artifacts: [m]}
- {name: ask, approval: true}
- {name: sum, needs: [ask], script: touch m, artifacts: [m]}";
    write(&node, "job.yaml", job);
    done(line(&node, "run -d --file job.yaml"));
    done(line(&node, "wait 1/make"));
    let script = "printf made > m; while test $WINDLASS_INDEX = 2; do sleep 1; done";
    done(sh(&node, "-d --array 1-2 --parallel 1 --get m", script));
    done(line(&node, "wait 2/main[1]"));

    for (at, (id, path)) in
        [("1", "make/1/m"), ("1/make", "1/m"), ("2", "1/m"), ("2[1]", "m")].into_iter().enumerate()
    {
        done(line(&node, &format!("artifact get {id} --succeeded --to got{at}")));
        assert_eq!(read(&node, &format!("got{at}/{path}")), "made", "{id}");
    }
    done(line(&node, "cancel 2"));
}
