//! The two ways to notice a mutant in the copy of the sources: simulated worlds, and tests.
//!
//! A failure that also happens without the mutant must never count, or one real fault would hide every survivor.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use anyhow::{Context, Result, bail, ensure};

use crate::files::install;
use crate::workspace;

/// Where the copy keeps the simulation that has no mutant.
const BASELINE: &str = "target/baseline";

/// A seed and its error.
type Failure = (u64, String);

#[derive(Clone, Copy)]
pub(super) enum Method {
    Worlds {
        /// The most seeds tried per mutant.
        seeds: u64,
        /// Additional arguments of the program.
        more: &'static [&'static str],
        /// Optimizing pays only if the program has few crates, and many seeds to run.
        is_optimized: bool,
    },
    Tests {
        /// The program of integration tests.
        target: &'static str,
        modules: &'static [&'static str],
    },
}

pub(super) enum Verdict {
    SeedFailed(u64, String),
    TestFailed(String),
    Survived { tried: String },
}

impl Method {
    /// While `copy` has no mutant: keeps its simulation for comparison, or checks that its tests pass.
    pub(super) fn take_baseline(self, copy: &Path, package: &str) -> Result<()> {
        match self {
            Method::Worlds { is_optimized, .. } => {
                install(&build(copy, package, is_optimized)?, &copy.join(BASELINE), 0o755)
            }
            Method::Tests { target, modules } => match test(copy, package, target, modules)? {
                Some(name) => bail!("`{name}` fails without a mutant, so fix that first"),
                None => Ok(()),
            },
        }
    }

    /// Looks for the mutant in `copy`. `seeds` replaces the method's own number of them.
    pub(super) fn try_mutant(
        self,
        copy: &Path,
        package: &str,
        seeds: Option<u64>,
    ) -> Result<Verdict> {
        Ok(match self {
            Method::Worlds { seeds: most, more, is_optimized } => {
                let seeds = seeds.unwrap_or(most);
                let binary = build(copy, package, is_optimized)?;
                let mutant = |seed| simulate(&binary, seed, more);
                let baseline = |seed| simulate(&copy.join(BASELINE), seed, more);
                match find_failing_seed(seeds, mutant, baseline)? {
                    Some((seed, what)) => Verdict::SeedFailed(seed, what),
                    None => Verdict::Survived { tried: format!("{seeds} seeds") },
                }
            }
            Method::Tests { target, modules } => match test(copy, package, target, modules)? {
                Some(name) => Verdict::TestFailed(name),
                None => Verdict::Survived { tried: format!("the tests {}", modules.join(", ")) },
            },
        })
    }
}

/// Each mutant changes a few lines, so builds are incremental whatever the environment says, and in small units.
fn cargo(copy: &Path) -> Command {
    let mut cargo = workspace::cargo();
    cargo.current_dir(copy).env("CARGO_TARGET_DIR", copy.join("target"));
    cargo.env("CARGO_INCREMENTAL", "1").env("CARGO_PROFILE_SIMULATION_CODEGEN_UNITS", "256");
    cargo
}

fn build(copy: &Path, package: &str, is_optimized: bool) -> Result<PathBuf> {
    let (profile, dir) = if is_optimized { ("simulation", "simulation") } else { ("dev", "debug") };
    // Selected together, the two get the same features of `tokio`, and share the build of the core.
    let selected = if is_optimized { vec!["safety", "progress"] } else { vec![package] };
    let status = cargo(copy)
        .args(["build", "--quiet", "--locked", "--bin", package, "--profile", profile])
        .args(selected.into_iter().flat_map(|name| ["--package", name]))
        .status()
        .context("run cargo")?;
    ensure!(status.success(), "`{package}` does not build: see cargo's error above");
    Ok(copy.join("target").join(dir).join(package))
}

/// The first seed that fails with `mutant`, and its error. That seed has to pass with `baseline`.
///
/// Seeds run on all CPUs, and none is begun after a failure: a world that is stuck takes very long.
fn find_failing_seed(
    seeds: u64,
    mutant: impl Fn(u64) -> Result<Option<String>> + Sync,
    baseline: impl Fn(u64) -> Result<Option<String>>,
) -> Result<Option<Failure>> {
    let next = AtomicU64::new(1);
    let search = || -> Result<Option<Failure>> {
        loop {
            let seed = next.fetch_add(1, Ordering::SeqCst);
            if seed > seeds {
                return Ok(None);
            }
            if let Some(what) = mutant(seed).transpose() {
                next.store(seeds + 1, Ordering::SeqCst);
                return Ok(Some((seed, what?)));
            }
        }
    };

    let cpus = thread::available_parallelism().map_or(1, |count| count.get());
    let failures: Result<Vec<Option<Failure>>> = thread::scope(|scope| {
        let threads = Vec::from_iter((0..cpus).map(|_| scope.spawn(search)));
        threads.into_iter().map(|thread| thread.join().expect("a search does not panic")).collect()
    });
    let Some((seed, what)) = failures?.into_iter().flatten().min() else { return Ok(None) };

    if let Some(what) = baseline(seed)? {
        bail!("seed {seed} also fails without a mutant, so fix that first: {what}");
    }
    Ok(Some((seed, what)))
}

/// Runs one seed, and returns its error if it fails.
fn simulate(binary: &Path, seed: u64, more: &[&str]) -> Result<Option<String>> {
    let output = Command::new(binary)
        .args(["--seed", &seed.to_string()])
        .args(more)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("run {}", binary.display()))?;
    let text = String::from_utf8_lossy(&output.stderr);
    let prefix = format!("seed {seed}: ");
    let failure = text.lines().find_map(|line| line.strip_prefix(&prefix));
    ensure!(
        failure.is_some() || output.status.success(),
        "the simulation failed and did not say why: {text}"
    );
    Ok(failure.map(|what| what.chars().take(90).collect()))
}

/// The first failing test.
fn test(copy: &Path, package: &str, target: &str, modules: &[&str]) -> Result<Option<String>> {
    let run = |more: &[&str]| {
        let mut cargo = cargo(copy);
        cargo.args(["test", "--quiet", "--locked", "--package", package]).args(more);
        cargo.args(["--test", target, "--"]).args(modules.iter().map(|name| format!("{name}::")));
        cargo.output().context("run cargo")
    };
    let built = run(&["--no-run"])?;
    ensure!(
        built.status.success(),
        "the tests of `{package}` do not build:\n{}",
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

    fn failing_from(first: u64) -> impl Fn(u64) -> Result<Option<String>> {
        move |seed| Ok((seed >= first).then(|| "stuck".to_owned()))
    }

    #[test]
    fn a_seed_counts_only_if_it_passes_without_the_mutant() {
        let find =
            |mutant, baseline| find_failing_seed(10, failing_from(mutant), failing_from(baseline));
        assert_eq!(find(7, 8).unwrap(), Some((7, "stuck".to_owned())));
        assert_eq!(find(11, 12).unwrap(), None);
        let error = find(7, 7).unwrap_err().to_string();
        assert!(error.starts_with("seed 7 also fails without a mutant"), "{error}");
    }
}
