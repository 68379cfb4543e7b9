//! What the data directory records about incarnations. It is stored outside the journal because it
//! has to outlive it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use system::durable;

use super::error::{Error, failed};
use node_base::error::StartError;

const INCARNATIONS: &str = "incarnation.json";
const PENDING: &str = "recovery.json";

/// The incarnations that this directory has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incarnations {
    /// The last incarnation in which a node ran here; 0 if none has.
    pub(crate) served: u16,
    /// The highest incarnation that was started or used here.
    pub(crate) highest: u16,
}

/// A restore or recovery that has not finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "snake_case")]
pub(super) enum Pending {
    Restore,
    Recover {
        /// The new incarnation, once it is chosen.
        incarnation: Option<u16>,
        /// Whether there were other voters, once that is known.
        others: Option<bool>,
    },
}

impl Incarnations {
    pub(crate) fn read(dir: &Path) -> Result<Incarnations, StartError> {
        Ok(read(dir, INCARNATIONS)?.unwrap_or_default())
    }

    pub(crate) fn write(self, dir: &Path) -> Result<(), StartError> {
        write(dir, INCARNATIONS, &self)
    }

    /// Returns the next unused incarnation, as far as can be known here. It is recorded before it
    /// is returned.
    pub(super) fn begin(dir: &Path, known: u16, asked: Option<u16>) -> Result<u16, Error> {
        let noted = Incarnations::read(dir)?;
        let known = known.max(noted.highest);
        let next = match asked {
            Some(asked) if asked > known => asked,
            Some(asked) => return Err(Error::Incarnation { asked, known }),
            None => known.checked_add(1).ok_or(Error::UsedUp)?,
        };
        Incarnations { highest: next, ..noted }.write(dir)?;
        Ok(next)
    }

    /// Records that a node runs in this incarnation.
    pub(crate) fn served(self, incarnation: u16) -> Incarnations {
        Incarnations { served: incarnation, highest: self.highest.max(incarnation) }
    }
}

impl Pending {
    pub(super) fn read(dir: &Path) -> Result<Option<Pending>, StartError> {
        read(dir, PENDING)
    }

    pub(super) fn write(self, dir: &Path) -> Result<(), StartError> {
        write(dir, PENDING, &self)
    }

    /// Removes the record when the operation has finished.
    pub(super) fn clear(dir: &Path) -> Result<(), Error> {
        let path = dir.join(PENDING);
        fs::remove_file(&path).map_err(failed("remove", &path))?;
        sync(dir)
    }
}

/// Prevents a node from starting while a restore or recovery is unfinished.
pub(crate) fn check_finished(dir: &Path) -> Result<(), StartError> {
    let path = dir.to_owned();
    match Pending::read(dir)? {
        None => Ok(()),
        Some(Pending::Restore) => Err(StartError::Unfinished {
            path,
            what: "a restore",
            again: "cluster snapshot restore",
        }),
        Some(Pending::Recover { .. }) => {
            Err(StartError::Unfinished { path, what: "a recovery", again: "cluster recover" })
        }
    }
}

/// Marks the directory as that of a rehearsal, or as that of a real node.
pub(super) fn note_rehearsal(dir: &Path, is_rehearsal: bool) -> Result<(), Error> {
    let path = dir.join(node_base::data_dir::REHEARSAL);
    if is_rehearsal {
        return durable::write(&path, b"").map_err(failed("write", &path));
    }
    if path.exists() {
        fs::remove_file(&path).map_err(failed("remove", &path))?;
    }
    sync(dir)
}

pub(super) fn sync(dir: &Path) -> Result<(), Error> {
    durable::sync_directory(dir).map_err(failed("sync", dir))
}

fn read<T: for<'a> Deserialize<'a>>(dir: &Path, name: &str) -> Result<Option<T>, StartError> {
    let path = dir.join(name);
    let fault =
        |path: PathBuf, source| StartError::DataDir { path, what: "cannot read it", source };
    match fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(|error| fault(path, io::Error::new(io::ErrorKind::InvalidData, error))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(fault(path, source)),
    }
}

fn write(dir: &Path, name: &str, value: &impl Serialize) -> Result<(), StartError> {
    let bytes = serde_json::to_vec(value).expect("a record can be serialized");
    durable::write(&dir.join(name), &bytes).map_err(|source| StartError::DataDir {
        path: dir.join(name),
        what: "cannot write it",
        source,
    })
}
