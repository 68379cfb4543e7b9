//! A rerun takes a fix, and keeps what has succeeded.

use crate::jobs::{apply, done, line, read, refused, write};
use crate::node::{CommandOutput, Home, Node, until};

/// Waits for the run that a rerun has printed, and returns what that has said beside.
fn rerun(node: &Node, flags: &str, succeeds: bool) -> String {
    rerun_of(node, "last", flags, succeeds)
}

fn rerun_of(node: &Node, id: &str, flags: &str, succeeds: bool) -> String {
    let shown = line(node, &format!("rerun --failed {id} {flags}"));
    let said = shown.to_string();
    let ended = node.windlass(&["wait", done(shown).trim()]);
    assert_eq!(ended.0.status.success(), succeeds, "{ended}");
    said
}

/// `first` notes each time that it runs, and `second` reads its result.
fn job(test: &str) -> String {
    let first = "{name: first, script: 'echo ran >> ran; echo 42 > $WINDLASS_RESULT'}";
    let second = format!(
        "{{name: second, needs: [first], env: {{N: '${{tasks.first.result}}'}}, script: '{test}'}}"
    );
    let other = "{name: other, command: ['true']}";
    format!("name: j\nparams: {{a: x, b: x}}\ntasks: [{first}, {second}, {other}]")
}

#[test]
fn a_rerun_names_a_newer_version_and_can_take_it_with_other_parameters() {
    let node = Home::new().up();
    apply(&node, &job("false"));
    line(&node, "run j --param a=kept");
    apply(&node, &job("test $N$PARAM_A$PARAM_B = 42keptnew"));
    assert!(
        rerun(&node, "", false)
            .contains("although there is version 2; `--latest` uses that version")
    );
    assert!(!rerun(&node, "--latest", false).contains("version"));
    rerun(&node, "--param b=new", true);
    assert_eq!(read(&node, "ran"), "ran\n");
    let status = done(line(&node, "status last"));
    assert!(status.contains("j@2") && status.contains("a=kept, b=new"), "{status}");
}

#[test]
fn a_rerun_takes_a_corrected_file() {
    let node = Home::new().up();
    write(&node, "j.yaml", &job("false"));
    line(&node, "run --file j.yaml --param a=kept --env STAGE=test");
    refused(line(&node, "rerun --failed last --latest"), "`--file FILE` takes a job file");
    write(&node, "j.yaml", &job("test $N$PARAM_A = 42kept"));
    refused(line(&node, "rerun --failed last --file j.yaml"), "lacks the variable `STAGE`");
    write(&node, "j.yaml", &format!("env: {{STAGE: prod}}\n{}", job("test $N$PARAM_A = 42kept")));
    assert!(rerun(&node, "--file j.yaml", true).contains("differs from the old run in: `STAGE`\n"));
    assert_eq!(read(&node, "ran"), "ran\n");
}

#[test]
fn a_rerun_takes_a_new_upload_and_more_memory() {
    let node = Home::new().up();
    write(&node, "train.sh", "test $1 = 1 && echo old > $WINDLASS_RESULT");
    line(&node, "run --upload train.sh --memory 10MiB --matrix n=1,2 -- sh train.sh {n}");
    write(&node, "train.sh", "echo new > $WINDLASS_RESULT");
    assert!(
        rerun(&node, "", false).contains("`--upload PATH` or `--file FILE` uploads them again")
    );
    refused(line(&node, "rerun --failed last --memory 900TiB"), "memory");
    rerun(&node, "--upload train.sh --memory 20MiB", true);
    let results = line(&node, "results last --json").json();
    assert_eq!([0, 1].map(|at| results["results"][at]["result"].clone()), ["old", "new"]);
    assert!(done(line(&node, "status last --json")).contains(&(20 << 20).to_string()));
}

#[test]
fn a_rerun_takes_one_file_of_an_uploaded_directory() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("src")).unwrap();
    write(&node, "src/t.sh", "exit 1");
    line(&node, "run --upload src -- sh src/t.sh");
    write(&node, "src/t.sh", "exit 2");
    assert_eq!(line(&node, "rerun --wait --upload src/t.sh 1").0.status.code(), Some(2));
    write(&node, "src/t.sh", "exit 3");
    assert_eq!(line(&node, "rerun --wait --upload src 2").0.status.code(), Some(3));

    write(&node, "other", "");
    refused(line(&node, "rerun --upload other 1"), "the run has no upload `other`");
}

#[test]
fn a_directory_that_is_uploaded_again_loses_its_deleted_files() {
    let node = Home::new().up();
    let src = node.home().path().join("src");
    std::fs::create_dir_all(src.join("conf")).unwrap();
    write(&node, "src/conf/a", "a");
    write(&node, "src/conf/b", "b");
    write(&node, "src/conf.sh", "echo src/conf/*");
    line(&node, "run --upload src -- sh src/conf.sh");

    std::fs::rename(src.join("conf/b"), src.join("conf/c")).unwrap();
    assert_eq!(done(line(&node, "rerun --wait --upload src/conf 1")), "src/conf/a src/conf/c\n");
    std::fs::remove_file(src.join("conf/c")).unwrap();
    assert_eq!(done(line(&node, "rerun --wait --upload src 2")), "src/conf/a\n");
}

