//! A path that a page names in backticks must exist.
//!
//! That is a word which begins with a directory of the repository, or ends like a source file. The latter may be only
//! the end of a path. Words in capitals stand for any name.

use super::fault::Fault;
use super::tree::Tree;

const DIRECTORIES: [&str; 10] = [
    ".ci/",
    ".github/",
    "clients/",
    "contrib/",
    "crates/",
    "dev/",
    "docs/",
    "fuzz/",
    "packaging/",
    "xtask/",
];

/// Checks the text of every page, outside of its code blocks.
pub(super) fn check(tree: &Tree) -> Vec<Fault> {
    let mut faults = Vec::new();
    for page in tree.markdown() {
        for (line, text) in page.prose() {
            for path in text.split('`').skip(1).step_by(2).filter(|code| is_dead(tree, code)) {
                let what = format!("there is no `{path}`");
                faults.push(Fault::new(
                    &page.path,
                    line,
                    what,
                    "name the file as it is called today",
                ));
            }
        }
    }
    faults
}

fn is_dead(tree: &Tree, code: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "/._-".contains(c);
    if !code.chars().all(is_plain) {
        return false;
    }
    if DIRECTORIES.iter().any(|directory| code.starts_with(directory)) {
        return !tree.contains(code.trim_end_matches('/'));
    }
    let end = format!("/{code}");
    code.ends_with(".rs")
        && code != ".rs"
        && !tree.files.iter().any(|file| file.path.ends_with(&end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Vec<usize> {
        let tree = Tree::of(&[("a.md", text), ("crates/b/src/c.rs", "")]);
        check(&tree).iter().map(|fault| fault.line).collect()
    }

    #[test]
    fn only_paths_of_the_repository_are_looked_for() {
        let fine = "`crates/b/` `src/c.rs` `crates/NAME/d.rs` `/dev/null` `out/e.txt` crates/f\n```\n`g.rs`\n```";
        assert_eq!(lines(fine), [0; 0]);
        assert_eq!(lines("`crates/c`\n`b/c.rs`\n`rc/c.rs`"), [1, 2, 3]);
    }
}
