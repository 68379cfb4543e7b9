//! Notes in the data directory why the last start has failed, for `doctor`.
//!
//! The file has the name of the cause in its first line, and then the error. Nothing must depend on
//! it, since it cannot be written if the disk is the cause.

use std::fs;
use std::path::Path;

use journal::OpenError;
use model::StartFault;

use crate::data_dir::holds_node;
use crate::error::StartError;
use crate::lock::lock_holder;

const FILE: &str = "failed-start";

/// Notes a failed start, unless the directory has no node yet or its node runs in another process.
pub fn note(data_dir: &Path, fault: StartFault, error: &str) {
    if holds_node(data_dir) && lock_holder(data_dir).is_none_or(|pid| pid == std::process::id()) {
        let _ =
            system::durable::write(&data_dir.join(FILE), format!("{fault}\n{error}").as_bytes());
    }
}

/// Forgets the failure, once the node has started.
pub fn clear(data_dir: &Path) {
    let _ = fs::remove_file(data_dir.join(FILE));
}

/// The cause and the error, if the last start has failed.
pub fn read(data_dir: &Path) -> Option<(StartFault, String)> {
    let text = fs::read_to_string(data_dir.join(FILE)).ok()?;
    let (fault, error) = text.split_once('\n')?;
    Some((fault.parse().unwrap_or(StartFault::Other), error.to_owned()))
}

/// The cause of an error; `None` if it only says that the node is running already.
pub fn fault_of(error: &StartError) -> Option<StartFault> {
    use StartError as E;
    Some(match error {
        E::InUse { .. } | E::RunsFromOtherCopy { .. } => return None,
        E::Peer { .. } => StartFault::Address,
        E::ReadOnlyDisk { .. }
        | E::DataDir { .. }
        | E::DiskFull { .. }
        | E::Journal(OpenError::Full { .. }) => StartFault::Disk,
        E::Journal(OpenError::Damaged { .. } | OpenError::NoSnapshot { .. }) => {
            StartFault::DamagedJournal
        }
        E::Journal(_)
        | E::JournalDied(_)
        | E::OtherJournal { .. }
        | E::Etcd(_)
        | E::EtcdPassword { .. }
        | E::History(_) => StartFault::Storage,
        E::Identity { .. } | E::Certificates(_) | E::NoCertificate | E::ForeignCertificate => {
            StartFault::Identity
        }
        E::Join(_)
        | E::JoinToken(_)
        | E::Roles { .. }
        | E::NoControlNode
        | E::OtherAuthority
        | E::RehearsalJoins
        | E::StaleIncarnation { .. } => StartFault::Join,
        E::Unfinished { .. } | E::FormerSupervisor(_) => StartFault::Recovery,
        E::Keys { .. } | E::OldSupervisor(_) | E::Ended(_) | E::Thread(_) => StartFault::Other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_kept_in_the_directory_of_a_node_until_that_starts() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        note(dir, StartFault::Address, "taken");
        assert_eq!(fs::read_dir(dir).unwrap().count(), 0);

        fs::write(dir.join("node.json"), "").unwrap();
        note(dir, StartFault::Address, "one\ntwo");
        assert_eq!(read(dir), Some((StartFault::Address, "one\ntwo".to_owned())));
        clear(dir);
        assert_eq!(read(dir), None);
    }
}
