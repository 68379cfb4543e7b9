//! One command for each file, and the files that a task leaves without naming them.

use std::io::Read;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Stdio;

use crate::jobs::{done, line, read, refused, write};
use crate::node::{CommandOutput, Home, Node, until};

fn with_files(files: &[(&str, &str)]) -> Node {
    let node = Home::new().up();
    for (name, text) in files {
        let path = node.home().path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    node
}

/// Runs a script whose arguments are an element's file, and that without its extension.
fn script(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags = Vec::from_iter(flags.split(' '));
    node.windlass(&[&["run"], &flags[..], &["--", "sh", "-c", script, "sh", "{}", "{.}"]].concat())
}

fn exists(node: &Node, name: &str) -> bool {
    node.home().path().join(name).exists()
}

#[test]
fn each_element_gets_only_its_file_and_the_outputs_arrive_beside_the_inputs() {
    let odd = "in/take [2] a=b {x}";
    let node = with_files(&[
        ("in/a.wav", "a"),
        ("in/deep/b.wav", "b"),
        (&format!("{odd}.wav"), "c"),
        ("in/.a.wav", ""),
    ]);
    let loud = r#"find . -type f; tr a-z A-Z < "$1" > "$2.mp3""#;
    let seen = done(script(&node, "-k --each-file in/**/*.wav --get {.}.mp3", loud));

    assert_eq!(seen, format!("./in/a.wav\n./in/deep/b.wav\n./{odd}.wav\n"));
    let outputs = ["in/a", "in/deep/b", odd].map(|stem| read(&node, &format!("{stem}.mp3")));
    assert_eq!(outputs, ["A", "B", "C"]);

    done(line(&node, "artifact get 1 --to again"));
    done(line(&node, "artifact get 1 --to apart --by-index"));
    assert_eq!(
        [read(&node, "again/in/deep/b.mp3"), read(&node, "apart/2/in/deep/b.mp3")],
        ["B", "B"]
    );
}

#[test]
fn placeholders_are_filled_in_for_lines_sweeps_and_job_files() {
    let node = with_files(&[("in/a.txt", "a"), ("in/a.json", "{a}"), ("list", "in/a.txt\n")]);
    assert_eq!(
        done(line(&node, "run -k --each-line list -- echo {} {.} {/} {/.}")),
        "in/a.txt in/a a.txt a\n"
    );
    done(line(
        &node,
        "run --each-line list --upload {.}.json=x --get {/.}.out=results -- cp x {/.}.out",
    ));
    assert_eq!(read(&node, "results/a.out"), "{a}");

    done(line(&node, "run --matrix n=1,2 --get model-{n} -- touch model-{n}"));
    assert!(exists(&node, "model-1") && exists(&node, "model-2"));

    let task = "{each: [in/a.txt, in/a.json], paths: true, files: ['{}'], command: [cp, '{}', '{/}.copy'], artifacts: ['{/}.copy']}";
    write(&node, "job.yaml", &format!("tasks: [{task}]"));
    done(line(&node, "run --file job.yaml"));
    done(line(&node, "artifact get last"));
    assert_eq!([read(&node, "a.txt.copy"), read(&node, "a.json.copy")], ["a", "{a}"]);
}

#[test]
fn what_cannot_work_is_refused_before_anything_runs() {
    let node =
        with_files(&[("a.wav", ""), ("a.flac", ""), ("list", "/etc/passwd\n"), ("mac", "a\rb\r")]);
    for (words, why) in [
        ("--each-file a.* --get {.}.mp3 -- true", "`a.flac` and `a.wav` would both write `a.mp3`"),
        ("--matrix lr=1,2 --matrix seed=1,2 --get m-{lr} -- true", "as with `{seed}.out`"),
        ("--each-file a.* --get log -- true", "would both write `log`"),
        ("--each-file a.wav --get {.}.mp3={/}.x -- true", "not filled in after `=`"),
        ("--each-file *.ogg -- true", "no file matches `*.ogg`"),
        ("--each-file /etc/passwd -- true", "not below the current directory"),
        ("--each-line list --upload {} -- cat {}", "leads out of the task's directory"),
        ("--each-line list --get {}.gz -- gzip {}", "leads out of the task's directory"),
        ("--each-line list --replace @ --get @.gz -- gzip @", "`@` would not be filled in"),
        ("--each-line mac -- echo {}", "CR alone"),
        ("--each-file a.wav -- sh -c cat<{}", "pass it as an argument"),
        ("--each-file a.wav -- echo {#}", "WINDLASS_INDEX"),
        ("--each-file a.wav -- echo {//}/x", "dirname"),
        ("--each-file a.wav -- echo {1}", "--matrix"),
        ("--matrix n=1,2 -- echo {n} {.}", "`{.}` would not be filled in"),
        ("--array 1-2 -- sh -c $SLURM_ARRAY_TASK_ID", "$WINDLASS_INDEX"),
        ("--each-file a.wav -- wc -c", "does not name its file"),
        ("--get out --output log -- true", "`log` would be removed"),
        ("--upload /a/data --upload /b/data -- true", "would both be `data`"),
        ("-- gzip ::: a.wav", "--each-file"),
        ("-- gzip :::: list", "--each-line"),
    ] {
        refused(line(&node, &format!("run {words}")), why);
    }

    let shown = done(line(&node, "run --dry-run -j2 --each-file a.wav a.flac -- lame {} {}.mp3"));
    assert_eq!(shown, "lame a.wav a.wav.mp3\nlame a.flac a.flac.mp3\n");
    refused(line(&node, "status 1"), "run 1");
}

#[test]
fn the_index_of_slurm_is_refused_in_a_script_file_too() {
    let node = with_files(&[
        ("slurm.sh", "#SBATCH -a 1-2\necho $SLURM_ARRAY_TASK_ID\n"),
        ("both.sh", "echo ${SLURM_ARRAY_TASK_ID:-1}\n"),
    ]);
    refused(line(&node, "run --array 1-2 --upload slurm.sh -- sh slurm.sh"), "$WINDLASS_INDEX");
    done(line(&node, "run --array 1-2 -- sh both.sh"));
    refused(line(&node, "run --array 1-2 -- env sh slurm.sh"), "$WINDLASS_INDEX");
    refused(line(&node, "run -- sh slurm.sh"), "`-- env sh slurm.sh`");
    done(line(&node, "run -- env sh slurm.sh"));
    write(&node, "slurm.yaml", "tasks: [{command: [sh, slurm.sh]}]");
    refused(line(&node, "run --file slurm.yaml"), "`slurm.sh` has `#SBATCH` lines");
    write(&node, "slurm.yaml", "tasks: [{command: [env, sh, slurm.sh]}]");
    done(line(&node, "run --file slurm.yaml"));
}

#[test]
fn no_file_replaces_that_of_another_element_or_stems_from_a_failure() {
    let node = with_files(&[("a.txt", "a"), ("b.txt", "b")]);
    let collided =
        script(&node, "--each-file *.txt --get @changed", r#"cp "$1" log; cp "$1" "$2.out""#);
    assert_eq!(collided.0.status.code(), Some(125));
    refused(collided, "`1/main[1]` and `1/main[2]` have both written `log`");
    assert_eq!(["log", "a.out", "b.out"].map(|name| read(&node, name)), ["a", "a", "b"]);

    let edited = script(&node, "--each-file *.txt --get {}", r#"echo half > "$1"; test "$2" = a"#);
    refused(edited, "`2/main[2]` are not fetched");
    assert_eq!([read(&node, "a.txt"), read(&node, "b.txt")], ["half\n", "b"]);
    refused(line(&node, "artifact get 2 --to again"), "not all files of `2` were fetched");

    script(&node, "--each-file *.txt --get {.}.x", "false");
    refused(line(&node, "artifact get 3"), "`windlass why 3`");
}

#[test]
fn an_upload_that_comes_back_unchanged_replaces_nothing() {
    let node = with_files(&[
        ("a.in", "a"),
        ("b.in", "b"),
        ("res/a.out", "old"),
        ("res/b.out", "old"),
        ("res/notes", "old"),
    ]);
    let home = node.home().path().display().to_string();
    let work = format!(r#"cp "$1" "res/$2.out"; echo edited > {home}/res/notes"#);
    let results = || ["res/a.out", "res/b.out", "res/notes"].map(|name| read(&node, name));
    done(script(&node, "--each-file *.in --upload res --get res", &work));
    assert_eq!(results(), ["a", "b", "edited\n"]);

    for again in ["artifact get 1", "rerun --wait 1"] {
        done(line(&node, again));
        assert_eq!(results(), ["a", "b", "edited\n"], "{again}");
    }

    write(&node, "copy", "other");
    done(line(&node, "run --upload a.in --get-optional a.in=copy -- true"));
    assert_eq!(read(&node, "copy"), "a", "elsewhere it is an output like any");
}

#[test]
fn outputs_find_the_directories_links_and_modes_of_a_local_loop() {
    let node = with_files(&[("a.in", "a"), ("disk/a.out", "old")]);
    let home = node.home().path();
    symlink("disk", home.join("out")).unwrap();
    std::fs::set_permissions(home.join("disk/a.out"), PermissionsExt::from_mode(0o600)).unwrap();

    done(script(
        &node,
        "--each-file a.in --get out/{.}.out",
        r#"umask 022; cat "$1" > "out/$2.out""#,
    ));
    let mode = home.join("disk/a.out").metadata().unwrap().permissions().mode();
    assert_eq!((read(&node, "disk/a.out").as_str(), mode & 0o777), ("a", 0o600));

    let unnamed = script(&node, "--each-file a.in --get @changed", "mkdir out; touch out/planted");
    refused(unnamed, "is not a directory");
    assert!(!exists(&node, "disk/planted"));
}

#[test]
fn ordered_output_has_only_the_last_attempt_of_each_element() {
    let node = with_files(&[("list", "1\n2\n")]);
    let flaky = r#"printf "$1:$WINDLASS_ATTEMPT "; [ "$1$WINDLASS_ATTEMPT" != 11 ]"#;
    let ran = script(&node, "-k --retries 1 --retry-backoff 1ms --each-line list", flaky);
    assert!(ran.to_string().contains("element 1 was repeated; this was its stdout:\n1:1"), "{ran}");
    assert_eq!(done(ran), "1:2 2:1 ");
}

#[test]
fn a_rerun_fetches_for_a_client_that_was_killed() {
    let node = with_files(&[]);
    let home = node.home().path().display().to_string();
    let waits = format!("echo begun; until [ -e {home}/go ]; do sleep 0.02; done; echo made > out");
    let mut command = node.command(&["run", "--get", "out", "--", "sh", "-c", &waits]);
    let mut client = command.stdout(Stdio::piped()).spawn().unwrap();
    client.stdout.as_mut().unwrap().read_exact(&mut [0; 6]).unwrap();
    client.kill().unwrap();
    client.wait().unwrap();

    write(&node, "go", "");
    done(line(&node, "wait 1"));
    done(line(&node, "rerun --wait 1"));
    assert_eq!(read(&node, "out"), "made\n");
}

#[test]
fn the_output_of_a_later_element_waits_for_that_of_an_earlier_one() {
    let node = with_files(&[("list", "1\n2\n")]);
    let first_waits = r#"if [ $1 = 1 ]; then until [ -e go ]; do sleep 0.02; done; fi; printf $1; touch go; printf ,"#;
    assert_eq!(done(script(&node, "-k --cpus 0.1 --each-line list", first_waits)), "1,2,");
}

#[test]
fn a_rerun_waits_and_fetches_to_where_the_first_run_did() {
    let node = with_files(&[("a.txt", "a"), ("b.txt", "b"), ("elsewhere/x", "")]);
    let home = node.home().path().display().to_string();
    let flaky = format!(
        r#"[ "$2" = a ] || [ -e {home}/repaired ] || exit 3; cp "$1" "$2.out"; echo made "$2""#
    );
    let first = script(&node, "--each-file *.txt --get {.}.out=out", &flaky);
    assert_eq!((first.0.status.code(), exists(&node, "out/b.out")), (Some(3), false));

    refused(line(&node, "rerun --upload b.txt 1"), "only a new run can replace");
    assert_eq!(line(&node, "rerun --failed --wait 1").0.status.code(), Some(3));
    write(&node, "repaired", "");
    write(&node, "out/a.out", "edited since");
    let mut rerun = node.command(&["rerun", "--failed", "--wait", "2"]);
    let shown =
        done(CommandOutput(rerun.current_dir(format!("{home}/elsewhere")).output().unwrap()));
    assert!(shown.contains("[2] made b\n"), "{shown}");
    assert_eq!([read(&node, "out/a.out"), read(&node, "out/b.out")], ["edited since", "b"]);
}

#[test]
fn new_and_changed_files_are_kept_unless_they_are_discarded() {
    let train = "echo weights > model.pt; echo more >> notes";
    let node = with_files(&[("project/train.sh", train), ("project/notes", "")]);
    let ran = line(&node, "run --upload project=. -- sh train.sh");
    assert!(
        ran.to_string()
            .contains("run 1 has left 2 files (13 B), which `windlass artifact get 1` fetches"),
        "{ran}"
    );
    done(line(&node, "artifact get 1 --to got"));
    assert_eq!([read(&node, "got/model.pt"), read(&node, "got/notes")], ["weights\n", "more\n"]);
    assert!(!exists(&node, "got/train.sh"));

    for quiet in ["-- true", "--discard-changes -- sh train.sh"] {
        let ran = line(&node, &format!("run --upload project=. {quiet}"));
        assert!(ran.0.status.success() && !ran.to_string().contains("has left"), "{ran}");
    }
    refused(
        line(&node, "run --upload project=. -- truncate -s 2G large"),
        "`large` could not be kept",
    );
}

#[test]
fn a_large_upload_is_not_copied_for_each_element_and_none_sees_the_traces_of_another() {
    let node = with_files(&[("big/edited", "old\n"), ("big/deleted", "old\n"), ("big/same", "")]);
    std::fs::write(node.home().path().join("big/model"), vec![7; 5 << 20]).unwrap();
    for number in 10..40 {
        write(&node, &format!("{number}.in"), "");
    }
    let messy = r#"echo $(stat -c %i.%z big/model | tr -d ' ') $(ls *.in | wc -l) $(ls -A big) $(cat big/edited big/deleted)
        echo new > big/edited; rm big/deleted; mkdir -p big/new/deep; chmod 0 big/same"#;
    let seen = done(script(&node, "-k -j1 --each-file *.in --upload big --discard-changes", messy));

    let (mut copies, views): (Vec<_>, Vec<_>) =
        seen.lines().map(|line| line.split_once(' ').unwrap()).unzip();
    assert_eq!(views, ["1 deleted edited model same old old"; 30]);
    copies.sort_unstable();
    copies.dedup();
    assert!(copies.len() <= 10, "{} copies for 30 elements", copies.len());

    let work = node.home().path().join("data/work");
    until(|| (std::fs::read_dir(&work).unwrap().count() == 0).then_some(()));
}

#[test]
fn keep_order_prints_nothing_for_an_element_whose_last_attempt_was_silent() {
    let node = with_files(&[("list", "a\nb\n")]);
    let task =
        "test $1 = b && echo right && exit; test -e tried && exit; touch tried; echo wrong; exit 1";
    let output = script(&node, "-k --retries 1 --each-line list", task);
    assert!(output.to_string().contains("wrong"), "{output}");
    assert_eq!(done(output), "right\n");
}

#[test]
fn a_link_arrives_with_its_file_or_replaces_nothing() {
    let node = with_files(&[("a.txt", "a"), ("a.out", "earlier")]);
    let task = "echo new > real; ln -s real $2.out";
    let flags = "--each-file *.txt --get {.}.out";
    refused(script(&node, flags, "ln -s real $2.out"), "`a.out` is a link to `real`");
    assert_eq!(read(&node, "a.out"), "earlier");
    done(script(&node, flags, task));
    assert_eq!(read(&node, "a.out"), "new\n");

    let flags = ["run", "--upload", "a.txt", "--get", "a.out", "--get", "real"];
    done(node.windlass(&[&flags[..], &["--", "sh", "-c", task, "sh", "", "a"]].concat()));
    assert_eq!(read(&node, "a.out"), "new\n");
}
