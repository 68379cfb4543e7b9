//! Forbids doc tests, which would rebuild half of the workspace with other features.
//!
//! Code blocks in documentation are diagrams or terminal sessions and marked as such. Runnable examples belong in
//! ordinary tests.

use super::fault::Fault;
use super::tree::{Tree, numbered};

/// Block types that rustdoc does not run.
const SHOWN: [&str; 5] = ["text", "ignore", "toml", "json", "sh"];

/// Checks the code blocks in all documentation comments.
pub(super) fn check(tree: &Tree) -> Vec<Fault> {
    let mut faults = Vec::new();
    for file in tree.rust() {
        let mut is_open = false;
        for (number, line) in numbered(&file.text) {
            let line = line.trim_start();
            let text = line.strip_prefix("//!").or_else(|| line.strip_prefix("///"));
            let Some(text) = text.map(str::trim) else { continue };
            let fence = ["```", "~~~"].into_iter().find_map(|fence| text.strip_prefix(fence));
            let Some(language) = fence else { continue };
            is_open = !is_open;
            if is_open && !SHOWN.contains(&language) {
                let hint =
                    "write ```text, or make a test of it: tests in documentation are not run";
                let what = "an example in documentation would be a test";
                faults.push(Fault::new(&file.path, number, what, hint));
            }
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doc_test_is_a_fault() {
        let text = "//! ```text\n//! a picture\n//! ```\n/// ```\n/// assert!(true);\n/// ```\nfn a() {}\n/// ```rust\n/// ```\n";
        let faults = check(&Tree::of(&[("crates/base/a/src/b.rs", text)]));
        let lines: Vec<_> = faults.iter().map(|fault| fault.line).collect();
        assert_eq!(lines, [4, 8]);
    }
}
