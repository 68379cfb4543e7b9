//! The Debian package: the binary, a systemd unit, a default configuration, manual pages and completions.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use super::prefix;
use crate::files::{below, clear, install};
use crate::tools::run_program;
use crate::workspace;

/// Each line starts with a space, as required in control files.
const DESCRIPTION: &str = concat!(
    " Windlass turns Linux machines into one place to run work, and loses none of it:\n",
    " commands and arrays of them, with limits, retries, timeouts, live output and a\n",
    " history of every attempt.",
);

/// Builds the package in `work` and writes it to `out`.
pub(super) fn build(binary: &Path, work: &Path, out: &Path) -> Result<PathBuf> {
    build_with(binary, &workspace::root(), "-Zgzip", work, out)
}

/// Builds a package in `out` from any binary, with the unit, scripts and settings of the checkout at `root`. It is not
/// compressed, which would take long for a debug build.
pub(crate) fn build_for_tests(binary: &Path, root: &Path, out: &Path) -> Result<PathBuf> {
    build_with(binary, root, "-Znone", out, out)
}

fn build_with(
    binary: &Path,
    root: &Path,
    compression: &str,
    work: &Path,
    out: &Path,
) -> Result<PathBuf> {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let name = format!("windlass_{}_{arch}", workspace::VERSION);
    let tree = work.join(&name);
    clear(&tree)?;
    fill(binary, root, &tree)?;
    let size = size_of(&tree)?.div_ceil(1024);
    let control = format!(
        "Package: windlass\nVersion: {}\nArchitecture: {arch}\nMaintainer: The Windlass authors <windlass@localhost>\n\
         Installed-Size: {size}\nSection: admin\nPriority: optional\n\
         Description: distributed job scheduler\n{DESCRIPTION}\n",
        workspace::VERSION
    );
    let write = |name: &str, text: &str| {
        let path = tree.join("DEBIAN").join(name);
        fs::write(&path, text).with_context(|| format!("writing `{}`", path.display()))
    };
    fs::create_dir_all(tree.join("DEBIAN")).context("making the package's control files")?;
    write("control", &control)?;
    for script in ["postinst", "prerm", "postrm"] {
        let from = root.join("packaging/deb").join(script);
        install(&from, &tree.join("DEBIAN").join(script), 0o755)?;
    }
    let deb = out.join(format!("{name}.deb"));
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.args(["--build", "--root-owner-group", compression]).arg(&tree).arg(&deb);
    run_program(&mut dpkg, "it comes with Debian's `dpkg`, which makes the package")?;
    Ok(deb)
}

/// Copies everything to be installed to `tree`.
fn fill(binary: &Path, root: &Path, tree: &Path) -> Result<()> {
    prefix::fill(binary, &tree.join("usr"), "vendor-completions")?;
    let unit = "lib/systemd/system/windlass.service";
    install(&root.join("packaging/windlass.service"), &tree.join(unit), 0o644)?;
    install(&root.join("packaging/stop"), &tree.join("usr/lib/windlass/stop"), 0o755)?;
    // The first installation copies this file, so it only affects new machines.
    let config = tree.join("usr/share/windlass/windlass.yaml");
    install(&root.join("contrib/windlass.yaml"), &config, 0o644)?;
    let doc = tree.join("usr/share/doc/windlass");
    install(&root.join("packaging/join.conf"), &doc.join("join.conf"), 0o644)?;
    let license = fs::read_to_string(root.join("LICENSE")).context("reading `LICENSE`")?;
    fs::write(doc.join("copyright"), format!("Windlass\n\n{license}"))
        .context("writing `copyright`")
}

/// The size of all files below `dir`.
fn size_of(dir: &Path) -> Result<u64> {
    below(dir)?.iter().map(|path| Ok(dir.join(path).metadata()?.len())).sum()
}
