//! Default paths of configuration files and of a node's data.

use std::path::PathBuf;

use client::token;

/// The system-wide file.
pub(crate) const SYSTEM: &str = "/etc/windlass/windlass.yaml";
/// The data directory of a node run by root.
const ROOT_DIR: &str = "/var/lib/windlass";
/// Names the only file to read; if empty, no file is read.
pub(crate) const VARIABLE: &str = "WINDLASS_CONFIG";

/// A configuration file to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct File {
    pub(crate) path: PathBuf,
    /// Given explicitly, so it is an error if the file is missing.
    pub(crate) named: bool,
}

impl File {
    /// Whether it is the user's file, which is read without being asked for.
    pub(super) fn is_of_user(&self) -> bool {
        !self.named && user().is_some_and(|path| path == self.path)
    }
}

/// The files to read; later ones take precedence.
pub(crate) fn files(named: Option<&str>) -> Vec<File> {
    let variable = std::env::var_os(VARIABLE).map(PathBuf::from);
    match named.map(PathBuf::from).or(variable) {
        Some(path) if path.is_empty() => Vec::new(),
        Some(path) => vec![File { path: super::tilde::path(path), named: true }],
        None => {
            let usual = [Some(PathBuf::from(SYSTEM)), user()];
            usual.into_iter().flatten().map(|path| File { path, named: false }).collect()
        }
    }
}

/// The user's file: `$XDG_CONFIG_HOME/windlass/windlass.yaml`, or below `~/.config`.
pub(crate) fn user() -> Option<PathBuf> {
    let absolute = |name| {
        std::env::var_os(name).map(PathBuf::from).filter(|path: &PathBuf| path.is_absolute())
    };
    let home = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
    Some(home.join("windlass/windlass.yaml"))
}

/// The default data directory, or `None` if the user has no home directory.
pub(crate) fn data_dir() -> Option<PathBuf> {
    if rustix::process::geteuid().is_root() {
        Some(PathBuf::from(ROOT_DIR))
    } else {
        Some(token::state_home()?.join("windlass"))
    }
}
