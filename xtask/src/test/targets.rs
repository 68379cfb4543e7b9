//! Which test targets may have the tests that are asked for, so that the others need not be built.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::tiers;

/// With more targets than this, one build of everything is quicker.
const TARGETS_MAX: usize = 6;

/// Each target that has tests, with its package.
fn test_targets(metadata: &Value) -> Vec<(&Value, &Value)> {
    let mut all = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let targets = package["targets"].as_array().into_iter().flatten();
        all.extend(targets.filter(|target| target["test"] == true).map(|target| (package, target)));
    }
    all
}

/// The arguments of cargo that build the basic tests.
pub(super) fn basic_build(metadata: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut arguments = BTreeSet::from(["--lib".to_owned()]);
    for (package, target) in test_targets(metadata) {
        let name = text(&package["name"]);
        let directory = text(&package["manifest_path"]).replace("Cargo.toml", "");
        let source = text(&target["src_path"]).replace(&directory, "");
        if !tiers::has_basic_tests(&name, &source) {
            continue;
        }

        arguments.insert(format!("--package={name}"));
        if target["kind"][0] == "test" {
            arguments.insert(format!("--test={}", text(&target["name"])));
        }
    }
    arguments.into_iter().collect()
}

/// The arguments of cargo for each build that is needed. `filter` is what the test binaries get.
pub(super) fn builds(metadata: &Value, filter: &[String]) -> Vec<Vec<String>> {
    let all = test_targets(metadata);
    let names = names(filter);
    let has_one = |target: &Value| {
        let source = source(Path::new(target["src_path"].as_str().unwrap_or_default()));
        names.iter().any(|name| name.split("::").all(|part| source.contains(part)))
    };
    let arguments = |(package, target): &(&Value, &Value)| {
        let (package, name) = (package["name"].as_str()?, target["name"].as_str()?);
        let kind = format!("--{}", target["kind"][0].as_str()?);
        let is_unique = all.iter().filter(|(_, other)| other["name"] == name).count() == 1;
        let words = match kind.as_str() {
            "--lib" => vec!["--package", package, "--lib"],
            // With the features of the whole workspace, so that what a full run has built is used again.
            _ if is_unique => vec!["--workspace", &kind, name],
            _ => vec!["--package", package, &kind, name],
        };
        Some(words.into_iter().map(str::to_owned).collect())
    };
    let builds: Vec<_> = all.iter().filter(|(_, it)| has_one(it)).filter_map(arguments).collect();
    if names.is_empty() || builds.len() > TARGETS_MAX {
        vec![vec!["--workspace".to_owned()]]
    } else {
        builds
    }
}

/// The arguments that are names, not flags or their values.
pub(super) fn names(filter: &[String]) -> Vec<&str> {
    let with_value = ["--skip", "--test-threads", "--format", "--color", "--logfile", "-Z"];
    let is_value = |at: usize| at > 0 && with_value.contains(&filter[at - 1].as_str());
    let names =
        filter.iter().enumerate().filter(|(at, word)| !word.starts_with('-') && !is_value(*at));
    names.map(|(_, name)| name.as_str()).collect()
}

/// The lines of a target that can give a test a part of its name. It may have more than the target's own.
pub(super) fn source(root: &Path) -> String {
    let has_folder = root.ends_with("main.rs") || root.ends_with("lib.rs");
    lines(if has_folder { root.parent().unwrap_or(root) } else { root })
}

fn lines(path: &Path) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().map(|entry| lines(&entry.path())).collect();
    }
    let text = fs::read_to_string(path).ok().filter(|_| path.extension() == Some("rs".as_ref()));
    let (mut found, mut is_test) = (String::new(), false);
    for line in text.unwrap_or_default().lines().map(str::trim) {
        if let Some(other) = line.strip_prefix("#[path = \"") {
            found += &lines(&path.with_file_name(other.trim_end_matches("\"]")));
        }
        is_test |= line.starts_with("#[") && line.contains("test");
        if line.contains("mod ") || line.contains("fn ") && std::mem::take(&mut is_test) {
            found += line;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the integration tests would compile most crates a second time.
    #[test]
    fn the_basic_tests_are_built_with_the_features_of_the_workspace() {
        let features = |packages: &[String]| {
            let mut tree = crate::workspace::cargo();
            tree.args(["tree", "--prefix", "none", "--format", "{p} {f}"]).args(packages);
            let lines = crate::tools::run_program(&mut tree, "install cargo").unwrap();
            lines.lines().map(|line| line.replace(" (*)", "")).collect::<BTreeSet<_>>()
        };
        let mut packages = basic_build(&crate::workspace::metadata(&["--no-deps"]).unwrap());
        packages.retain(|argument| argument.starts_with("--package"));
        assert!(packages.contains(&"--package=windlass".to_owned()), "{packages:?}");

        let differing = &features(&packages) - &features(&["--workspace".to_owned()]);
        assert!(
            differing.is_empty(),
            "add features to the dev-dependencies of `windlass`: {differing:?}"
        );
    }

    #[test]
    fn only_the_targets_with_such_a_test_are_built() {
        let metadata = crate::workspace::metadata(&["--no-deps"]).unwrap();
        let built = |filter: &str| {
            let filter: Vec<_> = filter.split_whitespace().map(str::to_owned).collect();
            builds(&metadata, &filter).iter().map(|words| words.join(" ")).collect::<Vec<_>>()
        };
        assert_eq!(built("cause::tests::any_text_reads --exact"), ["--package model --lib"]);
        assert_eq!(built("--skip tests logging::each_line_is"), ["--workspace --test cli"]);
        assert_eq!(built("no_such_words_anywhere"), [""; 0]);
        for many in ["", "--nocapture", "tests"] {
            assert_eq!(built(many), ["--workspace"]);
        }
    }
}
