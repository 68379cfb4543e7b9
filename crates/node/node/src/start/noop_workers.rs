//! Workers that run nothing, for benchmarks: full nodes except for the processes.
//!
//! Each has its own node id, session and slots, and shares all code with real workers but the
//! executor. Those of a control node are linked to it directly. Those of a worker-only node join
//! with its token, and have their own certificates, connections and gossip.

use std::path::Path;
use std::sync::Arc;

use model::{Counted, Load, NodeId, Resources};
use output_reader::RemoteOutput;
use tokio::sync::watch;
use uuid::Uuid;

use super::contacts::refresh_contacts;
use crate::config::Config;
use node_base::data_dir::DataDir;
use node_base::error::StartError;
use node_cluster::gossip::Rounds;
use node_cluster::identity::NodeIdentity;
use node_cluster::session::{ControlEndpoints, SessionClient, SessionServer};
use node_worker::executor::NoopConnector;
use node_worker::task::{Signals, Task};

/// Memory that each worker reports.
const MEMORY_BYTES: u64 = 1 << 50;

/// Starts the workers of a control node. They end with the control part.
pub(super) fn start(
    config: &Config,
    own_node: NodeId,
    life: u32,
    sessions: &Arc<SessionServer>,
    remote: &Arc<RemoteOutput>,
) {
    for number in 1..=config.noop.count {
        let node = NodeId(Uuid::from_u128(own_node.0.as_u128() ^ u128::from(number)));
        let worker =
            reactor::worker::Config { node, name: format!("noop-{number}"), ..like(config, life) };
        // Tells readers of output not to wait for this node.
        let silent = remote.silent(node);
        let endpoints = ControlEndpoints::Local(sessions.clone());
        background::Essential.spawn("no-op worker", async move {
            run(worker, endpoints).await;
            drop(silent);
        });
    }
}

/// Lets the workers of a worker-only node join, one after the other.
pub(super) fn join(config: &Config, data_dir: &Path, life: u32) {
    let like = like(config, life);
    let cluster = config.cluster_config.clone();
    let count = config.noop.count;
    let host = config.name.clone();
    let dirs = data_dir.join("noop");

    let all = async move {
        for number in 1..=count {
            let name = format!("noop-{host}-{number}");
            let dir = DataDir::open(&dirs.join(&name))?;
            let this_node =
                Arc::new(NodeIdentity::open(&dir, &name, &cluster, None, || Ok(())).await?);

            let (at, session) = watch::channel(None);
            let dialer = this_node.dialer.clone();
            let contacts = this_node.contacts.clone();
            let endpoints = ControlEndpoints::Remote { dialer, contacts, local: None, at };
            let node = this_node.node();
            let address = watch::channel(String::new()).1;

            background::Lasting.spawn(
                "no-op contacts",
                refresh_contacts(this_node.clone(), name.clone(), address.clone(), session.clone()),
            );
            let rounds = Rounds { this_node, data_dir: dir.path.clone(), address, session };
            background::Lasting
                .spawn("no-op gossip", rounds.run(|| watch::channel(Load::default()).1));
            background::Essential.spawn(
                "no-op worker",
                run(reactor::worker::Config { node, name, ..like.clone() }, endpoints),
            );
        }
        Ok::<(), StartError>(())
    };

    background::Essential.spawn("no-op joins", async move {
        if let Err(error) = all.await {
            tracing::warn!(%error, "a no-op worker cannot join");
        }
    });
}

/// What all workers have in common.
fn like(config: &Config, life: u32) -> reactor::worker::Config {
    let cpu_milli = u64::from(config.noop.slots) * 1000;
    reactor::worker::Config {
        node: NodeId(Uuid::nil()),
        name: String::new(),
        capacity: Resources { cpu_milli, memory_bytes: MEMORY_BYTES },
        counted: Counted::default(),
        tasks_max: None,
        labels: Vec::new(),
        version: config.version.clone(),
        life,
        children_env: Vec::new(),
        host: String::new(),
        gpus: Default::default(),
    }
}

async fn run(config: reactor::worker::Config, endpoints: ControlEndpoints) {
    let node = config.node;
    let connector = NoopConnector(config.capacity);
    let (session, _) = SessionClient::start(node, endpoints);
    if let Err(error) = Task::new(config, connector, session, Signals::unused(), None).run().await {
        tracing::warn!(%node, %error, "a no-op worker has ended");
    }
}
