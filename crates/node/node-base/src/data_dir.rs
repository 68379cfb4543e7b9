//! The data directory, which one node holds at a time, and the node's identity in it.

use std::fs::{self, File};
use std::io::{self};
use std::os::unix::fs::{DirBuilderExt, FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use model::{ClusterId, NodeId};
use segments::DiskSpace;
use serde::{Deserialize, Serialize};
use system::durable;
use uuid::Uuid;

use crate::disk;
use crate::error::StartError;
use crate::lock;

/// Free space that a new node needs: two journal segments and some room to work.
const FREE_BYTES_MIN: u64 = 192 << 20;
pub(crate) const IDENTITY: &str = "node.json";
const LIFE: &str = "life";
/// An empty file that marks the rehearsal of a restore.
pub const REHEARSAL: &str = "rehearsal";
/// These contain data of jobs, and their files are created with the umask. The data directory
/// itself may have existed before with wider permissions.
const PRIVATE_DIRS: [&str; 2] = ["history", "blobs"];

/// A data directory that this process holds until the value is dropped.
#[derive(Debug)]
pub struct DataDir {
    pub path: PathBuf,
    /// Holds the lock. The kernel releases it when the process exits, however that happens.
    _lock: File,
}

/// The node's persistent identity, independent of its address.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub node_id: Uuid,
    /// The cluster that the node belongs to.
    pub cluster_id: Uuid,
    /// The cluster has other members. With an empty journal this node waits for them and never
    /// creates the cluster again.
    #[serde(default)]
    pub joined: bool,
}

impl Identity {
    pub fn node(&self) -> NodeId {
        NodeId(self.node_id)
    }

    pub fn cluster(&self) -> ClusterId {
        ClusterId(self.cluster_id)
    }

    /// The node's number in the journal's group.
    pub fn journal_node(&self) -> u64 {
        peer::journal_number(self.node())
    }
}

impl DataDir {
    /// Creates the directory if necessary, and locks it.
    pub fn open(path: &Path) -> Result<DataDir, StartError> {
        let fault = |what| {
            let path = path.to_owned();
            move |source: io::Error| {
                // The usual hint suggests another directory, which would make this a new node.
                if source.kind() == io::ErrorKind::ReadOnlyFilesystem && holds_node(&path) {
                    return StartError::ReadOnlyDisk { path };
                }
                StartError::DataDir { path, what, source }
            }
        };
        let path = std::path::absolute(path).map_err(fault("cannot find it"))?;
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)
            .map_err(fault("cannot create it"))?;
        let mut lock = acquire(&path, fault("cannot write in it"))?;
        check_space(&path)?;
        disk::make_room(&path);
        write_pid(&mut lock).map_err(fault("cannot write in it"))?;
        for name in PRIVATE_DIRS {
            make_private(&path.join(name)).map_err(fault("cannot restrict access to it"))?;
        }
        Ok(DataDir { path, _lock: lock })
    }

    /// Returns a number that grows with each start of the daemon, so that messages from an earlier
    /// start can be told apart. It is based on the clock as well, so losing the file does no harm.
    pub fn next_life(&self) -> Result<u32, StartError> {
        let path = self.path.join(LIFE);
        let fault = |what| {
            let path = path.clone();
            move |source| StartError::DataDir { path, what, source }
        };
        let before: u32 = match fs::read_to_string(&path) {
            Ok(text) => text.trim().parse().unwrap_or(0),
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(fault("cannot read it")(error)),
        };
        let seconds = u32::try_from(system::now_s()).unwrap_or_default();
        let life = seconds.max(before.saturating_add(1));
        match durable::write(&self.path.join(LIFE), life.to_string().as_bytes()) {
            Err(error) if error.kind() != io::ErrorKind::StorageFull => {
                Err(fault("cannot write it")(error))
            }
            // If the disk is full, the clock alone has to do.
            _ => Ok(life),
        }
    }

    /// Reads the node's identity; `None` if the directory does not belong to a node yet.
    pub fn identity(&self) -> Result<Option<Identity>, StartError> {
        read_identity(&self.path)
    }

    /// Like [`DataDir::identity`], but makes the directory that of a new node of this cluster if it
    /// has no identity yet.
    pub fn identity_or_create(&self, cluster_id: Uuid) -> Result<Identity, StartError> {
        if let Some(identity) = self.identity()? {
            return Ok(identity);
        }
        let identity = Identity { node_id: Uuid::new_v4(), cluster_id, joined: false };
        self.write_identity(&identity)?;
        Ok(identity)
    }

    /// Writes the node's identity.
    pub fn write_identity(&self, identity: &Identity) -> Result<(), StartError> {
        write_identity(&self.path, identity)
    }
}

