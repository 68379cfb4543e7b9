//! Follows one other control node: lists what it has got since the last round, and fetches what is
//! missing here.

use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use files::Error;
use model::NodeId;
use proto::peer::copies::Source;
use proto::peer::copy_request::{Content, Inventory, Wanted};
use proto::peer::{Collection as Kind, Copies, Entry};

use super::collections::ALL;
use super::coverage::Answer;
use super::stream::EntryReader;
use super::{INTERVAL, Repair};
use crate::files::on_thread;

/// How many entries are compared at once.
const PAGE_ENTRIES_MAX: usize = 65_536;
/// How much is asked for at once, and put on disk together.
const BATCH_ENTRIES_MAX: usize = 8_192;
const BATCH_BYTES: u64 = 32 << 20;
/// What has just been stored is still on its way to all holders. Only what takes longer is missing.
const LAG_MAX: Duration = Duration::from_secs(5);
/// Chunks that were needed within this time may be part of an upload that is being sent here.
const RECENT_MS: u64 = 60_000;
/// After so many pauses in a row without an arrival, nobody is sending them.
const IDLE_PAUSES_MAX: u32 = 10;
/// After so many rounds in a row that have failed, the failure is reported.
const FAILURES_MAX: u32 = 3;
/// The pause after a round grows with the time that it took, up to this.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How often all chunks and lists are compared, for those that were damaged or have expired here.
const FULL_INTERVAL: Duration = Duration::from_secs(3600);

/// How far the collections of the other node have been copied.
struct Cursor {
    start: u64,
    positions: [u64; ALL.len()],
    last_full: Instant,
}

impl Repair {
    /// Runs until it is aborted.
    pub(super) async fn follow(self: Arc<Self>, node: NodeId) {
        let mut cursor = Cursor { start: 0, positions: [0; ALL.len()], last_full: Instant::now() };
        let mut failures = 0;
        loop {
            let begun = Instant::now();
            let copied = match self.ask(node).await {
                Answer::Report(theirs) => self.round(node, &theirs, &mut cursor).await,
                Answer::Down | Answer::Late => {
                    Err(Error::Unavailable("it does not answer".to_owned()))
                }
            };
            failures = if copied.is_ok() { 0 } else { failures + 1 };
            if failures == FAILURES_MAX
                && let Err(error) = &copied
            {
                tracing::warn!(%node, %error, "files and output cannot be copied from a control node");
            }
            self.update(node, |source| match copied {
                Ok(()) => source.failure.clear(),
                Err(_) if failures < FAILURES_MAX => {}
                Err(error) => (source.is_copied, source.failure) = (false, error.to_string()),
            });
            tokio::time::sleep((4 * begun.elapsed()).clamp(INTERVAL, PAUSE_MAX)).await;
        }
    }

    /// Copies all that the node had when it made this report.
    async fn round(
        self: &Arc<Self>,
        node: NodeId,
        theirs: &Copies,
        cursor: &mut Cursor,
    ) -> Result<(), Error> {
        if cursor.start != theirs.start {
            cursor.start = theirs.start;
            cursor.positions.fill(0);
        }
        if cursor.last_full.elapsed() > FULL_INTERVAL {
            cursor.positions[..Kind::Tails as usize].fill(0);
            cursor.last_full = Instant::now();
        }

        let mut copied = Ok(());
        let begun = Instant::now();
        for ((kind, ours), end) in ALL.into_iter().zip(&mut cursor.positions).zip(&theirs.positions)
        {
            if ours == end {
                continue;
            }
            let after = if *ours < *end { *ours } else { 0 };
            let runtime = tokio::runtime::Handle::current();
            let transfer = Transfer { repair: self.clone(), runtime, node, kind, begun };
            // If one collection is full, the others are still copied.
            match on_thread(move || transfer.run(after)).await {
                Ok(()) => *ours = *end,
                Err(error) => copied = copied.and(Err(error)),
            }
        }
        copied?;

        let ours = self.report();
        let has_history =
            (!ours.lacks_history || theirs.lacks_history) && ours.applied >= theirs.applied;
        self.update(node, |source| {
            source.is_copied |= theirs.has_own_tails;
            source.missing = 0;
            source.missing_bytes = 0;
            if has_history && theirs.drained_since_ms.is_some() {
                source.taken_over_ms = theirs.drained_since_ms;
            }
        });
        Ok(())
    }

    fn update(&self, node: NodeId, change: impl FnOnce(&mut Source)) {
        self.progress().sources.get_mut(&node).map(change);
    }
}

