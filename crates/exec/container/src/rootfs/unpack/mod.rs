//! Unpacks the layers of an image. A process of its own does that with the target as its root, so that no name and no
//! link in a layer leads out of it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use model::Ending;
use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps};
use tar::{Archive, Entry, Header};

use super::compression::{Source, first_block, is_tar};
use super::identity;
use super::sparse::Sparse;
use crate::fork;

/// A file with this before its name removes one of a lower layer.
const WHITEOUT: &[u8] = b".wh.";
/// After that, this hides all that lower layers have in the directory.
const OPAQUE: &[u8] = b".wh..opq";
const MESSAGE_CHARS_MAX: usize = 500;
/// The exit code by which the unpacking process reports a full disk.
const EXIT_DISK_FULL: u8 = 3;

/// Unpacks tar files over each other into an empty directory.
pub(super) fn layers(paths: &[PathBuf], has_whiteouts: bool, target: &Path) -> io::Result<()> {
    let files = paths.iter().map(File::open).collect::<io::Result<Vec<_>>>()?;
    let (mut errors, mut report) = io::pipe()?;
    let child = fork::spawn(move || {
        let keeps_owners = rustix::process::geteuid().is_root();
        let sources = files.into_iter().map(Source::new).collect::<io::Result<Vec<_>>>();
        let unpacked = sources.and_then(|sources| {
            enter(target)?;
            sources.into_iter().try_for_each(|source| {
                let layer = Layer { keeps_owners, has_whiteouts, ..Layer::default() };
                source.read(|content| layer.unpack(content))
            })
        });
        match unpacked {
            Ok(()) => 0,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => EXIT_DISK_FULL,
            Err(error) => write!(report, "{}", with_sources(&error)).map_or(2, |()| 1),
        }
    })?;
    let mut message = String::new();
    errors.read_to_string(&mut message)?;
    match fork::wait(child) {
        Some((_, Ending::Exited { code: 0 })) => Ok(()),
        Some((_, Ending::Exited { code })) if code == i32::from(EXIT_DISK_FULL) => {
            Err(io::Error::from_raw_os_error(libc::ENOSPC))
        }
        _ if message.is_empty() => Err(io::Error::other("it was killed while it was unpacked")),
        _ => Err(io::Error::other(message)),
    }
}

/// The library quotes what it could not read, which may be anything.
fn with_sources(error: &io::Error) -> String {
    let sources =
        std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let all = sources.map(ToString::to_string).collect::<Vec<_>>().join(": ");
    all.chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect()
}

fn enter(target: &Path) -> io::Result<()> {
    identity::enter_user_namespace(0, 0)
        .map_err(|_| io::Error::other("this machine forbids user namespaces"))?;
    rustix::process::umask(Mode::from_raw_mode(0o022));
    fs::create_dir(target)?;
    std::os::unix::fs::chroot(target)?;
    std::env::set_current_dir("/")
}

/// One tar file, while it is unpacked.
#[derive(Default)]
struct Layer {
    keeps_owners: bool,
    has_whiteouts: bool,
    /// What it has added so far, with the directories above.
    added: BTreeSet<PathBuf>,
    /// Its devices, which are left out.
    devices: BTreeSet<PathBuf>,
    /// Its directories, whose times are set last.
    dirs: Vec<(PathBuf, u64)>,
}

impl Layer {
    fn unpack(mut self, content: &mut dyn Read) -> io::Result<()> {
        let mut start = first_block(&mut *content)?;
        if !is_tar(&start) {
            return Err(io::Error::other(
                "it is not a directory, nor a tar file, compressed or not",
            ));
        }
        // The library cannot read a label.
        if Header::from_byte_slice(&start).entry_type().as_byte() == b'V' {
            start.clear();
        }
        let mut archive = Archive::new(start.as_slice().chain(content));
        archive.set_preserve_permissions(true);
        archive.set_preserve_ownerships(self.keeps_owners);
        for entry in archive.entries()? {
            self.apply(entry?)?;
        }
        // A later entry may have removed one.
        for (dir, seconds) in &self.dirs {
            let _ = set_time(dir, *seconds);
        }
        Ok(())
    }

