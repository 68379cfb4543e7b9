//! Gauges that are computed when the metrics are read.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use history::History;
use journal::Group;
use model::NodeId;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use query::View;
use tokio::sync::watch;

use super::writer::GaugeWriter;
use crate::clock::since_boot;

/// Number of request shapes that are searched for the oldest waiting run.
const SHAPES_MAX: usize = 1000;

/// The sources of the gauges.
pub struct Gauges {
    pub version: String,
    pub views: watch::Receiver<Arc<View>>,
    pub node: NodeId,
    /// When the supervisor last sent a message, in milliseconds since boot; 0 for never.
    pub heard: Arc<AtomicU64>,
    /// See [`super::Leases`].
    pub oldest_heartbeat_ms: Arc<AtomicU64>,
    pub journal: Arc<dyn Group>,
    pub history: Arc<History>,
    pub write_error: watch::Receiver<Option<String>>,
    pub supervisor_pid: watch::Receiver<u32>,
}

impl fmt::Debug for Gauges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Gauges")
    }
}

impl Collector for Gauges {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let view = self.views.borrow().clone();
        let mut out = GaugeWriter(&mut encoder);
        self.queue(&view, &mut out)?;
        self.jobs(&view, &mut out)?;
        self.nodes(&view, &mut out)?;
        super::pools::encode(&view.state, out.0)?;
        self.disk(&view, &mut out)?;
        self.memory(&mut out)
    }
}

impl Gauges {
    fn queue(&self, view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let state = &view.state;
        let prefetched: u64 = state.nodes().values().map(|node| node.prefetched).sum();
        let running: u64 = state.nodes().values().map(|node| node.running()).sum();
        out.by_state(
            "elements",
            "Elements that are queued or on a node, by state",
            &[("queued", state.waiting()), ("scheduled", prefetched), ("running", running)],
        )?;

        out.gauge("runs", "Runs that have not ended", state.runs().len() as u64)?;
        out.gauge(
            "runs_bytes",
            "Size of the job specifications of unfinished runs",
            state.runs().bytes(),
        )?;

        let shapes = state.queue().shapes().count();
        let tasks = state.queue().len();
        out.gauge("queue_shapes", "Distinct resource requests among queued tasks", shapes as u64)?;
        out.gauge("queue_tasks", "Tasks with elements that are waiting for a node", tasks as u64)?;

        let now_ms = system::now_ms();
        let firsts = state.queue().shapes().take(SHAPES_MAX);
        let firsts =
            firsts.filter_map(|(_, tasks)| tasks.next_by_age(None).map(|((run, _), _)| run));
        let oldest = firsts.min().and_then(|run| state.run(run));
        let waited_ms = oldest.map_or(0, |run| now_ms.saturating_sub(run.submitted_ms));
        let help = "Time since submission of the oldest run that is waiting for a node";
        out.float("oldest_waiting_seconds", help, waited_ms as f64 / 1e3)
    }

    fn jobs(&self, view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let jobs = view.state.jobs();
        let totals = view.state.jobs().totals();
        out.gauge("jobs", "Registered jobs", jobs.len() as u64)?;
        let states = [("active", totals.schedules - totals.paused), ("paused", totals.paused)];
        out.by_state("schedules", "Schedules of registered jobs, by state", &states)?;
        let waiting = view.state.webhooks().len() as u64;
        out.gauge("webhooks_waiting", "Alerts that wait for their delivery to a webhook", waiting)
    }

    fn nodes(&self, view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let nodes = view.state.nodes().values();
        let leased = nodes.filter(|node| node.lease_ms > 0 && !node.is_lost).count() as u64;
        out.gauge("nodes_leased", "Nodes whose lease has not expired", leased)?;

        self.liveness(view, out)?;
        Self::resources(view, out)
    }

    /// Writes the gauges of heartbeats, sessions and this node's supervisor.
    fn liveness(&self, view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let help = "Age of the oldest heartbeat on which a lease is based; 0 if this node grants no leases";
        let now_ms = since_boot().as_millis() as u64;
        let age_ms = match self.oldest_heartbeat_ms.load(Ordering::Relaxed) {
            0 => 0,
            oldest_ms => now_ms.saturating_sub(oldest_ms),
        };
        out.float("oldest_heartbeat_seconds", help, age_ms as f64 / 1e3)?;
        let sessions = view.connections.len() as u64;
        let help = "Workers that are connected to this node as the leader; 0 on other nodes";
        out.gauge("sessions", help, sessions)?;

        let help =
            "Epoch of this node; increases when its supervisor is replaced or the node is lost";
        out.gauge("node_epoch", help, view.state.node(self.node).map_or(0, |node| node.epoch))?;
        if let heard @ 1.. = self.heard.load(Ordering::Relaxed) {
            let help =
                "Time since the last message from the supervisor; up to 10 s while it is idle";
            let silent_ms = now_ms.saturating_sub(heard);
            out.float("supervisor_silent_seconds", help, silent_ms as f64 / 1e3)?;
        }
        Ok(())
    }

