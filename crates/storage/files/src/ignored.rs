//! What an upload leaves behind, for the person who has started it.

use std::cmp::Reverse;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::error::quoted;

/// How many entries are counted, so that a large data set does not delay the upload.
const COUNTED_MAX: usize = 100_000;
const NAMED_MAX: usize = 3;

/// The entries that stay behind, each with all that is below it.
#[derive(Debug, Default)]
pub struct Ignored {
    top: PathBuf,
    paths: Vec<PathBuf>,
    /// What other uploads send.
    sent: Vec<PathBuf>,
    /// Why git could not tell whether it tracks any of them.
    pub git_failure: Option<String>,
}

impl Ignored {
    pub(crate) fn below(top: &Path) -> Ignored {
        Ignored { top: top.to_owned(), ..Ignored::default() }
    }

    pub(crate) fn add(&mut self, path: PathBuf) {
        if self.paths.len() <= COUNTED_MAX {
            self.paths.push(path);
        }
    }

    /// Notes that another upload sends the file or directory with this path.
    pub fn except(&mut self, path: &Path) {
        // The path may be a link, which is ignored under its own name.
        let Ok(path) = std::path::absolute(path) else { return };
        let parent = path.parent().and_then(|parent| parent.canonicalize().ok());
        if let Some((parent, name)) = parent.zip(path.file_name()) {
            self.sent.push(parent.join(name));
        }
    }

    /// Counts the files on the disk, and names the largest entries; `None` if there are no files.
    pub fn summary(&self) -> Option<String> {
        let mut sizes = Vec::new();
        let mut files = 0;
        let mut seen = self.paths.len();
        for top in &self.paths {
            let mut waiting = vec![top.clone()];
            let mut bytes = 0u64;
            let files_before = files;
            let mut is_any_sent = false;
            while let Some(path) = waiting.pop() {
                if self.sent.contains(&path) {
                    is_any_sent = true;
                    continue;
                }
                let Ok(meta) = fs::symlink_metadata(&path) else { continue };
                if !meta.is_dir() {
                    files += 1;
                    bytes = bytes.saturating_add(meta.len());
                    continue;
                }
                let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                let counted = entries.take((COUNTED_MAX + 1).saturating_sub(seen));
                waiting.extend(counted.inspect(|_| seen += 1).map(|entry| entry.path()));
            }
            if files > files_before || !is_any_sent {
                sizes.push((Reverse(bytes), top.strip_prefix(&self.top).unwrap_or(top)));
            }
        }
        if files == 0 {
            return None;
        }

        sizes.sort_unstable();
        let named =
            sizes.iter().take(NAMED_MAX).map(|(_, path)| quoted(path.as_os_str().as_bytes()));
        let mut names = named.collect::<Vec<_>>().join(", ");
        if sizes.len() > NAMED_MAX {
            names += &format!(" and {} more", sizes.len() - NAMED_MAX);
        }

        let bytes = sizes.iter().fold(0u64, |all, (bytes, _)| all.saturating_add(bytes.0));
        let least = if seen > COUNTED_MAX { "at least " } else { "" };
        let plural = if files == 1 { "" } else { "s" };
        let size = model::text::size(bytes);
        Some(format!("{least}{files} file{plural}, {size}: {names}"))
    }
}
