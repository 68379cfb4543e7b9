//! The environment of the benchmarks: the programs, a directory for nodes, and the scale.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::node::Node;
use crate::proc;
use crate::programs::Programs;

/// How often memory is sampled until it is stable.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Memory is stable when this many samples in a row differ by at most `STABLE_MIB`.
const STABLE_SAMPLES: usize = 8;
const STABLE_MIB: f64 = 0.5;
const STABLE_TIMEOUT: Duration = Duration::from_secs(40);
const HOLD_TIMEOUT: Duration = Duration::from_secs(10);

/// What every benchmark needs.
pub(super) struct Harness {
    pub(super) programs: Programs,
    pub(super) directory: PathBuf,
    /// The number of rounds for alternating measurements.
    pub(super) pairs: usize,
    /// A factor for all counts; less than 1 for a rehearsal.
    pub(super) scale: f64,
}

impl Harness {
    /// Starts a new node for the benchmark of this name.
    pub(super) fn node(&self, name: &str, args: &[&str]) -> Result<Node> {
        Node::start(&self.programs, &self.directory.join(name), args)
    }

    /// Starts three voters, the leader first. `args` are additional flags for the first one.
    pub(super) fn cluster(&self, name: &str, args: &[&str]) -> Result<Vec<Node>> {
        self.cluster_with_lease(name, "10s", args)
    }

    pub(super) fn cluster_with_lease(
        &self,
        name: &str,
        lease: &str,
        args: &[&str],
    ) -> Result<Vec<Node>> {
        let names: [String; 3] = [1, 2, 3].map(|number| format!("{name}-{number}"));
        let up = |name| ["--peer", "127.0.0.1:0", "--lease", lease, "--name", name];
        let mut nodes = vec![self.node(&names[0], &[&up(&names[0]), args].concat())?];
        for name in &names[1..] {
            nodes.push(Node::join(&nodes[0], &self.directory.join(name), &up(name))?);
        }
        wait_for_voters(&nodes[0])?;
        Ok(nodes)
    }

