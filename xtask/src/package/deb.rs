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

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// Stands in for systemd, with a file for each property of the service.
    const SYSTEMCTL: &str = r#"systemctl() {
        case "$*" in
            *is-enabled*) test -e enabled ;;
            enable*) touch enabled ;;
            start*) touch active ;;
            disable*) rm -f enabled active ;;
        esac
    }"#;

    /// A root directory in which the package is installed, and its node has run.
    fn machine(is_enabled: bool) -> TempDir {
        let root = TempDir::new().unwrap();
        for dir in ["run/systemd/system", "usr/share/windlass", "var/lib/windlass"] {
            fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        for file in ["usr/share/windlass/windlass.yaml", "var/lib/windlass/node.json", "active"] {
            fs::write(root.path().join(file), "").unwrap();
        }
        if is_enabled {
            fs::write(root.path().join("enabled"), "").unwrap();
        }
        root
    }

    /// Runs scripts of the package. Returns whether the service is then enabled, and whether it runs.
    fn run(root: &TempDir, calls: &[&str]) -> [bool; 2] {
        for call in calls {
            let (script, arguments) = call.split_once(' ').unwrap();
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("{SYSTEMCTL}; . \"$0\"")]);
            shell.arg(workspace::root().join("packaging/deb").join(script));
            shell.args(arguments.split(' ')).env("DPKG_ROOT", root.path()).current_dir(root);
            let done = shell.output().unwrap();
            assert!(done.status.success(), "{call}: {done:?}");
        }
        ["enabled", "active"].map(|property| root.path().join(property).exists())
    }

    const REMOVE: [&str; 2] = ["prerm remove", "postrm remove"];
    const INSTALL_AGAIN: [&str; 1] = ["postinst configure 0.3.0"];

    #[test]
    fn a_package_that_is_installed_again_brings_its_node_back_once() {
        let root = machine(true);
        assert_eq!(run(&root, &REMOVE), [false, false]);
        assert_eq!(run(&root, &INSTALL_AGAIN), [true, true]);

        fs::remove_file(root.path().join("active")).unwrap();
        assert_eq!(run(&root, &INSTALL_AGAIN), [true, false], "an upgrade starts no node");
    }

    #[test]
    fn no_node_comes_back_that_was_disabled_purged_or_deleted() {
        let disabled = machine(false);
        run(&disabled, &REMOVE);
        assert_eq!(run(&disabled, &INSTALL_AGAIN), [false, false]);

        let purged = machine(true);
        run(&purged, &REMOVE);
        assert_eq!(run(&purged, &["postrm purge", "postinst configure"]), [false, false]);

        let deleted = machine(true);
        run(&deleted, &REMOVE);
        fs::remove_dir_all(deleted.path().join("var/lib/windlass")).unwrap();
        assert_eq!(run(&deleted, &INSTALL_AGAIN), [false, false]);
    }
}
