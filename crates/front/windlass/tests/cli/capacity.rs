//! A node does not offer more resources than its tasks can use.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use crate::node::{Home, Node, join};

fn alpha() -> Node {
    Home::new().up_with(&["--peer", "127.0.0.1:0"])
}

fn node(of: &Node, name: &str) -> Value {
    of.windlass(&["node", "status", "--json", name]).json()["node"].take()
}

#[test]
fn tasks_a_node_cannot_start_move_to_another() {
    let alpha = alpha();
    let beta = ["--cpus", "1000", "--memory", "1GiB"];
    let beta = join(&alpha, "ulimit -n 256", "worker", &beta);
    assert_eq!(node(&alpha, "beta")["capacity"]["cpu_milli"], 32_000);
    let log = beta.log();
    assert!(log.contains("32 CPUs instead of 1000") && log.contains("open files"), "{log}");

    let run = ["run", "-d", "--array", "1-36", "--", "sleep", "1000"];
    assert!(alpha.windlass(&run).0.status.success());
    alpha.until(&["status", "--json", "1"], |status| status["run"]["counts"]["running"] == 36);
    let running = ["alpha", "beta"].map(|name| node(&alpha, name)["running"].clone());
    assert_eq!(running, [4, 32]);
}

#[test]
fn a_node_raises_its_limit_of_open_files_but_not_that_of_tasks() {
    let alpha = alpha();
    let peer = ["--peer", "127.0.0.1:0"];
    let beta = join(&alpha, "ulimit -Sn 300 && ulimit -Hn 4000", "control,worker", &peer);
    let limits = fs::read_to_string(format!("/proc/{}/limits", beta.pid())).unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(files.split_whitespace().next(), Some("4000"));
    let ran = alpha.windlass(&["run", "--on", "beta", "--", "sh", "-c", "ulimit -Sn"]);
    assert_eq!(ran.stdout(), "1024\n", "{ran}");
}

#[test]
fn tasks_without_reservations_are_not_bound_too_early() {
    let alpha = alpha();
    let _beta = join(&alpha, "ulimit -n 256", "worker", &["--cpus", "4"]);
    let drain = ["node", "drain", "alpha", "--no-deadline", "-d"];
    assert!(alpha.windlass(&drain).0.status.success());
    // Without reservations a node never looks full.
    let run = ["run", "-d", "--cpus", "0", "--array", "1-40", "--", "sleep", "1000"];
    assert!(alpha.windlass(&run).0.status.success());
    alpha.until(&["status", "--json", "1"], |status| status["run"]["counts"]["running"] == 32);
    let why = alpha.windlass(&["why", "last"]);
    let limit = "node beta runs 32 tasks, and its limits of open files and processes allow no";
    assert!(why.stdout().contains(limit), "{why}");
    assert!(alpha.windlass(&["node", "resume", "alpha"]).0.status.success());
    alpha.until(&["status", "--json", "1"], |status| status["run"]["counts"]["running"] == 40);
}

/// Cgroups (version 1) below that of this process, removed after the test.
struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    /// Creates cgroups with these limits; none if that is not permitted.
    fn new(limits: &[(&str, &str, &str)]) -> Cgroups {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let make = |(controller, file, value): &(&str, &str, &str)| {
            let own = own.lines().find_map(|line| line.split_once(&format!(":{controller}:")))?.1;
            let own = PathBuf::from(format!("/sys/fs/cgroup/{controller}{own}"));
            let dir = own.join(format!("windlass-test-{}", std::process::id()));
            fs::create_dir(&dir).ok()?;
            fs::write(dir.join(file), value).ok()?;
            Some(dir)
        };
        Cgroups(limits.iter().filter_map(make).collect())
    }

    /// A shell command that moves the shell into the cgroups.
    fn enter(&self) -> String {
        let enter = |dir: &PathBuf| format!("echo $$ > {}/cgroup.procs; ", dir.display());
        self.0.iter().map(enter).collect()
    }
}

/// A node that is killed leaves its own cgroups in it.
fn remove_cgroup(dir: &std::path::Path) -> std::io::Result<()> {
    let mut below =
        fs::read_dir(dir)?.flatten().map(|entry| entry.path()).filter(|path| path.is_dir());
    below.try_for_each(|below| remove_cgroup(&below)).and_then(|()| fs::remove_dir(dir))
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        // Killed processes may still be counted for a moment.
        let is_gone = |dir: &PathBuf| !dir.exists() || remove_cgroup(dir).is_ok();
        let removed = testkit::poll(Duration::from_secs(10), || self.0.iter().all(is_gone));
        assert!(removed.is_ok() || std::thread::panicking(), "{:?}", self.0);
    }
}

#[test]
fn capacity_respects_cgroups_and_cpu_affinity() {
    let memory = ("memory", "memory.limit_in_bytes", "134217728");
    let cgroups = Cgroups::new(&[memory]);
    let alpha = alpha();
    let before = format!("{}taskset -pc 0 $$ > /dev/null", cgroups.enter());
    let beta = join(&alpha, &before, "worker", &[]);
    let capacity = node(&alpha, "beta")["capacity"].take();
    assert_eq!(capacity["cpu_milli"], 1_000);
    if cgroups.0.is_empty() {
        return testkit::skip("needs root and the controller `memory` of cgroup v1");
    }
    assert_eq!(capacity["memory_bytes"], 128 << 20);
    drop(beta);
}
