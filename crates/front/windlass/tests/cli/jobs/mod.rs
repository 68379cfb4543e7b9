//! Registered jobs and what belongs to them: files, schedules, alerts, secrets, locks and imports.

mod alerts;
pub(crate) mod days;
mod files;
pub(crate) mod hook;
mod import;
mod locks;
mod namespaces;
mod periods;
mod pipelines;
mod preview;
mod receivers;
mod rest;
mod rights;
mod schedules;
mod secrets;
pub(crate) mod smtp;
mod sources;
mod starts;
mod triggers;

use serde_json::Value;

use crate::node::{CommandOutput, Node, until};

/// A schedule that has no tick while a test runs.
const FAR: &str = "{at: 2099-01-01 00:00}";

pub(crate) fn write(node: &Node, name: &str, text: &str) {
    std::fs::write(node.home().path().join(name), text).unwrap();
}

pub(crate) fn read(node: &Node, name: &str) -> String {
    std::fs::read_to_string(node.home().path().join(name)).unwrap_or_default()
}

/// Runs a command whose words are separated by spaces.
pub(crate) fn line(node: &Node, words: &str) -> CommandOutput {
    node.windlass(&Vec::from_iter(words.split_whitespace()))
}

/// The output of a command that has to succeed.
#[track_caller]
pub(crate) fn done(shown: CommandOutput) -> String {
    assert!(shown.0.status.success(), "{shown}");
    shown.stdout()
}

/// The output of a run that has succeeded, and has printed a secret to its pipe.
#[track_caller]
pub(crate) fn masked(shown: CommandOutput) -> String {
    let is_said = shown.to_string().contains("a secret was replaced");
    assert!(shown.0.status.code() == Some(125) && is_said, "{shown}");
    shown.stdout()
}

#[track_caller]
pub(crate) fn refused(shown: CommandOutput, why: &str) {
    assert!(!shown.0.status.success() && shown.to_string().contains(why), "{shown}");
}

/// Stores a named secret.
pub(crate) fn set_secret(node: &Node, name: &str, value: &str) {
    write(node, "secret", value);
    let file = std::fs::File::open(node.home().path().join("secret")).unwrap();
    done(CommandOutput(node.command(&["secret", "set", name]).stdin(file).output().unwrap()));
}

/// Applies a job file with this text.
#[track_caller]
pub(crate) fn apply(node: &Node, text: &str) {
    write(node, "job.yaml", text);
    done(node.windlass(&["apply", "job.yaml"]));
}

/// The ledger of a job, oldest entry first, once it is as wanted.
fn ledger(node: &Node, job: &str, is_wanted: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    until(|| {
        let ledger = node.windlass(&["schedule", "history", job, "--json", "-n", "1000"]).json();
        let ticks: Vec<Value> = ledger["ticks"].as_array()?.iter().rev().cloned().collect();
        is_wanted(&ticks).then_some(ticks)
    })
}

/// Requests a tick and waits for the end of its run.
fn run_tick(node: &Node, job: &str) -> CommandOutput {
    let run = done(node.windlass(&["schedule", "run", job]));
    node.windlass(&["wait", run.trim()])
}
