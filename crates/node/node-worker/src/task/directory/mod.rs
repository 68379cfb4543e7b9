//! The directory of one attempt: filled before it starts, searched for artifacts after it has ended.
//! That of its checkpoint lies next to it.
//!
//! A note next to the data says where it is and what to keep of it, so that a later daemon can
//! finish what this one has begun. Everything here blocks.

mod spares;
mod uploads;

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use container::engine::Engine;
use files::{Entry, Error, Scan, Stamps, Tree};
use model::{Artifacts, Attempt, Element, NodeId, RunId, TaskFiles};
use node_cluster::files::Files;
use proto::job::Upload;
use proto::supervisor::{Stage, User};
use runner::containment::boot_id;
use runner::user;
use serde::{Deserialize, Serialize};
pub(super) use spares::WAIT as SPARE_WAIT;
use spares::{Filled, Spares};
use uploads::Uploads;

/// Other users cannot enter the data directory. Only root runs tasks as them.
const SHARED: &str = "/var/tmp";
/// The name of an attempt's directory in a read-only one of its own. A write to `../x` fails there, or for root is
/// removed with the attempt, so that no later one sees it.
const INNER: &str = "task";

/// Where the tree of a checkpoint has the artifacts that were written before it.
const SAVED_ARTIFACTS: &str = ".windlass-artifacts";

/// The directories of a node's attempts.
pub(super) struct Directories {
    files: Arc<Files>,
    uploads: Uploads,
    spares: Spares,
    own: PathBuf,
    of_others: PathBuf,
    /// It helps to read and remove what other users have written in containers.
    engine: Option<Engine>,
    /// The attempts whose directory could not be removed.
    left_behind: Mutex<BTreeSet<Attempt>>,
}

#[derive(Serialize, Deserialize)]
struct Note {
    dir: PathBuf,
    artifacts: Vec<String>,
    #[serde(default)]
    optional_artifacts: Vec<String>,
    /// Those of `artifacts` that came as files of an upload. The task has to write them anew.
    #[serde(default)]
    uploaded_artifacts: Vec<String>,
    /// Whether the task gets any files, which have to be told from those that it writes.
    #[serde(default)]
    has_uploads: bool,
    /// The task's user, if that is not the node's own.
    owner: Option<u32>,
    /// After a restart of the machine, files may lack what was last written to them.
    boot_id: String,
    /// Whether CRIU dumps the attempt.
    #[serde(default)]
    is_dumped: bool,
}

impl Note {
    fn all_artifacts(&self) -> Vec<String> {
        [&self.artifacts[..], &self.optional_artifacts].concat()
    }

    fn keeps_changes(&self) -> bool {
        self.artifacts.iter().chain(&self.optional_artifacts).any(|path| path == TaskFiles::CHANGED)
    }

    fn needs_stamps(&self) -> bool {
        let has_artifacts = !self.artifacts.is_empty() || !self.optional_artifacts.is_empty();
        self.keeps_changes()
            || !self.uploaded_artifacts.is_empty()
            || (self.has_uploads && has_artifacts)
    }
}

/// The files that all elements get, as they lie in a directory.
struct Common {
    tree: Arc<Tree>,
    /// Those of the directory, if they are known.
    stamps: Option<Stamps>,
}

/// What an attempt has left.
#[derive(Default)]
pub(super) struct Collected {
    pub(super) artifacts: Option<Artifacts>,
    /// A path that the task names, and that is not among them.
    pub(super) missing: Option<String>,
    /// A file that the task names, and that is as it was uploaded.
    pub(super) unwritten: Option<String>,
    /// Says so if more has changed than is kept.
    pub(super) excess: Option<String>,
    /// Which entries could not be kept, and why.
    pub(super) left_out: String,
}

impl Directories {
    pub(super) fn new(
        files: Arc<Files>,
        engine: Option<Engine>,
        data_dir: &Path,
        node: NodeId,
    ) -> Directories {
        let own = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.into()).join("work");
        let uploads = Uploads::new(files.clone(), own.clone());
        Directories {
            files,
            uploads,
            spares: Spares::default(),
            own,
            of_others: Path::new(SHARED).join(format!("windlass-{node}")),
            engine,
            left_behind: Mutex::default(),
        }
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

    fn stamps_path(&self, attempt: Attempt) -> PathBuf {
        self.own.join(name(attempt) + ".stamps")
    }

    /// Makes a directory with the files of the task, and returns it.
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
        let (per_element, uploads): (Vec<_>, Vec<_>) =
            wanted.uploads.into_iter().partition(|upload| upload.is_per_element);
        let own = self.uploads.of_element(&per_element, attempt.element.index)?;
        let checkpoint = stage
            .checkpoint
            .as_ref()
            .map(|checkpoint| self.uploads.checkpoint(checkpoint))
            .transpose()?;

