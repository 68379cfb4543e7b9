//! Workers with the real reactor and session client. Their supervisors only keep the lease.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use model::{ClusterId, Counted, Resources, lease_term_ms};
use node::simulated::{Prepared, Setup};
use proto::supervisor::{FromSupervisor, Hello, Lease, from_supervisor, to_supervisor};
use reactor::worker::{Config, Effect, Event, Worker};
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use super::SIMULATED_WORKERS;
use crate::host::{CLUSTER, WorkerNetwork, id_of, name, now};
use crate::shared::Shared;

/// The leases that leaders have given, by the number of the worker.
#[derive(Default)]
pub(super) struct Leases {
    latest: BTreeMap<u64, Lease>,
    /// The workers that would have stopped their young tasks.
    expired: BTreeSet<u64>,
}

impl Leases {
    /// How many workers have a lease from a leader after this term.
    pub(super) fn count_valid(&self, term: u64, now_ms: u64) -> u64 {
        let is_valid = |lease: &&Lease| lease.term > term && now_ms < stops_tasks_ms(lease);
        self.latest.values().filter(is_valid).count() as u64
    }

    /// How many workers have renewed their lease too late since the last call.
    pub(super) fn take_expired(&mut self) -> u64 {
        std::mem::take(&mut self.expired).len() as u64
    }

    fn renew(&mut self, worker: u64, lease: Lease, now_ms: u64) {
        let before = self.latest.insert(worker, lease);
        // Before its first registration, a worker has a lease without a term, and no tasks.
        if before.is_some_and(|before| before.term > 0 && stops_tasks_ms(&before) <= now_ms) {
            self.expired.insert(worker);
        }
    }
}

fn stops_tasks_ms(lease: &Lease) -> u64 {
    lease.deadline_ms - lease_term_ms(lease.lease_ms)
}

/// Runs all workers for ever. Their numbers follow those of the hosts.
pub(super) async fn run_all(
    hosts: u64,
    leases: Rc<RefCell<Leases>>,
    shared: Arc<Shared>,
) -> turmoil::Result {
    for number in hosts + 1..=hosts + SIMULATED_WORKERS {
        let (leases, shared) = (leases.clone(), shared.clone());
        tokio::task::spawn_local(async move {
            if let Err(error) = run(number, hosts, &leases, &shared).await {
                shared.record_violation(format!("worker {number} has ended: {error:#}"));
            }
        });
    }
    std::future::pending().await
}

async fn run(number: u64, hosts: u64, leases: &RefCell<Leases>, shared: &Shared) -> Result<()> {
    let mut session = prepare(number, hosts)?.into_session();
    let mut worker = Worker::new(config(number));
    let hello = Hello { supervisor_id: id_of(number).to_bytes(), ..Hello::default() };
    let mut events = VecDeque::from([Event::SupervisorUp { hello, recovered: Vec::new() }]);
    let mut timer: Option<Instant> = None;

    loop {
        let event = match events.pop_front() {
            Some(event) => event,
            None => tokio::select! {
                event = session.next() => event.context("it opens no more sessions")?,
                () = sleep_until(timer.unwrap_or_else(Instant::now)), if timer.is_some() => {
                    timer = None;
                    Event::Timer
                }
            },
        };

        let now = now(0);
        for effect in worker.handle(now, event) {
            match effect {
                Effect::ToControl(message) => session.send(message),
                Effect::ToSupervisor(message) => {
                    let Some(to_supervisor::Kind::Lease(lease)) = message.kind else { continue };
                    shared.note(&name(number), format_args!("{lease:?}"));
                    leases.borrow_mut().renew(number, lease, now.steady_ms);
                    let kind = Some(from_supervisor::Kind::Lease(lease));
                    events.push_back(Event::FromSupervisor(FromSupervisor { kind }));
                }
                Effect::Timer(at_ms) => {
                    let wait = Duration::from_millis(at_ms.saturating_sub(now.steady_ms));
                    timer = Some(Instant::now() + wait);
                }
                Effect::LeaveSession => session.leave(),
                Effect::NotAdmitted(reason) => anyhow::bail!("it is not admitted: {reason:?}"),
                Effect::UseImage { .. } => anyhow::bail!("no task has an image"),
            }
        }
    }
}

fn prepare(number: u64, hosts: u64) -> Result<Prepared> {
    let data_dir = PathBuf::from(format!("worker-{number}"));
    std::fs::create_dir(&data_dir)?;
    Ok(Prepared::new(Setup {
        data_dir,
        node: id_of(number),
        cluster: ClusterId(Uuid::from_u128(CLUSTER)),
        creates_cluster: false,
        others: (1..=hosts).map(|host| (id_of(host), name(host))).collect(),
        network: Arc::new(WorkerNetwork(number)),
        clock: Arc::new(|| now(0)),
        compaction_bytes: 0,
    })?)
}

fn config(number: u64) -> Config {
    Config {
        node: id_of(number),
        name: name(number),
        capacity: Resources { cpu_milli: 1_000, memory_bytes: 0 },
        counted: Counted::default(),
        gpus: Default::default(),
        tasks_max: None,
        labels: Vec::new(),
        version: String::new(),
        children_env: Vec::new(),
        host: String::new(),
        life: 1,
    }
}
