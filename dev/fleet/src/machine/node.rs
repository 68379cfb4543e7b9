//! The node that runs on a machine, as the checker and the events see it.

use std::fs::{self, File};
use std::os::fd::AsFd as _;
use std::process::Output;
use std::time::Duration;

use checker::Node;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;

use super::Machine;

impl Machine {
    /// The id of its node, once that has started in this boot.
    pub(crate) fn node_id(&self) -> Result<String, String> {
        let ready: Value = serde_json::from_str(&self.read("/run/windlass/ready")?).unwrap();
        Ok(ready["node_id"].as_str().unwrap().to_owned())
    }

    /// What its node and systemd have logged about the service, in all boots.
    pub(crate) fn log(&self) -> Result<String, String> {
        self.try_run("journalctl --unit windlass --output short-precise")
    }

    fn read(&self, path: &str) -> Result<String, String> {
        let from_outside = format!("/proc/{}/root{path}", self.systemd()?);
        fs::read_to_string(from_outside).map_err(|error| format!("{}:{path}: {error}", self.name))
    }
}

impl Node for Machine {
    /// The default.
    const LEASE: Duration = Duration::from_secs(30);

    fn name(&self) -> &str {
        self.name
    }

    fn is_control(&self) -> bool {
        self.is_control
    }

    fn assert_alive(&self) {
        self.run("systemctl is-active windlass");
    }

    fn token(&self) -> Result<String, String> {
        Ok(self.read("/var/lib/windlass/token")?.trim().to_owned())
    }

    fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let network = File::open(self.site.network_of(self.name)).unwrap();
        // Threads belong to namespaces, so the work gets one of its own.
        std::thread::scope(|scope| {
            let there = scope.spawn(|| {
                let kind = Some(LinkNameSpaceType::Network);
                move_into_link_name_space(network.as_fd(), kind).unwrap();
                work()
            });
            there.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn output(&self, words: &[&str]) -> Output {
        self.command("windlass").unwrap().args(words).output().unwrap()
    }

    fn now_ms(&self) -> u64 {
        self.site.clock().now_ms()
    }
}
