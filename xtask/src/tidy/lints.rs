//! Every crate must inherit the lints of the workspace, and pure crates also those for purity.
//!
//! A crate that forgets to inherit a lint looks just like one that passes it.

use super::code;
use super::fault::Fault;
use super::rooms::is_pure;
use super::tree::{File, Tree, numbered};

const PURE_LINTS: &str = "../../../pure.clippy.toml";

/// Checks the manifests, the links to the purity lints, and that these are not disabled in code.
pub(super) fn check(tree: &Tree) -> Vec<Fault> {
    let mut faults: Vec<Fault> = tree.files.iter().filter_map(check_manifest).collect();
    let crates = tree.files.iter().filter_map(|file| file.path.strip_suffix("/Cargo.toml"));
    faults.extend(crates.filter(|it| is_pure(it)).filter_map(|it| check_link(tree, it)));
    faults.extend(tree.rust().flat_map(check_allowances));
    faults
}

fn check_manifest(file: &File) -> Option<Fault> {
    let is_manifest = file.path.ends_with("/Cargo.toml") && tree_of_crates(&file.path);
    if !is_manifest || file.text.contains("[lints]\nworkspace = true") {
        return None;
    }
    let hint = "add `[lints]` with `workspace = true`";
    Some(Fault::new(&file.path, 1, "the crate does not inherit the lints of the workspace", hint))
}

fn tree_of_crates(path: &str) -> bool {
    ["crates/", "dev/", "fuzz/", "xtask/"].iter().any(|directory| path.starts_with(directory))
}

fn check_link(tree: &Tree, directory: &str) -> Option<Fault> {
    let path = format!("{directory}/clippy.toml");
    let linked = tree.get(&path).and_then(|file| file.link.as_deref());
    if linked == Some(PURE_LINTS) {
        return None;
    }
    let hint = format!("run `ln -sf {PURE_LINTS} {path}`");
    Some(Fault::new(&path, 1, "a pure crate does not link the lints of purity", hint))
}

fn check_allowances(file: &File) -> Vec<Fault> {
    if !file.source_of().is_some_and(|(directory, _)| is_pure(directory)) || file.is_test() {
        return Vec::new();
    }
    let (shipped, _) = code::split_tests(&code::blanked(&file.text));
    let switched_off = numbered(&shipped).filter(|(_, line)| line.contains("clippy::disallowed_"));
    let fault = |(line, _)| {
        Fault::new(
            &file.path,
            line,
            "a pure crate switches off a lint of purity",
            "hand the value in with the event",
        )
    };
    switched_off.map(fault).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_without_the_lints_is_a_fault() {
        let tree = Tree::of(&[
            ("crates/base/a/Cargo.toml", "[package]\n"),
            ("xtask/Cargo.toml", "[lints]\nworkspace = true\n"),
        ]);
        let faults: Vec<Fault> = tree.files.iter().filter_map(check_manifest).collect();
        assert_eq!(faults.len(), 1);
        assert_eq!(faults[0].path, "crates/base/a/Cargo.toml");
    }

    #[test]
    fn pure_crates_link_the_purity_lints() {
        let mut tree = Tree::of(&[("crates/core/model/clippy.toml", "disallowed-methods = []")]);
        assert!(check_link(&tree, "crates/core/model").is_some(), "a copy is not a link");
        assert!(
            check_link(&tree, "crates/core/state-machine").is_some(),
            "a missing file is not a link"
        );
        tree.files[0].link = Some(PURE_LINTS.to_owned());
        assert!(check_link(&tree, "crates/core/model").is_none());
    }

    #[test]
    fn pure_crates_must_not_disable_purity_lints() {
        let allow = "//! Words.\n#[allow(clippy::disallowed_methods)]\nfn now() {}\n";
        let tree = Tree::of(&[
            ("crates/core/model/src/a.rs", allow),
            ("crates/node/node/src/a.rs", allow),
        ]);
        let faults: Vec<Fault> = tree.rust().flat_map(check_allowances).collect();
        assert_eq!(faults.len(), 1);
        assert_eq!((faults[0].path.as_str(), faults[0].line), ("crates/core/model/src/a.rs", 2));
    }
}
