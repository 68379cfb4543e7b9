//! Files and paths, as packages, the site and the rules for pages need them.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};

/// Copies a file with this mode.
pub(crate) fn install(from: &Path, to: &Path, mode: u32) -> Result<()> {
    let what = || format!("copying `{}` to `{}`", from.display(), to.display());
    let dir = to.parent().expect("the path has a parent");
    fs::create_dir_all(dir).with_context(what)?;
    fs::copy(from, to).with_context(what)?;
    fs::set_permissions(to, fs::Permissions::from_mode(mode)).with_context(what)
}

/// Makes `dir` an empty directory.
pub(crate) fn clear(dir: &Path) -> Result<()> {
    let removed = if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) };
    let cleared = removed.and_then(|()| fs::create_dir_all(dir));
    cleared.with_context(|| format!("clearing `{}`", dir.display()))
}

/// The relative paths of all files below `dir`, sorted.
pub(crate) fn below(dir: &Path) -> Result<Vec<String>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("listing `{}`", dir.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            paths.extend(below(&entry.path())?.iter().map(|path| format!("{name}/{path}")));
        } else {
            paths.push(name);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Where a link on a page leads, relative to the same root as `page`; `None` if that is outside.
pub(crate) fn resolve(page: &str, target: &str) -> Option<String> {
    let target = target.split('#').next().unwrap_or_default();
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    if target.is_empty() || target.starts_with('/') {
        return None;
    }
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}
