//! Mutation testing: breaks one rule at a time and checks that the simulations notice.
//!
//! A simulation that finds no errors proves little unless it finds those that exist. Each mutant is a single change in
//! the reactors or the state machine. It is applied to a copy of the sources, and simulated worlds are run by increasing seed
//! until one fails. A mutant that is not found is an error, and so is one whose original text no longer exists. Rules
//! that only matter in very rare moments are checked by dedicated tests.

mod method;
mod moments;
mod progress;
mod rules;
mod storm;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use method::{Method, Verdict};
use rules::{RULES, Rule};

use crate::workspace;

/// The directories of workspace members, which cargo needs whichever is built, and the pages that tests include.
const SOURCES: [&str; 5] = ["crates", "dev", "fuzz", "xtask", "docs/reference"];

/// A package with the rules it checks.
struct Checker {
    /// The crate, and for simulations also its program.
    package: &'static str,
    rules: &'static [Rule],
    method: Method,
}

const CHECKERS: &[Checker] = &[
    Checker {
        package: "safety",
        rules: RULES,
        method: Method::Worlds { seeds: 2_000, more: &["--once"], is_optimized: true },
    },
    Checker {
        package: "reactor",
        rules: moments::RULES,
        method: Method::Tests {
            target: "all",
            modules: &["control", "drain", "extensions", "leases", "worker"],
        },
    },
    Checker {
        package: "progress",
        rules: progress::IN_WORLDS,
        method: Method::Worlds { seeds: 500, more: &[], is_optimized: true },
    },
    Checker {
        package: "reactor",
        rules: progress::IN_TESTS,
        method: Method::Tests { target: "all", modules: &["placement::sharing"] },
    },
    Checker {
        package: "state-machine",
        rules: progress::IN_TIMERS,
        method: Method::Tests { target: "properties", modules: &["pending_timeouts"] },
    },
    Checker {
        package: "progress",
        rules: progress::IN_DAYS,
        method: Method::Worlds { seeds: 200, more: &["--days"], is_optimized: true },
    },
    Checker {
        package: "storm",
        rules: storm::RULES,
        method: Method::Worlds { seeds: 120, more: &[], is_optimized: false },
    },
];

/// `cargo xtask mutants [--seeds N] [NAME…]`
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let (mut seeds, mut names) = (None, Vec::new());
    let mut words = args.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--seeds" => {
                let count = words.next().context("--seeds wants a number")?;
                let count = count.parse().with_context(|| format!("--seeds {count} is no number"));
                seeds = Some(count?);
            }
            name => names.push(name),
        }
    }
    let known: Vec<&str> =
        CHECKERS.iter().flat_map(|checker| checker.rules).map(|rule| rule.name).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(name)) {
        bail!("there is no mutant `{name}`; there are {}", known.join(", "));
    }
    let root = workspace::root();
    for rule in CHECKERS.iter().flat_map(|checker| checker.rules) {
        rule.read_checked(&root)?;
    }
    let copy = workspace::target_directory()?.join("mutants");
    let mut survivors = 0;
    println!("{:<28} {:>8} {:>7}  broken", "rule", "seeds", "s");
    let wanted = |rule: &&Rule| names.is_empty() || names.contains(&rule.name);
    for checker in CHECKERS.iter().filter(|checker| checker.rules.iter().any(|rule| wanted(&rule)))
    {
        copy_sources(&root, &copy)?;
        checker.method.take_baseline(&copy, checker.package)?;

        // Each build also undoes the previous mutant, which costs least if that was in the same file.
        let mut rules = Vec::from_iter(checker.rules.iter().filter(wanted));
        rules.sort_by_key(|rule| rule.file);
        for rule in rules {
            let began = Instant::now();
            copy_sources(&root, &copy)?;
            rule.apply(&copy)?;
            let verdict = checker.method.try_mutant(&copy, checker.package, seeds);
            let (seed, what) = match verdict.with_context(|| format!("mutant `{}`", rule.name))? {
                Verdict::SeedFailed(seed, what) => (seed.to_string(), what),
                Verdict::TestFailed(name) => ("-".to_owned(), name),
                Verdict::Survived { tried } => {
                    survivors += 1;
                    ("-".to_owned(), format!("SURVIVED {tried}"))
                }
            };
            println!("{:<28} {seed:>8} {:>7}  {what}", rule.name, began.elapsed().as_secs());
        }
    }
    Ok(if survivors == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl Rule {
    /// Reads the file of the rule, in which the original text must appear exactly once.
    fn read_checked(&self, root: &Path) -> Result<String> {
        let path = root.join(self.file);
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        ensure!(
            text.matches(self.from).count() == 1,
            "mutant {}: its text is not in {} once; name the place anew under xtask/src/mutants",
            self.name,
            self.file
        );
        Ok(text)
    }

    fn apply(&self, copy: &Path) -> Result<()> {
        let text = self.read_checked(copy)?;
        let path = copy.join(self.file);
        let text = text.replace(self.from, self.to);
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))
    }
}

/// Copies the sources. Unchanged files keep their modification time, so that little is rebuilt.
fn copy_sources(root: &Path, copy: &Path) -> Result<()> {
    for name in ["Cargo.toml", "Cargo.lock"] {
        copy_changed(&root.join(name), &copy.join(name))?;
    }
    let mut dirs = SOURCES.map(PathBuf::from).to_vec();
    while let Some(dir) = dirs.pop() {
        let path = root.join(&dir);
        for entry in fs::read_dir(&path).with_context(|| format!("read {}", path.display()))? {
            let entry = entry?;
            let at = dir.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                dirs.push(at)
            } else {
                copy_changed(&root.join(&at), &copy.join(&at))?
            }
        }
    }
    Ok(())
}

fn copy_changed(from: &Path, to: &Path) -> Result<()> {
    let bytes = fs::read(from).with_context(|| format!("read {}", from.display()))?;
    if fs::read(to).is_ok_and(|there| there == bytes) {
        return Ok(());
    }
    let dir = to.parent().context("a file lies in a directory")?;
    fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    fs::write(to, bytes).with_context(|| format!("write {}", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_every_rule_exists() {
        for rule in CHECKERS.iter().flat_map(|checker| checker.rules) {
            rule.read_checked(&workspace::root()).unwrap();
        }
    }

    #[test]
    fn the_copy_is_a_valid_workspace() {
        let copy = tempfile::tempdir().unwrap();
        copy_sources(&workspace::root(), copy.path()).unwrap();
        let mut cargo = workspace::cargo();
        cargo.args(["metadata", "--format-version", "1", "--no-deps", "--offline"]);
        let output = cargo.current_dir(copy.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