#[test]
fn the_old_file_of_an_element_does_not_hide_a_new_upload() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("src")).unwrap();
    write(&node, "src/a.txt", "good");
    write(&node, "src/b.txt", "bad");
    write(&node, "src/t.sh", "grep -q good $1");
    line(&node, "run --upload src --each-file src/*.txt -- sh src/t.sh {}");

    write(&node, "src/b.txt", "good");
    for path in ["src", "src/b.txt"] {
        let shown = line(&node, &format!("rerun --failed --upload {path} 1"));
        refused(shown, "`src/b.txt` has changed");
    }
    write(&node, "src/t.sh", "true");
    rerun_of(&node, "1", "--upload src/t.sh", true);

    // The element of this file is not repeated.
    write(&node, "src/a.txt", "edited");
    write(&node, "src/b.txt", "bad");
    rerun_of(&node, "1", "--upload src", true);
}

#[test]
fn a_rerun_with_an_upload_names_what_stays_old() {
    let node = Home::new().up();
    write(&node, "t.sh", "false");
    write(&node, "cfg", "");
    write(&node, "rows.csv", "n,m\n1,2\n");
    line(&node, "run --upload t.sh --upload cfg --each-row rows.csv -- sh t.sh {n}");

    let said = rerun(&node, "--upload t.sh", false);
    assert!(said.contains("changes: `cfg`, the list or table of the elements"), "{said}");
    assert!(!rerun(&node, "--upload t.sh --upload cfg", false).contains("`cfg`"));
}

#[test]
fn a_rerun_in_a_copy_of_the_project_leaves_the_results_of_the_original() {
    let node = Home::new().up();
    let within = |dir: &str, words: &str| {
        let mut command = node.command(&Vec::from_iter(words.split(' ')));
        CommandOutput(command.current_dir(node.home().path().join(dir)).output().unwrap())
    };
    for dir in ["p", "q"] {
        std::fs::create_dir(node.home().path().join(dir)).unwrap();
        write(&node, &format!("{dir}/t.sh"), &format!("printf {dir} > o"));
    }
    done(within("p", "run --upload t.sh --get o -- sh t.sh"));

    refused(within("q", "rerun --wait --upload t.sh 1"), "the results would replace those in");
    done(within("q", "rerun --upload t.sh 1"));
    done(line(&node, "wait 2"));
    done(within("q", "rerun --wait 2"));
    assert_eq!([read(&node, "p/o"), read(&node, "q/o")], ["p", "q"]);

    let original = within("q", "rerun --wait --upload ../p/t.sh 1");
    assert!(original.to_string().contains("/p`, as for the old run"), "{original}");
    done(original);
}

#[test]
fn the_rerun_of_a_tick_says_that_its_files_are_old_and_that_a_file_does_not_repair_it() {
    let node = Home::new().up();
    write(&node, "load.sh", "false");
    let job = "name: j\nschedule: 0 0 29 2 *\ntasks: [{files: [load.sh], script: sh load.sh}]";
    write(&node, "j.yaml", job);
    done(line(&node, "apply j.yaml"));
    done(line(&node, "schedule backfill j --from 2024-02-29 --to 2024-02-29"));
    node.until(&["ps", "--all", "--json"], |listed| listed["runs"][0]["state"] == "failed");
    write(&node, "load.sh", "true");
    let said = rerun_of(&node, "1", "", false);
    assert!(said.contains("this uses the same files as run 1; `--upload PATH`"), "{said}");
    assert!(rerun(&node, "--file j.yaml", true).contains("does not repair the tick of run 2"));
    done(line(&node, "apply j.yaml"));
    let latest = line(&node, "rerun --failed --latest 1");
    assert!(latest.0.status.success() && !latest.to_string().contains("same files"), "{latest}");
}

#[test]
fn one_task_runs_with_what_it_needs() {
    let node = Home::new().up();
    write(&node, "j.yaml", &job("test $N = 42"));
    done(line(&node, "run --file j.yaml --only second"));
    let results = done(line(&node, "results last"));
    assert!(results.contains("1/first") && !results.contains("1/other"), "{results}");
    refused(line(&node, "run --file j.yaml --only third"), "it has first, second, other");
}

