//! Snapshots as openraft handles them.

use std::fs::File;
use std::sync::Arc;

use crate::snapshot::StoredSnapshot;

/// The complete file of a snapshot, including header and checksums.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    pub(crate) file: File,
    /// Keeps a local file from being truncated while it is read.
    _kept: Option<Arc<StoredSnapshot>>,
}

impl From<File> for SnapshotFile {
    fn from(file: File) -> Self {
        Self { file, _kept: None }
    }
}

impl SnapshotFile {
    /// A snapshot of this node.
    pub(crate) fn stored(file: File, kept: Arc<StoredSnapshot>) -> Self {
        Self { file, _kept: Some(kept) }
    }
}
