//! What somebody meets who writes a first pipeline.

use super::{done, line, masked, refused, write};
use crate::node::{Home, until};

#[test]
fn an_env_file_is_read_beside_its_job_and_sealed() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    write(&node, "jobs/.env", "STAGE='in test'\r\nDB_PASSWORD=sesame\nSIZE=1\n");
    let job = "name: a\ndescription: Greets.\nenv_file: .env\nenv: {SIZE: 2}
tasks: [{script: echo $STAGE $DB_PASSWORD $SIZE}]";
    write(&node, "jobs/a.yaml", job);
    let mut run = node.command(&["run", "--file", "jobs/a.yaml", "--env-all"]);
    assert_eq!(run.env("STAGE", "mine").output().unwrap().stdout, b"in test *** 2\n");
    assert!(done(line(&node, "status last")).contains("Greets."));

    done(line(&node, "apply jobs/a.yaml"));
    assert_eq!(masked(line(&node, "run a")), "in test *** 2\n");
    for command in ["job show a", "status last --json"] {
        assert!(!done(line(&node, command)).contains("sesame"), "{command}");
    }
    assert!(done(line(&node, "apply jobs/a.yaml")).contains("unchanged"));
    write(&node, "jobs/.env", "DB_PASSWORD=another");
    assert!(done(line(&node, "apply jobs/a.yaml")).contains("version 2"));
}

#[test]
fn a_task_that_misses_its_script_is_told_about_files() {
    let node = Home::new().up();
    write(&node, "build.sh", "echo built > out");
    write(&node, "a.yaml", "tasks: [{script: sh build.sh, artifacts: [out]}]");
    refused(node.windlass(&["run", "--file", "a.yaml"]), "`files: [build.sh]`");
    assert!(done(node.windlass(&["why", "last"])).contains("`files:`"));
    refused(node.windlass(&["run", "--get", "out", "--", "sh", "build.sh"]), "`--upload build.sh`");
}

#[test]
fn optional_artifacts_are_passed_on_if_they_exist() {
    let node = Home::new().up();
    let job = "defaults: {optional_artifacts: [log, '*.png']}
tasks:
  - {name: some, script: echo here > log}
  - {name: none, script: 'true'}
  - {name: end, needs: [some, none], script: cat needs/some/log}";
    write(&node, "a.yaml", job);
    assert_eq!(done(node.windlass(&["run", "--file", "a.yaml"])), "[end] here\n");
    let get = |flag| node.windlass(&["run", flag, "a", "--get-optional", "b", "--", "touch", "b"]);
    done(get("--get-optional"));
    assert!(node.home().path().join("b").exists());
    refused(get("--get"), "it has left no `a`");
}

#[test]
fn ps_takes_a_name_and_says_what_a_run_waits_for() {
    let node = Home::new().up();
    write(&node, "a.yaml", "name: gate\ntasks: [{approval: true}]");
    write(
        &node,
        "b.yaml",
        "name: flaky\ntasks: [{script: 'false', retries: {attempts: 1, backoff: {base: 1h, max: 1h}}}]",
    );
    for (file, name, state) in [("a.yaml", "gate", " approval "), ("b.yaml", "flaky", " retrying ")]
    {
        done(node.windlass(&["run", "-d", "--file", file]));
        let table = || Some(done(node.windlass(&["ps", name]))).filter(|it| it.contains(state));
        assert_eq!(until(table).lines().count(), 2);
    }
    let run = &node.windlass(&["ps", "flaky", "--json"]).json()["runs"][0];
    assert_eq!((&run["state"], &run["awaiting_retry"]), (&"queued".into(), &1.into()));
    refused(node.windlass(&["ps", "1"]), "windlass status 1");
}
