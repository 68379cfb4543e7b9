//! Metrics for Prometheus.
//!
//! Counters are incremented where the work is done, at the cost of an atomic addition. Anything
//! that can be looked up, such as the length of the queue, is only computed when the metrics are
//! read. Metrics must never take a lock on a hot path, nor have labels with an unlimited number of
//! values.

mod buckets;
mod cluster;
mod gauges;
mod jobs;
mod pools;
mod registrar;
mod schedules;
mod work;
mod writer;

use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

pub use buckets::SECONDS;
use buckets::SIZES;
pub use cluster::ClusterGauges;
pub use gauges::Gauges;
pub use jobs::JobGauges;
use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
pub use registrar::Registrar;
use schedules::Schedules;
pub(crate) use work::Work;

const PREFIX: &str = "windlass";

/// Lines of the log that could not be written. The log is older than the node, and belongs to the process.
pub static DROPPED_LOG_LINES: LazyLock<Counter> = LazyLock::new(Counter::default);

/// All metrics of a node.
#[derive(Debug)]
pub struct Metrics {
    registry: Mutex<Registry>,
    pub journal: Journal,
    pub leases: Leases,
    pub placement: Placement,
    pub work: Work,
    pub schedules: Schedules,
    pub storage: Storage,
    /// Metrics of trace export.
    pub traces: Traces,
}

/// Journal metrics, recorded by the control part.
#[derive(Debug)]
pub struct Journal {
    pub commit: Histogram,
    pub commit_failures: Counter,
    pub batch_bytes: Histogram,
    pub batch_commands: Histogram,
    pub sync: Histogram,
}

/// Lease metrics, recorded by the control part while it leads.
#[derive(Debug)]
pub struct Leases {
    pub acknowledged: Counter,
    pub confirmations: Counter,
    pub confirmation_failures: Counter,
    /// When the oldest heartbeat arrived that a lease is based on, in milliseconds since boot; 0 if
    /// there is none.
    pub oldest_ms: Arc<AtomicU64>,
}

/// Metrics of the planner.
#[derive(Debug)]
pub struct Placement {
    pub plan: Histogram,
    pub planned: Histogram,
}

/// Metrics of snapshots and of writing history.
#[derive(Debug)]
pub struct Storage {
    pub snapshots: Counter,
    pub snapshot_failures: Counter,
    pub snapshot: Histogram,
    pub(crate) flush: Histogram,
    pub(crate) flush_failures: Counter,
}

/// Metrics of traces on their way from the node to the collector.
#[derive(Debug)]
pub struct Traces {
    /// Dropped because of a full queue, or rejected by the collector.
    pub dropped: Counter,
    /// Spans accepted by the collector.
    pub exported: Counter,
    /// Failed attempts to export.
    pub failures: Counter,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics::new()
    }
}

impl Metrics {
    pub fn new() -> Metrics {
        let mut registry = Registry::with_prefix(PREFIX);
        let registrar = &mut Registrar(&mut registry);
        // The metrics appear in the text in the order in which they are registered.
        let journal = Journal::new(registrar);
        let leases = Leases::new(registrar);
        let placement = Placement::new(registrar);
        let work = Work::new(registrar);
        let schedules = Schedules::new(registrar);
        let storage = Storage::new(registrar);
        let traces = Traces::new(registrar);
        registrar.add(
            "log_dropped_lines",
            "Lines of the node's log that were dropped because it could not be written",
            DROPPED_LOG_LINES.clone(),
        );
        let registry = Mutex::new(registry);
        Metrics { registry, journal, leases, placement, work, schedules, storage, traces }
    }