        self.remove(attempt);
        let outer = if is_other { &self.of_others } else { &self.own }.join(name(attempt));
        let dir = outer.join(INNER);
        let mut note = Note {
            dir: dir.clone(),
            artifacts: wanted.artifacts,
            optional_artifacts: wanted.optional_artifacts,
            uploaded_artifacts: Vec::new(),
            has_uploads: !uploads.is_empty() || !per_element.is_empty(),
            owner: owner.map(|(uid, _)| uid),
            boot_id: boot_id(),
            is_dumped: stage.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.criu),
        };
        self.write_note(attempt, &note).map_err(cannot_make(&dir))?;
        if is_other {
            self.make_shared().map_err(cannot_make(&dir))?;
        }
        DirBuilder::new().mode(0o700).create(&outer).map_err(cannot_make(&dir))?;

        let Common { tree: common, stamps } = match self.reuse(attempt, &dir, &uploads, owner)? {
            Some(reused) => reused,
            None => {
                let common = self.uploads.common(&uploads)?;
                DirBuilder::new().mode(0o700).create(&dir).map_err(cannot_make(&dir))?;
                self.uploads.unpack(&common, &dir, owner)?;
                Common { tree: Arc::new(common), stamps: None }
            }
        };
        self.uploads.unpack(&own, &dir, owner)?;

        note.uploaded_artifacts = uploaded_among(&note.artifacts, &uploads, &common, &own);
        if !note.uploaded_artifacts.is_empty() {
            self.write_note(attempt, &note).map_err(cannot_make(&dir))?;
        }

        let is_reusable = spares::is_worthwhile(&common);
        if is_reusable || note.needs_stamps() {
            let stamps = match stamps {
                Some(stamps) if own.entries().next().is_none() => stamps,
                _ => Stamps::take(&dir)?,
            };
            if note.needs_stamps() {
                fs::write(self.stamps_path(attempt), stamps.to_bytes())
                    .map_err(cannot_make(&dir))?;
            }
            if is_reusable {
                let common = Arc::clone(&common);
                self.spares
                    .add(attempt, Filled { dir: dir.clone(), owner, uploads, common, own, stamps });
            }
        }

        // This follows the stamps, so that what earlier attempts have changed still counts as changed.
        if let Some(checkpoint) = checkpoint {
            self.restore(&checkpoint, &common, &dir, owner)?;
        }
        hand_over(&dir, owner)?;
        fs::set_permissions(&outer, Permissions::from_mode(0o511)).map_err(cannot_make(&dir))?;
        Ok(dir)
    }

    /// Puts the artifacts of a checkpoint back into `dir`, and the rest into a directory next to it.
    fn restore(
        &self,
        checkpoint: &Tree,
        uploaded: &Tree,
        dir: &Path,
        owner: Option<(u32, u32)>,
    ) -> Result<(), Error> {
        let saved = SAVED_ARTIFACTS.as_bytes();
        let artifacts = checkpoint.below(saved)?;
        // An upload that was unpacked again would count as written by the task.
        let is_changed = |path: &[u8]| {
            artifacts.is_written(path)
                || artifacts.get(path) != uploaded.get(path)
                || artifacts.modified(path) != uploaded.modified(path)
        };
        self.uploads.unpack(&artifacts.filter(is_changed)?, dir, owner)?;

        let state =
            checkpoint.filter(|path| path.split(|byte| *byte == b'/').next() != Some(saved))?;
        let dir = checkpoint_dir(dir);
        DirBuilder::new().mode(0o700).create(&dir).map_err(cannot_make(&dir))?;
        self.uploads.unpack(&state, &dir, owner)?;
        hand_over(&dir, owner)
    }

    fn write_note(&self, attempt: Attempt, note: &Note) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.own)?;
        fs::write(self.note_path(attempt), serde_json::to_vec(note)?)
    }

    /// Makes `dir` from the directory of an earlier element, if there is one.
    fn reuse(
        &self,
        attempt: Attempt,
        dir: &Path,
        uploads: &[Upload],
        owner: Option<(u32, u32)>,
    ) -> Result<Option<Common>, Error> {
        let Some((former, filled)) = self.spares.take(attempt, uploads, owner) else {
            return Ok(None);
        };
        let Filled { common, own, stamps, .. } = filled;
        let is_common = |path: &[u8]| {
            common.get(path).is_some() && own.get(path).is_none_or(|entry| *entry == Entry::Dir)
        };
        let clear = || {
            fs::set_permissions(&filled.dir, Permissions::from_mode(0o700)).ok()?;
            let remaining = stamps.clear(&filled.dir, is_common).ok()?;
            fs::set_permissions(filled.dir.parent()?, Permissions::from_mode(0o700)).ok()?;
            fs::rename(&filled.dir, dir).ok()?;
            Some(remaining)
        };
        let remaining = clear();
        self.remove(former);

        // What cannot be cleared, such as a directory without rights, was removed as a whole.
        let Some(remaining) = remaining else { return Ok(None) };
        let missing = common.filter(|path| !remaining.contains(path))?;
        if missing.entries().next().is_none() {
            return Ok(Some(Common { tree: common, stamps: Some(stamps) }));
        }
        self.uploads.unpack(&missing, dir, owner)?;
        Ok(Some(Common { tree: common, stamps: None }))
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
        let note = self.note(attempt)?;
        let all = note.all_artifacts();
        if all.is_empty() {
            return Ok(Collected::default());
        }
        if note.boot_id != boot_id() {
            return Err(Error::Missing);
        }

        let stamps = self.stamps(attempt, &note)?;
        let files::Artifacts { mut scan, missing, excess } =
            self.scan(|| Scan::final_artifacts(&note.dir, &all, &stamps, note.owner), &note.dir)?;
        // Restoring a dump writes all files.
        if !note.is_dumped {
            stamps.mark_written(&note.dir, &mut scan.stored.tree);
        }
        let is_untouched = |path: &&String| stamps.is_untouched(&note.dir, path.as_bytes());
        Ok(Collected {
            unwritten: note.uploaded_artifacts.iter().find(is_untouched).cloned(),
            artifacts: Some(self.store(attempt, &scan)?),
            missing: missing.map(str::to_owned).filter(|path| note.artifacts.contains(path)),
            excess,
            left_out: scan.left_out.to_string(),
        })
    }

    /// The same for its checkpoint, which is of no use unless it is whole. It includes the artifacts so far.
    pub(super) fn collect_checkpoint(&self, attempt: Attempt) -> Result<Artifacts, Error> {
        let note = self.note(attempt)?;
        if note.boot_id != boot_id() {
            return Err(Error::Missing);
        }
        let all = [".".to_owned()];
        let dir = checkpoint_dir(&note.dir);
        let state =
            self.scan(|| Scan::artifacts(&dir, &all, &Stamps::default(), note.owner), &dir)?.scan;
        let left_out = state.left_out.to_string();
        if !left_out.is_empty() {
            return Err(Error::Invalid(left_out));
        }
        if state.stored.tree.get(SAVED_ARTIFACTS.as_bytes()).is_some() {
            return Err(Error::Invalid(format!(
                "`{SAVED_ARTIFACTS}` is reserved; use another name"
            )));
        }

        // A dump has the whole directory already.
        let paths = note.all_artifacts();
        if paths.is_empty() || note.is_dumped {
            return self.store(attempt, &state);
        }
        let stamps = self.stamps(attempt, &note)?;
        let mut found =
            self.scan(|| Scan::artifacts(&note.dir, &paths, &stamps, note.owner), &note.dir)?;
        stamps.mark_written(&note.dir, &mut found.scan.stored.tree);
        if let Some(excess) = found.excess {
            return Err(Error::Invalid(excess));
        }
        self.store(attempt, &state.graft(SAVED_ARTIFACTS.as_bytes(), found.scan)?)
    }

    /// The state of the directory with only its uploads, if it matters what the task changes.
    fn stamps(&self, attempt: Attempt, note: &Note) -> Result<Stamps, Error> {
        if !note.needs_stamps() {
            return Ok(Stamps::default());
        }
        let bytes = fs::read(self.stamps_path(attempt)).map_err(|_| Error::Missing)?;
        Ok(Stamps::from_bytes(&bytes))
    }

    /// Finds artifacts in `dir`. If some cannot be read, they may be private files of another user in a container.
    fn scan<'a>(
        &self,
        find: impl Fn() -> Result<files::Artifacts<'a>, Error>,
        dir: &Path,
    ) -> Result<files::Artifacts<'a>, Error> {
        let found = find();
        let is_whole = found.as_ref().is_ok_and(|found| found.scan.left_out.to_string().is_empty());
        let Some(engine) = &self.engine else { return found };
        if is_whole || rustix::process::geteuid().is_root() {
            return found;
        }

        if let Err(error) = engine.reclaim_tree(dir) {
            tracing::warn!(%error, dir = %dir.display(), "the files of other users could not be made readable");
        }
        find()
    }

    /// Whether CRIU dumps the attempt.
    pub(super) fn is_dumped(&self, attempt: Attempt) -> bool {
        self.note(attempt).is_ok_and(|note| note.is_dumped)
    }

    /// Whether the attempt writes checkpoints by itself.
    pub(super) fn saves_itself(&self, attempt: Attempt) -> bool {
        self.note(attempt).is_ok_and(|note| !note.is_dumped && checkpoint_dir(&note.dir).exists())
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
        let attributes = scan.attributes()?;
        if self.files.deliver_small(&[scan, &attributes], attempt.element.run) {
            return Ok(Artifacts {
                tree: scan.stored.id,
                attributes: Some(attributes.stored.id),
                files,
                bytes,
            });
        }

        let deliver = |scan: &Scan| match self.files.deliver(scan, attempt.element.run) {
            Ok(_) => Ok(scan.stored.id),
            Err(Error::Missing) => Err(Error::Unavailable(Error::Missing.to_string())),
            Err(error) => Err(error),
        };
        let tree = deliver(scan)?;
        let attributes = match deliver(&attributes) {
            Err(error @ Error::Unavailable(_)) => return Err(error),
            delivered => delivered
                .inspect_err(|error| tracing::warn!(%error, %attempt, "artifacts are kept without their times and modes"))
                .ok(),
        };
        Ok(Artifacts { tree, attributes, files, bytes })
    }

    /// Offers the directory of an attempt that is over to the next element. Returns false if that is not worthwhile.
    pub(super) fn offer(&self, attempt: Attempt) -> bool {
        self.spares.free(attempt)
    }

    /// Removes a directory that was offered, unless an element has taken it.
    pub(super) fn remove_unless_taken(&self, attempt: Attempt) {
        if self.spares.withdraw(attempt) {
            self.remove(attempt);
        }
    }

    /// Removes the directory of an attempt, if it has one. The note goes last, so that the next daemon
    /// tries again.
    pub(super) fn remove(&self, attempt: Attempt) {
        self.spares.withdraw(attempt);
        self.left_behind().remove(&attempt);
        let above = std::iter::once(&self.own).chain(self.owns_shared().then_some(&self.of_others));
        let dirs = above.map(|above| above.join(name(attempt)));
        for dir in dirs.flat_map(|dir| [checkpoint_dir(&dir), dir]) {
            if let Err(error) = self.remove_tree(&dir) {
                self.left_behind().insert(attempt);
                return tracing::warn!(%error, dir = %dir.display(), "the directory of an attempt could not be removed");
            }
        }
        container::Handover::of(&self.own_checkpoint_dir(attempt)).withdraw();
        let _ = fs::remove_file(self.stamps_path(attempt));
        let _ = fs::remove_file(self.note_path(attempt));
    }

    fn remove_tree(&self, dir: &Path) -> io::Result<()> {
        let is_denied = |removed: &io::Result<()>| {
            removed.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
        };

        let mut removed = fs::remove_dir_all(dir);
        if is_denied(&removed) {
            removed = make_writable(dir).and_then(|()| fs::remove_dir_all(dir));
        }
        if is_denied(&removed)
            && !rustix::process::geteuid().is_root()
            && let Some(engine) = &self.engine
        {
            removed = engine.remove_foreign_tree(dir);
        }
        match removed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Whether the last removal of an attempt's directory has failed.
    pub(super) fn is_left_behind(&self, attempt: Attempt) -> bool {
        self.left_behind().contains(&attempt)
    }

    fn left_behind(&self) -> MutexGuard<'_, BTreeSet<Attempt>> {
        self.left_behind.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Directories {
    fn drop(&mut self) {
        for attempt in self.spares.all_free() {
            self.remove(attempt);
        }
        // It stays while tasks go on in it.
        let _ = fs::remove_dir(&self.of_others);
    }
}

/// The artifacts that name a file of the `common` uploads. An element's `own` file may be edited in place, which may find
/// nothing to change, and a file of another task may be passed on.
fn uploaded_among(
    artifacts: &[String],
    uploads: &[Upload],
    common: &Tree,
    own: &Tree,
) -> Vec<String> {
    let is_of_other_task = |path: &str| {
        let mut dirs = uploads.iter().map(|upload| &upload.below);
        dirs.any(|dir| !dir.is_empty() && Path::new(path).starts_with(dir))
    };
    let is_uploaded = |path: &String| {
        matches!(common.get(path.as_bytes()), Some(Entry::File { .. }))
            && own.get(path.as_bytes()).is_none()
            && !is_of_other_task(path)
    };
    artifacts.iter().filter_map(|text| model::job::normal_path(text)).filter(is_uploaded).collect()
}

fn cannot_make(dir: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Failed(format!("cannot make `{}`: {error}", dir.display()))
}

/// Lets the user enter a directory that is complete.
fn hand_over(dir: &Path, owner: Option<(u32, u32)>) -> Result<(), Error> {
    let Some((uid, gid)) = owner else { return Ok(()) };
    std::os::unix::fs::chown(dir, Some(uid), Some(gid)).map_err(cannot_make(dir))
}

/// The directory for the checkpoint of the attempt that has this directory, or the one around it.
pub(super) fn checkpoint_dir(dir: &Path) -> PathBuf {
    let outer = if dir.ends_with(INNER) { dir.parent().unwrap_or(dir) } else { dir };
    outer.with_extension("checkpoint")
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
