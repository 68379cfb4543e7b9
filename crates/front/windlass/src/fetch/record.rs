//! Remembers where the files of a run go, for its reruns.
//!
//! This stays on the user's machine. Were it part of the job, whoever submits a run could choose what a rerun
//! overwrites on the machine of another.

use std::fs::{self, DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use files::{Entry, FileVersion};
use proto::api::RunSummary;

use super::Destination;
use crate::show::out;

/// As long as history keeps a run by default.
const AGE_MAX: Duration = Duration::from_secs(365 * 86_400);
/// Old records are looked for once in so many runs.
const PRUNE_EVERY: u64 = 64;

/// It is no cache, and lies beside the default data directory, which belongs to a node.
fn dir() -> Option<PathBuf> {
    Some(client::token::state_home()?.join("windlass-fetches"))
}

fn make_dir() -> Option<PathBuf> {
    let dir = dir()?;
    DirBuilder::new().recursive(true).mode(0o700).create(&dir).ok()?;
    Some(dir)
}

/// The time of submission tells the runs of different clusters apart.
fn name(run: &RunSummary) -> String {
    format!("{}-{}.json", run.run, run.submitted_ms)
}

pub(super) fn read(run: &RunSummary) -> Option<Destination> {
    serde_json::from_slice(&fs::read(dir()?.join(name(run))).ok()?).ok()
}

/// Without a record, a rerun says how to fetch its files, so a failure here is no error.
pub(super) fn write(run: &RunSummary, destination: &Destination) -> Option<()> {
    let dir = make_dir()?;
    fs::write(dir.join(name(run)), serde_json::to_vec(destination).ok()?).ok()?;

    if run.run.is_multiple_of(PRUNE_EVERY) {
        for entry in fs::read_dir(dir).ok()?.flatten() {
            let age = entry.metadata().ok().and_then(|meta| meta.modified().ok()?.elapsed().ok());
            if age.is_some_and(|age| age > AGE_MAX) {
                let _ = fs::remove_file(entry.path());
            }
        }
    }
    Some(())
}

/// The versions of uploaded files that a run and its reruns have sent or fetched.
pub(super) fn read_versions(family: &str) -> Option<Vec<FileVersion>> {
    let bytes = fs::read(dir()?.join(format!("{family}.versions"))).ok()?;
    let (numbers, _) = bytes.as_chunks::<8>();
    let (pairs, _) = numbers.as_chunks::<2>();
    let version = |[place, content]: &[[u8; 8]; 2]| FileVersion {
        place: u64::from_le_bytes(*place),
        content: u64::from_le_bytes(*content),
    };
    Some(pairs.iter().map(version).collect())
}

/// Adds to those. It appends, since several reruns may be fetched at once.
pub(super) fn add_versions(family: &str, versions: &[FileVersion]) -> Option<()> {
    if versions.is_empty() {
        return Some(());
    }
    let numbers = versions.iter().flat_map(|version| [version.place, version.content]);
    let bytes = Vec::from_iter(numbers.flat_map(u64::to_le_bytes));
    let path = make_dir()?.join(format!("{family}.versions"));
    File::options().create(true).append(true).open(path).ok()?.write_all(&bytes).ok()
}

fn name_of_origins(directory: &Path) -> String {
    format!("{:x}.origins", FileVersion::of(directory, &Entry::Dir).place)
}

/// What is known about the files that were downloaded from within this directory.
pub(super) fn read_origins(directory: &Path) -> Option<Vec<u8>> {
    fs::read(dir()?.join(name_of_origins(directory))).ok()
}

/// Replaces that in one step, since another download may be reading it.
pub(super) fn write_origins(directory: &Path, bytes: &[u8]) -> Option<()> {
    let path = make_dir()?.join(name_of_origins(directory));
    let unfinished = path.with_extension(format!("{}.new", std::process::id()));
    fs::write(&unfinished, bytes).ok()?;
    fs::rename(unfinished, path).ok()
}

/// Waits for other downloads that hold the lock of this name, and keeps them waiting until the file is closed.
pub(super) fn lock(name: &str) -> Option<File> {
    let file = File::create(make_dir()?.join(name)).ok()?;
    if matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        out::note("waiting for another download that may write the same files");
        file.lock().ok()?;
    }
    Some(file)
}
