//! Builds what users install: a static binary, a Debian package and a container image.
//!
//! All three contain the same binary. It must not depend on libraries of the build machine, or it would not run
//! elsewhere.

mod binary;
mod deb;
mod image;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, bail, ensure};

use crate::workspace;

/// What to build, and where.
struct Options {
    out: PathBuf,
    profile: String,
    kinds: Vec<Kind>,
    /// Nothing was selected explicitly.
    all: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Binary,
    Deb,
    Image,
}

/// Builds what `args` name, by default everything, and prints the paths.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let mut options = Options::read(args)?;
    // Check this before the build, which takes minutes.
    if options.kinds.contains(&Kind::Image)
        && let Err(error) = image::find_engine()
    {
        if !options.all {
            return Err(error);
        }
        eprintln!("warning: the image is left out: {error:#}");
        options.kinds.retain(|kind| *kind != Kind::Image);
    }
    std::fs::create_dir_all(&options.out)
        .with_context(|| format!("creating `{}`", options.out.display()))?;
    let binary = binary::build(&options.profile, &options.out)?;
    println!("{}", binary.display());
    if options.kinds.contains(&Kind::Deb) {
        println!("{}", deb::build(&binary, &options.out)?.display());
    }
    if options.kinds.contains(&Kind::Image) {
        println!("{}", image::build(&binary, &options.out)?.display());
    }
    Ok(ExitCode::SUCCESS)
}

impl Options {
    fn read(args: &[String]) -> Result<Options> {
        let mut options = Options {
            out: workspace::target_directory()?.join("package"),
            profile: "dist".to_owned(),
            kinds: Vec::new(),
            all: false,
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("`{arg}` needs a value"));
            match arg.as_str() {
                "--out" => options.out = std::path::absolute(value()?)?,
                "--profile" => options.profile = value()?.clone(),
                "binary" => options.kinds.push(Kind::Binary),
                "deb" => options.kinds.push(Kind::Deb),
                "image" => options.kinds.push(Kind::Image),
                other => bail!("`{other}` is not understood: name binary, deb or image"),
            }
        }
        if options.kinds.is_empty() {
            options.kinds = vec![Kind::Binary, Kind::Deb, Kind::Image];
            options.all = true;
        }
        Ok(options)
    }
}

/// The command that builds the program for the package tests.
pub(crate) fn quick_build() -> Result<Command> {
    Ok(binary::command("dev")?.0)
}

/// The version of the workspace.
fn version() -> &'static str {
    env!("CARGO_PKG_VERSION")
}

/// Runs a program to its end; an error contains its output.
fn run_program(command: &mut Command, hint: &str) -> Result<()> {
    let shown = format!("`{}`", command.get_program().display());
    let output = command.output().with_context(|| format!("starting {shown}: {hint}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{shown} failed, {}: {}", output.status, stderr.trim());
    Ok(())
}

/// Copies a file with this mode.
fn install(from: &Path, to: &Path, mode: u32) -> Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    let what = || format!("copying `{}` to `{}`", from.display(), to.display());
    let dir = to.parent().expect("the path has a parent");
    std::fs::create_dir_all(dir).with_context(what)?;
    std::fs::copy(from, to).with_context(what)?;
    std::fs::set_permissions(to, std::fs::Permissions::from_mode(mode)).with_context(what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_is_built_by_default() {
        let read = |words: &[&str]| {
            Options::read(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(read(&[]).unwrap().kinds, [Kind::Binary, Kind::Deb, Kind::Image]);
        let some = read(&["deb", "--profile", "dev", "--out", "/x"]).unwrap();
        assert_eq!((some.kinds, some.profile.as_str()), (vec![Kind::Deb], "dev"));
        assert!(read(&["rpm"]).is_err() && read(&["--out"]).is_err());
    }
}