    /// Registers additional metrics with the prefix `windlass_`.
    pub fn register<T>(&self, add: impl FnOnce(&mut Registrar<'_>) -> T) -> T {
        add(&mut Registrar(&mut self.registry.lock().unwrap_or_else(PoisonError::into_inner)))
    }

    /// Registers the gauges that are computed on demand.
    pub fn register_gauges(&self, gauges: Gauges) {
        let mut registry = self.registry.lock().unwrap_or_else(PoisonError::into_inner);
        registry.register_collector(Box::new(gauges));
    }

    /// All metrics in the OpenMetrics text format.
    pub fn text(&self, cluster: ClusterGauges, jobs: JobGauges) -> Result<String, fmt::Error> {
        let mut of_cluster = Registry::with_prefix(PREFIX);
        of_cluster.register_collector(Box::new(cluster));
        of_cluster.register_collector(Box::new(jobs));

        let mut all = String::new();
        let registry = self.registry.lock().unwrap_or_else(PoisonError::into_inner);
        text::encode_registry(&mut all, &registry)?;
        text::encode_registry(&mut all, &of_cluster)?;
        text::encode_eof(&mut all)?;
        Ok(all)
    }
}

impl Journal {
    fn new(registrar: &mut Registrar<'_>) -> Journal {
        Journal {
            commit: registrar.add(
                "commit_seconds",
                "Time from the proposal of a batch until it is durable",
                Histogram::new(SECONDS),
            ),
            commit_failures: registrar.add(
                "commit_failures",
                "Batches that were proposed and not committed",
                Counter::default(),
            ),
            batch_bytes: registrar.add(
                "batch_bytes",
                "Bytes of a batch of commands that was committed",
                Histogram::new(SIZES),
            ),
            batch_commands: registrar.add(
                "batch_commands",
                "Commands in a committed batch",
                Histogram::new(SIZES),
            ),
            sync: registrar.add(
                "journal_sync_seconds",
                "Time to sync journal writes to disk",
                Histogram::new(SECONDS),
            ),
        }
    }
}

impl Leases {
    fn new(registrar: &mut Registrar<'_>) -> Leases {
        Leases {
            acknowledged: registrar.add(
                "heartbeats_acknowledged",
                "Acknowledged heartbeats; each renews the lease of a node",
                Counter::default(),
            ),
            confirmations: registrar.add(
                "lease_confirmations",
                "Leadership checks sent to the voters before acknowledging heartbeats",
                Counter::default(),
            ),
            confirmation_failures: registrar.add(
                "lease_confirmation_failures",
                "Leadership checks that no majority of voters confirmed",
                Counter::default(),
            ),
            oldest_ms: Arc::default(),
        }
    }
}

impl Placement {
    fn new(registrar: &mut Registrar<'_>) -> Placement {
        Placement {
            plan: registrar.add("plan_seconds", "Time to make a plan", Histogram::new(SECONDS)),
            planned: registrar.add(
                "plan_elements",
                "Elements per plan, including those refused at commit and excluding those placed at submission",
                Histogram::new(SIZES),
            ),
        }
    }
}

impl Storage {
    fn new(registrar: &mut Registrar<'_>) -> Storage {
        Storage {
            snapshots: registrar.add("snapshots", "Snapshots that were saved", Counter::default()),
            snapshot_failures: registrar.add(
                "snapshot_failures",
                "Snapshots that could not be saved",
                Counter::default(),
            ),
            snapshot: registrar.add(
                "snapshot_seconds",
                "Time to create and save a snapshot",
                Histogram::new(SECONDS),
            ),
            flush: registrar.add(
                "history_flush_seconds",
                "Time to flush history records to disk",
                Histogram::new(SECONDS),
            ),
            flush_failures: registrar.add(
                "history_flush_failures",
                "Failed writes of history, usually because the disk is full",
                Counter::default(),
            ),
        }
    }
}

impl Traces {
    fn new(registrar: &mut Registrar<'_>) -> Traces {
        Traces {
            dropped: registrar.add(
                "traces_dropped",
                "Trace records and spans dropped because the collector is unreachable or too slow",
                Counter::default(),
            ),
            exported: registrar.add(
                "traces_exported",
                "Spans that the trace collector has accepted",
                Counter::default(),
            ),
            failures: registrar.add(
                "traces_export_failures",
                "Failed requests to export spans to the collector",
                Counter::default(),
            ),
        }
    }
}
