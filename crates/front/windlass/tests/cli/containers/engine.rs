//! A Docker engine of a test's own, without networks, that has the image `tool`.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::node::{Home, Node, until};

pub(crate) struct Engine {
    pub(super) dir: TempDir,
    flags: Vec<String>,
    child: Child,
}

impl Engine {
    pub(crate) fn start(flags: &[&str]) -> Engine {
        Engine::start_in(tempfile::tempdir().unwrap(), flags)
    }

    /// With its images on a disk of 64 MiB, which is `data` in its directory.
    pub(super) fn start_on_small_disk() -> Engine {
        Engine::start_on_disk(64, &[])
    }

    /// The same with a disk of any size.
    pub(super) fn start_on_disk(mib: u32, flags: &[&str]) -> Engine {
        testkit::needs::root();
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("data")).unwrap();
        let mut mount = Command::new("mount");
        mount
            .args(["-t", "tmpfs", "-o", &format!("size={mib}M"), "tmpfs"])
            .arg(dir.path().join("data"));
        assert!(mount.status().unwrap().success());
        Engine::start_in(dir, flags)
    }

    fn start_in(dir: TempDir, flags: &[&str]) -> Engine {
        testkit::needs::root();
        testkit::needs::programs(&["dockerd", "docker"]);
        let flags: Vec<_> = flags.iter().map(|flag| (*flag).to_owned()).collect();
        super::make_root(&dir.path().join("root"));
        let mut engine = Engine { child: spawn(&dir, &flags), dir, flags };
        engine.until_ready();
        engine.docker(&["import", "--change", "CMD [\"echo\", \"own\"]", "root.tar", "tool"]);
        engine
    }

    /// Its own log says when it serves, and why not.
    fn until_ready(&mut self) {
        loop {
            let log = fs::read_to_string(self.dir.path().join("log")).unwrap();
            if log.contains("API listen on") {
                return;
            }
            if self.child.try_wait().unwrap().is_some() {
                // The containerd of an engine that was killed may still be on its way out.
                assert!(log.contains("containerd is still running"), "{log}");
                self.child = spawn(&self.dir, &self.flags);
            }
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.dir.path().join("sock")
    }

    /// Starts a node that uses it.
    pub(crate) fn node(&self, home: Home, flags: &[&str]) -> Node {
        home.up_with(&[&["--container-engine", self.socket().to_str().unwrap()], flags].concat())
    }

    pub(super) fn docker(&self, args: &[&str]) -> String {
        let mut command = Command::new("docker");
        command.args(args).env("DOCKER_HOST", format!("unix://{}", self.socket().display()));
        let output =
            command.env("DOCKER_CONFIG", self.dir.path()).current_dir(&self.dir).output().unwrap();
        assert!(output.status.success(), "docker {args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub(super) fn containers(&self) -> String {
        self.docker(&["ps", "--all", "--format", "{{.Names}}"])
    }

    pub(super) fn until_empty(&self) {
        until(|| self.containers().is_empty().then_some(()));
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    pub(super) fn restart(&mut self, signal: Signal) {
        self.stop(signal);
        self.start_again();
    }

    pub(super) fn stop(&mut self, signal: Signal) {
        self.signal(signal);
        self.child.wait().unwrap();
    }

    pub(super) fn start_again(&mut self) {
        self.child = spawn(&self.dir, &self.flags);
        self.until_ready();
    }
}

fn spawn(dir: &TempDir, flags: &[String]) -> Child {
    let path = |name: &str| dir.path().join(name);
    let log = File::create(path("log")).unwrap();
    fs::write(path("daemon.json"), "{}").unwrap();
    let mut command = testkit::needs::command("dockerd");
    command.args([
        "--bridge=none",
        "--iptables=false",
        "--ip-forward=false",
        "--storage-driver=vfs",
    ]);
    command.args(["--containerd-namespace", &super::mark(dir.path()).replace('.', "")]).args(flags);
    for (flag, name) in [
        ("--data-root", "data"),
        ("--exec-root", "exec"),
        ("--pidfile", "pid"),
        ("--config-file", "daemon.json"),
    ] {
        command.arg(flag).arg(path(name));
    }
    command.arg(format!("--host=unix://{}", path("sock").display()));
    let criu = crate::node::criu().with_file_name("");
    command.env("PATH", format!("{}:{}", criu.display(), std::env::var("PATH").unwrap()));
    command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()
}

impl Drop for Engine {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            for signal in [Signal::CONT, Signal::TERM] {
                let _ = kill_process(Pid::from_child(&self.child), signal);
            }
        }
        let _ = self.child.wait();
        // An engine that was killed leaves its mounts.
        let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
        let points = mounts.lines().rev().filter_map(|line| line.split(' ').nth(1));
        for point in points.filter(|point| std::path::Path::new(point).starts_with(self.dir.path()))
        {
            let _ = Command::new("umount").args(["--lazy", point]).status();
        }
    }
}
