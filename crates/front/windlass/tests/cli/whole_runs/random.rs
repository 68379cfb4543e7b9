//! Random reruns, purges and expiry on a real node: each run that is left has all that it ever had.

use std::collections::{BTreeMap, BTreeSet};

use super::{age_files, sh};
use crate::jobs::{done, line, read, refused};
use crate::node::{Home, Node, until};

const ELEMENTS: u64 = 3;
const STEPS: usize = 12;
/// Each element leaves the number of its run everywhere, and every third one fails.
const SCRIPT: &str = "echo from-$WINDLASS_RUN | tee out $WINDLASS_RESULT
test $(( (WINDLASS_RUN + WINDLASS_INDEX) % 3 )) != 0";

/// What the node should have.
#[derive(Default)]
struct Model {
    runs: BTreeMap<u64, Run>,
    kept: BTreeSet<u64>,
    last_run: u64,
}

#[derive(Clone)]
struct Run {
    source: Option<u64>,
    /// The run in which each element ran, by index.
    ran_in: BTreeMap<u64, u64>,
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) % bound
    }
}

#[test]
fn each_run_stays_whole_through_reruns_purges_and_expiry() {
    for seed in 0..2 {
        let mut random = Random(seed);
        let mut node = Home::new().up();
        let mut model = Model::default();
        for _ in 0..STEPS {
            model.step(&node, &mut random);
        }
        model.check(&node);

        // At least one rerun is left whose source would expire.
        model.submit(&node);
        model.rerun(&node, model.last_run, 1);
        model.keep(&node, model.last_run);
        node = model.expire(node);
        model.check(&node);
    }
}

impl Model {
    fn step(&mut self, node: &Node, random: &mut Random) {
        let runs = Vec::from_iter(self.runs.keys().copied());
        if runs.is_empty() {
            return self.submit(node);
        }
        let run = runs[random.below(runs.len() as u64) as usize];
        match random.below(9) {
            0 => self.submit(node),
            1..=4 => self.rerun(node, run, 1 + random.below(ELEMENTS)),
            5 => self.keep(node, run),
            6 => self.purge(node, "--all", |_| true),
            _ => self.purge(node, &run.to_string(), |other| other == run),
        }
    }

    fn submit(&mut self, node: &Node) {
        sh(node, &format!("--array 1-{ELEMENTS} --get out"), SCRIPT);
        self.last_run += 1;
        let ran_in = (1..=ELEMENTS).map(|index| (index, self.last_run)).collect();
        self.runs.insert(self.last_run, Run { source: None, ran_in });
    }

    fn rerun(&mut self, node: &Node, source: u64, index: u64) {
        done(line(node, &format!("rerun {source}[{index}]")));
        self.last_run += 1;
        line(node, &format!("wait {}", self.last_run));

        let mut ran_in = self.runs[&source].ran_in.clone();
        ran_in.insert(index, self.last_run);
        self.runs.insert(self.last_run, Run { source: Some(source), ran_in });
    }

    fn keep(&mut self, node: &Node, run: u64) {
        done(line(node, &format!("keep {run}")));
        self.kept.insert(run);
    }

    fn purge(&mut self, node: &Node, words: &str, matches: impl Fn(u64) -> bool) {
        line(node, &format!("purge -y {words}"));
        self.delete(matches);
        assert_eq!(listed(node), Vec::from_iter(self.runs.keys().copied()), "purge {words}");
    }

    /// Starts the node again, with old files and without any retention.
    fn expire(&mut self, node: Node) -> Node {
        // Its artifact tells when files have expired. The purge also writes history to disk.
        sh(&node, "--get out", "echo unused > out");
        done(line(&node, &format!("purge -y {}", self.last_run + 1)));
        let home = node.crash();
        age_files(&home, 30);
        let node = home.up_with(&["--history-keep", "0,0"]);

        self.delete(|_| true);
        until(|| listed(&node).iter().eq(self.runs.keys()));
        until(|| !super::chunk(node.home(), b"unused\n").exists());
        node
    }

    fn delete(&mut self, matches: impl Fn(u64) -> bool) {
        for run in (1..=self.last_run).rev().filter(|run| matches(*run)) {
            let is_source = self.runs.values().any(|other| other.source == Some(run));
            if !is_source && !self.kept.contains(&run) {
                self.runs.remove(&run);
            }
        }
    }

    fn check(&self, node: &Node) {
        for (id, run) in &self.runs {
            let status = line(node, &format!("status {id} --json")).json();
            let logs = done(line(node, &format!("logs {id}")));
            assert_eq!(logs.lines().count() as u64, ELEMENTS, "{logs}");
            let _ = std::fs::remove_dir_all(node.home().path().join("got"));
            let fetched = line(node, &format!("artifact get {id} --to got"));
            if status["run"]["state"] == "succeeded" {
                done(fetched);
            } else {
                refused(fetched, "are incomplete");
            }

            for (index, ran_in) in &run.ran_in {
                let elements = status["elements"].as_array().unwrap();
                let element = elements.iter().find(|element| element["index"] == *index).unwrap();
                let text = format!("from-{ran_in}");
                let state = if (ran_in + index) % 3 == 0 { "failed" } else { "succeeded" };
                assert_eq!(element["state"], state, "{element}");
                assert_eq!(element["result"], text, "{element}");
                assert_eq!(read(node, &format!("got/{index}/out")).trim(), text);
                assert!(logs.contains(&format!("[{index}] {text}\n")), "{logs}");
            }
        }
    }
}

/// The runs that the node has, in order.
fn listed(node: &Node) -> Vec<u64> {
    let page = line(node, "ps --all --json").json();
    let runs = page["runs"].as_array().unwrap().iter().rev();
    runs.map(|run| run["run"].as_u64().unwrap()).collect()
}
