//! Debian's `etcdctl` as a client of the keyspace.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tempfile::NamedTempFile;
use testkit::Daemon;

use crate::jobs::done;
use crate::node::CommandOutput;

/// Keys with their values and revisions, as `etcdctl` prints them.
pub(super) type Keys = BTreeMap<String, Value>;

pub(super) struct Etcdctl {
    pub(super) flags: Vec<String>,
}

/// An `etcdctl watch`, which is killed on drop.
pub(super) struct Watch {
    pub(super) process: Child,
    printed: NamedTempFile,
}

impl Etcdctl {
    pub(super) fn of(node: &Daemon) -> Etcdctl {
        Etcdctl::with(node, Some(node.token().trim()))
    }

    pub(super) fn with(node: &Daemon, token: Option<&str>) -> Etcdctl {
        let endpoint = format!(
            "--endpoints={}",
            node.ready["keyspace"].as_str().unwrap().trim_start_matches("http://")
        );
        let user = token.map(|token| format!("--user=me:{token}"));
        Etcdctl { flags: user.into_iter().chain([endpoint]).collect() }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(testkit::etcd::program("etcdctl"));
        command.env_clear().args(&self.flags).args(["--dial-timeout=20s", "--command-timeout=20s"]);
        command.args(line.split(' ')).stdin(Stdio::null());
        command
    }

    pub(super) fn run(&self, line: &str) -> CommandOutput {
        CommandOutput(self.command(line).output().unwrap())
    }

    #[track_caller]
    pub(super) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&done(self.run(&format!("{line} -w json")))).unwrap()
    }

    /// The keys that `get` shows, and the newest revision.
    #[track_caller]
    pub(super) fn get(&self, line: &str) -> (Keys, i64) {
        let answer = self.json(&format!("get {line}"));
        let kvs = answer["kvs"].as_array().into_iter().flatten();
        let keys = kvs.map(|kv| (decoded(&kv["key"]), kv.clone())).collect();
        (keys, answer["header"]["revision"].as_i64().unwrap())
    }

    /// Watches what happens after this revision.
    pub(super) fn watch(&self, prefix: &str, after: i64) -> Watch {
        let printed = NamedTempFile::new().unwrap();
        let mut command = self.command(&format!("watch --prefix {prefix} -w json --rev"));
        command.arg((after + 1).to_string()).stderr(Stdio::null());
        Watch { process: command.stdout(printed.reopen().unwrap()).spawn().unwrap(), printed }
    }
}

impl Watch {
    pub(super) fn responses(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(self.printed.path()).unwrap();
        let lines = text.split_inclusive('\n').filter(|line| line.ends_with("}\n"));
        lines.map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// The keys after all events so far.
    pub(super) fn applied_to(&self, mut keys: Keys) -> Keys {
        let mut changed = BTreeMap::new();
        for response in self.responses() {
            assert_eq!(response["Canceled"], false, "{response}");
            for event in response["Events"].as_array().into_iter().flatten() {
                let (kv, key) = (&event["kv"], decoded(&event["kv"]["key"]));
                let revision = kv["mod_revision"].as_i64();
                assert!(changed.insert(key.clone(), revision).flatten() < revision, "{key}");
                if event["type"] == 1 {
                    assert!(keys.remove(&key).is_some(), "{key} has not existed")
                } else {
                    _ = keys.insert(key, kv.clone());
                }
            }
        }
        keys
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub(super) fn decoded(bytes: &Value) -> String {
    String::from_utf8(STANDARD.decode(bytes.as_str().unwrap_or_default()).unwrap()).unwrap()
}

/// The JSON that a key has as its value.
pub(super) fn value(kv: &Value) -> Value {
    serde_json::from_str(&decoded(&kv["value"])).unwrap()
}
