//! Chooses and opens the journal of a control node.

use std::sync::Arc;

use journal::raft::{self, Raft};
use journal::{Consensus, Group, SyncObserver};
use peer::JournalTransport;

use crate::config::Config;
use crate::etcd::{self, EtcdSettings};
use node_base::data_dir::DataDir;
use node_base::disk;
use node_base::error::StartError;
use node_base::metrics::Metrics;
use node_cluster::identity::NodeIdentity;
use node_cluster::store::JournalStore;

/// The control part follows the journal closely. Older entries are read only at a start.
const JOURNAL_CACHE_BYTES: usize = 1 << 20;

/// A journal, with one of the two things that its kind needs in addition.
pub(super) struct OpenJournal {
    pub(super) group: Arc<dyn Group>,
    pub(super) consensus: Option<Arc<dyn Consensus>>,
    pub(super) store: Option<Arc<dyn JournalStore>>,
}

impl From<Arc<Raft>> for OpenJournal {
    fn from(raft: Arc<Raft>) -> OpenJournal {
        OpenJournal { group: raft.clone(), consensus: Some(raft), store: None }
    }
}

/// Completes the configuration with the journal that the directory has. This comes before the node
/// has an identity.
pub(super) async fn choose(config: &mut Config, data_dir: &DataDir) -> Result<(), StartError> {
    config.etcd = EtcdSettings::choose(&data_dir.path, config.etcd.take())?;
    let Some(settings) = &config.etcd else { return Ok(()) };
    if config.cluster_config.requested_roles().is_some_and(|roles| !roles.control) {
        return Err(only_a_worker());
    }
    if let Some(join) = &mut config.cluster_config.join {
        join.etcd_prefix = Some(settings.prefix()?);
    }
    if data_dir.identity()?.is_none() {
        let joins = config.cluster_config.join.as_ref().map(|join| join.token.cluster.0.as_u128());
        etcd::check_new_node(settings, joins).await?;
    }
    Ok(())
}

/// Makes the directory remember its journal, once the node has an identity.
pub(super) fn remember(
    config: &Config,
    data_dir: &DataDir,
    this_node: &NodeIdentity,
) -> Result<(), StartError> {
    match &config.etcd {
        Some(_) if !this_node.roles.control => Err(only_a_worker()),
        // Settings that do not work must not replace those that do.
        Some(settings) if !data_dir.path.join("journal").exists() => settings.keep(&data_dir.path),
        _ => Ok(()),
    }
}

fn only_a_worker() -> StartError {
    StartError::OtherJournal {
        why: "`--journal` has no effect on a node that is only a worker".to_owned(),
        hint: "leave it out: only control nodes connect to etcd",
    }
}

pub(super) async fn open(
    config: &Config,
    data_dir: &DataDir,
    this_node: &NodeIdentity,
    metrics: &Metrics,
) -> Result<OpenJournal, StartError> {
    let sync = metrics.journal.sync.clone();
    let sync_observer = SyncObserver::new(move |took| sync.observe(took.as_secs_f64()));

    if let Some(settings) = &config.etcd {
        let opened = etcd::open(settings, &data_dir.path, &this_node.identity, sync_observer);
        let journal = Arc::new(opened.await?);
        settings.keep(&data_dir.path)?;
        let store = Arc::new(etcd::Store::new(journal.clone()));
        return Ok(OpenJournal { group: journal, consensus: None, store: Some(store) });
    }

    let config = raft::Config {
        dir: data_dir.path.join("journal"),
        node: this_node.identity.journal_node(),
        start: if this_node.identity.joined { raft::Start::Join } else { raft::Start::Create },
        cluster: raft::Cluster {
            id: this_node.identity.cluster_id.as_u128(),
            incarnation: this_node.incarnation().into(),
        },
        cache_bytes: JOURNAL_CACHE_BYTES,
        segment_bytes: disk::segment_bytes(&data_dir.path),
        sync_observer,
        ..raft::Config::default()
    };
    let transport = Arc::new(JournalTransport::new(this_node.dialer.clone()));
    Ok(Arc::new(Raft::open_among(config, transport).await?).into())
}
