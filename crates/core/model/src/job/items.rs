//! Items: one value for each element of an array, from the lines of a file or a JSON list.

/// A list of items. It is stored as a blob outside the journal, under the hash of its bytes. The
/// array's index 1 refers to the first item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Items {
    /// The SHA-256 of the blob.
    pub blob_sha256: [u8; 32],
    /// The format of the list.
    pub kind: ItemsKind,
}

/// The format of a list of items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ItemsKind {
    /// One item per line, without the line ending.
    Lines,
    /// A JSON list. Strings are passed without quotes, all other items as JSON.
    Json,
    /// Items that each end with a NUL byte, as from `find -print0`. They may contain any other byte.
    NulSeparated,
    /// Not a list, but a file as a whole, for standard input.
    File,
}
