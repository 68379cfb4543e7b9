//! Runs the test binaries in a suitable order.
//!
//! Binaries whose tests use real processes, sockets and timing run one after the other, each with more tests at once than
//! there are CPUs, because such tests mostly wait. Tests that only compute run next to them at the lowest
//! priority. A binary that is not known to be of the second kind belongs to the first.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use super::summary::Summary;
use super::{Extent, run_streamed};
use crate::{package, workspace};

/// Packages whose tests only compute, so that their run time does not matter.
const PURE_PACKAGES: [&str; 16] = [
    "calendar",
    "document",
    "gossip",
    "history",
    "import",
    "jobfile",
    "json",
    "state-machine",
    "model",
    "progress",
    "proto",
    "query",
    "reactor",
    "safety",
    "storm",
    "timetable",
];

/// Tests that take minutes: their source file and the start of their names. Faster tests check the same promises one
/// by one.
const LONG: [(&str, &str); 13] = [
    ("tests/seeds.rs", "invariants_hold_in_the_second_half"),
    ("tests/chaos/main.rs", "storm::"),
    ("tests/chaos/main.rs", "lab::"),
    ("tests/cluster/main.rs", "beside_slurm::debians"),
    ("tests/cluster/main.rs", "schedules::for_two_minutes"),
    ("tests/cluster/main.rs", "on_etcd::"),
    ("tests/cluster/main.rs", "forwarding::s3::a_million"),
    ("tests/cluster/main.rs", "forwarding::syslog::a_million"),
    ("tests/cluster/main.rs", "pools::program::a_pool_grows"),
    ("tests/cli/main.rs", "containers::kills::for_five_thousand"),
    ("tests/cli/main.rs", "criu::in_the_emulated_machine"),
    ("tests/cli/main.rs", "slurm::clients::workflows"),
    ("tests/package/main.rs", ""),
];

/// What `--quick` leaves out: a package, the start of a source file, and the tests in it that still run.
const NOT_QUICK: [(&str, &str, &[&str]); 9] = [
    ("windlass", "tests/cli/", &["help_pages::", "logging::", "queries::", "run::", "usage::"]),
    ("windlass", "tests/", &[]),
    ("safety", "tests/", &[]),
    ("progress", "tests/", &[]),
    ("storm", "", &[]),
    ("journal-etcd", "tests/", &[]),
    ("driver-http", "tests/", &[]),
    ("pool-provider", "tests/", &[]),
    ("runner", "tests/", &[]),
];

/// How many tests with real processes run at once for each CPU. They use about a third of one.
const WAITING_TESTS_PER_CPU: usize = 3;

/// A test binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Binary {
    package: String,
    /// The source file as named by cargo: `tests/cli/main.rs`.
    source: String,
    executable: PathBuf,
    /// The working directory: that of its package.
    directory: PathBuf,
}

/// Builds the tests that these arguments of cargo select, and the programs they start. Cargo reports errors itself.
pub(super) fn build(selection: &[String]) -> Result<Vec<Binary>> {
    let mut command = workspace::cargo();
    command.arg("test").args(selection);
    command.args(["--no-run", "--message-format", "json-render-diagnostics"]);
    let mut child = command.stdout(Stdio::piped()).spawn().context("starting `cargo test`")?;
    let messages = child.stdout.take().context("reading what cargo builds")?;
    let mut all = Vec::new();
    for line in BufReader::new(messages).lines() {
        let message = serde_json::from_str(&line?).context("understanding what cargo builds")?;
        all.extend(binary(&message));
    }
    if !child.wait().context("waiting for `cargo test`")?.success() {
        bail!("the tests do not build, so none was run");
    }
    Ok(all)
}

/// The test binary in a message of cargo.
fn binary(message: &Value) -> Option<Binary> {
    if message["reason"] != "compiler-artifact" || message["profile"]["test"] != true {
        return None;
    }
    let executable = PathBuf::from(message["executable"].as_str()?);
    let manifest = PathBuf::from(message["manifest_path"].as_str()?);
    let directory = manifest.parent()?.to_owned();
    let source = PathBuf::from(message["target"]["src_path"].as_str()?);
    let source = source.strip_prefix(&directory).ok()?.display().to_string();
    let package = directory.file_name()?.to_str()?.to_owned();
    Some(Binary { package, source, executable, directory })
}