    /// Writes what all nodes offer, and how much of that is reserved.
    fn resources(view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let mut capacity = 0;
        let mut reserved = 0;
        let mut memory = 0;
        let mut memory_reserved = 0;
        for node in view.state.nodes().values() {
            capacity += node.capacity.cpu_milli;
            reserved += node.allocated.cpu_milli;
            memory += node.capacity.memory_bytes;
            memory_reserved += node.allocated.memory_bytes;
        }

        let cpus = |milli: u64| milli as f64 / 1e3;
        out.float("cpus", "CPUs that the nodes offer", cpus(capacity))?;
        out.float("cpus_reserved", "CPUs that placed elements reserve", cpus(reserved))?;

        let gpus = |of: fn(&state_machine::Node) -> &model::Counted| {
            let milli = view.state.nodes().values().map(|node| of(node).get(model::gpus::NAME));
            milli.sum::<u64>() as f64 / 1e3
        };
        out.float("gpus", "GPUs that the nodes offer", gpus(|node| &node.counted))?;
        out.float(
            "gpus_reserved",
            "GPUs that placed elements reserve",
            gpus(|node| &node.counted_in_use),
        )?;

        out.gauge("memory_bytes", "Memory that the nodes offer", memory)?;
        let help = "Memory that placed elements reserve";
        out.gauge("memory_reserved_bytes", help, memory_reserved)
    }

    fn disk(&self, view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let help =
            "Bytes of journal after the newest snapshot, which the node must read at startup";
        out.gauge("journal_bytes", help, self.journal.log_bytes())?;
        let help = "1 while the etcd that stores the journal cannot be used, else 0";
        out.gauge("journal_outage", help, u64::from(self.journal.outage().is_some()))?;
        let help = "Index of the last journal entry that is applied and published";
        out.gauge("applied_index", help, view.state.applied())?;
        let help = "Index of the last journal entry in the newest snapshot";
        out.gauge("snapshot_index", help, self.journal.newest_snapshot_index())?;
        let help = "Free space on the disk of the data directory";
        out.gauge("disk_free_bytes", help, self.journal.free_bytes())?;
        let pending = self.history.pending();
        out.gauge("history_bytes", "Bytes of history on disk", self.history.disk_bytes())?;
        let help =
            "Bytes of history waiting in memory to be written; they are already in the journal";
        out.gauge("history_pending_bytes", help, pending.bytes as u64)?;
        let help = "History records waiting in memory to be written";
        out.gauge("history_pending_facts", help, pending.facts as u64)?;
        let help = "1 while history cannot be written, else 0";
        out.gauge("history_behind", help, u64::from(self.write_error.borrow().is_some()))
    }

    fn memory(&self, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
        let daemon = resident(std::process::id());
        let help = "Resident memory (RSS) of the daemon";
        out.gauge("resident_bytes", help, daemon)?;
        let supervisor = resident(*self.supervisor_pid.borrow());
        out.gauge(
            "supervisor_resident_bytes",
            "Resident memory (RSS) of the supervisor",
            supervisor,
        )?;
        let (used, free) = crate::memory::heap_usage();
        out.gauge("allocated_bytes", "Heap memory that the daemon has allocated", used)?;
        let help = "Free memory that the daemon's allocator retains";
        out.gauge("allocator_free_bytes", help, free)?;
        let labels = vec![("version", self.version.clone())];
        let encoder =
            out.0.encode_descriptor("build", "Version of the binary", None, MetricType::Info)?;
        prometheus_client::metrics::info::Info::new(labels).encode(encoder)
    }
}

/// Resident memory of a process; 0 if it does not exist.
fn resident(pid: u32) -> u64 {
    let statm = match pid {
        0 => return 0,
        pid => std::fs::read_to_string(format!("/proc/{pid}/statm")).unwrap_or_default(),
    };
    let pages = statm.split_whitespace().nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.unwrap_or(0) * rustix::param::page_size() as u64
}
