//! Entries and their content as one stream of bytes, sent in pieces. Both ends block.

use std::io;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use files::Error;
use model::NodeId;
use peer::Dialer;
use prost::Message;
use proto::peer::copy_request::Wanted;
use proto::peer::{Entry, Piece};
use tokio::sync::mpsc;

use crate::pieces::{PIECE_BYTES, next_piece};

/// The most content that is read into memory at once: more than any tail has.
const BYTES_MAX: u64 = 1 << 20;

/// The sending end.
pub(super) struct EntryWriter {
    pieces: mpsc::Sender<Piece>,
    buffer: Vec<u8>,
}

impl EntryWriter {
    pub(super) fn new(pieces: mpsc::Sender<Piece>) -> EntryWriter {
        EntryWriter { pieces, buffer: Vec::new() }
    }

    /// Writes an entry. Its content may follow.
    pub(super) fn entry(&mut self, entry: &Entry) -> io::Result<()> {
        let length = u8::try_from(entry.encoded_len()).map_err(io::Error::other)?;
        io::Write::write_all(self, &[&[length][..], &entry.encode_to_vec()].concat())
    }

    /// Marks the stream as complete.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.send(true)
    }

    fn send(&mut self, last: bool) -> io::Result<()> {
        let piece = Piece { file: None, bytes: std::mem::take(&mut self.buffer), last };
        self.pieces.blocking_send(piece).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl io::Write for EntryWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() == PIECE_BYTES {
            self.send(false)?;
        }
        let count = bytes.len().min(PIECE_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The receiving end. Whatever goes wrong with the other node is [`Error::Unavailable`].
pub(super) struct EntryReader {
    pieces: mpsc::Receiver<Result<Piece, String>>,
    rest: Bytes,
    is_last: bool,
}

impl EntryReader {
    /// Asks another node. The task that does so ends with the stream or the reader.
    pub(super) fn open(
        runtime: &tokio::runtime::Handle,
        dialer: Arc<Dialer>,
        node: NodeId,
        wanted: Wanted,
    ) -> EntryReader {
        let (sender, pieces) = mpsc::channel(1);
        background::Isolated.spawn_on(runtime, "repair stream", async move {
            let mut stream = match dialer.copy(node, wanted).await {
                Ok(stream) => stream,
                Err(error) => {
                    let _ = sender.send(Err(error.to_string())).await; // The reader may have gone.
                    return;
                }
            };
            loop {
                let piece = next_piece(&mut stream).await;
                let goes_on = piece.as_ref().is_ok_and(|piece| !piece.last);
                if sender.send(piece).await.is_err() || !goes_on {
                    return;
                }
            }
        });
        EntryReader { pieces, rest: Bytes::new(), is_last: false }
    }

    /// The next entry; `None` at the end of a complete stream.
    pub(super) fn entry(&mut self) -> Result<Option<Entry>, Error> {
        if !self.fill()? {
            return Ok(None);
        }
        let length = self.rest.get_u8();
        Entry::decode(&self.bytes(length.into())?[..]).map(Some).map_err(|_| malformed())
    }

    /// Reads small content.
    pub(super) fn bytes(&mut self, length: u64) -> Result<Vec<u8>, Error> {
        if length > BYTES_MAX {
            return Err(malformed());
        }
        let mut all = Vec::new();
        self.content(length, |bytes| {
            all.extend_from_slice(bytes);
            Ok(())
        })?;
        Ok(all)
    }

    /// Passes on content of this length, piece by piece.
    pub(super) fn content(
        &mut self,
        mut length: u64,
        mut take: impl FnMut(&[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        while length > 0 {
            if !self.fill()? {
                return Err(malformed());
            }
            let count = length.min(self.rest.len() as u64);
            take(&self.rest.split_to(count as usize))?;
            length -= count;
        }
        Ok(())
    }

    /// Waits for bytes. Returns whether there are any.
    fn fill(&mut self) -> Result<bool, Error> {
        while self.rest.is_empty() && !self.is_last {
            let piece = self.pieces.blocking_recv().unwrap_or(Err("the node stops".to_owned()));
            let Piece { bytes, last, .. } = piece.map_err(Error::Unavailable)?;
            self.rest = bytes.into();
            self.is_last = last;
        }
        Ok(!self.rest.is_empty())
    }
}

fn malformed() -> Error {
    Error::Unavailable("what it sends cannot be read".to_owned())
}

#[cfg(test)]
mod tests {
    use files::{Sink, Store, StoreLimits};

    use super::*;
    use crate::repair::collections::Collection;

    /// What a writer has sent, without the last `cut` pieces.
    fn sent(write: impl FnOnce(&mut EntryWriter) -> io::Result<()>, cut: usize) -> EntryReader {
        let (sender, mut written) = mpsc::channel(99);
        let (passed, pieces) = mpsc::channel(99);
        let mut writer = EntryWriter::new(sender);
        write(&mut writer).and_then(|()| writer.finish()).unwrap();
        while written.len() > cut {
            passed.try_send(Ok(written.try_recv().unwrap())).unwrap();
        }
        EntryReader { pieces, rest: Bytes::new(), is_last: false }
    }

    #[test]
    fn only_whole_and_undamaged_content_is_stored() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let keep = Store::IN_USE;
        let limits = StoreLimits { bytes_max: 1 << 30, reserve_bytes: 0, keep, is_durable: false };
        let [from, to] = dirs.each_ref().map(|dir| Store::open(dir.path(), limits).unwrap());
        let chunks = [vec![7; 3 * PIECE_BYTES], vec![], b"damaged".to_vec(), b"gone".to_vec()];
        let hashes = chunks.each_ref().map(|chunk| files::hash(chunk));
        from.put(chunks.map(Bytes::from).to_vec()).unwrap();
        let mut listed = sent(|writer| Collection::list(&from, 0, writer), 0);
        let entries: Vec<Entry> = std::iter::from_fn(|| listed.entry().unwrap()).collect();
        assert_eq!(entries.len(), 4);
        let path = |at: usize| dirs[0].path().join(hex::encode(hashes[at]));
        std::fs::write(path(2), "DAMAGED").unwrap();
        std::fs::remove_file(path(3)).unwrap();

        let broken = to.receive(&mut sent(|writer| from.send(&entries, writer), 1));
        assert!(matches!(broken, Err(Error::Unavailable(_))), "{broken:?}");
        assert_eq!(std::fs::read_dir(dirs[1].path()).unwrap().count(), 0);
        to.receive(&mut sent(|writer| from.send(&entries, writer), 0)).unwrap();
        assert_eq!(hashes.map(|hash| to.read(&hash).is_ok()), [true, true, false, false]);
        assert_eq!(std::fs::read_dir(dirs[1].path()).unwrap().count(), 2);
    }
}
