//! The two wheels of `windlass-scheduler`: the Python client for any system, and the same with the binary for Linux.
//!
//! pip prefers the second where it fits, so one `pip install` gives a user without root a node.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::files::{clear, install};
use crate::tools::run_program;
use crate::{tools, workspace};

const HINT: &str = "wheels need Python 3 with `venv`";

/// Builds the wheels in `work` and writes them to `out`.
pub(super) fn build(binary: &Path, work: &Path, out: &Path) -> Result<[PathBuf; 2]> {
    tools::install(&["target/python/wheels"])?;
    let python = workspace::target_directory()?.join("python/wheels/bin/python");
    let tool = |words: &str| {
        let mut command = Command::new(&python);
        command.arg("-m").args(words.split(' '));
        command
    };
    let (name, work) = (format!("windlass_scheduler-{}", workspace::VERSION), work.join("wheel"));
    clear(&work)?;
    let mut pip = tool("pip wheel --no-build-isolation --no-index --no-deps --wheel-dir");
    run_program(pip.arg(out).arg(workspace::root().join("clients/python")), HINT)?;
    let client = out.join(format!("{name}-py3-none-any.whl"));
    run_program(tool("wheel unpack --dest").arg(&work).arg(&client), HINT)?;

    let tree = work.join(&name);
    install(binary, &tree.join(format!("{name}.data/scripts/windlass")), 0o755)?;
    // The binary is static, so it runs with either C library.
    let platforms =
        ["manylinux_2_17", "musllinux_1_1"].map(|it| format!("{it}_{}", std::env::consts::ARCH));
    let tags = platforms.each_ref().map(|platform| format!("Tag: py3-none-{platform}\n")).concat();
    let head = format!("Wheel-Version: 1.0\nGenerator: xtask\nRoot-Is-Purelib: false\n{tags}");
    std::fs::write(tree.join(format!("{name}.dist-info/WHEEL")), head)
        .context("writing `WHEEL`")?;
    run_program(tool("wheel pack --dest-dir").arg(out).arg(&tree), HINT)?;
    Ok([client, out.join(format!("{name}-py3-none-{}.whl", platforms.join(".")))])
}
