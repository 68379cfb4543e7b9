//! The directory of one attempt: filled before it starts, searched for artifacts after it has ended.
//! That of its checkpoint lies next to it.
//!
//! A note next to the data says where it is and what to keep of it, so that a later daemon can
//! finish what this one has begun. Everything here blocks.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use files::{Error, Hash, Modes, Scan, Tree};
use model::{Artifacts, Attempt, Element, NodeId, RunId};
use node_cluster::files::Files;
use proto::job::{Checkpoint, Upload};
use proto::supervisor::{Stage, User};
use runner::containment::boot_id;
use runner::user;
use segments::DiskSpace;
use serde::{Deserialize, Serialize};

/// Other users cannot enter the data directory. Only root runs tasks as them.
const SHARED: &str = "/var/tmp";

/// The directories of a node's attempts.
pub(super) struct Directories {
    files: Arc<Files>,
    own: PathBuf,
    of_others: PathBuf,
}

#[derive(Serialize, Deserialize)]
struct Note {
    dir: PathBuf,
    artifacts: Vec<String>,
    #[serde(default)]
    optional_artifacts: Vec<String>,
    /// The task's user, if that is not the node's own.
    owner: Option<u32>,
    /// After a restart of the machine, files may lack what was last written to them.
    boot_id: String,
    /// Whether CRIU dumps the attempt.
    #[serde(default)]
    is_dumped: bool,
}

/// What an attempt has left.
#[derive(Default)]
pub(super) struct Collected {
    pub(super) artifacts: Option<Artifacts>,
    /// A path that the task names, and that is not among them.
    pub(super) missing: Option<String>,
    /// Which entries could not be kept, and why.
    pub(super) left_out: String,
}

