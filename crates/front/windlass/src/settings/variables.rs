//! Refuses environment variables that look like misspelt settings.
//!
//! A misspelt variable would be ignored silently. Other programs may use the same prefix, so only names close to a
//! setting are reported.

use std::ffi::OsString;

use super::paths;
use super::tree::{RESERVED, Tree};

const PREFIX: &str = "WINDLASS_";
/// Variables with a meaning that are not flags.
const NON_FLAGS: [&str; 4] =
    [paths::VARIABLE, crate::complete::VARIABLE, "WINDLASS_LOG", "WINDLASS_TOKEN"];
/// The maximum edit distance; for names of up to `SHORT` characters it is 1, or everything would match.
const EDITS_MAX: usize = 2;
const SHORT: usize = 6;
/// The most faults shown.
const FAULTS_MAX: usize = 10;

fn known(tree: &Tree) -> Vec<&str> {
    let settings = tree.settings.iter().filter_map(|setting| setting.variable.as_deref());
    settings.chain(NON_FLAGS).collect()
}

/// The first word of each of these variables that may be a setting, since it may name a command.
pub(super) fn commands(names: impl Iterator<Item = OsString>) -> Vec<String> {
    let names = names.filter_map(|name| name.into_string().ok());
    names
        .filter(|name| !RESERVED.contains(&name.as_str()))
        .filter_map(|name| Some(name.strip_prefix(PREFIX)?.split_once('_')?.0.to_lowercase()))
        .collect()
}

/// Those of these variables that have the prefix and no meaning.
pub(super) fn unknown(tree: &Tree, names: impl Iterator<Item = OsString>) -> Vec<String> {
    let known = known(tree);
    let names = names.filter_map(|name| name.into_string().ok());
    let mut unknown: Vec<String> = names
        .filter(|name| name.starts_with(PREFIX))
        .filter(|name| !known.contains(&name.as_str()) && !RESERVED.contains(&name.as_str()))
        // The values of a sweep.
        .filter(|name| !name.starts_with("WINDLASS_ITEM_"))
        .collect();
    unknown.sort();
    unknown
}

/// A fault for each of the unknown variables that are probably misspelt.
pub(super) fn misspelt(tree: &Tree, unknown: &[String]) -> Vec<String> {
    let known = known(tree);
    let faults = unknown.iter().filter_map(|name| {
        Some(format!("${name}: is not a setting; did you mean ${}?", closest(name, &known)?))
    });
    faults.take(FAULTS_MAX).collect()
}

fn closest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let rest = name.strip_prefix(PREFIX)?;
    let most = if rest.chars().count() <= SHORT { 1 } else { EDITS_MAX };
    let rated = known.iter().filter_map(|one| {
        let edits = strsim::damerau_levenshtein(rest, one.strip_prefix(PREFIX)?);
        (edits <= most).then_some((edits, *one))
    });
    rated.min().map(|(_, one)| one)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    fn faults(names: &[&str]) -> Vec<String> {
        let tree = Tree::of(&Cli::command());
        misspelt(&tree, &unknown(&tree, names.iter().map(OsString::from)))
    }

    #[test]
    fn the_variable_of_a_setting_names_its_command() {
        let names = ["WINDLASS_UP_DATA_DIR", "WINDLASS_NODE", "WINDLASS_NODE_NAME", "RUN_CPUS"];
        assert_eq!(commands(names.iter().map(OsString::from)), ["up"]);
    }

    #[test]
    fn a_similar_variable_is_suggested() {
        assert_eq!(
            faults(&["WINDLASS_RUN_CPU", "WINDLASS_UP_DATADIR", "WINDLASS_NOED"]),
            [
                "$WINDLASS_NOED: is not a setting; did you mean $WINDLASS_NODE?",
                "$WINDLASS_RUN_CPU: is not a setting; did you mean $WINDLASS_RUN_CPUS?",
                "$WINDLASS_UP_DATADIR: is not a setting; did you mean $WINDLASS_UP_DATA_DIR?",
            ]
        );
    }

    #[test]
    fn variables_with_another_meaning_are_ignored() {
        assert!(faults(&RESERVED).is_empty() && faults(&NON_FLAGS).is_empty());
        assert!(faults(&["WINDLASS_ITEM_LR"]).is_empty());
        assert!(
            faults(&["WINDLASS_UP_CPUS", "WINDLASS_TEST_PANIC", "WINDLASS_X", "PATH"]).is_empty()
        );
    }
}
