//! Closes the journal that a cluster has left behind in etcd.
//!
//! There any one control node is enough to lead. So one that is started again by mistake would go on as
//! the old cluster, and run every tick a second time.

use std::path::Path;

use super::error::Error;
use super::notes::Incarnations;
use crate::etcd::{self, EtcdSettings};
use node_base::data_dir::{is_rehearsal, read_identity};

/// What a restore has done about the journal in etcd that its cluster had before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormerJournal {
    /// No node can go on with it.
    Closed(String),
    /// Nodes may still go on with it.
    Open {
        /// How it is reached.
        settings: EtcdSettings,
        /// Why it was not closed.
        why: String,
    },
}

/// Closes the journal in this etcd, if it has an earlier incarnation of the cluster in `dir`. Returns
/// whether it is closed now. The node of the directory may be running.
pub async fn close_former_journal(dir: &Path, settings: &EtcdSettings) -> Result<bool, Error> {
    if is_rehearsal(dir) {
        return Err(Error::RehearsalInEtcd);
    }
    let identity = read_identity(dir)?.ok_or_else(|| Error::NoJournal(dir.to_owned()))?;
    let cluster = identity.cluster_id.as_u128();
    let incarnation = Incarnations::read(dir)?.highest;
    let connection = settings.connection()?;
    Ok(etcd::patiently(|| journal_etcd::retire(&connection, cluster, incarnation.into())).await?)
}

/// Follows a restore into `dir`. Only the directory's `own` journal is closed: a snapshot is also
/// restored elsewhere to try it, while its cluster goes on.
pub(super) async fn after_restore(
    dir: &Path,
    own: Option<EtcdSettings>,
    of_snapshot: Option<String>,
    now: Option<&EtcdSettings>,
) -> Option<FormerJournal> {
    let is_left = |address: &String| now.is_none_or(|now| now.address != *address);
    let Some(settings) = own else {
        let settings = EtcdSettings { address: of_snapshot.filter(is_left)?, ..Default::default() };
        let why = "this directory has not used it".to_owned();
        return Some(FormerJournal::Open { settings, why });
    };
    if !is_left(&settings.address) {
        return None;
    }
    match close_former_journal(dir, &settings).await {
        Ok(is_closed) => is_closed.then_some(FormerJournal::Closed(settings.address)),
        Err(error) => Some(FormerJournal::Open { settings, why: error.to_string() }),
    }
}
