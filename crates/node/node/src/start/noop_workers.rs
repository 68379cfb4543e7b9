//! Workers that run nothing, for benchmarks: full nodes except for the processes.
//!
//! Each has its own node id, session and slots, and shares all code with real workers but the
//! executor.

use std::sync::Arc;

use model::{Counted, NodeId, Resources};
use output_reader::RemoteOutput;
use reactor::worker::Config;
use uuid::Uuid;

use crate::config::NoopWorkers;
use node_cluster::session::{ControlEndpoints, SessionClient, SessionServer};
use node_worker::executor::NoopConnector;
use node_worker::task::{Signals, Task};

/// Memory that each worker reports.
const MEMORY_BYTES: u64 = 1 << 50;

/// Starts the workers. They end with the control part.
pub(super) fn start(
    workers: NoopWorkers,
    own_node: NodeId,
    version: &str,
    life: u32,
    sessions: &Arc<SessionServer>,
    remote: &Arc<RemoteOutput>,
) {
    for number in 1..=workers.count {
        let capacity =
            Resources { cpu_milli: u64::from(workers.slots) * 1000, memory_bytes: MEMORY_BYTES };
        let node = NodeId(Uuid::from_u128(own_node.0.as_u128() ^ u128::from(number)));
        let config = Config {
            node,
            name: format!("noop-{number}"),
            capacity,
            counted: Counted::default(),
            tasks_max: None,
            labels: Vec::new(),
            version: version.to_owned(),
            life,
            children_env: Vec::new(),
            host: String::new(),
            gpus: Default::default(),
        };
        let (session, _) = SessionClient::start(node, ControlEndpoints::Local(sessions.clone()));
        let connector = NoopConnector(capacity);
        let task = Task::new(config, connector, session, Signals::unused(), None);
        // Tells readers of output not to wait for this node.
        let silent = remote.silent(node);
        tokio::spawn(async move {
            if let Err(error) = task.run().await {
                tracing::warn!(%node, %error, "a no-op worker has ended");
            }
            drop(silent);
        });
    }
}
