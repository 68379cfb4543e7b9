//! The words of other programs are answered with what to write here.

use ::synonyms::{Place, hints};
use jobfile::Options;

use crate::helpers::{job, task, within};

/// The hint of the only fault.
#[track_caller]
fn hint(text: &str) -> String {
    let faults = jobfile::read(text, &Options::default()).expect_err("the text has a fault");
    assert_eq!(faults.len(), 1, "{faults:#?}");
    faults[0].hint.clone().unwrap_or_default()
}

#[test]
fn meaning_comes_before_spelling() {
    for (text, meant) in [
        (job("timezone: UTC"), "zone: Europe/Berlin"),
        (job("schedule: {cron: '@daily', timeZone: UTC}"), "zone: Europe/Berlin"),
        (job("schedule: {cron: '@daily', catchup: true}"), "did you mean `catch_up`?"),
        ("tasks: [{run: make}]".to_owned(), "`script: "),
        ("jobs: {build: {}}".to_owned(), "`tasks: "),
        ("tasks: {build: {script: make}}".to_owned(), "- name: build"),
        (task("runs-on: linux"), "constraints"),
        (task("image: alpine"), "`container: "),
        (task("when: x"), "`if: "),
        (task("external_dag_id: load"), "wait_for: [load]"),
        (task("sensor: load"), "wait_for: [load]"),
        (job("depends_on_past: true"), "wait_for: [load]"),
        (job("datasets: [sales]"), "wait_for: [load]"),
        (task("for_each: x"), "`each: "),
        (task("outputs: [x]"), "`artifacts: "),
        (task("resources: {gpu: 1}"), "counted"),
        (task("env: [A=1]"), "{NAME: value}"),
        (task("retries: {count: 1}"), "the fields are"),
    ] {
        assert!(hint(&text).contains(meant), "{text}: {}", hint(&text));
    }
}

#[test]
fn the_examples_in_hints_are_valid() {
    let hints = hints(Place::Field).chain(hints(Place::Placeholder));
    let examples = hints.flat_map(|hint| hint.split('`').skip(1).step_by(2));
    for example in examples.filter(|example| example.contains(": ")) {
        let parent = "tasks:\n- {name: fetch, script: a}\n- ";
        let files = [
            example.to_owned(),
            job(example),
            job(&format!("schedule: '@daily'\n{example}")),
            format!("{parent}{example}"),
            format!("{parent}script: b\n  {example}"),
            format!("{parent}script: b\n  needs: [fetch]\n  {example}"),
            format!("{parent}script: b\n  array: 1-3\n  {example}"),
        ];
        assert!(files.iter().any(|text| jobfile::read(text, &within("/srv")).is_ok()), "{example}");
    }
}
