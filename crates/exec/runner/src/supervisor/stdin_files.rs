//! The files that tasks read as standard input, each in memory only once.
//!
//! An array may arrive in thousands of messages, each of which contains the whole file.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use crate::spawn::StdinFile;

/// The files of all attempts that wait or run, by the SHA-256 of their content.
#[derive(Debug, Default)]
pub(super) struct StdinFiles(BTreeMap<[u8; 32], Weak<StdinFile>>);

impl StdinFiles {
    /// The file with this hash. It is created from `content` if no attempt has it.
    pub(super) fn get(&mut self, sha256: [u8; 32], content: &[u8]) -> io::Result<Arc<StdinFile>> {
        self.0.retain(|_, file| file.strong_count() > 0);
        if let Some(file) = self.0.get(&sha256).and_then(Weak::upgrade) {
            return Ok(file);
        }
        let file = Arc::new(StdinFile::new(content)?);
        self.0.insert(sha256, Arc::downgrade(&file));
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_shared_as_long_as_an_attempt_has_it() {
        let mut files = StdinFiles::default();
        let first = files.get([1; 32], b"one").unwrap();
        assert!(Arc::ptr_eq(&first, &files.get([1; 32], b"one").unwrap()));
        let other = files.get([2; 32], b"two").unwrap();
        assert!(!Arc::ptr_eq(&first, &other));
        drop(first);
        files.get([2; 32], b"two").unwrap();
        assert_eq!(files.0.keys().collect::<Vec<_>>(), [&[2_u8; 32]]);
    }
}
