//! A separate Docker Engine for the tests.

use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::shown;

/// The limit for everything that is waited for.
const PATIENCE: Duration = Duration::from_secs(90);

/// The engine and its containers are stopped on drop.
pub(crate) struct Engine {
    dir: TempDir,
    child: Child,
    /// The network namespace with its networks; `None` if it has no networks.
    namespace: Option<String>,
}

impl Engine {
    /// Starts an engine without networks.
    pub(crate) fn start() -> Engine {
        let mut command = Command::new("dockerd");
        command.args(["--bridge=none", "--iptables=false", "--ip6tables=false"]);
        Engine::start_by(command, None)
    }

    /// Starts an engine whose networks and firewall rules are in a separate network namespace.
    pub(crate) fn start_with_networks() -> Engine {
        install_if_missing("docker-compose", "docker-compose");
        install_if_missing("ip", "iproute2");
        install_if_missing("iptables", "iptables");
        let namespace = format!("windlass-engine-{}", std::process::id());
        ip(&["netns", "add", &namespace]);
        ip(&["-n", &namespace, "link", "set", "lo", "up"]);
        // Unlike `ip netns exec`, this keeps the mounted cgroups.
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/run/netns/{namespace}"), "dockerd"]);
        Engine::start_by(command, Some(namespace))
    }

    fn start_by(mut command: Command, namespace: Option<String>) -> Engine {
        install_if_missing("dockerd", "docker.io");
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        let log = std::fs::File::create(path("log")).unwrap();
        // Ordinary directories for layers, which work on every file system.
        command.arg("--storage-driver=vfs");
        command.arg("--data-root").arg(path("data")).arg("--exec-root").arg(path("exec"));
        command.arg("--pidfile").arg(path("pid")).arg("--host").arg(host_of(&dir));
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        let engine = Engine { child: command.spawn().unwrap(), dir, namespace };
        engine.until(&["info"], "vfs");
        engine
    }

    /// The value for `DOCKER_HOST`.
    pub(crate) fn host(&self) -> String {
        host_of(&self.dir)
    }

    /// Runs a Docker command to its end; returns its output.
    pub(crate) fn docker(&self, args: &[&str]) -> String {
        self.try_docker(args).unwrap_or_else(|failed| panic!("docker {args:?}: {failed}"))
    }

    /// Repeats a command until its output contains `wanted`.
    pub(crate) fn until(&self, args: &[&str], wanted: &str) {
        let mut last = Ok(String::new());
        let found = poll(|| {
            last = self.try_docker(args);
            last.as_ref().is_ok_and(|printed| printed.contains(wanted)).then_some(())
        });
        let log = || std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
        assert!(found.is_some(), "docker {args:?}: {last:?}\n{}", log());
    }

    /// Runs Docker Compose with the file in `dir`.
    pub(crate) fn compose(&self, dir: &Path, args: &[&str]) -> Result<String, String> {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", "windlass"]).args(args).current_dir(dir);
        printed(command.env("DOCKER_HOST", self.host()).output().unwrap())
    }

    fn try_docker(&self, args: &[&str]) -> Result<String, String> {
        let mut command = Command::new("docker");
        printed(command.args(args).env("DOCKER_HOST", self.host()).output().unwrap())
    }
}

fn printed(output: Output) -> Result<String, String> {
    if output.status.success() { Ok(shown(&output)) } else { Err(shown(&output)) }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let _ = Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status();
        let _ = self.child.wait();
        if let Some(namespace) = &self.namespace {
            let _ = Command::new("ip").args(["netns", "delete", namespace]).status();
        }
    }
}

/// Polls until there is a result; fails after the time limit.
pub(crate) fn until<T>(what: &str, found: impl FnMut() -> Option<T>) -> T {
    poll(found).unwrap_or_else(|| panic!("not within {PATIENCE:?}: {what}"))
}

pub(crate) fn poll<T>(found: impl FnMut() -> Option<T>) -> Option<T> {
    testkit::poll(PATIENCE, found).ok()
}

fn host_of(dir: &TempDir) -> String {
    format!("unix://{}", dir.path().join("sock").display())
}

fn ip(args: &[&str]) {
    let output = Command::new("ip").args(args).output().unwrap();
    assert!(output.status.success(), "ip {args:?}: {}", shown(&output));
}

/// Installs the package of a program if it is missing.
fn install_if_missing(program: &str, package: &str) {
    let mut there = Command::new(program);
    if there.arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok() {
        return;
    }
    let script =
        format!("apt-get update -qq && apt-get install -y -qq --no-install-recommends {package}");
    let mut command = Command::new("sh");
    let output = command.args(["-c", &script]).env("DEBIAN_FRONTEND", "noninteractive").output();
    let output = output.unwrap();
    assert!(output.status.success(), "`{package}` cannot be installed: {}", shown(&output));
}
