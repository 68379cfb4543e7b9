//! `windlass cluster snapshot save`: writes a snapshot to a file and verifies it on the way.

use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use client::{Client, Target};
use node::cluster_snapshot::{Fault, SnapshotSummary, check};
use proto::api::{SnapshotPiece, TakeSnapshotRequest};
use system::durable::NewFile;

use super::summary::warn_of_missing_files;
use crate::failure::{Failure, chain};
use crate::show::out;
use crate::show::table::printable;

const EXAMPLES: &str = "\
Examples:
  windlass cluster snapshot save /backup/cluster.snap
  windlass cluster snapshot save - | ssh backup 'cat > cluster.snap'

The snapshot includes everything that was acknowledged before, and does not
interrupt work. It contains registered jobs and unfinished runs with their files,
idempotency keys, tokens (as hashes) and nodes, but no history, output or
encryption keys: keep DATA_DIR/secrets.key with it, or the secrets of its jobs
are lost. FILE appears only when it has been verified. If files are missing that
it should have, the exit code is 1.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// File to write (`-`: stdout)
    file: PathBuf,
    /// Leave out uploads and artifacts
    ///
    /// A warning names the jobs and runs that need them. Lists of items and files for standard input are always included.
    #[arg(long)]
    no_files: bool,
}

/// Pieces that may be queued for verification.
const WAITING_MAX: usize = 4;

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut destination = Destination::open(&args.file)?;
    let mut client = Client::connect(&target).await?;
    let checked = take(&mut client, &mut destination, !args.no_files).await?;
    destination.finish()?;
    let Some(checked) = checked else { return Ok(0) };
    warn_of_missing_files(&checked);
    let lacks_files = !checked.incomplete.is_empty() && !args.no_files;
    if lacks_files || !checked.lists_missing.is_empty() {
        return Err(Failure::new(
            "the snapshot is saved, but no node that answered has all of its files",
        )
        .hint("see `windlass cluster status`, or apply or submit those jobs again"));
    }

    let head = &checked.head;
    let runs = checked.runs;
    let s = if runs == 1 { "" } else { "s" };
    out::note(format!(
        "cluster {} at index {} with {runs} run{s}, {}; keep DATA_DIR/secrets.key beside it",
        head.cluster_id,
        head.index,
        model::text::size(checked.bytes),
    ));
    Ok(0)
}

/// Sends every piece to the destination, and to a thread that verifies it. Returns no summary of a snapshot
/// that is whole, but of a later version.
async fn take(
    client: &mut Client,
    destination: &mut Destination,
    files: bool,
) -> Result<Option<SnapshotSummary>, Failure> {
    let what = "take a snapshot of the cluster";
    let answer = client.rpc.take_snapshot(TakeSnapshotRequest { files }).await;
    let mut pieces = answer.map_err(|status| client.failure(what, &status))?.into_inner();
    let (sender, receiver) = sync_channel(WAITING_MAX);
    let checking = tokio::task::spawn_blocking(move || check(Pieces::new(receiver)));
    let taken = forward(client, &mut pieces, destination, &sender).await;
    drop(sender);
    let checked = checking.await.map_err(|error| Failure::new(error.to_string()))?;
    taken?;
    if let Err(Fault::TooNew { version, is_whole: true, .. }) = &checked {
        let version = printable(version);
        out::note(format!(
            "the checksums of the snapshot are valid, but only version {version} or later can read it; keep DATA_DIR/secrets.key beside it"
        ));
        return Ok(None);
    }
    checked.map(Some).map_err(|fault| match fault {
        Fault::Truncated { .. } => Failure::new(format!("cannot {what}: the node aborted it"))
            .hint("its log says why; then try again"),
        fault => Failure::new(format!("cannot {what}: {}", chain(&fault))),
    })
}

async fn forward(
    client: &Client,
    pieces: &mut tonic::Streaming<SnapshotPiece>,
    destination: &mut Destination,
    checked: &SyncSender<Vec<u8>>,
) -> Result<(), Failure> {
    loop {
        let piece = pieces.message().await;
        let piece = piece.map_err(|status| client.failure("take the whole snapshot", &status))?;
        let Some(SnapshotPiece { data, .. }) = piece else { return Ok(()) };
        destination.write(&data)?;
        // The verifier stops at the first fault, which it reports itself.
        if checked.send(data).is_err() {
            return Ok(());
        }
    }
}

/// Where the snapshot is written.
enum Destination {
    Stdout,
    /// Written under a temporary name and renamed when complete.
    File {
        new: NewFile,
        path: PathBuf,
    },
}

impl Destination {
    fn open(path: &Path) -> Result<Destination, Failure> {
        if path == Path::new("-") {
            return if io::stdout().is_terminal() {
                Err(Failure::usage("a snapshot cannot be written to a terminal")
                    .hint("name a file, or use a pipe: `windlass cluster snapshot save - | …`"))
            } else {
                Ok(Destination::Stdout)
            };
        }
        if path.file_name().is_none() {
            return Err(Failure::usage(format!("`{}` names no file", path.display())));
        }
        let path = file_to_replace(path)?;
        let new = NewFile::beside(&path).map_err(|error| failed("create", &path, &error))?;
        Ok(Destination::File { new, path })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        match self {
            Destination::Stdout => out::data(bytes),
            Destination::File { new, path } => {
                new.file().write_all(bytes).map_err(|error| failed("write", path, &error))
            }
        }
    }

    fn finish(self) -> Result<(), Failure> {
        let Destination::File { new, path } = self else { return Ok(()) };
        new.rename_to(&path).map_err(|error| failed("write", &path, &error))
    }
}

/// The file behind any links. A rename would put the snapshot in the place of a link, a pipe or a device.
fn file_to_replace(path: &Path) -> Result<PathBuf, Failure> {
    if path.symlink_metadata().is_err() {
        return Ok(path.to_owned());
    }
    let metadata = path.metadata().map_err(|error| failed("follow the link", path, &error))?;
    if !metadata.is_file() {
        return Err(Failure::usage(format!("`{}` is not a regular file", path.display()))
            .hint("name a file, or redirect: `windlass cluster snapshot save - > …`"));
    }
    path.canonicalize().map_err(|error| failed("follow the link", path, &error))
}

fn failed(what: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot {what} `{}`: {error}", path.display()))
}

/// Adapts a channel of pieces to `Read`.
struct Pieces {
    receiver: Receiver<Vec<u8>>,
    piece: Vec<u8>,
    taken: usize,
}

impl Pieces {
    fn new(receiver: Receiver<Vec<u8>>) -> Pieces {
        Pieces { receiver, piece: Vec::new(), taken: 0 }
    }
}

impl Read for Pieces {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.piece.len() {
            match self.receiver.recv() {
                Ok(piece) => {
                    self.piece = piece;
                    self.taken = 0;
                }
                Err(_) => return Ok(0),
            }
        }
        let count = out.len().min(self.piece.len() - self.taken);
        out[..count].copy_from_slice(&self.piece[self.taken..self.taken + count]);
        self.taken += count;
        Ok(count)
    }
}