impl Directories {
    pub(super) fn new(files: Arc<Files>, data_dir: &Path, node: NodeId) -> Directories {
        let own = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.into()).join("work");
        Directories { files, own, of_others: Path::new(SHARED).join(format!("windlass-{node}")) }
    }

    /// The attempts that have a directory.
    pub(super) fn list(&self) -> Vec<Attempt> {
        let attempt = |name: &str| {
            let mut numbers = name.strip_suffix(".json")?.split('-');
            let run = RunId(numbers.next()?.parse().ok()?);
            let mut next = || numbers.next()?.parse().ok();
            Some(Attempt {
                element: Element { run, task: next()?, index: next()? },
                number: next()?,
            })
        };
        let entries = fs::read_dir(&self.own).into_iter().flatten().flatten();
        entries.filter_map(|entry| attempt(entry.file_name().to_str()?)).collect()
    }

    fn note_path(&self, attempt: Attempt) -> PathBuf {
        self.own.join(name(attempt) + ".json")
    }

    /// Makes a new directory with the files of the task, and returns it.
    pub(super) fn make(
        &self,
        attempt: Attempt,
        stage: &Stage,
        found: Option<User>,
    ) -> Result<PathBuf, Error> {
        let resolved = user::resolve(&stage.run_as, &user::own(), found);
        let (user, is_other) = resolved.map_err(|error| Error::Invalid(error.to_string()))?;
        let owner = is_other.then_some((user.uid, user.gid));

        let wanted = stage.files.clone().unwrap_or_default();
        let mut tree = Tree::default();
        for upload in &wanted.uploads {
            tree.graft(upload.below.as_bytes(), &self.fetch(upload)?, b"")?;
        }
        let checkpoint = match &stage.checkpoint {
            Some(checkpoint) => Some(self.fetch_checkpoint(checkpoint)?),
            None => None,
        };

        self.remove(attempt);
        let dir = if is_other { &self.of_others } else { &self.own }.join(name(attempt));
        let failed = |error| Error::Failed(format!("cannot make `{}`: {error}", dir.display()));
        let note = Note {
            dir: dir.clone(),
            artifacts: wanted.artifacts,
            optional_artifacts: wanted.optional_artifacts,
            owner: owner.map(|(uid, _)| uid),
            boot_id: boot_id(),
            is_dumped: stage.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.criu),
        };
        DirBuilder::new().recursive(true).mode(0o700).create(&self.own).map_err(failed)?;
        let note = serde_json::to_vec(&note).map_err(io::Error::other).map_err(failed)?;
        fs::write(self.note_path(attempt), note).map_err(failed)?;

        if is_other {
            self.make_shared().map_err(failed)?;
        }
        self.fill(&dir, &tree, owner)?;
        if let Some(checkpoint) = checkpoint {
            self.fill(&checkpoint_dir(&dir), &checkpoint, owner)?;
        }
        Ok(dir)
    }

    fn fill(&self, dir: &Path, tree: &Tree, owner: Option<(u32, u32)>) -> Result<(), Error> {
        let failed = |error| Error::Failed(format!("cannot make `{}`: {error}", dir.display()));
        DirBuilder::new().mode(0o700).create(dir).map_err(failed)?;
        files::unpack(tree, dir, owner, Modes::Exact, |hash| {
            let chunk = self.read(hash)?;
            self.check_space(chunk.len() as u64)?;
            Ok(chunk)
        })?;
        // Only now can the user change anything in it.
        owner
            .map_or(Ok(()), |(uid, gid)| std::os::unix::fs::chown(dir, Some(uid), Some(gid)))
            .map_err(failed)
    }

    /// The files of one task must not fill the disk. That would degrade the node, which would give the
    /// attempt back, recover, and get it again without end.
    fn check_space(&self, bytes: u64) -> Result<(), Error> {
        let Some(space) = DiskSpace::of(&self.own) else { return Ok(()) };
        let afterwards = DiskSpace { free: space.free.saturating_sub(bytes), ..space };
        if afterwards.is_full() {
            return Err(Error::NoSpace("they do not fit on the disk of the node".to_owned()));
        }
        Ok(())
    }

    /// The checkpoint that an attempt starts from; empty for none.
    fn fetch_checkpoint(&self, checkpoint: &Checkpoint) -> Result<Tree, Error> {
        let Some(from) = checkpoint.from.clone() else { return Ok(Tree::default()) };
        match self.fetch(&Upload {
            tree: from.tree,
            attributes: from.attributes,
            ..Upload::default()
        }) {
            Err(Error::Missing) => {
                Err(Error::Invalid("its checkpoint is no longer stored".to_owned()))
            }
            fetched => fetched,
        }
    }

    /// Returns a tree once this node has it. Its files arrive even if their times and modes do not.
    fn fetch(&self, upload: &Upload) -> Result<Tree, Error> {
        let mut stored =
            self.files.fetch(upload.tree[..].try_into().map_err(|_| Error::Missing)?)?;
        if let Ok(id) = upload.attributes[..].try_into() {
            let fetched = self.files.fetch(id);
            match fetched.and_then(|_| stored.load_attributes(id, |hash| self.read(hash))) {
                Ok(()) => {}
                // A later attempt may get them.
                Err(error @ Error::Unavailable(_)) => return Err(error),
                Err(error) => tracing::warn!(%error, "files arrive without their times and modes"),
            }
        }
        Ok(stored.tree)
    }

    /// A chunk that turns out to be damaged here is taken from another node.
    fn read(&self, hash: &Hash) -> Result<bytes::Bytes, Error> {
        self.files.store.read(hash).or_else(|_| files::ChunkReader::one(&*self.files, hash))
    }

    /// Anyone can create this path, so what is there must be the node's own.
    fn make_shared(&self) -> io::Result<()> {
        let _ = DirBuilder::new().mode(0o700).create(&self.of_others);
        if !self.owns_shared() {
            return Err(io::Error::other("the directory above it belongs to another user"));
        }
        fs::set_permissions(&self.of_others, Permissions::from_mode(0o711))
    }

    fn owns_shared(&self) -> bool {
        let found = fs::symlink_metadata(&self.of_others);
        found
            .is_ok_and(|found| found.is_dir() && found.uid() == rustix::process::geteuid().as_raw())
    }

    /// Brings the artifacts of an attempt whose processes are gone to a majority of the voters. With
    /// [`Error::Missing`], its directory is not as the attempt has left it.
    pub(super) fn collect(&self, attempt: Attempt) -> Result<Collected, Error> {
        let Note { dir, artifacts, optional_artifacts, owner, boot_id: boot, .. } =
            self.note(attempt)?;
        let all = [&artifacts[..], &optional_artifacts].concat();
        if all.is_empty() {
            return Ok(Collected::default());
        }
        if boot != boot_id() {
            return Err(Error::Missing);
        }
        let (scan, missing) = Scan::artifacts(&dir, &all, owner)?;
        Ok(Collected {
            artifacts: Some(self.store(attempt, &scan)?),
            missing: missing.map(str::to_owned).filter(|path| artifacts.contains(path)),
            left_out: scan.left_out.to_string(),
        })
    }

    /// The same for its checkpoint, which is of no use unless it is whole.
    pub(super) fn collect_checkpoint(&self, attempt: Attempt) -> Result<Artifacts, Error> {
        let Note { dir, owner, boot_id: boot, .. } = self.note(attempt)?;
        if boot != boot_id() {
            return Err(Error::Missing);
        }
        let (scan, _) = Scan::artifacts(&checkpoint_dir(&dir), &[".".to_owned()], owner)?;
        match scan.left_out.to_string() {
            left_out if left_out.is_empty() => self.store(attempt, &scan),
            left_out => Err(Error::Invalid(left_out)),
        }
    }

    /// Whether CRIU dumps the attempt.
    pub(super) fn is_dumped(&self, attempt: Attempt) -> bool {
        self.note(attempt).is_ok_and(|note| note.is_dumped)
    }

    /// Where an attempt of the node's own user has its checkpoint.
    pub(super) fn own_checkpoint_dir(&self, attempt: Attempt) -> PathBuf {
        checkpoint_dir(&self.own.join(name(attempt)))
    }

    fn note(&self, attempt: Attempt) -> Result<Note, Error> {
        let note = fs::read(self.note_path(attempt)).ok();
        note.and_then(|note| serde_json::from_slice(&note).ok()).ok_or(Error::Missing)
    }

    fn store(&self, attempt: Attempt, scan: &Scan) -> Result<Artifacts, Error> {
        let (files, bytes) = scan.stored.tree.size();
        let deliver = |scan: &Scan| match self.files.deliver(scan, attempt.element.run) {
            Ok(_) => Ok(scan.stored.id),
            Err(Error::Missing) => Err(Error::Unavailable(Error::Missing.to_string())),
            Err(error) => Err(error),
        };
        let tree = deliver(scan)?;
        let attributes = match deliver(&scan.attributes()?) {
            Err(error @ Error::Unavailable(_)) => return Err(error),
            delivered => delivered
                .inspect_err(|error| tracing::warn!(%error, %attempt, "artifacts are kept without their times and modes"))
                .ok(),
        };
        Ok(Artifacts { tree, attributes, files, bytes })
    }

    /// Removes the directory of an attempt, if it has one. The note goes last, so that the next daemon
    /// tries again.
    pub(super) fn remove(&self, attempt: Attempt) {
        let above = std::iter::once(&self.own).chain(self.owns_shared().then_some(&self.of_others));
        let dirs = above.map(|above| above.join(name(attempt)));
        for dir in dirs.flat_map(|dir| [checkpoint_dir(&dir), dir]) {
            let removed = fs::remove_dir_all(&dir).or_else(|error| match error.kind() {
                io::ErrorKind::NotFound => Ok(()),
                io::ErrorKind::PermissionDenied => {
                    make_writable(&dir).and_then(|()| fs::remove_dir_all(&dir))
                }
                _ => Err(error),
            });
            if let Err(error) = removed {
                return tracing::warn!(%error, dir = %dir.display(), "the directory of an attempt could not be removed");
            }
        }
        container::Handover::of(&self.own_checkpoint_dir(attempt)).withdraw();
        let _ = fs::remove_file(self.note_path(attempt));
    }
}

impl Drop for Directories {
    fn drop(&mut self) {
        // It stays while tasks go on in it.
        let _ = fs::remove_dir(&self.of_others);
    }
}

/// The directory for the checkpoint of the attempt that has this directory.
pub(super) fn checkpoint_dir(dir: &Path) -> PathBuf {
    dir.with_extension("checkpoint")
}

fn name(Attempt { element: Element { run, task, index }, number }: Attempt) -> String {
    format!("{run}-{task}-{index}-{number}")
}

/// Tools such as Go leave directories that their owner may not change. Root does not need this.
fn make_writable(top: &Path) -> io::Result<()> {
    if rustix::process::geteuid().is_root() {
        return Ok(());
    }

    let mut dirs = vec![top.to_owned()];
    while let Some(dir) = dirs.pop() {
        fs::set_permissions(&dir, Permissions::from_mode(0o700))?;
        for entry in fs::read_dir(&dir)?.flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                dirs.push(entry.path());
            }
        }
    }
    Ok(())
}
