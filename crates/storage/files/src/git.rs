//! Asks git which files of a repository it tracks, and where it keeps rules besides `.gitignore`.
//!
//! Git itself is run, since its index and its settings have many forms: split, sparse, included, of
//! a linked work tree.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Git sets these for its hooks, and they may name another repository.
const VARIABLES: [&str; 4] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR"];

/// A work tree of git.
pub(crate) struct Repository {
    root: PathBuf,
    /// The user's file of rules and that of the repository, which overrides it. They need not exist.
    pub(crate) excludes: Vec<PathBuf>,
    pub(crate) ignores_case: bool,
    /// Only asked for once something is ignored.
    tracked: OnceCell<Result<BTreeSet<PathBuf>, String>>,
}

impl Repository {
    pub(crate) fn is_at(dir: &Path) -> bool {
        dir.join(".git").exists()
    }

    /// Without git, the files of rules are looked for in their usual places.
    pub(crate) fn open(root: &Path) -> Repository {
        let line = |args: &[&str]| {
            let printed = git(root, args).ok()?;
            Some(OsStr::from_bytes(printed.strip_suffix(b"\n")?).to_owned())
        };
        let of_user = line(&["config", "--path", "core.excludesFile"]).map(PathBuf::from);
        let of_user = of_user.or_else(ignore::gitignore::gitconfig_excludes_path);
        let own = line(&["rev-parse", "--git-path", "info/exclude"]);
        let own = own.map_or_else(|| ".git/info/exclude".into(), PathBuf::from);
        Repository {
            root: root.to_owned(),
            excludes: of_user.into_iter().chain([own]).map(|path| root.join(path)).collect(),
            ignores_case: line(&["config", "--bool", "core.ignoreCase"])
                .is_some_and(|is| is == "true"),
            tracked: OnceCell::new(),
        }
    }

    /// The first tracked path that is this one or below it, or why git cannot tell.
    pub(crate) fn first_tracked(&self, path: &Path) -> Result<Option<&Path>, &str> {
        let tracked = self.tracked.get_or_init(|| {
            let listed = git(&self.root, &["ls-files", "-z"])?;
            let paths = listed.split(|byte| *byte == 0).filter(|path| !path.is_empty());
            Ok(paths.map(|path| self.root.join(OsStr::from_bytes(path))).collect())
        });
        let first = tracked.as_ref().map_err(String::as_str)?.range(path.to_owned()..).next();
        Ok(first.map(PathBuf::as_path).filter(|first| first.starts_with(path)))
    }
}

/// What git prints, or the first line of its complaint.
fn git(dir: &Path, args: &[&str]) -> Result<Vec<u8>, String> {
    let mut git = Command::new("git");
    // That setting names a program, which reading the index would start.
    git.args(["-c", "core.fsmonitor="]).args(args).current_dir(dir).stdin(Stdio::null());
    for name in VARIABLES {
        git.env_remove(name);
    }
    let output = git.output().map_err(|error| format!("it cannot be started: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(said.lines().next().unwrap_or("it has failed").replace(char::is_control, "?"))
    }
}
