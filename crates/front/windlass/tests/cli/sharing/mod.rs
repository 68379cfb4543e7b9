//! One node that several owners share, and simulations.

mod expected;
mod gangs;
mod quotas;
mod simulate;
mod storage;
mod times;
mod turns;

use serde_json::Value;

use crate::jobs::{done, line};
use crate::node::{CommandOutput, Node, until};

/// Somebody with a token of the role submitter.
struct Owner<'a> {
    node: &'a Node,
    token: String,
}

impl<'a> Owner<'a> {
    fn new(node: &'a Node, name: &str) -> Owner<'a> {
        let token =
            done(line(node, &format!("token create {name} --role submitter --run-as @node")));
        Owner { node, token: token.trim().to_owned() }
    }

    fn windlass(&self, args: &[&str]) -> CommandOutput {
        CommandOutput(self.node.command(args).env("WINDLASS_TOKEN", &self.token).output().unwrap())
    }

    fn line(&self, words: &str) -> CommandOutput {
        self.windlass(&Vec::from_iter(words.split_whitespace()))
    }
}

/// Waits until `why` has a reason with this code, and returns its text.
#[track_caller]
fn reason(node: &Node, id: &str, code: &str) -> String {
    until(|| {
        let why = node.windlass(&["why", id, "--json"]).json();
        let groups = why["groups"].as_array().unwrap().iter();
        let mut reasons = groups.flat_map(|group| group["reasons"].as_array().unwrap());
        let found = reasons.find(|reason| reason["code"] == code);
        found.map(|reason| reason["text"].as_str().unwrap().to_owned()).ok_or(why.to_string())
    })
}

fn status(node: &Node, id: &str) -> Value {
    node.windlass(&["status", id, "--json"]).json()
}

/// Waits until this many elements of a run are running.
#[track_caller]
fn until_running(node: &Node, id: &str, count: usize) {
    until(|| {
        let status = status(node, id);
        let running =
            status["elements"].as_array().unwrap().iter().filter(|one| one["state"] == "running");
        (running.count() == count).then_some(()).ok_or(status.to_string())
    });
}
