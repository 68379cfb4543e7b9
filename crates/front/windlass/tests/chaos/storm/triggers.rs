//! Deliveries and keys, each of which must have one run, with one element on each worker.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use checker::{Call, Clients, Node as _};
use serde_json::json;
use testkit::{Rng, find_within};

use crate::machine::Machine;

const SECRET: &str = "known to the sender";

/// The job `event`, and how many deliveries and keys it was given of each.
pub(super) struct Triggers {
    ground: PathBuf,
    sent: u32,
}

impl Triggers {
    pub(super) fn apply(machine: &Machine, ground: &Path) -> Triggers {
        let [keys, secret, file] = ["keys", "secret", "event.json"].map(|name| ground.join(name));
        std::fs::create_dir(&keys).unwrap();
        std::fs::write(&secret, SECRET).unwrap();
        machine.succeed(&["secret", "set", "hook", "--file", secret.to_str().unwrap()]);
        let job = json!({
            "name": "event", "params": { "key": {} },
            "webhook": { "secret": "hook", "params": { "key": "${body.key}" } },
            "watch": { "task": "list", "param": "key", "every": "1s" },
            "defaults": { "cwd": ground, "resources": { "cpus": 0.1 }, "losses_max": 1_000 },
            "tasks": [
                { "name": "list", "command": ["ls", keys] },
                {
                    "name": "work", "each_node": { "wait": "1h", "repeat_lost": true },
                    "script": "echo $PARAM_KEY $WINDLASS_RUN $WINDLASS_NODE_NAME $WINDLASS_ITEM >> events",
                },
            ],
        });
        std::fs::write(&file, job.to_string()).unwrap();
        machine.succeed(&["apply", file.to_str().unwrap()]);
        Triggers { ground: ground.to_owned(), sent: 0 }
    }

    /// Adds a key, and sends a delivery until it is taken, and then again.
    pub(super) fn send(&mut self, clients: &Clients<'_, Machine>, rng: &mut Rng) {
        self.sent += 1;
        std::fs::write(self.ground.join(format!("keys/key-{}", self.sent)), "").unwrap();
        let body = json!({ "key": format!("delivery-{}", self.sent) });
        let id = self.sent.to_string();
        let call = Call::post("/hooks/event".to_owned(), &body).header("x-gitlab-token", SECRET);
        let call = call.header("idempotency-key", &id);
        let first = clients.answer(&call, &[200, 201], rng).json();
        assert_eq!(clients.answer(&call, &[200], rng).json()["run"], first["run"]);
    }

    /// Waits until the watch knows all keys, and pauses it.
    pub(super) fn end(&self, machine: &Machine) {
        find_within(Duration::from_secs(120), || {
            let listed = machine.succeed(&["trigger", "ls"]);
            listed.contains(&format!("keys: {} ", self.sent)).then_some(()).ok_or(listed)
        });
        machine.succeed(&["trigger", "pause", "event"]);
    }

    /// Fails at the first that is wrong; returns a summary. All runs must have ended.
    pub(super) fn check(&self, machines: &[Machine]) -> String {
        let events = std::fs::read_to_string(self.ground.join("events")).unwrap();
        let mut seen = BTreeMap::<_, (BTreeSet<_>, BTreeSet<_>)>::new();
        for line in events.lines() {
            let [key, run, node, item] = Vec::from_iter(line.split(' '))[..] else {
                panic!("{line}")
            };
            assert_eq!(node, item, "an element has run on another node");
            let (runs, nodes) = seen.entry(key).or_default();
            runs.insert(run);
            nodes.insert(node);
        }
        let workers =
            BTreeSet::from_iter(machines.iter().filter(|one| one.is_worker()).map(|one| one.name));
        for key in (1..=self.sent).flat_map(|at| [format!("key-{at}"), format!("delivery-{at}")]) {
            let (runs, nodes) = seen.remove(key.as_str()).unwrap_or_default();
            assert!(
                runs.len() == 1 && nodes == workers,
                "{key} has the runs {runs:?} on {nodes:?}"
            );
        }
        assert!(seen.is_empty() && self.sent > 0, "nobody has sent {seen:?}");
        format!("{} deliveries and as many keys", self.sent)
    }
}
