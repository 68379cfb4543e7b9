//! Choosing the snapshot that the journal starts from.
//!
//! It is the newest one that is intact, matches the log and covers everything trimmed from it. Nothing is
//! changed before one is chosen, so a failed start leaves all files as they were.

use std::fs;
use std::path::Path;

use super::format::{self, SnapshotHeader};
use super::read::{ChunkReader, ReadFault, StoredSnapshot};
use crate::Index;
use crate::log::{Disk, DiskError, EntryId, OpenError, UnusableSnapshot};

/// The first and last entries of the log.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LogBounds {
    /// The last entry that was trimmed.
    pub(crate) purged: Option<EntryId>,
    pub(crate) last: Option<EntryId>,
}

/// Chooses the newest snapshot that can be used, and the one before it, and returns them oldest first. `entry`
/// returns the id of an entry in the log.
pub(super) fn choose(
    dir: &Path,
    bounds: LogBounds,
    entry: impl Fn(Index) -> Result<Option<EntryId>, OpenError>,
) -> Result<Vec<StoredSnapshot>, OpenError> {
    let found = indices(dir)?;
    let mut unusable = Vec::new();
    let mut chosen = None;
    for index in found.iter().rev() {
        let path = dir.join(format::name(*index));
        match check(&path, *index, bounds, &entry, true)? {
            Ok(head) => {
                chosen = Some(StoredSnapshot { head, path });
                break;
            }
            Err(found) => unusable.push(UnusableSnapshot { path, found }),
        }
    }

    let Some(chosen) = chosen else {
        if let Some(purged) = bounds.purged {
            return Err(missing(dir, purged.index, unusable));
        }
        report(&unusable, None);
        return Ok(Vec::new());
    };
    report(&unusable, Some(&chosen.path));

    let mut kept = Vec::new();
    let older = found.iter().rev().find(|index| **index < chosen.head.id.index);
    if let Some(older) = older {
        let path = dir.join(format::name(*older));
        // Its content is checked only if it is ever needed.
        if let Ok(head) = check(&path, *older, bounds, &entry, false)? {
            kept.push(StoredSnapshot { head, path });
        }
    }
    kept.push(chosen);
    Ok(kept)
}

/// Checks a snapshot on its own and against the log. The inner error says why it cannot be used.
fn check(
    path: &Path,
    index: Index,
    bounds: LogBounds,
    entry: &impl Fn(Index) -> Result<Option<EntryId>, OpenError>,
    whole: bool,
) -> Result<Result<SnapshotHeader, String>, OpenError> {
    if let Some(purged) = bounds.purged.filter(|purged| index < purged.index) {
        return Ok(Err(format!(
            "it is older than the log, which begins behind entry {}",
            purged.index
        )));
    }

    let head = match read(path, whole) {
        Ok(head) => head,
        Err(ReadFault::Damaged { at, found }) => return Ok(Err(format!("byte {at}: {found}"))),
        Err(ReadFault::Io(error)) => return Ok(Err(format!("it cannot be read: {error}"))),
    };
    if head.id.index != index {
        return Ok(Err(format!("it is of entry {}, and not of its name's", head.id.index)));
    }

    let is_after_log = bounds.last.is_none_or(|last| last.index < index);
    let in_log = match bounds.purged.filter(|purged| purged.index == index) {
        Some(purged) => Some(purged),
        None if is_after_log => None,
        None => entry(index)?,
    };
    if in_log.is_some_and(|in_log| in_log.leader.term != head.id.leader.term) {
        return Ok(Err("it is of another journal than the log".to_owned()));
    }

    // A node makes snapshots only of entries in its own log.
    if is_after_log && !head.installed {
        let last = bounds.last.map_or(0, |last| last.index);
        let found = format!(
            "the snapshot holds all entries up to {index}, but the log ends with entry {last}: \
             the log's newest files are missing, or are older than the snapshot"
        );
        return Err(OpenError::damaged(path, 0, found));
    }
    Ok(Ok(head))
}

fn read(path: &Path, whole: bool) -> Result<SnapshotHeader, ReadFault> {
    let file = fs::File::open(path).map_err(ReadFault::Io)?;
    let mut chunks = ChunkReader::new(file)?;
    if whole {
        chunks.verify()?;
    }
    Ok(chunks.head)
}

/// The indices of all snapshots in the directory, sorted.
pub(super) fn indices(dir: &Path) -> Result<Vec<Index>, DiskError> {
    let mut indices: Vec<_> =
        names(dir)?.iter().filter_map(|name| format::parse_name(name)).collect();
    indices.sort_unstable();
    Ok(indices)
}

fn names(dir: &Path) -> Result<Vec<String>, DiskError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(DiskError::on("list", dir))? {
        let entry = entry.map_err(DiskError::on("list", dir))?;
        names.extend(entry.file_name().into_string());
    }
    Ok(names)
}

/// Deletes unfinished snapshots.
pub(super) fn remove_unfinished(disk: &Disk, dir: &Path) -> Result<(), DiskError> {
    for name in names(dir)?.iter().filter(|name| format::is_unfinished(name)) {
        disk.remove(&dir.join(name))?;
    }
    Ok(())
}

fn missing(dir: &Path, purged: Index, mut unusable: Vec<UnusableSnapshot>) -> OpenError {
    let path = dir.join(format::name(purged));
    if !path.exists() {
        unusable.push(UnusableSnapshot { path, found: "it is missing".to_owned() });
    }
    OpenError::NoSnapshot { dir: dir.to_owned(), purged, unusable }
}

/// Logs which snapshots were skipped, and that no data is lost by it.
fn report(unusable: &[UnusableSnapshot], chosen: Option<&Path>) {
    for UnusableSnapshot { path, found } in unusable {
        let snapshot = path.display();
        match chosen {
            Some(chosen) => tracing::warn!(
                %snapshot, %found, instead = %chosen.display(),
                "a snapshot of the journal is damaged; the previous snapshot and the log after \
                 it hold everything, so nothing is lost; check the disk: there is no third \
                 snapshot. The damaged file is deleted at the next checkpoint"
            ),
            None => tracing::warn!(
                %snapshot, %found,
                "a snapshot of the journal is damaged; the log is complete, so nothing is lost; \
                 check the disk. The damaged file is deleted at the next checkpoint"
            ),
        }
    }
}
