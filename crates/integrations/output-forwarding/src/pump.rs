//! Serves one destination: reads a portion, sends it until the receiver has it, and stores the cursor.
//!
//! It holds one portion at a time, so a receiver that is gone costs a few megabytes however long it stays unreachable.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use backoff::Backoff;
use futures::stream::{self, StreamExt as _};
use segments::{Cursor, PortionLimit, Store};
use system::blocking::blocking;
use tokio::sync::watch;
use tokio::task::JoinError;

use crate::destination::{Destination, Receiver};
use crate::names::Names;
use crate::parcel::{Failure, Origin, Parcel};
use crate::state::State;
use crate::{LOG_TARGET, archive, log_records, syslog};

/// About how large the records of a portion are together.
const PORTION_BYTES: usize = 2 << 20;
/// About what a record needs besides its data.
const RECORD_BYTES: usize = 200;
/// The first and the longest pause after a failure.
const PAUSES: Backoff = Backoff::ms(250, 10_000);
/// Objects belong to different runs, so their order does not matter.
const OBJECTS_AT_ONCE: usize = 8;
const FAILURE_BYTES_MAX: usize = 500;

/// What the destinations of a node share.
pub(crate) struct Source {
    pub(crate) origin: Origin,
    pub(crate) store: Store,
    /// Where cursors and names are stored.
    pub(crate) dir: PathBuf,
    pub(crate) names: Names,
    /// Becomes `true` when the node stops.
    pub(crate) closing: watch::Sender<bool>,
}

pub(crate) struct Pump {
    pub(crate) destination: Destination,
    pub(crate) source: Arc<Source>,
    progress: Mutex<Progress>,
}

/// What a pump tells about itself.
#[derive(Clone, Default)]
pub(crate) struct Progress {
    /// Behind what the receiver has; `None` until the stored one is read.
    pub(crate) cursor: Option<Arc<Cursor>>,
    pub(crate) gaps: u64,
    /// Empty while all is well.
    pub(crate) failure: String,
}

/// A portion, ready to be sent.
struct Batch {
    /// The state once it is delivered.
    state: State,
    parcels: Vec<Parcel>,
    is_all: bool,
    error: Option<std::io::Error>,
}

