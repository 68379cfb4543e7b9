//! Decides which entries of a directory are uploaded.
//!
//! `.windlassignore` decides first, for or against. Otherwise what git tracks is sent, and the rest
//! unless git ignores it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustix::fs::FileType;

use crate::error::Error;
use crate::git::Repository;
use crate::ignored::Ignored;
use crate::rules::{Dialect, Rules};
use crate::tree;

/// A name that only a rule for everything matches.
const ANY_NAME: &str = "any-name.windlass";

/// The entries to upload, by their paths below the directory, and those that stay behind.
pub(crate) struct Selection {
    pub(crate) found: BTreeMap<Vec<u8>, FileType>,
    pub(crate) ignored: Ignored,
}

/// The rules that hold in a directory. A later one overrides an earlier one.
#[derive(Clone, Default)]
struct Scope {
    own: Vec<Rc<Rules>>,
    of_git: Vec<Rc<Rules>>,
    repository: Option<Rc<Repository>>,
    /// Git ignores the directory, and so all that it does not track there.
    is_ignored: bool,
}

/// Walks `top`, whose path has no links. If it `is_named`, the user has asked for it by its name.
pub(crate) fn select(top: &Path, is_named: bool) -> Result<Selection, Error> {
    let mut selection = Selection { found: BTreeMap::new(), ignored: Ignored::below(top) };
    selection.add(top, top, FileType::Directory)?;
    let mut waiting = vec![(top.to_owned(), Scope::above(top)?.enter_wanted(top, is_named)?)];
    while let Some((dir, scope)) = waiting.pop() {
        let failed = |error| Error::io("read", dir.as_os_str().as_bytes(), error);
        for entry in fs::read_dir(&dir).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let kind = match entry.file_type().map_err(failed)? {
                _ if entry.file_name() == ".git" => continue,
                kind if kind.is_dir() => FileType::Directory,
                kind if kind.is_file() => FileType::RegularFile,
                kind if kind.is_symlink() => FileType::Symlink,
                _ => FileType::Unknown,
            };
            waiting.extend(selection.visit(top, &scope, entry.path(), kind)?);
        }
    }
    Ok(selection)
}

impl Selection {
    fn add(&mut self, top: &Path, path: &Path, kind: FileType) -> Result<(), Error> {
        let below = path.strip_prefix(top).unwrap_or(path);
        self.found.insert(below.as_os_str().as_bytes().to_vec(), kind);
        tree::check_size(self.found.len(), 0)
    }

    /// Takes an entry or leaves it out. Returns it if it is a directory to look into.
    fn visit(
        &mut self,
        top: &Path,
        scope: &Scope,
        path: PathBuf,
        kind: FileType,
    ) -> Result<Option<(PathBuf, Scope)>, Error> {
        let is_dir = kind == FileType::Directory;
        let windlass_ignores = ignores(&scope.own, &path, is_dir);
        let is_ignored = windlass_ignores.is_none() && scope.git_ignores(&path, is_dir);
        let tracked = if is_ignored && let Some(repository) = &scope.repository {
            repository.first_tracked(&path).unwrap_or_else(|why| {
                self.ignored.git_failure.get_or_insert_with(|| why.to_owned());
                None
            })
        } else {
            None
        };

        let is_sent = kind != FileType::Unknown
            && windlass_ignores != Some(true)
            && (!is_ignored || tracked.is_some());
        let may_contain_exceptions = || {
            is_dir
                && is_ignored
                && scope.own.iter().any(|rules| rules.reaches_into(&path))
                && fs::read_dir(&path).is_ok()
        };
        if is_sent {
            self.add(top, &path, kind)?;
        } else if !may_contain_exceptions() {
            self.ignored.add(path);
            return Ok(None);
        }

        if !is_dir {
            return Ok(None);
        }
        let inner = match windlass_ignores {
            Some(_) => scope.enter_wanted(&path, true)?,
            // A directory that is tracked itself is a submodule.
            None => scope.enter(&path, is_ignored && tracked != Some(&path))?,
        };
        Ok(Some((path, inner)))
    }
}

impl Scope {
    /// The rules of the directories above `top`, which count only in a repository.
    fn above(top: &Path) -> Result<Scope, Error> {
        let mut scope = Scope::default();
        let Some(root) = top.ancestors().find(|dir| Repository::is_at(dir)) else {
            return Ok(scope);
        };
        for dir in top.ancestors().skip(1).collect::<Vec<_>>().into_iter().rev() {
            if dir.starts_with(root) {
                scope = scope.enter(dir, scope.git_ignores(dir, true))?;
            } else {
                scope.read_own(dir)?
            }
        }
        Ok(scope)
    }

    fn git_ignores(&self, path: &Path, is_dir: bool) -> bool {
        self.is_ignored || ignores(&self.of_git, path, is_dir) == Some(true)
    }

    fn read_own(&mut self, dir: &Path) -> Result<(), Error> {
        let rules = Rules::read(&dir.join(".windlassignore"), dir, Dialect::Windlass)?;
        self.own.extend(rules.map(Rc::new));
        Ok(())
    }

    fn enter(&self, dir: &Path, is_ignored: bool) -> Result<Scope, Error> {
        let mut scope = Scope { is_ignored, ..self.clone() };
        let mut files = Vec::new();
        scope.read_own(dir)?;
        if is_ignored {
            return Ok(scope);
        }
        if Repository::is_at(dir) {
            let repository = Repository::open(dir);
            files.clone_from(&repository.excludes);
            // The rules of a repository end at the next one.
            if scope.repository.replace(Rc::new(repository)).is_some() {
                scope.of_git.clear();
            }
        }
        let ignores_case = scope.repository.as_ref().is_some_and(|git| git.ignores_case);
        for file in files.into_iter().chain([dir.join(".gitignore")]) {
            scope
                .of_git
                .extend(Rules::read(&file, dir, Dialect::Git { ignores_case })?.map(Rc::new));
        }
        Ok(scope)
    }

    /// Enters a directory that the user wants even if git ignores it, and, if it `is_named`, even if
    /// git ignores everything in it, as with `data/*`. The rules that say so then count no more.
    fn enter_wanted(&self, dir: &Path, is_named: bool) -> Result<Scope, Error> {
        let mut outer = self.clone();
        let anything = dir.join(ANY_NAME);
        if self.git_ignores(dir, true) || (is_named && self.git_ignores(&anything, false)) {
            outer.of_git.clear();
        }
        let mut scope = outer.enter(dir, false)?;
        if is_named && !Repository::is_at(dir) {
            // Its own `.gitignore` may be a `*`, as many tools leave it.
            scope.of_git.pop_if(|last| {
                !last.has_exceptions && last.ignores(&anything, false) == Some(true)
            });
        }
        Ok(scope)
    }
}

fn ignores(rules: &[Rc<Rules>], path: &Path, is_dir: bool) -> Option<bool> {
    rules.iter().rev().find_map(|rules| rules.ignores(path, is_dir))
}