/// The identity in a data directory, which a running node may hold.
pub fn read_identity(data_dir: &Path) -> Result<Option<Identity>, StartError> {
    let path = data_dir.join(IDENTITY);
    match fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(|error| StartError::Identity { path, why: error.to_string() }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            if data_dir.join("journal").exists() {
                let why = "the file is missing and the directory has a journal".to_owned();
                return Err(StartError::Identity { path, why });
            }
            Ok(None)
        }
        Err(source) => Err(StartError::DataDir { path, what: "cannot read it", source }),
    }
}

/// Writes the identity of the node in this data directory. Only the process that holds the
/// directory may call this.
pub fn write_identity(data_dir: &Path, identity: &Identity) -> Result<(), StartError> {
    let path = data_dir.join(IDENTITY);
    durable::write(&data_dir.join(IDENTITY), &to_json(identity))
        .map_err(|source| StartError::DataDir { path, what: "cannot write it", source })
}

/// Creates a directory with access for its owner only, or restricts an existing one.
fn make_private(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    let mut permissions = fs::metadata(path)?.permissions();
    if permissions.mode() & 0o077 != 0 {
        permissions.set_mode(0o700);
        fs::set_permissions(path, permissions)?;
    }
    Ok(())
}

fn acquire(path: &Path, fault: impl FnOnce(io::Error) -> StartError) -> Result<File, StartError> {
    let taken = lock::open(path).and_then(|mut file| Ok((lock::acquire(&mut file)?, file)));
    match taken {
        Ok((Ok(()), file)) => Ok(file),
        Ok((Err(pid), _)) => Err(StartError::InUse { path: path.to_owned(), pid }),
        Err(error) => Err(fault(error)),
    }
}

/// Writes this process's id into the lock file. It overwrites what is there, which works on a full
/// disk too.
fn write_pid(lock: &mut File) -> io::Result<()> {
    let name = format!("{}\n", std::process::id());
    lock.write_all_at(name.as_bytes(), 0)?;
    lock.set_len(name.len() as u64)
}

/// A new node needs space for its journal. An existing one needs no more than it has already: it
/// must start on a full disk, or nothing could be cleaned up.
fn check_space(path: &Path) -> Result<(), StartError> {
    let is_new = !path.join(IDENTITY).exists() && !path.join("journal").exists();
    match DiskSpace::of(path) {
        Some(DiskSpace { free, .. }) if is_new && free < FREE_BYTES_MIN => {
            Err(StartError::DiskFull {
                path: path.to_owned(),
                free_bytes: free,
                needed_bytes: FREE_BYTES_MIN,
            })
        }
        _ => Ok(()),
    }
}

fn to_json(identity: &Identity) -> Vec<u8> {
    let mut text = serde_json::to_vec_pretty(identity).expect("an identity can be serialized");
    text.push(b'\n');
    text
}

/// Whether this directory holds the rehearsal of a restore. Its node must never act outside of its machine.
pub fn is_rehearsal(dir: &Path) -> bool {
    dir.join(REHEARSAL).exists()
}

/// Whether a node has been initialized in this directory.
pub fn holds_node(dir: &Path) -> bool {
    dir.join(IDENTITY).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_process_can_hold_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDir::open(dir.path()).unwrap();
        match DataDir::open(dir.path()) {
            Err(StartError::InUse { pid, .. }) => assert_eq!(pid, std::process::id()),
            other => panic!("{other:?}"),
        }
        drop(held);
        DataDir::open(dir.path()).unwrap();
    }

    #[test]
    fn a_missing_identity_beside_a_journal_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDir::open(dir.path()).unwrap();
        assert!(held.identity().unwrap().is_none());
        let first = Identity { node_id: Uuid::new_v4(), cluster_id: Uuid::new_v4(), joined: false };
        held.write_identity(&first).unwrap();
        assert_eq!(held.identity().unwrap().unwrap().node_id, first.node_id);
        fs::create_dir(dir.path().join("journal")).unwrap();
        fs::remove_file(dir.path().join(IDENTITY)).unwrap();
        let error = held.identity().unwrap_err().to_string();
        assert!(error.contains("hint: restore it"), "{error}");
    }

    #[test]
    fn a_path_below_a_file_is_an_error_with_a_hint() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        let error = DataDir::open(&file.join("data")).unwrap_err().to_string();
        assert!(error.contains("hint: make it writable"), "{error}");
    }
}
