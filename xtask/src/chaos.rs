//! Runs the chaos test for a long time: nodes in network namespaces that are killed, cut off, paused and restarted.
//!
//! `cargo xtask test --all` runs the same test for two minutes, so a failure found here can be reproduced there with its
//! seed.

use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};

use crate::tools;
use crate::workspace;

/// The module with the tests, each of which takes the minutes.
const TESTS: &str = "storm::";

#[derive(Debug, PartialEq)]
struct Options {
    minutes: f64,
    /// By default the test chooses a seed and prints it.
    seed: Option<u64>,
}

impl Options {
    fn parse(args: &[String]) -> Result<Options> {
        let mut options = Options { minutes: 10.0, seed: None };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let value = args.next().with_context(|| format!("`{arg}` wants a value behind it"))?;
            match arg.as_str() {
                "--minutes" => options.minutes = value.parse().context("reading `--minutes`")?,
                "--seed" => options.seed = Some(value.parse().context("reading `--seed`")?),
                _ => bail!("`{arg}` is not understood: --minutes N, --seed S"),
            }
        }
        if !(options.minutes > 0.0 && options.minutes.is_finite()) {
            bail!("a storm takes some minutes, not {}", options.minutes);
        }
        Ok(options)
    }
}

/// Runs the test and passes its output on.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let options = Options::parse(args)?;
    tools::install(&["ip", "nft", "faketime", "busybox", "target/etcd"])?;
    let mut test = workspace::cargo();
    // `--package` would choose other features than `cargo xtask test`, and compile most crates again.
    test.args(["test", "--workspace", "--test", "chaos", "--"]);
    test.args([TESTS, "--test-threads=1", "--nocapture"]);
    test.env("WINDLASS_CHAOS_MINUTES", options.minutes.to_string());
    if let Some(seed) = options.seed {
        test.env("WINDLASS_TEST_SEED", seed.to_string());
    }
    let status = test.status().context("starting `cargo test`")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Result<Options> {
        Options::parse(&args.iter().map(|arg| (*arg).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn defaults_are_ten_minutes_and_a_random_seed() {
        assert_eq!(parse(&[]).unwrap(), Options { minutes: 10.0, seed: None });
        let options = parse(&["--minutes", "0.5", "--seed", "7"]).unwrap();
        assert_eq!(options, Options { minutes: 0.5, seed: Some(7) });
        for bad in [&["--minutes"][..], &["--minutes", "0"], &["--seed", "x"], &["fast", "1"]] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn the_tests_exist() {
        let module = TESTS.trim_end_matches(':');
        assert!(workspace::root().join("crates/front/windlass/tests/chaos").join(module).is_dir());
    }
}
