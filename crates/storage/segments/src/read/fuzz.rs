//! Access to private functions for [`crate::fuzz`].

use std::path::Path;

use super::{lost, removed, scan};
use crate::extents::Extents;
use crate::frame::{FileId, Header};

/// Calls a function for each frame in a file.
pub(crate) fn frames_of(dir: &Path, id: FileId, mut each: impl FnMut(u64, &Header)) {
    let all = scan::scan_frames(dir, id, |_, offset, header| {
        each(offset, header);
        Ok(())
    });
    all.expect("a temporary file can be read");
}

/// Decodes the bytes as each kind of list.
pub(crate) fn list(bytes: &[u8]) {
    if let Some(extents) = lost::decode(bytes) {
        let list = Extents::covering(extents);
        assert!(list.as_slice().len() <= bytes.len());
    }
    if let Some(mut removed) = removed::Removed::decode_file(bytes) {
        removed.insert(7);
        assert!(removed.contains(7));
    }
}
