//! Builds what users install: an archive, a Debian package, a container image and the wheels for Python.
//!
//! All contain the same binary. It must not depend on libraries of the build machine, or it would not run elsewhere.

mod archive;
mod binary;
pub(crate) mod deb;
mod image;
mod prefix;
mod wheels;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result};
pub(crate) use archive::pack;

use crate::files::clear;
use crate::workspace;

const PROFILE: &str = "dist";

/// What to build, and where.
struct Options {
    out: PathBuf,
    profile: String,
    /// Empty if nothing was selected.
    kinds: Vec<Kind>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Binary,
    Archive,
    Deb,
    Image,
    Wheels,
}

const KINDS: [(&str, Kind); 5] = [
    ("binary", Kind::Binary),
    ("archive", Kind::Archive),
    ("deb", Kind::Deb),
    ("image", Kind::Image),
    ("wheels", Kind::Wheels),
];

/// Builds what `args` name, by default all that this machine can, and prints the paths.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let mut options = Options::read(args)?;
    if options.kinds.is_empty() {
        options.kinds = KINDS.map(|(_, kind)| kind).to_vec();
        if let Err(error) = image::find_engine() {
            eprintln!("warning: the image is left out: {error:#}");
            options.kinds.retain(|kind| *kind != Kind::Image);
        }
    }
    build(&options)?;
    Ok(ExitCode::SUCCESS)
}

/// Builds every kind into `out`, and returns the path of the binary.
pub(crate) fn build_all(out: &Path) -> Result<PathBuf> {
    let kinds = KINDS.map(|(_, kind)| kind).to_vec();
    build(&Options { out: out.to_owned(), profile: PROFILE.to_owned(), kinds })
}

fn build(Options { out, profile, kinds }: &Options) -> Result<PathBuf> {
    // Check this before the build, which takes minutes.
    if kinds.contains(&Kind::Image) {
        image::find_engine()?;
    }
    let work = out.join("work");
    clear(&work)?;
    let binary = binary::build(profile, out)?;
    for kind in kinds {
        let made = match kind {
            Kind::Binary => vec![binary.clone()],
            Kind::Archive => vec![archive::build(&binary, &work, out)?],
            Kind::Deb => vec![deb::build(&binary, &work, out)?],
            Kind::Image => vec![image::build(&binary, &work, out)?],
            Kind::Wheels => wheels::build(&binary, &work, out)?.to_vec(),
        };
        for path in &made {
            println!("{}", path.display());
        }
    }
    std::fs::remove_dir_all(&work).with_context(|| format!("removing `{}`", work.display()))?;
    Ok(binary)
}

impl Options {
    fn read(args: &[String]) -> Result<Options> {
        let mut options = Options {
            out: workspace::target_directory()?.join("package"),
            profile: PROFILE.to_owned(),
            kinds: Vec::new(),
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("`{arg}` needs a value"));
            match arg.as_str() {
                "--out" => options.out = std::path::absolute(value()?)?,
                "--profile" => options.profile = value()?.clone(),
                other => {
                    let names = KINDS.map(|(name, _)| name).join(", ");
                    let kind = KINDS.iter().find(|(name, _)| *name == other);
                    let kind = kind.with_context(|| format!("`{other}` is none of {names}"))?;
                    options.kinds.push(kind.1);
                }
            }
        }
        Ok(options)
    }
}

/// The command that builds the program for the package tests.
pub(crate) fn quick_build() -> Result<Command> {
    Ok(binary::command("dev")?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_and_flags_come_in_any_order() {
        let read = |words: &[&str]| {
            Options::read(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
        };
        let some = read(&["deb", "--profile", "dev", "wheels", "--out", "/x"]).unwrap();
        assert_eq!((some.kinds, some.profile.as_str()), (vec![Kind::Deb, Kind::Wheels], "dev"));
        assert!(read(&["rpm"]).is_err() && read(&["--out"]).is_err());
    }

    #[test]
    fn the_client_for_python_has_the_version_of_the_binary() {
        let package = include_str!("../../../clients/python/src/windlass/version.py");
        assert!(package.contains(&format!("\n__version__ = \"{}\"\n", workspace::VERSION)));
    }
}
