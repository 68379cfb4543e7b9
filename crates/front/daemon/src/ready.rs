//! Announces that a node serves, in the ready file.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use client::failure::Failure;
use serde_json::{Value, json};
use system::private_file::write_atomic;

use crate::kept_file::KeptFile;

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// The copy of the ready file in the data directory.
const NAME: &str = "ready.json";

/// The address of the node that uses this data directory, for clients on the same machine.
pub fn address(data_dir: &Path) -> Result<String, Failure> {
    let path = data_dir.join(NAME);
    let none = |why: String| {
        Failure::new(format!("no running node was found in `{}`: {why}", data_dir.display()))
            .hint("`windlass up` prints the address of a node; name it with `--node ADDR`")
    };
    let text = fs::read_to_string(&path).map_err(|error| none(error.to_string()))?;
    let ready: Value = serde_json::from_str(&text).map_err(|error| none(error.to_string()))?;
    // A copy of a data directory has the address and the token of the original's node.
    let is_elsewhere = ready["data_dir"].as_str().is_some_and(|dir| Path::new(dir) != data_dir);
    if is_elsewhere && node::lock_holder(data_dir).is_none() {
        return Err(none(format!("its last node was started in {}", ready["data_dir"])));
    }
    let api = ready["api"].as_str().and_then(|api| api.parse().ok());
    api.map(local_address).ok_or_else(|| none(format!("`{}` contains no address", path.display())))
}

/// The address for clients on the same machine.
pub fn local_address(api: SocketAddr) -> String {
    if api.ip().is_unspecified() { format!("127.0.0.1:{}", api.port()) } else { api.to_string() }
}

/// What is announced about a node.
pub struct Ready {
    /// The API address.
    pub api: SocketAddr,
    /// Whether the API uses TLS.
    pub tls: bool,
    /// The URL of the keyspace, if it is served.
    pub keyspace: Option<String>,
    /// The address for other nodes; empty if there is no such listener yet.
    pub peer: String,
    /// The id of its cluster.
    pub cluster: String,
    /// Its roles.
    pub roles: String,
    /// Whether the node has the control role.
    pub controls: bool,
    /// An absolute path.
    pub data_dir: PathBuf,
    /// Its id.
    pub node_id: String,
    /// Its name.
    pub node_name: String,
    /// The pid of its supervisor.
    pub supervisor_pid: u32,
}

impl Ready {
    /// Writes the ready file atomically, so that a waiting program never reads a partial file.
    pub(crate) fn write(&self, path: &Path) -> Result<KeptFile, Failure> {
        KeptFile::write(path, self.text().as_bytes()).map_err(|error| {
            Failure::new(format!("cannot write the ready file `{}`: {error}", path.display()))
        })
    }

    fn text(&self) -> String {
        let mut value = json!({
            "api": self.api.to_string(),
            "tls": self.tls,
            "peer": self.peer,
            "cluster": self.cluster,
            "roles": self.roles,
            "pid": std::process::id(),
            "supervisor_pid": self.supervisor_pid,
            "data_dir": self.data_dir,
            "node_id": self.node_id,
        });
        if let Some(url) = &self.keyspace {
            value["keyspace"] = json!(url);
        }
        format!("{value:#}\n")
    }

    /// Writes a copy to the data directory, for commands that only know this directory.
    pub(crate) fn write_copy(&self) {
        if let Err(error) = write_atomic(&self.data_dir.join(NAME), self.text().as_bytes()) {
            // A full disk must not prevent the node from serving.
            tracing::warn!(target: LOG_TARGET, %error, "`windlass down --data-dir` will not find this node");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(api: &str) -> Ready {
        Ready {
            api: api.parse().unwrap(),
            tls: false,
            keyspace: None,
            peer: String::new(),
            cluster: "c".to_owned(),
            roles: "control,worker".to_owned(),
            controls: true,
            data_dir: "/data".into(),
            node_id: "n".into(),
            node_name: "alpha".into(),
            supervisor_pid: 7,
        }
    }

    #[test]
    fn the_address_is_found_by_the_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let refused = address(dir.path()).unwrap_err().to_string();
        assert!(refused.contains("no running node was found in"), "{refused}");
        Ready { data_dir: dir.path().to_owned(), ..ready("0.0.0.0:7400") }.write_copy();
        assert_eq!(address(dir.path()).unwrap(), "127.0.0.1:7400");

        let copy = tempfile::tempdir().unwrap();
        fs::copy(dir.path().join(NAME), copy.path().join(NAME)).unwrap();
        assert!(address(copy.path()).is_err(), "the node of the original is not that of a copy");
    }

    #[test]
    fn the_ready_file_has_addresses_and_pids() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ready");
        ready("127.0.0.1:9").write(&path).unwrap();
        let text = std::fs::read_to_string(path).unwrap();
        let value: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(value["api"], "127.0.0.1:9");
        assert_eq!(value["supervisor_pid"], 7);
        assert_eq!(value["pid"], std::process::id());
    }
}