impl Binary {
    fn only_computes(&self) -> bool {
        PURE_PACKAGES.contains(&self.package.as_str())
    }

    /// The starts of the names of its long tests.
    fn long_tests(&self) -> impl Iterator<Item = &'static str> {
        LONG.iter().filter(|(source, _)| self.source == *source).map(|(_, tests)| *tests)
    }

    /// The only tests that run, if not all do.
    fn only(&self, extent: Extent) -> Option<&'static [&'static str]> {
        let mut rules = NOT_QUICK.iter().filter(|_| extent == Extent::Quick);
        let rule = rules.find(|(package, source, _)| {
            self.package == *package && self.source.starts_with(source)
        });
        rule.map(|(_, _, tests)| *tests)
    }

    fn command(&self, filter: &[String], extent: Extent) -> Command {
        let mut command = Command::new(&self.executable);
        if extent < Extent::All {
            command.args(self.long_tests().flat_map(|tests| ["--skip", tests]));
        }
        command.args(self.only(extent).unwrap_or_default());
        command.args(filter).current_dir(&self.directory).stdin(Stdio::null());
        command.env("CARGO_MANIFEST_DIR", &self.directory);
        if self.only_computes() {
            return with_lowest_priority(&command);
        }
        // An argument `--test-threads` takes precedence.
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        command.env("RUST_TEST_THREADS", (WAITING_TESTS_PER_CPU * cpus).to_string());
        command
    }

    /// In the format of cargo, which the summary parses.
    fn title(&self) -> String {
        format!("     Running {} ({})", self.source, self.executable.display())
    }
}

/// The same command at the lowest priority.
fn with_lowest_priority(of: &Command) -> Command {
    let mut command = Command::new("nice");
    command.args(["-n", "19"]).arg(of.get_program()).args(of.get_args());
    if let Some(directory) = of.get_current_dir() {
        command.current_dir(directory);
    }
    for (name, value) in of.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.stdin(Stdio::null());
    command
}

/// Says which tests have not run.
pub(super) fn say_what_is_left_out(extent: Extent) {
    if extent == Extent::Quick {
        println!("\nleft out, since this is a quick run (`cargo xtask test` runs them too):");
        for (package, source, tests) in NOT_QUICK {
            let but = if tests.is_empty() { "" } else { ", all but " };
            println!("    {package} {source}{but}{}", tests.join(" "));
        }
    } else if extent == Extent::Usual {
        println!("\nleft out, since they take minutes (`cargo xtask test --all` runs them too):");
        for (source, tests) in LONG {
            println!("    {source} {tests}");
        }
    }
}

/// Runs all binaries with these arguments.
pub(super) fn run(all: &[Binary], filter: &[String], extent: Extent) -> Result<Summary> {
    let (computing, playing): (Vec<_>, Vec<_>) = all
        .iter()
        .filter(|binary| binary.only(extent) != Some(&[]))
        .partition(|binary| binary.only_computes());
    std::thread::scope(|scope| {
        let beside = scope.spawn(|| {
            let mut summary = Summary::default();
            for binary in computing {
                // Print the output at the end, since other tests are printing meanwhile.
                let mut lines = vec![binary.title()];
                run_one(binary, filter, extent, &mut summary, |line| lines.push(line.to_owned()))?;
                println!("{}", lines.join("\n"));
            }
            // Not needed if only certain tests are selected, or none of the packages.
            if filter.is_empty() && extent == Extent::All {
                // The package tests come last and find the program built. If the build fails, they report it.
                let _ = package::quick_build()
                    .and_then(|cargo| Ok(with_lowest_priority(&cargo).status()?));
            }
            Ok(summary)
        });
        let mut summary = Summary::default();
        for binary in playing {
            println!("{}", binary.title());
            run_one(binary, filter, extent, &mut summary, |line| println!("{line}"))?;
        }
        let beside: Result<Summary> = match beside.join() {
            Ok(beside) => beside,
            Err(panic) => std::panic::resume_unwind(panic),
        };
        summary.add(beside?);
        Ok(summary)
    })
}

