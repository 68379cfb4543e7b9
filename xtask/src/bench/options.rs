//! The command line of the benchmarks.

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};

/// At its full scale it needs more than two cores.
const ONLY_BY_NAME: &str = "size";

pub(super) struct Options {
    /// The number of rounds for alternating measurements.
    pub(super) pairs: usize,
    /// A factor for all counts; less than 1 for a rehearsal.
    pub(super) scale: f64,
    /// An existing binary to use instead of building one.
    pub(super) binary: Option<PathBuf>,
    works: Vec<String>,
}

impl Options {
    /// Parses the arguments; `known` are the names of all benchmarks.
    pub(super) fn parse(args: &[String], known: &[&str]) -> Result<Self> {
        let mut options = Self { pairs: 9, scale: 1.0, binary: None, works: Vec::new() };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value =
                || args.next().with_context(|| format!("`{arg}` wants a value behind it"));
            match arg.as_str() {
                "--pairs" => options.pairs = number(arg, value()?)?,
                "--scale" => options.scale = number(arg, value()?)?,
                "--binary" => options.binary = Some(PathBuf::from(value()?)),
                work if known.contains(&work) => options.works.push(arg.clone()),
                _ => bail!("`{arg}` is no work of the benchmark; there are {}", known.join(", ")),
            }
        }
        if options.pairs == 0 {
            bail!("no pair, no median: `--pairs` must be at least 1");
        }
        if !(options.scale > 0.0 && options.scale <= 1.0) {
            bail!("`--scale` is a share: above 0, and 1 at most");
        }
        Ok(options)
    }

    pub(super) fn wants(&self, work: &str) -> bool {
        let by_default = self.works.is_empty() && work != ONLY_BY_NAME;
        by_default || self.works.iter().any(|wanted| wanted == work)
    }
}

fn number<T: std::str::FromStr>(name: &str, text: &str) -> Result<T>
where
    T::Err: std::error::Error + Send + Sync + 'static,
{
    text.parse().with_context(|| format!("reading `{name} {text}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Result<Options> {
        let args: Vec<_> = args.iter().map(|arg| (*arg).to_owned()).collect();
        Options::parse(&args, &["idle", "array", "size"])
    }

    #[test]
    fn by_default_all_but_the_largest_run_nine_pairs() {
        let options = parse(&[]).unwrap();
        assert!(options.pairs == 9 && options.wants("array") && options.wants("idle"));
        assert!(!options.wants("size") && parse(&["size"]).unwrap().wants("size"));
        let options = parse(&["--pairs", "3", "array"]).unwrap();
        assert!(options.pairs == 3 && options.wants("array") && !options.wants("idle"));
    }

    #[test]
    fn scale_and_binary_can_be_given() {
        let options = parse(&["--scale", "0.01", "--binary", "x/windlass"]).unwrap();
        assert_eq!((options.scale, options.binary), (0.01, Some(PathBuf::from("x/windlass"))));
    }

    #[test]
    fn unknown_arguments_are_rejected() {
        for args in [
            &["--pairs"][..],
            &["--pairs", "x"],
            &["--pairs", "0"],
            &["--scale", "0"],
            &["--scale", "2"],
            &["--binary"],
            &["sprint"],
        ] {
            assert!(parse(args).is_err(), "{args:?}");
        }
    }
}
