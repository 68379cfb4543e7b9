//! Forbids circular dependencies between sibling modules, at every level of a crate.
//!
//! A module may use what its parent defines, and a parent may use its children. Only paths that start with `crate` or
//! `super` are considered, in code outside of tests. An import is followed to where it comes from, so that no parent
//! hides a circle by importing from its children. Calls of methods are not considered, since that requires a compiler.

mod modules;
mod paths;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::fault::Fault;
use super::tree::Tree;
use modules::{Modules, Uses};

/// Checks each crate.
pub(super) fn check(tree: &Tree) -> Vec<Fault> {
    let mut crates: BTreeMap<&str, Modules<'_>> = BTreeMap::new();
    for file in tree.rust().filter(|file| !file.is_test()) {
        if let Some((package, path)) = file.source_of() {
            crates.entry(package).or_default().add(path, file);
        }
    }
    crates.values().flat_map(|modules| faults_of(&modules.uses())).collect()
}

fn faults_of(uses: &Uses<'_>) -> Vec<Fault> {
    let mut reported: BTreeSet<&String> = BTreeSet::new();
    let mut faults = Vec::new();
    for module in uses.keys() {
        if reported.contains(module) {
            continue;
        }
        if let Some(circle) = shortest_circle(uses, module) {
            let (path, line) = uses[circle[0]][circle[1]];
            let names: Vec<&str> =
                circle.iter().chain(&circle[..1]).map(|name| name.as_str()).collect();
            let what = format!("modules use each other in a circle: {}", names.join(" → "));
            faults.push(Fault::new(
                path,
                line,
                what,
                "move what both need into a module below them",
            ));
            reported.extend(circle);
        }
    }
    faults
}

/// The shortest path from a module back to itself.
fn shortest_circle<'u>(uses: &'u Uses<'_>, start: &'u String) -> Option<Vec<&'u String>> {
    let mut came_from: BTreeMap<&String, &String> = BTreeMap::new();
    let mut queue = VecDeque::from([start]);
    while let Some(module) = queue.pop_front() {
        for to in uses.get(module).into_iter().flat_map(BTreeMap::keys) {
            if to == start {
                return Some(path_to(module, start, &came_from));
            }
            if !came_from.contains_key(to) {
                came_from.insert(to, module);
                queue.push_back(to);
            }
        }
    }
    None
}

fn path_to<'u>(
    end: &'u String,
    start: &'u String,
    came_from: &BTreeMap<&'u String, &'u String>,
) -> Vec<&'u String> {
    let mut way = vec![end];
    while way[way.len() - 1] != start {
        way.push(came_from[way[way.len() - 1]]);
    }
    way.reverse();
    way
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(files: &[(&str, &str)]) -> Vec<String> {
        check(&Tree::of(files)).iter().map(Fault::to_string).collect()
    }

    #[test]
    fn mutual_use_is_a_cycle() {
        let found = faults(&[
            ("crates/base/x/src/a.rs", "//! A.\nuse crate::b::B;\n"),
            ("crates/base/x/src/b/deep.rs", "fn f() { crate::a::g() }\n"),
            ("crates/base/x/src/b.rs", "mod deep;\n"),
        ]);
        assert_eq!(found.len(), 1);
        assert!(found[0].starts_with(
            "crates/base/x/src/a.rs:2: modules use each other in a circle: a → b → a; "
        ));
    }

    #[test]
    fn a_longer_cycle_is_reported_once() {
        let found = faults(&[
            ("xtask/src/a.rs", "use crate::{\n  d,\n  b::{X, Y},\n};\n"),
            ("xtask/src/b.rs", "use crate::{c};\n"),
            ("xtask/src/c.rs", "pub(in crate::a) fn f() {}\n"),
            ("xtask/src/d.rs", ""),
        ]);
        assert_eq!(found.len(), 1);
        assert!(found[0].contains("a → b → c → a"), "{}", found[0]);
    }

    #[test]
    fn the_root_tests_and_comments_are_ignored() {
        let found = faults(&[
            ("crates/base/x/src/lib.rs", "use crate::a::A;\n"),
            ("crates/base/x/src/a.rs", "use crate::b::B;\nuse crate::Error;\n"),
            (
                "crates/base/x/src/b.rs",
                "// crate::a\n#[cfg(test)]\nmod tests {\n  use crate::a::A;\n}\n",
            ),
            ("crates/base/y/src/b.rs", "use crate::a::A;\n"),
            ("crates/base/y/src/a.rs", "$crate::b\n"),
        ]);
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn siblings_below_the_top_level_are_checked() {
        let found = faults(&[
            ("crates/base/x/src/a/mod.rs", "mod b;\nmod c;\nmod d;\n"),
            ("crates/base/x/src/a/b.rs", "\nuse super::{D, c::C};\n"),
            ("crates/base/x/src/a/c.rs", "mod deep;\n"),
            ("crates/base/x/src/a/c/deep.rs", "fn f() { super::super::d::g() }\n"),
            ("crates/base/x/src/a/d.rs", "use crate::{a::b::B, e::E};\n"),
            ("crates/base/x/src/e.rs", ""),
        ]);
        assert_eq!(found.len(), 1);
        assert!(found[0].starts_with("crates/base/x/src/a/b.rs:2: "), "{}", found[0]);
        assert!(found[0].contains(": a::b → a::c → a::d → a::b; "), "{}", found[0]);
    }

    #[test]
    fn parents_and_children_may_use_each_other() {
        let found = faults(&[
            ("crates/base/x/src/a/mod.rs", "use b::B;\nuse self::c::C;\npub(crate) struct A;\n"),
            ("crates/base/x/src/a/b.rs", "use super::{A, c};\n"),
            ("crates/base/x/src/a/c.rs", "use crate::a::A;\n"),
        ]);
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn an_import_does_not_hide_a_circle() {
        let found = faults(&[
            ("crates/base/x/src/a/mod.rs", "pub(crate) use b::{B, make as make_b};\n"),
            ("crates/base/x/src/a/b.rs", "use super::c::C;\n"),
            ("crates/base/x/src/a/c.rs", "fn f() { super::make_b() }\n"),
        ]);
        assert_eq!(found.len(), 1);
        assert!(found[0].contains(": a::b → a::c → a::b; "), "{}", found[0]);
    }
}