#[test]
fn a_task_keeps_its_results_if_others_are_removed_or_moved() {
    let node = Home::new().up();
    let with = |test: &str, tasks: &str| job(test).replace("tasks: [", &format!("tasks: [{tasks}"));
    apply(&node, &with("false", "{name: legacy, array: 1-2, command: ['false']}, "));
    line(&node, "run j --param a=kept");

    apply(&node, &job("false"));
    rerun(&node, "--latest", false);
    assert!(done(line(&node, "status last")).contains("a=kept"));
    apply(&node, &job("test $N$PARAM_A = 42kept"));
    rerun(&node, "--latest", true);
    assert_eq!(line(&node, "status last/legacy --json").json()["elements"][0]["state"], "skipped");

    apply(&node, &with("true", "{name: legacy, script: 'echo back >> ran'}, "));
    done(line(&node, "rerun last/other --latest --wait"));
    assert_eq!(read(&node, "ran"), "ran\nback\n");
}

#[test]
fn a_rerun_does_not_mix_two_days() {
    let node = Home::new().up();
    apply(&node, &job("test $PARAM_A = 2026-03-02").replace("a: x", "a: {type: date}"));
    line(&node, "run j --param a=2026-03-01");
    refused(line(&node, "rerun --failed 1 --param a=2026-03-02"), "are for `a=2026-03-01`");
    done(line(&node, "rerun 1 --param a=2026-03-02 --wait"));
    assert_eq!(read(&node, "ran"), "ran\nran\n");
}

#[test]
fn a_rerun_takes_a_corrected_default_and_a_corrected_value_of_its_schedule() {
    let node = Home::new().up();
    let version = |region: &str, rate: &str| {
        format!(
            "name: j
schedule: {{cron: 0 0 29 2 *, params: {{region: {region}}}}}
params: {{region: none, rate: {rate}}}
tasks: [{{name: a, script: 'echo $PARAM_REGION $PARAM_RATE'}}, {{name: b, needs: [a], script: 'true'}}]"
        )
    };
    apply(&node, &version("ue", "low"));
    done(line(&node, "schedule backfill j --from 2024-02-29 --to 2024-02-29"));
    node.until(&["ps", "--all", "--json"], |listed| listed["runs"][0]["state"] == "succeeded");
    apply(&node, &version("us", "high"));

    refused(line(&node, "rerun 1/b --latest"), "the results of `a` cannot be kept");
    for flags in ["--latest", "--file job.yaml"] {
        let shown = line(&node, &format!("rerun 1 --wait {flags}"));
        assert!(shown.to_string().contains("this uses `region=us`"), "{shown}");
        assert!(done(shown).contains("us high"));
    }
    assert!(done(line(&node, "rerun 1 --wait --latest --param rate=low")).contains("us low"));
}

#[test]
fn two_reruns_do_not_write_one_output_file_at_once() {
    for (name, is_shared) in [("out-%a", true), ("out-%A-%a", false)] {
        let node = Home::new().up();
        write(&node, "t.sh", "false");
        line(&node, &format!("run --array 1-2 --output {name} -- sh t.sh"));
        write(&node, "t.sh", "sleep 600");
        done(line(&node, "rerun 1/main[1]"));

        let second = line(&node, "rerun --failed 1");
        if is_shared {
            refused(second, "run 2 repeats the same elements");
            done(line(&node, "rerun 1/main[2]"));
        } else {
            done(second);
        }
    }
}

#[test]
fn a_rerun_with_another_job_keeps_the_alerts_of_flags() {
    let node = Home::new().up();
    apply(&node, "name: tell\ntasks: [{script: echo told >> told}]");
    write(&node, "j.yaml", "tasks: [{script: 'true'}]");
    done(line(&node, "run --file j.yaml --on-failure job:tell"));

    write(&node, "j.yaml", "tasks: [{script: 'false'}]");
    done(line(&node, "rerun 1 --file j.yaml"));
    until(|| (read(&node, "told") == "told\n").then_some(()));

    apply(&node, "name: registered\ntasks: [{script: 'true'}]");
    done(line(&node, "run registered --on-failure job:tell"));
    apply(&node, "name: registered\ntasks: [{script: 'false'}]");
    done(line(&node, "rerun registered --latest"));
    until(|| (read(&node, "told") == "told\ntold\n").then_some(()));
}

#[test]
fn an_upload_from_a_subdirectory_does_not_leave_the_old_file_in_place() {
    let node = Home::new().up();
    let project = node.home().path().join("p");
    let within = |dir: &str, words: &str| {
        let mut command = node.command(&Vec::from_iter(words.split(' ')));
        CommandOutput(command.current_dir(project.join(dir)).output().unwrap())
    };
    std::fs::create_dir_all(project.join("src")).unwrap();
    write(&node, "p/src/t.sh", "echo old");
    done(within(".", "run --upload . -- sh src/t.sh"));

    write(&node, "p/src/t.sh", "echo new");
    refused(within("src", "rerun --wait --upload t.sh 1"), "use `--upload src/t.sh`");
    assert_eq!(done(within(".", "rerun --wait --upload src/t.sh 1")), "new\n");
}
