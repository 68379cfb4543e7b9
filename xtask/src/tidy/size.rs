//! Limits the length of source files.

use super::fault::Fault;
use super::tree::Tree;

/// Most files have 100 to 300 lines; a file of this length covers more than one subject.
const LINES_MAX: usize = 600;

/// Checks every Rust file outside of `tests`.
pub(super) fn check(tree: &Tree) -> Vec<Fault> {
    let measured = tree.rust().filter(|file| !file.is_test());
    let too_long = measured.filter_map(|file| {
        let lines = file.text.lines().count();
        let what = format!("{lines} lines, at most {LINES_MAX} are allowed");
        (lines > LINES_MAX).then(|| {
            Fault::new(
                &file.path,
                LINES_MAX + 1,
                what,
                "find the second subject in it and give it a file",
            )
        })
    });
    too_long.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_files_are_faults_except_tests() {
        let fits = "\n".repeat(LINES_MAX);
        let long = "\n".repeat(LINES_MAX + 1);
        let tree = Tree::of(&[
            ("xtask/src/a.rs", &fits),
            ("xtask/src/b.rs", &long),
            ("xtask/tests/c.rs", &long),
        ]);
        let faults = check(&tree);
        assert_eq!(faults.len(), 1);
        assert!(faults[0].to_string().starts_with("xtask/src/b.rs:601: 601 lines"));
    }
}
