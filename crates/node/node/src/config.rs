//! A node's configuration.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use model::{Counted, Resources, Retention, level};
use node_base::info::Info;
use node_cluster::ClusterConfig;
use node_cluster::hook::HookConfig;
use node_cluster::identity::NodeIdentity;
use node_worker::hardware::{tasks_max, usable_capacity};

use crate::etcd::EtcdSettings;

/// Configuration of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory.
    pub data_dir: PathBuf,
    /// The node's name, for display.
    pub name: String,
    /// The name is the host name, and gives way to the one that the node had at its first start.
    pub is_named_after_host: bool,
    /// The node's labels.
    pub labels: Vec<(String, String)>,
    /// Resources for tasks; 0 means all that the machine allows.
    pub capacity: Resources,
    /// Counted resources for tasks, such as licences.
    pub counted: Counted,
    /// Where GPUs are looked for; `None` if `counted` says how many there are.
    pub device_dir: Option<PathBuf>,
    /// The socket of the container engine, if the node has one.
    pub container_engine: Option<PathBuf>,
    /// A CRIU that has passed its trial.
    pub criu: Option<PathBuf>,
    /// The binary to start as the supervisor.
    pub exe: PathBuf,
    /// The version of this binary.
    pub version: String,
    /// Limits and retention of what the node stores.
    pub storage: StorageConfig,
    /// For a node that is only a worker: how long it waits for its cluster before it ends.
    pub exit_when_alone: Option<std::time::Duration>,
    /// Where output is forwarded to, and read back from.
    pub forward: Vec<output_forwarding::Destination>,
    /// Additional workers that run nothing, for benchmarks.
    #[cfg(feature = "noop-workers")]
    pub noop: NoopWorkers,
    /// The etcd for the journal; `None` for the journal that the directory has, or the built-in one.
    pub etcd: Option<EtcdSettings>,
    /// How the node takes part in its cluster.
    pub cluster_config: ClusterConfig,
    /// `HOST:PORT` at which clients on other machines reach the API; empty if they cannot. An unspecified
    /// IP address stands for the one by which this machine reaches the cluster.
    pub api_address: String,
    /// The URL at which people reach the dashboard, if that is not the API's own address.
    pub public_url: Option<String>,
    /// While this fails, the node takes no new work.
    pub health: Option<HookConfig>,
    /// What to run when this node becomes the leader.
    pub on_leader: Option<HookConfig>,
    /// How tasks that may submit children reach the API.
    pub local_api: LocalApi,
    /// The fraction of runs, from 0 to 1, that is traced; `None` disables tracing.
    pub traced: Option<f64>,
    /// The lease that workers get while this node leads, in milliseconds.
    pub lease_ms: u64,
    /// The longest outage that attempts outlast unless an admin has set that, in milliseconds.
    pub default_outlast_max_ms: u64,
    /// Gets every journal entry that a control node applies.
    pub feed: Option<node_services::feed::Feed>,
}

impl Config {
    /// What the links in alerts begin with, if the API has this address.
    pub(crate) fn url(&self, api_address: &str) -> String {
        let scheme = if self.local_api.certificate.is_some() { "https" } else { "http" };
        self.public_url.clone().unwrap_or_else(|| format!("{scheme}://{api_address}"))
    }

    /// Describes a node that starts with this identity.
    pub(crate) fn info(&self, data_dir: &Path, this_node: &NodeIdentity) -> Info {
        Info {
            node: this_node.node(),
            name: self.name.clone(),
            cluster: this_node.cluster(),
            incarnation: this_node.incarnation(),
            version: self.version.clone(),
            level: level::HIGHEST,
            data_dir: data_dir.to_owned(),
            capacity: usable_capacity(self.capacity),
            tasks_max: tasks_max(),
            roles: this_node.roles,
        }
    }
}

/// Limits and retention of what a node stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageConfig {
    /// Journal size after which a snapshot is made. If the last snapshot was larger, its size is
    /// used instead.
    pub compaction_bytes: u64,
    /// The most bytes of output; the oldest is removed first.
    pub output_bytes: u64,
    /// The most bytes of history; the oldest is removed first.
    pub history_bytes: u64,
    /// The most bytes of uploaded files and artifacts; what has been unused longest is removed first.
    pub files_bytes: u64,
    /// How long files and artifacts stay after their last use.
    pub files_keep: std::time::Duration,
    /// How long runs stay in history if the job does not specify it.
    pub retention: Retention,
    /// Retention for the runs of certain namespaces.
    pub namespaces: BTreeMap<String, Retention>,
}

impl Default for StorageConfig {
    fn default() -> StorageConfig {
        StorageConfig {
            compaction_bytes: 16 << 20,
            output_bytes: 10 << 30,
            history_bytes: 10 << 30,
            files_bytes: 10 << 30,
            files_keep: std::time::Duration::from_secs(7 * 86_400),
            retention: Retention::default(),
            namespaces: BTreeMap::new(),
        }
    }
}

/// How many no-op workers a node starts beside its own worker, and the capacity of each.
#[cfg(feature = "noop-workers")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoopWorkers {
    /// Number of workers; 0 for none.
    pub count: u32,
    /// Slots per worker, in whole CPUs.
    pub slots: u32,
}

/// How processes on this machine reach the API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalApi {
    /// Its `HOST:PORT`.
    pub address: String,
    /// Where its certificate comes from; `None` without TLS.
    pub certificate: Option<ApiCertificate>,
}

/// Where the certificate of the API comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiCertificate {
    /// The cluster's authority has issued it.
    Issued,
    /// It is read from this file.
    File(PathBuf),
}
