//! Continues a cluster in a new incarnation, from a snapshot or without its majority.
//!
//! Both operations work on a data directory that no node holds, and run only at an operator's
//! request. Both end with a journal of one voter whose last batch is `Recover`, from which an
//! ordinary start continues. An unfinished operation is recorded in the directory, and no node
//! starts on it.
//!
//! An incarnation must never be used twice. Each one is recorded before anything else happens, and
//! the next one is higher, whatever became of it.

mod error;
mod former_journal;
mod from_etcd;
mod import;
mod incarnation;
mod notes;
mod recover;
mod restore;
mod single_voter;
mod steps;
#[cfg(test)]
mod tests;

pub use error::Error;
pub use former_journal::{FormerJournal, close_former_journal};
pub(crate) use incarnation::{begin_incarnation, highest, rejoin, set_journal_aside};
pub(crate) use notes::check_finished;
pub use recover::Recovered;
pub use restore::{Restore, Restored, restore};
pub use steps::RequestedBy;

use std::path::Path;

use crate::etcd::EtcdSettings;

/// Recovers the cluster from the journal of one data directory, or from that in `etcd`. No node may
/// hold the directory.
pub async fn recover(
    data_dir: &Path,
    etcd: Option<EtcdSettings>,
    by: &RequestedBy,
) -> Result<Recovered, Error> {
    match EtcdSettings::choose(data_dir, etcd)? {
        Some(settings) => from_etcd::recover(data_dir, settings, by).await,
        None => recover::recover_in(data_dir, by, &|_| Ok(())).await,
    }
}
