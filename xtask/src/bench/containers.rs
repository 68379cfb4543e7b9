//! What a container adds to the start of a task. It needs an engine at `DOCKER_HOST`.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;
use super::{http, run_well};

const IMAGE: &str = "windlass-bench";
const STARTS: usize = 200;
const ROOTFS_SECONDS_MAX: f64 = 0.010;
const IMAGE_SECONDS_MAX: f64 = 0.050;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["busybox"])?;
    let root = harness.directory.join("root");
    fs::create_dir_all(root.join("bin"))?;
    fs::copy("/bin/busybox", root.join("bin/true")).context("copying /bin/busybox")?;
    let image = image(harness, &root).unwrap_or_else(|error| Row::failed("--image", &error));
    Ok(vec![rootfs(harness, &root)?, image])
}

/// The starts follow each other, so each one's time is part of the whole.
fn rootfs(harness: &Harness, root: &Path) -> Result<Row> {
    let (node, array) = (harness.node("rootfs", &[])?, format!("1-{STARTS}%1"));
    let run = |flags: &[&str]| {
        node.run(&[&["run", "--array", &array], flags, &["--", "/bin/true"]].concat())
    };
    let flags = ["--rootfs", &root.to_string_lossy()];
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [Contender::new("with", || run(&flags)), Contender::new("without", || run(&[]))],
    )?;
    harness.end(node)?;
    let [with, without] = [0, 1].map(|at| pairs::median(&seconds[at]) / STARTS as f64);
    Ok(Row::new("--rootfs, from one start to the next", pairs::show(with))
        .beside(format!("{} (a process)", pairs::show(without)))
        .target("at most 10 ms", Some(with <= ROOTFS_SECONDS_MAX)))
}

fn image(harness: &Harness, root: &Path) -> Result<Row> {
    let host = std::env::var("DOCKER_HOST").unwrap_or("unix:///var/run/docker.sock".to_owned());
    let socket = host.trim_start_matches("unix://");
    let shell = |line: String| {
        run_well(
            Command::new("sh").args(["-c", &line]).current_dir(root).stdout(Stdio::null()),
            &line,
        )
    };
    shell(format!("tar cf - . | docker import - {IMAGE}"))?;
    let node = harness.node("image", &["--container-engine", socket])?;
    let seconds = pairs::in_turn(
        harness.pairs * 5,
        &mut [
            Contender::new("windlass", || {
                node.run(&["run", "--image", IMAGE, "--network", "none", "--", "true"])
            }),
            Contender::new("calls", || bare_calls(socket)),
            Contender::new("docker", || {
                shell(format!("docker run --rm --init --network none {IMAGE} true"))
            }),
        ],
    )?;
    harness.end(node)?;
    shell(format!("docker rmi {IMAGE}"))?;
    let [ours, calls, docker] = [0, 1, 2].map(|at| pairs::median(&seconds[at]));
    let [shown, calls_shown, docker] = [ours, calls, docker].map(pairs::show);
    Ok(Row::new("windlass run --image", shown)
        .beside(format!("{calls_shown} (the calls to the engine alone), {docker} (docker run)"))
        .target("at most 50 ms more", Some(ours - calls <= IMAGE_SECONDS_MAX)))
}

/// The calls without which no container runs.
fn bare_calls(socket: &str) -> Result<()> {
    let call = |request: &str, body: &str| http::call(UnixStream::connect(socket)?, request, body);
    let host = r#"{"Init": true, "NetworkMode": "none", "LogConfig": {"Type": "none"}}"#;
    let body = format!(r#"{{"Image": "{IMAGE}", "Cmd": ["true"], "HostConfig": {host}}}"#);
    call(&format!("POST /containers/create?name={IMAGE}"), &body)?;
    call(&format!("POST /containers/{IMAGE}/start"), "")?;
    call(&format!("POST /containers/{IMAGE}/wait"), "")?;
    call(&format!("DELETE /containers/{IMAGE}"), "").map(drop)
}