    fn apply(&mut self, mut entry: Entry<'_, impl Read>) -> io::Result<()> {
        match entry.header().entry_type().as_byte() {
            b'g' | b'V' => return Ok(()),
            b'M' => {
                return Err(io::Error::other("it is one of several volumes; pack it as one file"));
            }
            _ => {}
        }

        let mut sparse = Sparse::of(&mut entry)?;
        let path = match sparse.as_mut().and_then(|sparse| sparse.name.take()) {
            Some(name) => absolute(&name),
            None => absolute(&entry.path()?),
        };
        let (Some(dir), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };

        let whiteout =
            if self.has_whiteouts { name.as_bytes().strip_prefix(WHITEOUT) } else { None };
        match whiteout {
            Some(OPAQUE) => self.hide_within(dir),
            Some(b"" | b"." | b"..") => Err(io::Error::other("it has a whiteout without a name")),
            Some(name) => self.hide(&dir.join(OsStr::from_bytes(name))),
            None => {
                fs::create_dir_all(dir)?;
                self.added.extend(path.ancestors().map(Path::to_owned));
                self.add(entry, sparse, path)
            }
        }
    }

    fn add(
        &mut self,
        mut entry: Entry<'_, impl Read>,
        sparse: Option<Sparse>,
        path: PathBuf,
    ) -> io::Result<()> {
        let kind = entry.header().entry_type();
        // An incremental archive has a kind of its own for directories, and the oldest has none.
        if kind.is_dir()
            || kind.as_byte() == b'D'
            || (kind.is_file() && entry.path_bytes().ends_with(b"/"))
        {
            if !is_dir(&path) {
                remove(&path)?;
                fs::create_dir(&path)?;
            }
            self.set_rights(&path, entry.header())?;
            self.dirs.extend(entry.header().mtime().ok().map(|seconds| (path, seconds)));
            return Ok(());
        }

        let original = match entry.link_name()? {
            Some(name) if kind.is_hard_link() => Some(absolute(&name)),
            _ => None,
        };
        // A file that was named twice is a link to itself the second time.
        if original.as_ref() == Some(&path) {
            return Ok(());
        }

        remove(&path)?;
        self.devices.remove(&path);
        let is_device = kind.is_character_special() || kind.is_block_special();
        if is_device || original.is_some_and(|original| self.devices.contains(&original)) {
            self.devices.insert(path);
            return Ok(());
        }

        match sparse {
            Some(sparse) => sparse.unpack(&mut entry, &path)?,
            None if kind.is_fifo() => {
                rustix::fs::mknodat(CWD, &path, FileType::Fifo, Mode::empty(), 0)?
            }
            None => return entry.unpack(&path).map(drop),
        }
        self.set_rights(&path, entry.header())?;
        set_time(&path, entry.header().mtime()?)
    }

    fn set_rights(&self, path: &Path, header: &Header) -> io::Result<()> {
        if self.keeps_owners {
            let id = |id: u64| u32::try_from(id).map(Some).map_err(io::Error::other);
            std::os::unix::fs::lchown(path, id(header.uid()?)?, id(header.gid()?)?)?;
        }
        fs::set_permissions(path, Permissions::from_mode(header.mode()?))
    }

    /// Removes what lower layers have at a path. A whiteout never applies to its own layer, wherever it stands in it.
    fn hide(&self, path: &Path) -> io::Result<()> {
        if !self.added.contains(path) {
            return remove(path);
        }
        if is_dir(path) { self.hide_within(path) } else { Ok(()) }
    }

    fn hide_within(&self, dir: &Path) -> io::Result<()> {
        fs::read_dir(dir).into_iter().flatten().try_for_each(|entry| self.hide(&entry?.path()))
    }
}

fn absolute(name: &Path) -> PathBuf {
    Path::new("/").join(name).components().collect()
}

fn is_dir(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_dir())
}

fn set_time(path: &Path, seconds: u64) -> io::Result<()> {
    let time = Timespec { tv_sec: seconds.cast_signed(), tv_nsec: 0 };
    let times = Timestamps { last_access: time, last_modification: time };
    Ok(rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
