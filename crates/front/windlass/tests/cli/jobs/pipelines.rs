//! What somebody meets who writes a first pipeline.

use super::{done, refused, write};
use crate::node::{Home, until};

#[test]
fn an_env_file_is_read_beside_its_job_and_only_plan_gives_advice() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    write(&node, "jobs/.env", "STAGE='in test'\r\n");
    let job =
        "name: a\ndescription: Greets.\nenv_file: .env\ntasks: [{script: \"false\\necho $STAGE\"}]";
    write(&node, "jobs/a.yaml", job);
    let plan = node.windlass(&["plan", "jobs/a.yaml"]).to_string();
    assert!(plan.contains("every viewer can see") && plan.contains("continues after"), "{plan}");
    let ran = node.windlass(&["run", "--file", "jobs/a.yaml"]);
    assert!(!ran.to_string().contains("warning"), "{ran}");
    assert_eq!(done(ran), "in test\n");
    assert!(done(node.windlass(&["status", "last"])).contains("Greets."));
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
