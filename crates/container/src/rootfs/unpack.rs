//! Unpacks the layers of an image. A process of its own does that with the target as its root, so that no name and no
//! link in a layer leads out of it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use model::Ending;
use rustix::fs::Mode;
use tar::{Archive, EntryType};

use super::{fork, identity};

/// A file with this before its name removes one of a lower layer.
const WHITEOUT: &[u8] = b".wh.";
/// After that, this hides all that lower layers have in the directory.
const OPAQUE: &[u8] = b".wh..opq";
const MESSAGE_CHARS_MAX: usize = 500;

/// Unpacks tar files, plain or with gzip, over each other into an empty directory.
pub(super) fn layers(paths: &[PathBuf], target: &Path) -> io::Result<()> {
    let files = paths.iter().map(File::open).collect::<io::Result<Vec<_>>>()?;
    let (mut errors, mut report) = io::pipe()?;
    let child = fork::spawn(move || {
        let keeps_owners = rustix::process::geteuid().is_root();
        let unpacked = enter(target)
            .and_then(|()| files.into_iter().try_for_each(|file| layer(file, keeps_owners)));
        unpacked.map_or_else(
            |error| write!(report, "{}", with_sources(&error)).map_or(2, |()| 1),
            |()| 0,
        )
    })?;
    let mut message = String::new();
    errors.read_to_string(&mut message)?;
    match fork::wait(child) {
        Some((_, Ending::Exited { code: 0 })) => Ok(()),
        _ if message.is_empty() => Err(io::Error::other("it was killed while it was unpacked")),
        _ if message.contains("(os error 28)") => Err(io::Error::from_raw_os_error(libc::ENOSPC)),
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

fn layer(file: File, keeps_owners: bool) -> io::Result<()> {
    let mut file = BufReader::with_capacity(256 << 10, file);
    let mut content: Box<dyn BufRead> = match file.fill_buf()? {
        [0x1f, 0x8b, ..] => {
            Box::new(BufReader::with_capacity(256 << 10, MultiGzDecoder::new(file)))
        }
        _ => Box::new(file),
    };
    // A tar file names its format after the first name, unless it is empty.
    let start = content.fill_buf()?;
    if start.get(257..262) != Some(b"ustar")
        && (start.is_empty() || start.iter().any(|byte| *byte != 0))
    {
        return Err(io::Error::other(
            "it is not a directory, nor a tar file that is plain or packed with gzip",
        ));
    }
    let mut archive = Archive::new(content);
    archive.set_preserve_permissions(true);
    archive.set_preserve_ownerships(keeps_owners);
    let mut added = BTreeSet::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path: PathBuf = Path::new("/").join(entry.path()?).components().collect();
        let (Some(dir), Some(name)) = (path.parent(), path.file_name()) else { continue };
        let kind = entry.header().entry_type();
        match name.as_bytes().strip_prefix(WHITEOUT) {
            Some(OPAQUE) => remove_older(dir, &added)?,
            Some(name) => remove(&dir.join(std::ffi::OsStr::from_bytes(name)))?,
            None if matches!(kind, EntryType::Char | EntryType::Block | EntryType::Fifo) => {}
            None => {
                if !(kind.is_dir() && fs::symlink_metadata(&path).is_ok_and(|found| found.is_dir()))
                {
                    remove(&path)?;
                }
                fs::create_dir_all(dir)?;
                entry.unpack(&path)?;
                added.extend(path.ancestors().map(Path::to_owned));
            }
        }
    }
    Ok(())
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Removes all from a directory that the current layer has not added.
fn remove_older(dir: &Path, added: &BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir).into_iter().flatten() {
        let entry = entry?;
        if !added.contains(&entry.path()) {
            remove(&entry.path())?;
        } else if entry.file_type()?.is_dir() {
            remove_older(&entry.path(), added)?;
        }
    }
    Ok(())
}