impl Pump {
    pub(crate) fn new(destination: Destination, source: Arc<Source>) -> Pump {
        Pump { destination, source, progress: Mutex::default() }
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs until the node stops and all is sent, or a failure follows that.
    pub(crate) async fn run(self: Arc<Pump>) {
        if let Err(error) = self.forward().await {
            self.report(Some(format!("forwarding has ended until the next start: {error}")));
        }
    }

    async fn forward(self: &Arc<Pump>) -> Result<(), JoinError> {
        let pump = self.clone();
        let mut state = blocking(move || pump.load()).await?;
        let mut is_stored = true;
        loop {
            self.publish(&state);
            let is_closing = *self.source.closing.borrow();
            let pump = self.clone();
            let before = state.clone();
            let mut batch = blocking(move || pump.read(before)).await?;
            let Some(gaps) = self.deliver(batch.parcels).await else { return Ok(()) };
            batch.state.gaps += gaps;
            if batch.state != state || !is_stored {
                state = batch.state;
                let pump = self.clone();
                let new = state.clone();
                is_stored = blocking(move || pump.store(&new, is_stored)).await?;
                self.publish(&state);
            }
            let has_failed = batch.error.is_some();
            self.report(batch.error.map(|error| format!("cannot read the node's output: {error}")));
            if batch.is_all || has_failed {
                if is_closing {
                    return Ok(());
                }
                self.pause(self.destination.every).await;
            }
        }
    }

    fn load(&self) -> State {
        State::load(&self.source.dir, &self.destination.identity).unwrap_or_else(|error| {
            tracing::warn!(target: LOG_TARGET, to = self.destination.url, %error,
                "it is not known what was forwarded; all output of this node is sent again");
            State::default()
        })
    }

    /// Returns whether it has worked. Only the first failure in a row is logged.
    fn store(&self, state: &State, has_worked: bool) -> bool {
        let stored = state.store(&self.source.dir, &self.destination.identity);
        if has_worked && let Err(error) = &stored {
            tracing::warn!(target: LOG_TARGET, to = self.destination.url, %error,
                "cannot store what was forwarded; a restart would send some output again");
        }
        stored.is_ok()
    }

    fn read(&self, mut state: State) -> Batch {
        let Source { origin, store, names, .. } = &*self.source;
        let cost: fn(&[u8]) -> usize = match self.destination.receiver {
            Receiver::Archive(_) => |data| data.len() + RECORD_BYTES,
            Receiver::Syslog(_) | Receiver::Otlp(_) => {
                |data| data.len() + RECORD_BYTES * data.split_inclusive(|b| *b == b'\n').count()
            }
        };
        let limit = PortionLimit { cost_max: PORTION_BYTES, cost };
        let segments::Portion { entries, ended, is_all, error } =
            store.read_all(&mut state.cursor, limit);
        state.gaps += entries.iter().filter(|entry| entry.is_gap()).count() as u64;
        let mut lines = |entries, bytes_max| state.lines.split(entries, &ended, bytes_max);
        let parcels = match &self.destination.receiver {
            Receiver::Syslog(to) => {
                syslog::encode(&lines(entries, syslog::LINE_BYTES_MAX), to.framing, origin, names)
            }
            Receiver::Otlp(_) => {
                let lines = lines(entries, log_records::LINE_BYTES_MAX);
                log_records::encode(&lines, origin, names, system::now_us())
            }
            Receiver::Archive(_) if entries.is_empty() => Vec::new(),
            Receiver::Archive(_) => {
                state.named_us = system::now_us().max(state.named_us + 1);
                archive::encode(&entries, origin, names, state.named_us)
            }
        };
        Batch { state, parcels, is_all, error }
    }

    /// Sends the parcels until the receiver has them all. Returns how many it has refused for good,
    /// or `None` if the node stops first.
    async fn deliver(&self, mut parcels: Vec<Parcel>) -> Option<u64> {
        let is_archive = matches!(self.destination.receiver, Receiver::Archive(_));
        let at_once = if is_archive { OBJECTS_AT_ONCE } else { 1 };

        let mut pauses = PAUSES;
        let mut gaps = 0;
        while !parcels.is_empty() {
            let is_closing = *self.source.closing.borrow();
            let mut delivered = 0;
            let mut failure = None;
            let sends = (0..parcels.len()).map(|at| self.send(&parcels[at]));
            let mut answers = stream::iter(sends).buffered(at_once).boxed();
            while failure.is_none()
                && let Some(answer) = answers.next().await
            {
                match answer {
                    Ok(is_gap) => {
                        delivered += 1;
                        gaps += u64::from(is_gap);
                    }
                    Err(failed) => failure = Some(failed),
                }
            }
            drop(answers);
            parcels.drain(..delivered);

            if let Some(Failure { why, pause: asked }) = failure {
                self.report(Some(why));
                if is_closing {
                    return None;
                }
                if delivered > 0 {
                    pauses.reset();
                }
                // The nodes of a cluster notice a failure together, and must not all return together.
                let share = 0.5 + (system::now_us() % 500) as f64 / 1000.0;
                self.pause(pauses.failed().mul_f64(share).max(asked)).await;
            }
        }
        Some(gaps)
    }

    /// Returns whether records were given up.
    async fn send(&self, parcel: &Parcel) -> Result<bool, Failure> {
        match &self.destination.receiver {
            Receiver::Archive(archive) => archive.send(parcel).await.map(|()| false),
            Receiver::Syslog(syslog) => syslog.send(parcel).await.map(|()| false),
            Receiver::Otlp(otlp) => {
                let refused = otlp.send(parcel, &self.source.origin, &self.source.names).await?;
                if let Some(why) = &refused {
                    let to = &self.destination.url;
                    tracing::warn!(target: LOG_TARGET, to, why, "some output is not forwarded");
                }
                Ok(refused.is_some())
            }
        }
    }

    /// Ends early when the node stops.
    async fn pause(&self, time: Duration) {
        let mut closing = self.source.closing.subscribe();
        let _ = tokio::time::timeout(time, closing.wait_for(|closing| *closing)).await;
    }

    fn publish(&self, state: &State) {
        let cursor = Some(Arc::new(state.cursor.clone()));
        let mut progress = self.progress();
        progress.cursor = cursor;
        progress.gaps = state.gaps;
    }

    /// Notes whether all is well, and logs when that changes.
    fn report(&self, failure: Option<String>) {
        let mut why = failure.unwrap_or_default().replace(char::is_control, " ");
        why.truncate(why.floor_char_boundary(FAILURE_BYTES_MAX));
        let before = std::mem::replace(&mut self.progress().failure, why.clone());
        let to = &self.destination.url;
        match (before.is_empty(), why.is_empty()) {
            (true, false) => {
                tracing::warn!(target: LOG_TARGET, to, why, "output cannot be forwarded; it waits on this node");
            }
            (false, true) => tracing::info!(target: LOG_TARGET, to, "output is forwarded again"),
            _ => {}
        }
    }
}
