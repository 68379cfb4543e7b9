//! Mutation testing: breaks one rule at a time and checks that the simulations notice.
//!
//! A simulation that finds no errors proves little unless it finds those that exist. Each mutant is a single change in
//! the reactors or the state machine. It is applied to a copy of the sources, and simulated worlds are run by increasing seed
//! until one fails. A mutant that is not found is an error, and so is one whose original text no longer exists. Rules
//! that only matter in very rare moments are checked by dedicated tests.

mod moments;
mod progress;
mod rules;
mod storm;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use rules::{RULES, Rule};

use crate::workspace;

/// The directories of workspace members. Cargo needs all of them, whichever is built.
const MEMBERS: [&str; 4] = ["crates", "dev", "fuzz", "xtask"];

/// A package with the rules it checks.
struct Checker {
    /// The crate, and for simulations also its program.
    package: &'static str,
    rules: &'static [Rule],
    method: Method,
}

#[derive(Clone, Copy)]
enum Method {
    Worlds {
        /// The most seeds tried per mutant.
        seeds: u64,
        /// Seeds per process.
        chunk: u64,
        /// Additional arguments of the program.
        more: &'static [&'static str],
        /// Optimizing pays only if the program has few crates, and many seeds to run.
        is_optimized: bool,
    },
    /// The modules of the integration tests.
    Tests(&'static [&'static str]),
}

const CHECKERS: &[Checker] = &[
    Checker {
        package: "safety",
        rules: RULES,
        method: Method::Worlds { seeds: 2_000, chunk: 25, more: &["--once"], is_optimized: true },
    },
    Checker {
        package: "reactor",
        rules: moments::RULES,
        method: Method::Tests(&["control", "drain", "leases", "worker"]),
    },
    Checker {
        package: "progress",
        rules: progress::IN_WORLDS,
        method: Method::Worlds { seeds: 500, chunk: 5, more: &[], is_optimized: true },
    },
    Checker {
        package: "reactor",
        rules: progress::IN_TESTS,
        method: Method::Tests(&["placement::sharing"]),
    },
    Checker {
        package: "storm",
        rules: storm::RULES,
        method: Method::Worlds { seeds: 120, chunk: 4, more: &[], is_optimized: false },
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
    let both = |checker| move |rule| (checker, rule);
    let all =
        CHECKERS.iter().flat_map(|checker| checker.rules.iter().filter(wanted).map(both(checker)));
    for (checker, rule) in all {
        let began = Instant::now();
        copy_sources(&root, &copy)?;
        rule.apply(&copy)?;
        let (tried, found) = match checker.method {
            Method::Worlds { seeds: most, chunk, more, is_optimized } => {
                let seeds = seeds.unwrap_or(most);
                let binary = build(&copy, checker.package, is_optimized)?;
                let found = find_failing_seed(&binary, seeds, chunk, more)?;
                (format!("{seeds} seeds"), found.map(|(seed, what)| (seed.to_string(), what)))
            }
            Method::Tests(tests) => {
                let found = test(&copy, checker.package, tests)?;
                (
                    format!("the tests {}", tests.join(", ")),
                    found.map(|what| ("-".to_owned(), what)),
                )
            }
        };
        let took = began.elapsed().as_secs();
        match found {
            Some((seed, what)) => println!("{:<28} {seed:>8} {took:>7}  {what}", rule.name),
            None => {
                survivors += 1;
                println!("{:<28} {:>8} {took:>7}  SURVIVED {tried}", rule.name, "-");
            }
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
    let mut dirs = MEMBERS.map(PathBuf::from).to_vec();
    while let Some(dir) = dirs.pop() {
        let path = root.join(&dir);
        for entry in fs::read_dir(&path).with_context(|| format!("read {}", path.display()))? {
            let entry = entry?;
            let at = dir.join(entry.file_name());
            match entry.file_type()?.is_dir() {
                true => dirs.push(at),
                false => copy_changed(&root.join(&at), &copy.join(&at))?,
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

/// Each mutant changes a few lines, so builds are incremental whatever the environment says.
fn cargo(copy: &Path) -> Command {
    let mut cargo = workspace::cargo();
    cargo.current_dir(copy).env("CARGO_TARGET_DIR", copy.join("target"));
    cargo.env("CARGO_INCREMENTAL", "1");
    cargo
}

fn build(copy: &Path, package: &str, is_optimized: bool) -> Result<PathBuf> {
    let (profile, dir) = if is_optimized { ("simulation", "simulation") } else { ("dev", "debug") };
    let status = cargo(copy)
        .args(["build", "--quiet", "--locked", "--package", package, "--profile", profile])
        .status()
        .context("run cargo")?;
    ensure!(status.success(), "the mutant does not compile: write it so that it does");
    Ok(copy.join("target").join(dir).join(package))
}

/// The first failing seed and its error.
fn find_failing_seed(
    binary: &Path,
    seeds: u64,
    chunk: u64,
    more: &[&str],
) -> Result<Option<(u64, String)>> {
    for first in (1..=seeds).step_by(chunk as usize) {
        let range = format!("{first}-{}", (first + chunk - 1).min(seeds));
        let output = Command::new(binary)
            .args(["--seeds", &range])
            .args(more)
            .stdin(Stdio::null())
            .output()
            .with_context(|| format!("run {}", binary.display()))?;
        let text = String::from_utf8_lossy(&output.stderr);
        let failures = text.lines().filter_map(|line| {
            let (seed, what) = line.strip_prefix("seed ")?.split_once(": ")?;
            Some((seed.parse().ok()?, what.chars().take(90).collect()))
        });
        // With several workers the first reported failure may not have the lowest seed.
        let failure: Option<(u64, String)> = failures.min();
        if failure.is_some() {
            return Ok(failure);
        }
        ensure!(output.status.success(), "the simulation failed and did not say why: {text}");
    }
    Ok(None)
}

/// The first failing test.
fn test(copy: &Path, package: &str, tests: &[&str]) -> Result<Option<String>> {
    let run = |more: &[&str]| {
        let mut cargo = cargo(copy);
        cargo.args(["test", "--quiet", "--locked", "--package", package]).args(more);
        cargo.args(["--test", "all", "--"]).args(tests.iter().map(|test| format!("{test}::")));
        cargo.output().context("run cargo")
    };
    let built = run(&["--no-run"])?;
    ensure!(
        built.status.success(),
        "the mutant does not compile: write it so that it does\n{}",
        String::from_utf8_lossy(&built.stderr)
    );
    let output = run(&[])?;
    if output.status.success() {
        return Ok(None);
    }
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    let failed = text.lines().find_map(|line| line.strip_prefix("thread '")?.split('\'').next());
    Ok(Some(failed.context("the tests failed and did not say which")?.to_owned()))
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
