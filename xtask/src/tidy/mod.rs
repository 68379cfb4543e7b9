//! Checks the rules for this repository that can be automated.
//!
//! Each rule is a function from the tree of files to a list of faults, in its own file. Rules do not read the disk: the
//! tree is read once, so tests can use an artificial one.

mod circles;
mod code;
mod dependencies;
mod examples;
mod fault;
mod levels;
mod links;
mod lints;
mod markers;
mod opening;
mod paths;
mod rooms;
mod size;
mod sleeps;
mod tree;

use std::process::ExitCode;

use anyhow::Result;

use crate::workspace;
use fault::Fault;
use tree::Tree;

/// Checks every rule and prints one fault per line.
pub(crate) fn run() -> Result<ExitCode> {
    let tree = Tree::read(&workspace::root())?;
    let metadata = workspace::metadata(&["--no-deps"])?;
    let mut faults = rooms::check(&metadata);
    faults.extend(RULES.iter().flat_map(|rule| rule(&tree)));
    faults.sort();

    for fault in &faults {
        println!("{fault}");
    }
    if faults.is_empty() {
        println!("tidy: {} files, no fault", tree.files.len());
        return Ok(ExitCode::SUCCESS);
    }
    println!("tidy: {} faults in {} files", faults.len(), tree.files.len());
    Ok(ExitCode::FAILURE)
}

/// Rules that only need the files.
const RULES: &[fn(&Tree) -> Vec<Fault>] = &[
    lints::check,
    opening::check,
    size::check,
    circles::check,
    markers::check,
    levels::check,
    sleeps::check,
    examples::check,
    links::check,
    paths::check,
    dependencies::check,
];
