//! Why a snapshot cannot be used.

use std::io;

use model::Hint;

/// Why a snapshot cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The file is not a snapshot, or has an unknown format.
    #[error(
        "this is not a cluster snapshot that this version can read: {found}{hint}",
        hint = Hint("a snapshot is made by `windlass cluster snapshot save FILE`")
    )]
    Other {
        /// What the file contains instead.
        found: String,
    },
    /// The file is truncated.
    #[error(
        "the snapshot is truncated: it ends unexpectedly at byte {at}{hint}",
        hint = Hint("use another copy of it, or an older snapshot")
    )]
    Truncated {
        /// The size of the file.
        at: u64,
    },
    /// The content is damaged.
    #[error(
        "the snapshot is damaged at byte {at}: {found}{hint}",
        hint = Hint("use another copy of it, or an older snapshot")
    )]
    Damaged {
        /// The position of the damage.
        at: u64,
        /// What was found there.
        found: String,
    },
    /// It was taken by a newer version.
    #[error(
        "the snapshot was taken by version {version}, and needs level {level}, which this version does not support{hint}",
        hint = Hint("use that version, or a later one")
    )]
    TooNew {
        /// That version.
        version: String,
        /// The record format level that it needs.
        level: u32,
        /// All of its checksums were verified.
        is_whole: bool,
    },
    /// Its lists or files cannot be written to the data directory.
    #[error(
        "cannot store the files of the snapshot: {0}{hint}",
        hint = Hint("make room, or use another directory, and restore it again")
    )]
    Unstored(io::Error),
    /// The file cannot be read.
    #[error("cannot read the snapshot")]
    Io(#[from] io::Error),
}
