//! Prepares what `dev/fleet` needs, and runs it: a Debian system, and packages of this version and of an older one.
//!
//! The packages contain debug binaries. The tests have built that of this version already, and the clocks of the
//! machines do not reach into a static one.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, bail, ensure};

use crate::package::deb;
use crate::{tools, upgrade, workspace};

#[derive(Debug, Default, PartialEq)]
struct Options {
    /// By default the fleet chooses a seed and prints it.
    seed: Option<u64>,
    debian: String,
    binary: Option<PathBuf>,
    /// The commit of the release that is installed first.
    from: Option<String>,
    from_binary: Option<PathBuf>,
    /// The arguments that are for the fleet itself.
    rest: Vec<String>,
}

impl Options {
    fn parse(args: &[String]) -> Result<Options> {
        let mut options = Options { debian: "12".to_owned(), ..Options::default() };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value =
                || args.next().with_context(|| format!("`{arg}` wants a value behind it"));
            match arg.as_str() {
                "--seed" => options.seed = Some(value()?.parse().context("reading `--seed`")?),
                "--debian" => options.debian = value()?.clone(),
                "--binary" => options.binary = Some(std::path::absolute(value()?)?),
                "--from" => options.from = Some(value()?.clone()),
                "--from-binary" => options.from_binary = Some(std::path::absolute(value()?)?),
                _ => options.rest.push(arg.clone()),
            }
        }
        if !["12", "13"].contains(&options.debian.as_str()) {
            bail!("the fleet has Debian 12 or 13, not `{}`", options.debian);
        }
        if options.from_binary.is_some() && options.from.is_none() {
            bail!(
                "`--from-binary` needs `--from COMMIT`, whose unit and scripts it is packed with"
            );
        }
        Ok(options)
    }
}

/// Runs the fleet and passes its output on.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let options = Options::parse(args)?;
    ensure!(rustix::process::geteuid().is_root(), "the fleet needs root");
    let target = workspace::target_directory()?;
    let system = format!("debian-{}", options.debian);
    tools::install(&["ip", "mkfs.ext4", &format!("target/{system}")])?;
    ensure!(target.join(&system).exists(), "the fleet cannot run without `target/{system}`");

    build(&["build", "--workspace", "--bin", "fleet"])?;
    let mut fleet = Command::new(target.join("debug/fleet"));
    fleet.arg("new").arg("--system").arg(target.join(system));

    let out = target.join("fleet");
    let binary = options.binary.map_or_else(|| build_binary(&target), Ok)?;
    fleet.arg("--package").arg(package(&binary, &workspace::root(), &out.join("tested"))?);
    if let Some(commit) = &options.from {
        let binary = options.from_binary.map_or_else(|| upgrade::build(commit), Ok)?;
        let older = package(&binary, &upgrade::sources(commit)?, &out.join("older"))?;
        fleet.arg("--older-package").arg(older);
    }

    fleet.arg("--logs").arg(out.join("logs")).args(options.rest);
    fleet.envs(options.seed.map(|seed| ("WINDLASS_TEST_SEED", seed.to_string())));
    let status = fleet.status().context("starting the fleet")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Builds the binary as the tests do. `cargo build` would choose other features, and compile most crates again.
fn build_binary(target: &Path) -> Result<PathBuf> {
    build(&["test", "--workspace", "--test", "crashes", "--no-run"])?;
    Ok(target.join("debug/windlass"))
}

fn build(args: &[&str]) -> Result<()> {
    let status = workspace::cargo().args(args).status().context("starting `cargo`")?;
    ensure!(status.success(), "`cargo {}` failed", args.join(" "));
    Ok(())
}

fn package(binary: &Path, root: &Path, out: &Path) -> Result<PathBuf> {
    let libraries = Command::new("ldd").arg(binary).output().context("starting `ldd`")?.stdout;
    ensure!(
        String::from_utf8_lossy(&libraries).contains("libc.so"),
        "`{}` is no dynamically linked program, so the clocks of the machines would not reach it",
        binary.display()
    );
    deb::build_for_tests(binary, root, out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn what_is_not_about_the_packages_is_passed_on() {
        let options = parse("--keep --debian 13 reboot:busy --seed 7").unwrap();
        assert_eq!((options.debian.as_str(), options.seed), ("13", Some(7)));
        assert_eq!(options.rest, ["--keep", "reboot:busy"]);
        for bad in ["--debian 11", "--seed x", "--from", "--from-binary old"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
