//! Prepares a data directory for the incarnation in which its node is about to run.

use std::io;
use std::path::Path;

use journal::raft;

use super::error::Error;
use super::notes::Incarnations;
use super::steps::set_aside;
use node_base::error::StartError;
use node_worker::executor;

/// Prepares the directory for a node that runs in this incarnation. Tasks of a former incarnation
/// are ended first: they would never be stopped otherwise, and their reports would be taken for
/// those of other elements.
pub(crate) async fn begin_incarnation(dir: &Path, incarnation: u16) -> Result<(), StartError> {
    let known = Incarnations::read(dir)?;
    if known.served > 0 && known.served < incarnation {
        executor::stop_former_supervisor(dir).await?;
    }
    if known != known.served(incarnation) {
        known.served(incarnation).write(dir)?;
    }
    Ok(())
}

/// The highest incarnation that this data directory has seen.
pub(crate) fn highest(dir: &Path) -> Result<u16, StartError> {
    Ok(Incarnations::read(dir)?.highest)
}

/// Prepares the directory of a node that has joined again in a new incarnation. Its former tasks
/// are ended and their output is set aside: the cluster may have forgotten them and reuse their
/// attempt numbers. If a supervisor is killed later, an end that it finds there would be taken for
/// that of another attempt.
///
/// A node that was restored or recovered gets its new certificate only after it has run in the new
/// incarnation, so it keeps its output.
pub(crate) async fn rejoin(dir: &Path, incarnation: u16) -> Result<(), StartError> {
    let known = Incarnations::read(dir)?;
    if known.served == 0 || known.served >= incarnation {
        return Ok(());
    }
    tracing::warn!(
        incarnation,
        "the cluster was restored or recovered, so this node ends its old tasks and sets their output aside"
    );
    executor::stop_former_supervisor(dir).await?;
    set_aside(dir, incarnation, &["output"]).map(drop).map_err(|error| match error {
        Error::DataDir(error) => error,
        Error::Io { what, path, source } => StartError::DataDir { path, what, source },
        error => StartError::DataDir {
            path: dir.to_owned(),
            what: "cannot set its output aside",
            source: io::Error::other(error),
        },
    })
}

/// Moves the journal and history of another incarnation aside, where an operator can inspect them.
pub(crate) fn set_journal_aside(dir: &Path) -> Result<(), StartError> {
    let journal = dir.join("journal");
    if journal.is_dir() {
        raft::set_aside(&journal)?;
    }
    let seen = dir.join(crate::etcd::DIR);
    if seen.exists() {
        let what = "cannot remove it";
        std::fs::remove_dir_all(&seen).map_err(|source| StartError::DataDir {
            path: seen,
            what,
            source,
        })?;
    }
    let history = dir.join("history");
    let mut aside = (1..).map(|number| dir.join(format!("history-aside-{number}")));
    let aside = aside.find(|path| !path.exists()).unwrap_or_default();
    match std::fs::rename(&history, &aside) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => {
            Err(StartError::DataDir { path: history, what: "cannot set it aside", source })
        }
    }
}
