//! Finds the files that a pattern names, as a shell does.

use std::collections::{BTreeSet, HashSet};
use std::ffi::OsString;
use std::fs::{self, FileType};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::scan::pattern;
use crate::tree;

/// The paths that match, in the order of their bytes. `**` stands for any number of directories.
/// A name that begins with a dot is only matched by a pattern that does.
pub fn matching(text: &str) -> Result<Vec<PathBuf>, Error> {
    let mut found = vec![PathBuf::from(if text.starts_with('/') { "/" } else { "" })];
    for name in text.split('/').filter(|name| !name.is_empty()) {
        let matcher = pattern(name)?;
        let mut next = Vec::new();
        for dir in found {
            match &matcher {
                None => next.push(dir.join(name)),
                Some(_) if name == "**" => add_directories(&dir, &mut next)?,
                Some(matcher) => {
                    let is_visible = |entry: &OsString| name.starts_with('.') || !is_hidden(entry);
                    let entries = entries(&dir)?.into_iter().map(|(entry, _)| entry);
                    let matches =
                        entries.filter(|entry| is_visible(entry) && matcher.is_match(entry));
                    next.extend(matches.map(|entry| dir.join(entry)));
                }
            }
            tree::check_size(next.len(), 0)?;
        }
        found = next;
    }

    let wants_directories = text.ends_with('/');
    found.retain(
        |path| if wants_directories { path.is_dir() } else { path.symlink_metadata().is_ok() },
    );
    found.sort_by(|a, b| a.as_os_str().cmp(b.as_os_str()));
    Ok(found)
}

/// Adds a directory and all below it, also behind links.
///
/// Each directory is searched for further ones only once, and if possible by a path without links. Another link to it
/// is added by itself, as bash does with all links. A link to a directory that contains it is left out.
fn add_directories(top: &Path, all: &mut Vec<PathBuf>) -> Result<(), Error> {
    if !top.is_empty() && !top.is_dir() {
        return Ok(());
    }

    let mut waiting = vec![(top.to_owned(), real_path(top)?)];
    let mut links = BTreeSet::new();
    let mut searched = HashSet::new();
    loop {
        while let Some((dir, real)) = waiting.pop() {
            if !searched.insert(real.clone()) {
                continue;
            }
            for (name, kind) in entries(&dir)?.into_iter().filter(|(name, _)| !is_hidden(name)) {
                let path = dir.join(&name);
                if kind.is_dir() {
                    waiting.push((path, real.join(&name)));
                } else if kind.is_symlink() && path.is_dir() {
                    links.insert(path);
                }
            }
            all.push(dir);
            tree::check_size(all.len(), 0)?;
        }

        let Some(link) = links.pop_first() else { return Ok(()) };
        let real = real_path(&link)?;
        let mut above = link.ancestors().skip(1).take_while(|dir| dir.starts_with(top));
        let leads_back = above.any(|dir| real_path(dir).is_ok_and(|dir| dir.starts_with(&real)));
        if leads_back {
            continue;
        }
        if searched.contains(&real) {
            all.push(link);
        } else {
            waiting.push((link, real));
        }
    }
}

/// The absolute path of a directory without any links. That of the current one may be empty.
fn real_path(dir: &Path) -> Result<PathBuf, Error> {
    let real = Path::new(".").join(dir).canonicalize();
    real.map_err(|error| Error::io("read", dir.as_os_str().as_bytes(), error))
}

fn is_hidden(name: &OsString) -> bool {
    name.as_bytes().starts_with(b".")
}

/// The names in a directory, each with its type; none for anything else.
fn entries(dir: &Path) -> Result<Vec<(OsString, FileType)>, Error> {
    let dir = if dir.is_empty() { Path::new(".") } else { dir };
    if !dir.is_dir() {
        return Ok(Vec::new());
    }
    let describe = |entry: fs::DirEntry| Ok((entry.file_name(), entry.file_type()?));
    let all = fs::read_dir(dir).and_then(|all| all.map(|entry| describe(entry?)).collect());
    all.map_err(|error| Error::io("read", dir.as_os_str().as_bytes(), error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        dir
    }

    fn found_in(dir: &Path, text: &str) -> String {
        let paths = matching(&format!("{}/{text}", dir.display())).unwrap();
        let names = paths.iter().map(|path| path.strip_prefix(dir).unwrap().display().to_string());
        Vec::from_iter(names).join(" ")
    }

    #[test]
    fn patterns_match_as_in_a_shell() {
        let dir =
            directory(&["b.wav", "a.wav", ".a.wav", "a.txt", "d/c.wav", "d/e/f.wav", ".git/g.wav"]);
        let found = |text: &str| found_in(dir.path(), text);
        assert_eq!(found("*.wav"), "a.wav b.wav");
        assert_eq!(found(".*.wav"), ".a.wav");
        assert_eq!(found("*/c.wav"), "d/c.wav");
        assert_eq!(found("**/*.wav"), "a.wav b.wav d/c.wav d/e/f.wav");
        assert_eq!(found("*/"), "d");
        assert_eq!(found("none/*.wav"), "");
    }

    #[test]
    fn two_stars_follow_links_but_no_cycle() {
        let dir =
            directory(&["data/top.txt", "data/s1/a.txt", "disk/s2/b.txt", "disk/s2/deep/c.txt"]);
        let link = |path: &str, target: &str| {
            std::os::unix::fs::symlink(target, dir.path().join(path)).unwrap();
        };
        let found = |text: &str| found_in(dir.path(), text);
        link("data/s2", "../disk/s2");
        let each_once = "data/s1/a.txt data/s2/b.txt data/s2/deep/c.txt data/top.txt";
        assert_eq!(found("data/**/*.txt"), each_once);

        link("data/s1/up", "..");
        link("data/project", "..");
        link("data/dangling", "nothing");
        link("disk/s2/self", ".");
        link("disk/s2/deep/back", "../../../data");
        assert_eq!(found("data/**/*.txt"), each_once);

        link("data/latest", "s1");
        assert_eq!(found("data/**/a.txt"), "data/latest/a.txt data/s1/a.txt");
        assert_eq!(found("none/**/*.txt"), "");
    }
}
