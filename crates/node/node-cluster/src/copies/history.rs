//! Copies history from another control node, after this node has continued from a snapshot of the
//! journal.
//!
//! This node never sees the entries that the snapshot replaces, so it gets their facts as history
//! files. New facts are held back meanwhile, because the files replace all local history.

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use history::{Fact, History, HistoryFile};
use model::NodeId;
use peer::Dialer;
use peer::service::Refused as ServiceRefusal;
use proto::peer::Piece;
use proto::peer::copy_request::{History as Wanted, Wanted as Kind};
use system::blocking::in_place;
use tokio::sync::mpsc;

use crate::contacts::Contacts;
use crate::pieces::{PIECE_BYTES, next_piece};

/// How often all control nodes are asked, and the pause between rounds.
const ROUNDS: usize = 20;
const ROUNDS_AGAIN: usize = 2;
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
/// Facts that are held back at most. With more, history continues without the files.
const WAITING_MAX: usize = 1_000_000;

/// Copies history from other control nodes.
pub struct HistoryCopier {
    pub history: Arc<History>,
    pub dialer: Arc<Dialer>,
    pub contacts: Arc<Contacts>,
    pub runtime: tokio::runtime::Handle,
}

/// Facts that are held back while history is copied.
#[derive(Default)]
pub struct PendingFacts {
    entries: Vec<(u64, Vec<Fact>)>,
    facts: usize,
}

impl PendingFacts {
    /// Holds facts back. Returns `false` if there are too many to wait any longer.
    pub fn add(&mut self, entries: Vec<(u64, Vec<Fact>)>) -> bool {
        self.facts += entries.iter().map(|(_, facts)| facts.len()).sum::<usize>();
        self.entries.extend(entries);
        self.facts <= WAITING_MAX
    }

    /// The facts that were held back.
    pub fn entries(self) -> Vec<(u64, Vec<Fact>)> {
        self.entries
    }
}

impl HistoryCopier {
    /// Starts to copy the history up to this entry, and calls `done` with whether it succeeded.
    pub fn begin<D>(&self, through: u64, done: impl FnOnce(bool) -> D + Send + 'static)
    where
        D: Future<Output = ()> + Send,
    {
        let history = self.history.clone();
        let dialer = self.dialer.clone();
        let contacts = self.contacts.clone();
        background::Essential.spawn_on(&self.runtime, "history copy", async move {
            let copied = fetch(&history, &dialer, &contacts, through).await;
            done(copied).await;
        });
    }
}

/// Returns whether a node has sent all of it.
async fn fetch(history: &History, dialer: &Dialer, contacts: &Contacts, through: u64) -> bool {
    // A node that has given up before serves what it has, and must not stop that for long.
    for _ in 0..if history.is_incomplete() { ROUNDS_AGAIN } else { ROUNDS } {
        let others = contacts.all();
        if others.is_empty() {
            return false;
        }
        for (node, _) in others {
            match fetch_from(history, dialer, node, through).await {
                Ok(bytes) => {
                    tracing::info!(%node, bytes, "history was copied from another node");
                    return true;
                }
                Err(why) => tracing::debug!(%node, "history was not copied: {why}"),
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    false
}

async fn fetch_from(
    history: &History,
    dialer: &Dialer,
    node: NodeId,
    through: u64,
) -> Result<u64, String> {
    let text = |error: &dyn std::error::Error| error.to_string();
    let wanted = Kind::History(Wanted { through });
    let mut pieces = dialer.copy(node, wanted).await.map_err(|error| text(&error))?;
    let mut incoming = history.incoming().map_err(|error| text(&error))?;
    let mut total = 0;
    loop {
        let Piece { file, bytes, last } = next_piece(&mut pieces).await?;
        total += bytes.len() as u64;
        in_place(|| {
            if let Some(name) = file {
                incoming.begin(&name)?;
            }
            if bytes.is_empty() { Ok(()) } else { incoming.write(&bytes) }
        })
        .map_err(|error| text(&error))?;
        if last {
            break;
        }
    }
    let finished = in_place(|| incoming.finish());
    finished.map_err(|error| text(&error))?;
    Ok(total)
}

/// Sends the files of this node's history once they include all entries up to `through`.
pub(super) async fn send(
    history: Arc<History>,
    through: u64,
    pieces: mpsc::Sender<Piece>,
) -> Result<(), ServiceRefusal> {
    let failed = |error: &dyn std::error::Error| ServiceRefusal::Unavailable(error.to_string());
    let files = in_place(|| history.files(through)).map_err(|error| failed(&error))?;
    let lacking = || ServiceRefusal::Unavailable("history lacks entries here, too".to_owned());
    for copied in files.ok_or_else(lacking)? {
        if send_file(copied, &pieces).await.map_err(|error| failed(&error))?.is_none() {
            return Ok(());
        }
    }
    let end = Piece { last: true, ..Piece::default() };
    let _ = pieces.send(end).await; // The receiver may have gone.
    Ok(())
}

/// Returns `None` if the receiver is gone.
async fn send_file(
    copied: HistoryFile,
    pieces: &mpsc::Sender<Piece>,
) -> std::io::Result<Option<()>> {
    let HistoryFile { name, file, bytes } = copied;
    let mut rest = file.take(bytes);
    let mut name = Some(name);
    loop {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let count = in_place(|| rest.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece))?;
        if count == 0 && name.is_none() {
            return Ok(Some(()));
        }
        let piece = Piece { file: name.take(), bytes: piece, last: false };
        if pieces.send(piece).await.is_err() {
            return Ok(None);
        }
    }
}
