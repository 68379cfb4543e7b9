//! What a node keeps on disk for its containers.
//!
//! | path below `containers` | content |
//! | --- | --- |
//! | `attempts/NAME/` | the notes of a shim, from which its container can be found and removed |
//! | `users/UID/NAME/` | what the container writes: results, and changes of its root file system |
//! | `users/UID/unpacked/` | tar files and OCI images, unpacked |
//! | `images/` | a file for each image that the node has pulled, changed at each use; it says who may use the image |
//! | `pulls/` | a file for each pull that has begun, and whose image may have no file yet |
//!
//! Only the node's user can enter `users`. A shim changes into `users/UID` before it becomes that user.
//! Only `images` and `pulls` are synced: no container outlives its machine.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};

use model::{Attempt, Element, Outcome};
use prost::Message;

/// The note with the socket of the engine.
pub(crate) const ENGINE: &str = "engine";
/// The note with the id of the container. It is written before the container is started.
pub(crate) const ID: &str = "id";
/// The note with the pid of the first process in namespaces of our own, once they are complete.
pub(crate) const FIRST: &str = "first";
/// The note with the pid and the start time of process 1 in the container of an engine.
pub(crate) const INIT: &str = "init";
/// What the results of a task that CRIU dumps are named after, since it never learns of a later attempt.
pub(crate) const DUMPED: &str = "dumped";
const USER: &str = "user";
const END: &str = "end";
const NOTE_BYTES_MAX: u64 = 8 << 10;

/// The directory for the containers of a node.
#[derive(Clone, Debug)]
pub struct StateDir(PathBuf);

/// The notes of one attempt.
#[derive(Clone, Debug)]
pub(crate) struct AttemptDir {
    state: StateDir,
    pub(crate) name: String,
}

/// The open note on how a container has ended.
pub(crate) struct EndNote(File);

impl StateDir {
    /// The one in a data directory.
    pub fn within(data_dir: &Path) -> StateDir {
        StateDir(
            std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.into()).join("containers"),
        )
    }

    pub(crate) fn at(path: &str) -> StateDir {
        StateDir(path.into())
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn attempt(&self, attempt: Attempt) -> AttemptDir {
        let Attempt { element: Element { run, task, index }, number } = attempt;
        self.named(format!("{run}-{task}-{index}-{number}"))
    }

    pub(crate) fn named(&self, name: String) -> AttemptDir {
        AttemptDir { state: self.clone(), name }
    }

    /// The entries of one of its directories.
    pub(crate) fn list(&self, dir: &str) -> impl Iterator<Item = fs::DirEntry> + use<> {
        fs::read_dir(self.0.join(dir)).into_iter().flatten().flatten()
    }
}

impl AttemptDir {
    pub(crate) fn path(&self) -> PathBuf {
        self.state.0.join("attempts").join(&self.name)
    }

    pub(crate) fn create(&self) -> io::Result<EndNote> {
        make_dir(&self.path())?;
        File::create(self.path().join(END)).map(EndNote)
    }

    pub(crate) fn write(&self, note: &str, text: &str) -> io::Result<()> {
        fs::write(self.path().join(note), text)
    }

    fn read_bytes(&self, note: &str) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.path().join(note))
            .ok()?
            .take(NOTE_BYTES_MAX)
            .read_to_end(&mut bytes)
            .ok()?;
        Some(bytes).filter(|bytes| !bytes.is_empty())
    }

    pub(crate) fn read(&self, note: &str) -> Option<String> {
        String::from_utf8(self.read_bytes(note)?).ok()
    }

    /// Makes the directory of the user whose files the container writes, and returns it.
    pub(crate) fn make_home(&self, uid: u32) -> io::Result<PathBuf> {
        if self.read(USER).is_none() {
            self.write(USER, &uid.to_string())?;
        }
        let home = self.home(uid);
        make_dir(&home)?;
        std::os::unix::fs::chown(&home, Some(uid), None)?;
        Ok(home)
    }

    fn home(&self, uid: u32) -> PathBuf {
        self.state.0.join("users").join(uid.to_string())
    }

    /// The user who has the files of the container, and their directory.
    pub(crate) fn scratch(&self) -> Option<(u32, PathBuf)> {
        let uid = self.read(USER)?.parse().ok()?;
        Some((uid, self.home(uid).join(&self.name)))
    }

    /// How the container has ended, if its shim got as far as to note it.
    pub(crate) fn end(&self) -> Option<Outcome> {
        proto::job::Outcome::decode(&self.read_bytes(END)?[..]).ok()?.try_into().ok()
    }
}

impl EndNote {
    pub(crate) fn write(&self, outcome: Outcome) {
        let _ = self.0.write_all_at(&proto::job::Outcome::from(outcome).encode_to_vec(), 0);
    }
}

pub(crate) fn make_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Makes the directory for results in that of an attempt. Any user of the container may write there.
pub(crate) fn make_results_dir(scratch: &Path) -> io::Result<PathBuf> {
    let results = scratch.join("results");
    make_dir(&results)?;
    fs::set_permissions(&results, std::os::unix::fs::PermissionsExt::from_mode(0o777))?;
    Ok(results)
}

/// Removes a directory, also if parts of it may not be read or changed by their owner.
pub(crate) fn remove_tree(top: &Path) {
    let is_denied = |error: io::Error| error.kind() == io::ErrorKind::PermissionDenied;
    if !fs::remove_dir_all(top).is_err_and(is_denied) || rustix::process::geteuid().is_root() {
        return;
    }
    let mut dirs = vec![top.to_owned()];
    while let Some(dir) = dirs.pop() {
        let _ = fs::set_permissions(&dir, std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let entries = fs::read_dir(&dir).into_iter().flatten().flatten();
        let is_dir = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
        dirs.extend(entries.filter(is_dir).map(|entry| entry.path()));
    }
    let _ = fs::remove_dir_all(top);
}

/// Whether less than a tenth of the disk with this path is free.
pub(crate) fn is_disk_low(path: &Path) -> bool {
    rustix::fs::statvfs(path).is_ok_and(|disk| disk.f_bavail < disk.f_blocks / 10)
}
