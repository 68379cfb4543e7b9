//! Follows links among artifacts, and replaces them by copies of what they lead to, where that would be lost with the
//! attempt.
//!
//! A copy arrives wherever the link would have. Keeping the target at its own path would write a file that nobody has
//! asked for, and fail for `--get out=results`.

use std::collections::BTreeMap;

use crate::beneath::{join, split};
use crate::error::Error;
use crate::left_out::LeftOut;
use crate::tree::{self, Entry, Tree};

/// As in Linux.
const LINKS_MAX: usize = 40;

/// The paths of the targets that are copied, by those of their links.
pub(crate) type Targets = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns the links on the way from `link`, and where they end; `None` if they leave the directory, or form a loop.
/// `read` returns the text of a link, and `None` for anything else.
pub(crate) fn resolve(
    link: &[u8],
    read: impl Fn(&[u8]) -> Option<Vec<u8>>,
) -> Option<(Vec<Vec<u8>>, Vec<u8>)> {
    let mut at = Vec::new();
    let mut names = Vec::from_iter(link.rsplit(|byte| *byte == b'/').map(<[u8]>::to_vec));
    let mut links = Vec::new();
    while let Some(name) = names.pop() {
        match &name[..] {
            b"" | b"." => {}
            b".." if at.is_empty() => return None,
            b".." => at = split(&at).0.to_vec(),
            _ => {
                let path = join(&at, &name);
                let Some(text) = read(&path) else {
                    at = path;
                    continue;
                };
                if text.starts_with(b"/") || links.len() == LINKS_MAX {
                    return None;
                }
                links.push(path);
                names.extend(text.rsplit(|byte| *byte == b'/').map(<[u8]>::to_vec));
            }
        }
    }
    Some((links, at))
}

impl Tree {
    /// The file or directory that a path leads to, through the links of this tree.
    pub fn follow(&self, path: &[u8]) -> Option<&Entry> {
        tree::check(path, &Entry::Dir).ok()?;
        let read = |path: &[u8]| match self.get(path) {
            Some(Entry::Link(text)) => Some(text.clone()),
            _ => None,
        };
        let (_, target) = resolve(path, read)?;
        self.get(&target)
    }
}

/// The named entries of `all`, with a copy of each of the `targets` in the place of its link.
pub(crate) fn with_copies(
    all: &Tree,
    is_named: impl Fn(&[u8]) -> bool,
    targets: &Targets,
    left_out: &mut LeftOut,
) -> Result<Tree, Error> {
    // Either of the two may have been left out.
    let target_of = |link: &[u8]| {
        targets.get(link).filter(|target| all.get(link).is_some() && all.get(target).is_some())
    };

    let mut tree = all.filter(|path| is_named(path) && target_of(path).is_none())?;
    for link in targets.keys() {
        let Some(target) = target_of(link) else { continue };
        let Some(entry) = all.get(target) else { continue };
        tree.insert_with(link, entry.clone(), all.attributes(target))?;
        if *entry == Entry::Dir {
            let (below, outward) = all.extract(target, b"")?;
            tree.graft(link, &below, b"")?;
            if !outward.to_string().is_empty() {
                left_out.add(&Error::invalid(link, &format!("is incomplete: {outward}")));
            }
        }
    }
    Ok(tree)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_followed_through_links_within_the_tree() {
        let file = Entry::File { is_executable: false, bytes: 0, chunks: Vec::new() };
        let mut tree = Tree::default();
        tree.insert(b"ck/e3.pt", file.clone()).unwrap();
        let links = [
            ("best.pt", "ck/e3.pt"),
            ("latest", "ck"),
            ("ck/again", "../best.pt"),
            ("dangling", "ck/e4.pt"),
            ("loop", "loop"),
        ];
        for (path, text) in links {
            tree.insert(path.as_bytes(), Entry::Link(text.as_bytes().to_vec())).unwrap();
        }

        for path in ["ck/e3.pt", "best.pt", "latest/e3.pt", "latest/again"] {
            assert_eq!(tree.follow(path.as_bytes()), Some(&file), "{path}");
        }
        assert_eq!(tree.follow(b"latest"), Some(&Entry::Dir));
        for path in ["dangling", "loop", "../best.pt", "/best.pt", "latest/../../best.pt", ""] {
            assert_eq!(tree.follow(path.as_bytes()), None, "{path}");
        }
    }
}