/// The copying of one collection in one round. It blocks.
struct Transfer {
    repair: Arc<Repair>,
    runtime: tokio::runtime::Handle,
    node: NodeId,
    kind: Kind,
    begun: Instant,
}

impl Transfer {
    fn run(&self, after: u64) -> Result<(), Error> {
        let mut inventory =
            self.ask(Wanted::Inventory(Inventory { collection: self.kind.into(), after }));
        loop {
            let page = std::iter::from_fn(|| inventory.entry().transpose()).take(PAGE_ENTRIES_MAX);
            match page.collect::<Result<Vec<Entry>, Error>>()? {
                page if page.is_empty() => return Ok(()),
                page => self.fetch_missing(page)?,
            }
        }
    }

    fn fetch_missing(&self, mut entries: Vec<Entry>) -> Result<(), Error> {
        let fetching = &self.repair.fetching[self.kind as usize];
        let _one = fetching.lock().unwrap_or_else(PoisonError::into_inner);
        let ours = self.repair.collection(self.kind);
        ours.retain_wanted(&mut entries);
        if self.kind == Kind::Chunks {
            wait_for_arrivals(&mut entries, |entries| {
                self.report_missing(entries);
                std::thread::sleep(INTERVAL);
                ours.retain_wanted(entries);
            });
        }

        while !entries.is_empty() {
            self.report_missing(&entries);
            let mut bytes = 0;
            let batch = entries.iter().take(BATCH_ENTRIES_MAX).take_while(|entry| {
                bytes += entry.bytes;
                bytes <= BATCH_BYTES
            });
            let count = batch.count().max(1);
            let content =
                Content { collection: self.kind.into(), entries: entries.drain(..count).collect() };
            ours.receive(&mut self.ask(Wanted::Content(content)))?;
        }
        Ok(())
    }

    fn report_missing(&self, entries: &[Entry]) {
        self.repair.update(self.node, |source| {
            source.is_copied &= self.begun.elapsed() < LAG_MAX;
            source.set_collection(self.kind);
            source.missing = entries.len() as u64;
            source.missing_bytes = entries.iter().map(|entry| entry.bytes).sum();
        });
    }

    fn ask(&self, wanted: Wanted) -> EntryReader {
        EntryReader::open(&self.runtime, self.repair.this_node.dialer.clone(), self.node, wanted)
    }
}

/// Returns once the missing entries no longer arrive by themselves. `pause` waits, and removes those
/// that have.
///
/// A round often finds a large upload that its node is still sending to all holders. Fetching it too
/// would transfer and write everything twice. A single batch is not worth the wait.
fn wait_for_arrivals(missing: &mut Vec<Entry>, mut pause: impl FnMut(&mut Vec<Entry>)) {
    let recent = missing.iter().filter(|entry| entry.age_ms < RECENT_MS);
    if recent.map(|entry| entry.bytes).sum::<u64>() <= BATCH_BYTES {
        return;
    }

    let mut idle_pauses = 0;
    while !missing.is_empty() && idle_pauses < IDLE_PAUSES_MAX {
        let before = missing.len();
        pause(missing);
        idle_pauses = if missing.len() < before { 0 } else { idle_pauses + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of these missing chunks are fetched, and after how many pauses, if so many arrive in each.
    fn fetched_and_pauses(chunks: usize, age_ms: u64, arrivals: &[usize]) -> (usize, usize) {
        let chunk = Entry { bytes: files::CHUNK_BYTES as u64, age_ms, ..Entry::default() };
        let mut missing = vec![chunk; chunks];
        let mut pauses = 0;
        wait_for_arrivals(&mut missing, |missing| {
            missing.drain(..arrivals.get(pauses).copied().unwrap_or(0));
            pauses += 1;
        });
        (missing.len(), pauses)
    }

    #[test]
    fn what_another_node_is_sending_is_not_fetched_too() {
        assert_eq!(fetched_and_pauses(100, 0, &[50, 0, 0, 49, 1]), (0, 5));
        assert_eq!(fetched_and_pauses(100, 0, &[30]), (70, 11), "its sender has failed");
        assert_eq!(fetched_and_pauses(100, 0, &[]), (100, 10), "nobody sends it");
        assert_eq!(fetched_and_pauses(100, RECENT_MS, &[]), (100, 0), "an old upload");
        assert_eq!(fetched_and_pauses(16, 0, &[]), (16, 0), "a single batch");
    }
}