    /// Starts a node with one CPU, which a task of the highest priority occupies, so that everything else stays
    /// queued. `args` are additional flags of `up`.
    pub(super) fn held_node(&self, name: &str, args: &[&str]) -> Result<Node> {
        let node = self.node(name, &[&["--cpus", "1"], args].concat())?;
        let sleep = ["run", "--detach", "--priority", "100", "--", "sleep", "1000000"];
        node.run(&sleep)?;
        let deadline = Instant::now() + HOLD_TIMEOUT;
        while pending_work(&node)?.running == 0 {
            if Instant::now() > deadline {
                bail!("the task that keeps the CPU for itself does not start");
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(node)
    }

    /// Stops the node and deletes its data to free the disk for the next benchmark.
    pub(super) fn end(&self, mut node: Node) -> Result<()> {
        node.stop()?;
        let data = node.data();
        std::fs::remove_dir_all(&data).with_context(|| format!("removing {}", data.display()))
    }

    /// Scales a count for a rehearsal.
    pub(super) fn scaled(&self, count: u64) -> u64 {
        ((count as f64 * self.scale) as u64).max(1)
    }

    /// Whether the target was met; a rehearsal has no verdict.
    pub(super) fn verdict(&self, met: bool) -> Option<bool> {
        (self.scale == 1.0).then_some(met)
    }
}

/// Waits until three voters are up to date; returns the name of the leader.
pub(super) fn wait_for_voters(node: &Node) -> Result<String> {
    let deadline = Instant::now() + HOLD_TIMEOUT * 6;
    loop {
        let output = node.ask(&["cluster", "status", "--json"]).unwrap_or_default();
        let status: Value = serde_json::from_str(&output).unwrap_or_default();
        let members = status["members"].as_array().cloned().unwrap_or_default();
        let is_well = |member: &&Value| {
            let is_near = member["behind"].as_u64().is_none_or(|behind| behind < 100);
            let answers = matches!(member["state"].as_str(), Some("leads" | "follows"));
            member["vote"] == "voter" && answers && is_near
        };
        let leader = members.iter().find(|member| member["id"] == status["leader"]);
        let leader = leader.and_then(|leader| leader["name"].as_str());
        if let (3, Some(leader)) = (members.iter().filter(is_well).count(), leader) {
            return Ok(leader.to_owned());
        }
        if Instant::now() > deadline {
            bail!("the three nodes do not come to vote: {output}");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The number of tasks of a node.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Work {
    pub(super) running: u64,
    pub(super) queued: u64,
}

/// Queries the number of running and queued tasks.
pub(super) fn pending_work(node: &Node) -> Result<Work> {
    let found = node.load(&["drain", "--limit", "0s"])?;
    Ok(Work {
        running: number(&found, "running")? as u64,
        queued: number(&found, "queued")? as u64,
    })
}

/// All waiting tasks: queued, or already placed on the node.
pub(super) fn waiting(node: &Node) -> Result<u64> {
    let nodes = node.ask(&["node", "ls", "--json"])?;
    let nodes: Value = serde_json::from_str(&nodes).context("understanding `node ls`")?;
    let ahead = nodes["nodes"][0]["waiting"].as_u64().context("`node ls` tells of no waiting")?;
    Ok(pending_work(node)?.queued + ahead)
}

/// A number in the output of the load generator.
pub(super) fn number(found: &Value, name: &str) -> Result<f64> {
    found[name].as_f64().with_context(|| format!("the load generator says no `{name}`: {found}"))
}

/// The memory of daemon, supervisor and guard in MiB, once it is stable or a time limit has passed.
pub(super) fn stable_memory_mib(node: &Node) -> Result<f64> {
    let deadline = Instant::now() + STABLE_TIMEOUT;
    let mut seen: Vec<f64> = Vec::new();
    loop {
        std::thread::sleep(POLL_INTERVAL);
        seen.push(proc::resident_mib(&node.pids())?);
        if is_stable(&seen) || Instant::now() > deadline {
            return Ok(seen[seen.len() - 1]);
        }
    }
}

fn is_stable(seen: &[f64]) -> bool {
    let Some(last) = seen.len().checked_sub(STABLE_SAMPLES).map(|from| &seen[from..]) else {
        return false;
    };
    let most = last.iter().copied().fold(f64::MIN, f64::max);
    let least = last.iter().copied().fold(f64::MAX, f64::min);
    most - least <= STABLE_MIB
}

/// Kills and restarts the daemon several times; returns the seconds until it served.
pub(super) fn restarts(node: &mut Node, times: usize) -> Result<Vec<f64>> {
    let restart = |_| {
        node.daemon.kill();
        Ok(node.start_again()?.as_secs_f64())
    };
    (0..times).map(restart).collect()
}

/// Disk usage of a part of the data directory. Recently written files may not have blocks yet.
pub(super) fn disk_bytes(node: &Node, part: &str) -> f64 {
    let (long, taken) = proc::file_bytes(&node.data().join(part));
    long.max(taken) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_stable_when_it_no_longer_changes() {
        let falling: Vec<f64> = (0..20).map(|n| 100.0 - f64::from(n)).collect();
        assert!(!is_stable(&falling) && !is_stable(&falling[..3]));
        let calm = [&falling[..], &[80.3; STABLE_SAMPLES]].concat();
        assert!(is_stable(&calm));
    }

    #[test]
    fn a_rehearsal_has_no_verdict() {
        let programs = Programs { windlass: "".into(), load: "".into() };
        let harness =
            |scale| Harness { programs: programs.clone(), directory: "".into(), pairs: 1, scale };
        assert_eq!((harness(1.0).verdict(false), harness(0.1).verdict(false)), (Some(false), None));
        assert_eq!((harness(0.01).scaled(1_000), harness(0.01).scaled(3)), (10, 1));
    }

    #[test]
    fn a_missing_figure_is_reported_by_name() {
        let found = serde_json::json!({ "p50_ms": 1.5, "max_ms": null });
        assert_eq!(number(&found, "p50_ms").unwrap(), 1.5);
        assert!(number(&found, "max_ms").unwrap_err().to_string().contains("no `max_ms`"));
    }
}
