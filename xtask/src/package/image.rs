//! Builds the container image from an empty one and the static binary, with Docker Engine.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::files::install;
use crate::tools::run_program;
use crate::workspace;

const HINT: &str = "the image needs a Docker Engine; start one and name it with DOCKER_HOST where it is not the usual, or make the others alone: `cargo xtask package archive deb wheels`";

/// Whether an engine responds; the client alone cannot build images.
pub(super) fn find_engine() -> Result<()> {
    run_program(Command::new("docker").args(["version", "--format", "{{.Server.Version}}"]), HINT)
        .context(HINT)
        .map(drop)
}

/// Builds the image in `work` and writes it to `out`, for `docker load`.
pub(super) fn build(binary: &Path, work: &Path, out: &Path) -> Result<PathBuf> {
    let context = work.join("image");
    install(binary, &context.join("windlass"), 0o755)?;
    for file in ["Dockerfile", "passwd", "group"] {
        let from = workspace::root().join("packaging/image").join(file);
        install(&from, &context.join(file), 0o644)?;
    }
    let tag = format!("windlass:{}", workspace::VERSION);
    // Use the classic builder, which every engine includes.
    let mut docker = Command::new("docker");
    docker.env("DOCKER_BUILDKIT", "0").args(["build", "--tag", &tag, "--tag", "windlass:latest"]);
    run_program(docker.arg(&context), HINT)?;
    let file =
        out.join(format!("windlass-{}-{}-image.tar", workspace::VERSION, std::env::consts::ARCH));
    // Docker makes the file readable for its owner only.
    let (mut docker, saved) = (Command::new("docker"), work.join("image.tar"));
    run_program(docker.args(["save", "--output"]).arg(&saved).arg(&tag), HINT)?;
    install(&saved, &file, 0o644)?;
    Ok(file)
}
