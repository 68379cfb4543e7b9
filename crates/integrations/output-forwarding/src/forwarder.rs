//! The forwarding of one node: a task for each destination, one that stores names, and one that
//! measures what is behind. If one of them fails, the node goes on, and its status says so.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model::{RunId, TaskPosition};
use proto::job::Forwarding;
use segments::Store;
use system::blocking::blocking;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::LOG_TARGET;
use crate::destination::Destination;
use crate::names::Names;
use crate::parcel::Origin;
use crate::pump::{Pump, Source};

/// Inside the directory of the output, so that cursors go wherever their segments go.
const DIR: &str = "forwarding";
const MEASURE_EVERY: Duration = Duration::from_millis(500);
/// Each status travels to all control nodes, so one that differs only in its amounts waits this long.
const REPORT_EVERY: Duration = Duration::from_secs(3);
/// How long a node that stops goes on sending. The next start sends the rest.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The forwarding of a node. Cheap to clone.
#[derive(Clone)]
pub struct Forwarder {
    source: Arc<Source>,
    status: Arc<Status>,
    tasks: Arc<Mutex<JoinSet<()>>>,
}

struct Status {
    all: watch::Sender<Vec<Forwarding>>,
    /// An attempt has ended since the last measurement began.
    is_outdated: AtomicBool,
}

impl Forwarder {
    /// Starts to forward the output in this directory; `None` without a destination.
    pub fn start(origin: Origin, output: &Path, destinations: &[Destination]) -> Option<Forwarder> {
        if destinations.is_empty() {
            return None;
        }
        let store = Store::open(output);
        let dir = output.join(DIR);
        let names = Names::load(&dir);
        let source =
            Arc::new(Source { origin, store, dir, names, closing: watch::Sender::new(false) });
        let pump = |to: &Destination| Arc::new(Pump::new(to.clone(), source.clone()));
        let pumps: Vec<Arc<Pump>> = destinations.iter().map(pump).collect();
        let all = watch::Sender::new(pumps.iter().map(|pump| measure(pump)).collect());
        let status = Arc::new(Status { all, is_outdated: AtomicBool::new(false) });

        let mut tasks = JoinSet::new();
        for pump in &pumps {
            background::Essential.spawn_in(&mut tasks, "output forwarding", pump.clone().run());
        }
        background::Lasting.spawn_in(&mut tasks, "forwarding names", store_names(source.clone()));
        background::Lasting.spawn_in(
            &mut tasks,
            "forwarding status",
            keep_measuring(source.clone(), pumps, status.clone()),
        );
        Some(Forwarder { source, status, tasks: Arc::new(Mutex::new(tasks)) })
    }

    /// Notes the names of a task that is about to start. Never waits for a disk.
    pub fn starts(&self, run: RunId, task: TaskPosition, job_name: &str, task_name: &str) {
        self.source.names.add((run, task), job_name, task_name);
    }

    /// Notes that an attempt has ended. From now on no destination counts as up to date until it has
    /// that output, so that whoever sees the node idle does not end its machine too early.
    pub fn has_ended(&self) {
        self.status.is_outdated.store(true, Ordering::SeqCst);
        self.status.all.send_if_modified(|all| mark_behind(all));
    }

    /// How far each destination has got.
    pub fn status(&self) -> watch::Receiver<Vec<Forwarding>> {
        self.status.all.subscribe()
    }

    /// Sends what is left to the receivers that take it, for a few seconds at most.
    pub async fn close(&self) {
        self.source.closing.send_replace(true);
        let mut tasks =
            std::mem::take(&mut *self.tasks.lock().unwrap_or_else(PoisonError::into_inner));
        let ended = async { while tasks.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, ended).await;
    }
}

/// Returns whether that has changed anything.
fn mark_behind(all: &mut [Forwarding]) -> bool {
    let up_to_date = all.iter_mut().filter(|one| one.behind_bytes == 0);
    up_to_date.map(|one| one.behind_bytes = 1).count() > 0
}

/// What is not known counts as behind.
fn measure(pump: &Pump) -> Forwarding {
    let progress = pump.progress().clone();
    let behind = progress.cursor.and_then(|cursor| pump.source.store.unread_bytes(&cursor).ok());
    Forwarding {
        url: pump.destination.url.clone(),
        behind_bytes: behind.unwrap_or(1),
        failure: progress.failure,
        gaps: progress.gaps,
    }
}

async fn keep_measuring(source: Arc<Source>, pumps: Vec<Arc<Pump>>, status: Arc<Status>) {
    let mut closing = source.closing.subscribe();
    let mut reported_at = Instant::now();
    while tokio::time::timeout(MEASURE_EVERY, closing.wait_for(|closing| *closing)).await.is_err() {
        // A busy node would otherwise be up to date and behind again many times a second.
        let was_busy = status.is_outdated.swap(false, Ordering::SeqCst);
        let pumps = pumps.clone();
        let measured = blocking(move || pumps.iter().map(|pump| measure(pump)).collect::<Vec<_>>());
        let Ok(mut new) = measured.await else { continue };
        status.all.send_if_modified(|old| {
            if was_busy || status.is_outdated.load(Ordering::SeqCst) {
                mark_behind(&mut new);
            }
            let kind = |one: &Forwarding| (one.behind_bytes == 0, one.failure.is_empty());
            let is_news = !old.iter().map(kind).eq(new.iter().map(kind));
            let is_due = is_news || *old != new && reported_at.elapsed() >= REPORT_EVERY;
            if is_due {
                *old = new;
                reported_at = Instant::now();
            }
            is_due
        });
    }
}

async fn store_names(source: Arc<Source>) {
    let mut closing = source.closing.subscribe();
    let mut has_worked = true;
    loop {
        tokio::select! {
            biased;
            () = source.names.changed.notified() => {}
            _ = closing.wait_for(|closing| *closing) => return,
        }
        let source = source.clone();
        let Ok(stored) = blocking(move || source.names.store(&source.dir)).await else { return };
        if has_worked && let Err(error) = &stored {
            tracing::warn!(target: LOG_TARGET, %error,
                "cannot store the names of tasks; after a restart their output is forwarded without names");
        }
        has_worked = stored.is_ok();
    }
}
