//! Expands a `~` in a path that no shell has seen.

use std::path::{Path, PathBuf};

/// The path with the home directory for its leading `~`; `None` if it has none, or there is no home.
fn expanded(path: &Path) -> Option<PathBuf> {
    let rest = path.strip_prefix("~").ok()?;
    let home = std::env::home_dir().filter(|home| home.is_absolute())?;
    Some(if rest.is_empty() { home } else { home.join(rest) })
}

/// Expands a leading `~`, unless the path exists as written, below a directory called `~`.
pub(crate) fn path(path: impl Into<PathBuf>) -> PathBuf {
    let path = path.into();
    match expanded(&path) {
        Some(in_home) if !client::home::exists(&path) => in_home,
        _ => path,
    }
}

/// The same for the value of a setting.
pub(crate) fn text(value: String) -> String {
    path(&value).into_os_string().into_string().unwrap_or(value)
}

/// A data directory, and a warning if it is below a directory called `~`, which earlier versions made.
pub(crate) fn data_dir(named: PathBuf) -> (PathBuf, Option<String>) {
    match expanded(&named) {
        Some(meant) if node::holds_node(&named) => {
            let literal = named.display();
            let meant = meant.display();
            let warning = format!(
                "`./{literal}` holds a node, and is used instead of `{meant}`; stop the node and move it there"
            );
            (named, Some(warning))
        }
        Some(meant) => (meant, None),
        None => (named, None),
    }
}
