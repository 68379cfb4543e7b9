//! Limits the output that is buffered for slow readers.
//!
//! A reader that stops reading must not cost the node its memory, however many there are, nor slow
//! down other readers. All readers share one budget; in addition, each reader may always buffer a
//! little of its own. A reader waits before it fetches more output, and not with that output in its
//! hands, where no budget would cover it.

use tokio::sync::{Semaphore, SemaphorePermit, watch};

/// The budget shared by all readers of this process, in units of [`UNIT_BYTES`].
static SHARED: Semaphore = Semaphore::const_new(SHARED_BYTES / UNIT_BYTES);
const SHARED_BYTES: usize = 16 << 20;
const UNIT_BYTES: usize = 1 << 10;
/// What a reader may buffer beyond the shared budget. The last chunk may exceed it.
pub(crate) const OWN_BYTES: usize = 16 << 10;

/// The budget of one reader.
#[derive(Debug)]
pub(crate) struct ReaderBudget {
    shared: &'static Semaphore,
    /// How much it buffers beyond the shared budget.
    own_bytes: watch::Sender<usize>,
}

/// Accounts for buffered output until it is dropped.
#[derive(Debug)]
pub struct BufferPermit(Permit);

#[derive(Debug)]
enum Permit {
    Shared { _permit: SemaphorePermit<'static> },
    Own { bytes: usize, of: watch::Sender<usize> },
}

impl ReaderBudget {
    pub(crate) fn new() -> ReaderBudget {
        ReaderBudget::within(&SHARED)
    }

    pub(crate) fn within(shared: &'static Semaphore) -> ReaderBudget {
        ReaderBudget { shared, own_bytes: watch::Sender::new(0) }
    }

    /// Accounts for this many bytes, in the shared budget if that has room.
    pub(crate) fn take(&self, bytes: usize) -> BufferPermit {
        self.take_shared(bytes).unwrap_or_else(|| {
            let bytes = bytes.max(UNIT_BYTES);
            self.own_bytes.send_modify(|own| *own += bytes);
            BufferPermit(Permit::Own { bytes, of: self.own_bytes.clone() })
        })
    }

    /// `None` if the shared budget has no room.
    pub(crate) fn take_shared(&self, bytes: usize) -> Option<BufferPermit> {
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES).max(1)).ok()?;
        let permit = self.shared.try_acquire_many(units).ok()?;
        Some(BufferPermit(Permit::Shared { _permit: permit }))
    }

    /// Waits until the reader may fetch another chunk.
    pub(crate) async fn wait_for_room(&self) {
        // The sender is `self`, so this cannot fail.
        let _ = self.own_bytes.subscribe().wait_for(|own| *own < OWN_BYTES).await;
    }
}

impl Drop for BufferPermit {
    fn drop(&mut self) {
        if let Permit::Own { bytes, of } = &self.0 {
            of.send_modify(|own| *own -= bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const PIECE: usize = 64 << 10;

    /// Buffers chunks until the reader has to wait.
    fn fill(reader: &ReaderBudget, bytes: usize) -> Vec<BufferPermit> {
        let mut waiting = Vec::new();
        while reader.wait_for_room().now_or_never().is_some() {
            waiting.push(reader.take(bytes));
        }
        waiting
    }

    #[test]
    fn stalled_readers_share_a_budget_but_keep_one_piece_each() {
        static BUDGET: Semaphore = Semaphore::const_new(SHARED_BYTES / UNIT_BYTES);
        let stopped: Vec<ReaderBudget> = (0..40).map(|_| ReaderBudget::within(&BUDGET)).collect();
        let waiting: Vec<_> = stopped.iter().flat_map(|reader| fill(reader, PIECE)).collect();
        assert_eq!(waiting.len(), SHARED_BYTES / PIECE + stopped.len());

        // A reader that does read is not affected.
        let reader = ReaderBudget::within(&BUDGET);
        for _ in 0..1000 {
            assert_eq!(fill(&reader, PIECE).len(), 1);
        }
        assert_eq!(fill(&reader, 10).len(), OWN_BYTES / UNIT_BYTES);
    }
}
