//! The command line of a new fleet. `cargo xtask fleet` provides the paths, and passes the rest on.

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};

use crate::plan::Step;

/// What to install, and what to do with it.
#[derive(Debug, Default)]
pub(crate) struct Options {
    /// The files of Debian.
    pub(crate) system: PathBuf,
    /// The package that is tested.
    pub(crate) package: PathBuf,
    /// The package that is installed first, if that is another one.
    pub(crate) older_package: Option<PathBuf>,
    /// Where the logs of the nodes go after a failure.
    pub(crate) logs: PathBuf,
    pub(crate) is_short: bool,
    pub(crate) keeps: bool,
    /// These replace the events that the seed would choose.
    pub(crate) steps: Vec<Step>,
}

impl Options {
    pub(crate) fn parse(args: &[String]) -> Result<Options> {
        let mut options = Options::default();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut path = || args.next().map(PathBuf::from).context("a path is missing");
            match arg.as_str() {
                "--system" => options.system = path()?,
                "--package" => options.package = path()?,
                "--older-package" => options.older_package = Some(path()?),
                "--logs" => options.logs = path()?,
                "--short" => options.is_short = true,
                "--keep" => options.keeps = true,
                flag if flag.starts_with('-') => {
                    bail!("`{flag}` is not understood: see `cargo xtask help`")
                }
                step => options.steps.push(Step::parse(step)?),
            }
        }
        if options.is_short && !options.steps.is_empty() {
            bail!("`--short` chooses the events itself: name none");
        }
        Ok(options)
    }
}