fn run_one(
    binary: &Binary,
    filter: &[String],
    extent: Extent,
    summary: &mut Summary,
    mut tell: impl FnMut(&str),
) -> Result<()> {
    summary.read(&binary.title());
    let status = run_streamed(binary.command(filter, extent), |line| {
        summary.read(line);
        summary.shown(line).iter().for_each(|line| tell(line));
    });
    let status = status.with_context(|| binary.title())?;
    summary.ended(status);
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn message(package: &str, test: bool) -> Value {
        json!({
            "reason": "compiler-artifact",
            "profile": { "test": test },
            "executable": "/t/debug/deps/all-0a1b",
            "manifest_path": format!("/w/dev/{package}/Cargo.toml"),
            "target": { "src_path": format!("/w/dev/{package}/tests/all/main.rs") },
        })
    }

    #[test]
    fn test_binaries_are_found_in_cargo_messages() {
        let found = binary(&message("safety", true)).unwrap();
        assert_eq!(found.title(), "     Running tests/all/main.rs (/t/debug/deps/all-0a1b)");
        assert_eq!(found.directory, PathBuf::from("/w/dev/safety"));
        assert!(
            found.only_computes() && !binary(&message("runner", true)).unwrap().only_computes()
        );
        assert_eq!(binary(&message("safety", false)), None);
        assert_eq!(binary(&json!({ "reason": "build-finished", "success": true })), None);
    }

    #[test]
    fn long_tests_exist_and_are_left_out_by_name() {
        for (source, _) in LONG {
            let places = ["crates/front/windlass", "dev/safety", "xtask"]
                .map(|dir| workspace::root().join(dir).join(source));
            assert!(places.iter().any(|path| path.exists()), "{source}");
        }
        let mut chaos = binary(&message("windlass", true)).unwrap();
        chaos.source = "tests/chaos/main.rs".to_owned();
        let args = |extent| {
            chaos.command(&[], extent).get_args().map(|arg| arg.to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(
            (args(Extent::Usual), args(Extent::All)),
            (["--skip", "storm::", "--skip", "lab::"].map(Into::into).into(), vec![])
        );
    }

    #[test]
    fn a_quick_run_has_all_unit_tests_and_a_few_of_the_program() {
        let only = |package, source: &str, extent| {
            Binary { source: source.to_owned(), ..binary(&message(package, true)).unwrap() }
                .only(extent)
        };
        assert_eq!(only("windlass", "src/main.rs", Extent::Quick), None);
        assert_eq!(only("windlass", "tests/chaos/main.rs", Extent::Quick), Some(&[][..]));
        assert_eq!(only("windlass", "tests/chaos/main.rs", Extent::Usual), None);
        let cli = std::fs::read_to_string(
            workspace::root().join("crates/front/windlass/tests/cli/main.rs"),
        )
        .unwrap();
        for module in only("windlass", "tests/cli/main.rs", Extent::Quick).unwrap() {
            assert!(cli.contains(&format!("mod {};", module.trim_end_matches(':'))), "{module}");
        }
    }

    #[test]
    fn failing_and_killed_binaries_are_counted() {
        let dir = tempfile::tempdir().unwrap();
        let of = |package: &str, script: &str| {
            let executable = dir.path().join(format!("{package}-0"));
            testkit::write_script(&executable, script);
            let directory = dir.path().to_owned();
            Binary { package: package.into(), source: "src/lib.rs".into(), executable, directory }
        };
        let good = "echo \"test result: ok. 2 passed; 0 failed; 0 ignored; $1\"";
        let all = [of("safety", good), of("node", good), of("api", "kill -9 $$")];
        let summary = run(&all, &["name".to_owned()], Extent::All).unwrap();
        assert!(!summary.is_good());
        assert!(summary.to_string().contains("4 passed, 1 failed"), "{summary}");
        assert!(run(&all[..2], &["name".to_owned()], Extent::All).unwrap().is_good());
    }
}
