//! One `--get`: which artifacts it names, and where they go.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use files::{Entry, Error, LeftOut, Tree};
use model::TaskFiles;
use model::job::normal_path;
use model::job::sweep::Values;
use serde::{Deserialize, Serialize};

use crate::show::out;

/// `PATH` or `PATH=HERE`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Get {
    /// Empty for the whole directory.
    pub(crate) path: String,
    pub(crate) here: Option<PathBuf>,
    /// Whether `PATH` was written with a final slash.
    pub(crate) is_directory: bool,
    /// Whether it is a `--get-optional`.
    pub(crate) is_optional: bool,
}

/// How the files of several elements are kept apart.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    /// There is only one element.
    Single,
    /// Each has a directory with its index.
    ByIndex(u32),
    /// Their names differ.
    InPlace,
}

impl Get {
    pub(crate) fn parse(text: &str) -> Result<Get, String> {
        let (path, here) =
            text.rsplit_once('=').map_or((text, None), |(path, here)| (path, Some(here)));
        let normal = if path.is_empty() { None } else { normal_path(path) };
        let normal = normal.ok_or("PATH must be within the task's directory, such as `out`")?;
        files::pattern(&normal).map_err(|error| error.to_string())?;

        Ok(Get {
            path: normal,
            here: here.filter(|here| !here.is_empty()).map(crate::settings::tilde::path),
            is_directory: path.ends_with('/'),
            is_optional: false,
        })
    }

    pub(crate) fn parse_optional(text: &str) -> Result<Get, String> {
        Ok(Get { is_optional: true, ..Get::parse(text)? })
    }

    /// Its path, if the task had to leave something there, and all of that is as it was uploaded.
    pub(super) fn unwritten(
        &self,
        all: &Tree,
        values: &Values<'_>,
        originals: &BTreeSet<u64>,
    ) -> Option<String> {
        // An edit in place may well find nothing to change.
        if self.is_optional || self.path == "{}" || originals.is_empty() {
            return None;
        }

        let text = self.path_with(values)?;
        if !all.are_originals(matcher(&text)?, originals) {
            return None;
        }
        Some(if text.is_empty() { ".".to_owned() } else { text })
    }

    /// The path or pattern for the element with these values; `None` if it leaves the task's directory.
    pub(crate) fn path_with(&self, values: &Values<'_>) -> Option<String> {
        normal_path(&values.fill_pattern(&self.path)?)
    }

    /// Returns the directory to write to, and the part of `all` that was asked for. Nothing else is
    /// written, whatever the node sends.
    pub(super) fn place(
        &self,
        all: &Tree,
        base: &Path,
        values: &Values<'_>,
        layout: Layout,
    ) -> Result<(PathBuf, Tree), Error> {
        let mut dir = self.here.as_ref().map_or_else(|| base.join("."), |here| base.join(here));
        if let Layout::ByIndex(index) = layout {
            dir.push(index.to_string());
        }
        let is_renamed = matches!(layout, Layout::Single) && self.here.is_some();
        let text = match self.path.as_str() {
            TaskFiles::CHANGED => String::new(),
            _ => self.path_with(values).ok_or_else(|| {
                Error::Invalid(format!("`{}` leads out of the directory", self.path))
            })?,
        };
        let path = text.as_bytes();
        require_target(all, &text, &dir)?;

        if let Some(pattern) = files::pattern(&text)? {
            let matches = |path: &[u8]| {
                Path::new(OsStr::from_bytes(path))
                    .ancestors()
                    .any(|path| !path.is_empty() && pattern.is_match(path))
            };
            return through_link(dir, all.filter(matches)?, &text);
        }

        if !is_renamed {
            return through_link(dir, all.extract(path, path)?.0, &text);
        }

        let (tree, left_out) = if path.is_empty() || all.get(path) == Some(&Entry::Dir) {
            all.extract(path, b"")?
        } else {
            // As with `cp`, a file goes into a directory, or else gets the new name.
            let is_dir = dir.is_dir() || dir.as_os_str().as_bytes().ends_with(b"/");
            let named = if is_dir { Path::new(&text) } else { &dir };
            let file = all.extract(path, named.file_name().unwrap_or_default().as_bytes())?;
            if !is_dir {
                dir = Path::new(".").join(dir.parent().unwrap_or(Path::new("")));
            }
            file
        };

        note_left_out(&dir, &left_out);
        Ok((dir, tree))
    }
}

/// Tells whether a path or pattern names a file, or a directory above it; `None` if it is invalid.
pub(super) fn matcher(text: &str) -> Option<impl Fn(&[u8]) -> bool> {
    let pattern = files::pattern(text).ok()?;
    Some(move |path: &[u8]| {
        Path::new(OsStr::from_bytes(path)).ancestors().any(|path| match &pattern {
            Some(pattern) => !path.is_empty() && pattern.is_match(path),
            None => path == Path::new(text),
        })
    })
}

/// Refuses a named path that is a link to something that was neither kept nor is here. It would look like a result.
fn require_target(all: &Tree, named: &str, dir: &Path) -> Result<(), Error> {
    let Some(Entry::Link(target)) = all.get(named.as_bytes()) else { return Ok(()) };
    let mut path = Path::new(named).parent().unwrap_or(Path::new("")).to_owned();
    for part in Path::new(OsStr::from_bytes(target)).components() {
        match part {
            Component::ParentDir => _ = path.pop(),
            Component::CurDir => {}
            name => path.push(name),
        }
    }

    if path.is_empty() || all.get(path.as_os_str().as_bytes()).is_some() || dir.join(&path).exists()
    {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "`{named}` is a link to `{}`, which was not kept; name that with `--get` too",
        path.display()
    )))
}

/// Follows a link to a directory in the path that the user has named, such as `out` to a larger disk. No other link is
/// followed, since the task chooses the other names.
fn through_link(dir: PathBuf, tree: Tree, named: &str) -> Result<(PathBuf, Tree), Error> {
    let is_link = |path: &&Path| {
        let here = dir.join(path);
        tree.get(path.as_os_str().as_bytes()) == Some(&Entry::Dir)
            && here.is_symlink()
            && here.is_dir()
    };
    let Some(link) = Path::new(named).ancestors().find(is_link) else { return Ok((dir, tree)) };

    let dir = dir.join(link);
    let (below, left_out) = tree.extract(link.as_os_str().as_bytes(), b"")?;
    note_left_out(&dir, &left_out);
    Ok((dir, below))
}

fn note_left_out(dir: &Path, left_out: &LeftOut) {
    let left_out = left_out.to_string();
    if !left_out.is_empty() {
        out::note(format!("left out of `{}`: {left_out}", dir.display()));
    }
}
