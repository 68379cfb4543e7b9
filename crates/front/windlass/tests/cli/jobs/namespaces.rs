//! Jobs with one name in several namespaces.

use super::{apply, done, line, read, refused, set_secret, write};
use crate::node::Home;

#[test]
fn commands_take_a_namespace_and_a_bare_name_means_the_default_one() {
    let node = Home::new().up();
    apply(&node, "name: load\nnamespace: staging\ntasks: [{script: echo test}]");
    done(line(&node, "run staging/load"));
    refused(line(&node, "status load"), "`staging/load`");

    apply(&node, "name: load\ntasks: [{script: echo real}]");
    done(line(&node, "run load"));
    done(line(&node, "rerun staging/load --from main"));
    done(line(&node, "wait staging/load"));
    done(line(&node, "run --after staging/load -- true"));
    assert_eq!(done(line(&node, "logs load")), "real\n");
    assert_eq!(done(line(&node, "logs staging/load/main")), "test\n");
    assert_eq!(done(line(&node, "logs staging/load --all-runs")), "[1/main] test\n[3/main] test\n");
    assert!(done(line(&node, "ps --all")).contains("staging/load"));

    let count = |name: &str| {
        let listed = line(&node, &format!("ps --all --json --name {name}")).json();
        listed["runs"].as_array().unwrap().len()
    };
    assert_eq!(["load", "staging/load", "default/load"].map(count), [3, 2, 1]);
    done(line(&node, "purge --name load --yes"));
    assert_eq!(["load", "staging/load"].map(count), [2, 2]);
}

#[test]
fn the_same_files_serve_two_environments_with_their_own_secrets_locks_and_sources() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    let task = "{secrets: [KEY=key], locks: [db], script: 'echo $BUCKET ${#KEY}'}";
    write(&node, "jobs/load.yaml", &format!("name: load\nenv: {{BUCKET: real}}\ntasks: [{task}]"));
    set_secret(&node, "key", "production");
    let production = "apply jobs --source repo --prune";
    let staging = format!("{production} --namespace staging --env BUCKET=test");
    done(line(&node, production));
    refused(line(&node, &staging), "there is no secret `staging/key`");
    set_secret(&node, "staging/key", "trial");
    done(line(&node, &staging));
    assert!(done(line(&node, production)).contains("unchanged"));

    done(line(&node, "run -d --lock db -- sleep 600"));
    assert_eq!(done(line(&node, "run staging/load")), "test 5\n");
    done(line(&node, "cancel 1"));
    assert_eq!(done(line(&node, "run load")), "real 10\n");

    // What `job show` prints means the same again.
    write(&node, "shown.yaml", &done(line(&node, "job show staging/load")));
    assert!(done(line(&node, "apply shown.yaml")).contains("unchanged"));
}

#[test]
fn names_in_the_namespace_of_a_file_move_with_it_and_a_rerun_stays_in_its_own() {
    let node = Home::new().up();
    set_secret(&node, "prod/key", "production");
    set_secret(&node, "staging/key", "trial");
    let task = "{secrets: [KEY=prod/key], script: 'echo ${#KEY}'}";
    write(&node, "load.yaml", &format!("name: load\nnamespace: prod\ntasks: [{task}]"));
    done(line(&node, "apply load.yaml --namespace staging"));
    assert_eq!(done(line(&node, "run staging/load")), "5\n");
    refused(line(&node, "rerun 1 --file load.yaml"), "the run is of the namespace `staging`");
}

#[test]
fn the_bare_names_of_a_task_are_those_of_its_namespace() {
    let node = Home::new().up();
    set_secret(&node, "key", "production");
    set_secret(&node, "staging/key", "trial");
    apply(&node, "name: publish\ntasks: [{script: echo real >> log}]");
    apply(&node, "name: publish\nnamespace: staging\ntasks: [{script: echo test >> log}]");
    write(&node, "size.sh", "echo ${#KEY} >> log");
    write(&node, "child.yaml", "tasks: [{secrets: [KEY=key], script: sh size.sh}]");
    let script = "windlass run publish
        windlass run default/publish
        windlass run -d --name piece --secret KEY=key --lock db -- sh size.sh
        windlass wait piece
        windlass run --secret KEY=default/key -- sh size.sh
        windlass run --file child.yaml";
    write(&node, "drive.sh", script);
    apply(
        &node,
        "name: drive\nnamespace: staging\ntasks: [{children: true, script: sh -e drive.sh}]",
    );

    done(line(&node, "run staging/drive"));
    assert_eq!(read(&node, "log"), "test\nreal\n5\n10\n5\n");
    let piece = done(line(&node, "status staging/piece"));
    assert!(piece.contains("staging/db"), "{piece}");
}

#[test]
fn an_apply_that_forgets_a_variable_is_refused() {
    let node = Home::new().up();
    write(&node, "load.yaml", "name: load\nenv: {DATA: real}\ntasks: [{script: echo $DATA}]");
    let staging =
        |flags: &str| line(&node, &format!("apply load.yaml --namespace staging {flags}"));
    done(staging("--env DATA=test"));
    refused(staging(""), "`staging/load` was applied with `--env DATA=…`");
    refused(staging("--env DTA=test"), "none of these files sets or mentions `DTA`");
    assert_eq!(done(line(&node, "run staging/load")), "test\n");

    write(&node, "load.yaml", "name: load\nenv: {DATA: real}\ntasks: [{script: echo new $DATA}]");
    done(staging("--env DATA=test"));
    write(&node, "first.yaml", &done(line(&node, "job show staging/load@1")));
    assert!(done(line(&node, "apply first.yaml")).contains("version 3"));
    refused(staging(""), "`staging/load` was applied with `--env DATA=…`");

    done(staging("--env DATA=real"));
    assert!(done(staging("")).contains("unchanged"));

    // The file has the value already, and from now on it alone decides.
    done(staging("--reset-env DATA"));
    write(&node, "load.yaml", "name: load\nenv: {DATA: other}\ntasks: [{script: echo $DATA}]");
    done(staging(""));
}

#[test]
fn a_variable_of_a_directory_holds_for_new_jobs_until_it_is_reset() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    let job = |name: &str| {
        format!("name: {name}\nenv: {{DATA: {name}}}\ntasks: [{{script: echo $DATA}}]")
    };
    write(&node, "jobs/x.yaml", &job("x"));
    write(&node, "jobs/y.yaml", "name: y\ntasks: [{script: 'true'}]");
    let staging =
        |words: &str| line(&node, &format!("apply {words} --source repo --namespace staging"));
    done(staging("jobs --env DATA=test"));

    write(&node, "jobs/z.yaml", &job("z"));
    refused(staging("jobs/z.yaml"), "this new job would have another value");
    done(staging("jobs/z.yaml --env DATA=test"));

    refused(staging("jobs"), "`--reset-env DATA`");
    done(staging("jobs --reset-env DATA"));
    done(staging("jobs"));
    assert_eq!(done(line(&node, "run staging/z")), "z\n");
}
