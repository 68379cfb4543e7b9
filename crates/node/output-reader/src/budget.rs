//! Limits the output that is buffered for slow readers.
//!
//! A reader that stops reading must not cost the node its memory, however many there are, nor slow
//! down other readers. All readers share one budget; in addition, each reader may always buffer one
//! piece of its own.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// The budget shared by all readers of this process, in units of [`UNIT_BYTES`].
static SHARED: Semaphore = Semaphore::const_new(SHARED_BYTES / UNIT_BYTES);
const SHARED_BYTES: usize = 16 << 20;
const UNIT_BYTES: usize = 1 << 10;

/// The budget of one reader.
#[derive(Debug)]
pub(crate) struct ReaderBudget {
    own: Arc<Semaphore>,
}

/// Accounts for buffered output until it is dropped.
#[derive(Debug)]
pub struct BufferPermit {
    _permit: Permit,
}

#[derive(Debug)]
enum Permit {
    Shared { _permit: SemaphorePermit<'static> },
    Own { _permit: OwnedSemaphorePermit },
}

impl ReaderBudget {
    pub(crate) fn new() -> ReaderBudget {
        ReaderBudget { own: Arc::new(Semaphore::new(1)) }
    }

    /// Waits until the reader may buffer this many bytes.
    pub(crate) async fn take(&self, bytes: usize) -> BufferPermit {
        let units = bytes.div_ceil(UNIT_BYTES).clamp(1, SHARED_BYTES / UNIT_BYTES) as u32;
        let permit = tokio::select! {
            biased;
            Ok(permit) = SHARED.acquire_many(units) => Permit::Shared { _permit: permit },
            Ok(permit) = self.own.clone().acquire_owned() => Permit::Own { _permit: permit },
            // Neither semaphore is ever closed.
            else => std::future::pending().await,
        };
        BufferPermit { _permit: permit }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn stalled_readers_share_a_budget_but_keep_one_piece_each() {
        const PIECE: usize = 64 << 10;
        let stopped: Vec<ReaderBudget> = (0..40).map(|_| ReaderBudget::new()).collect();
        let mut waiting = Vec::new();
        for reader in &stopped {
            let more = tokio::time::timeout(Duration::from_millis(20), async {
                loop {
                    waiting.push(reader.take(PIECE).await);
                }
            });
            assert!(more.await.is_err());
        }
        let pieces = SHARED_BYTES / PIECE + stopped.len();
        assert!(waiting.len() <= pieces, "{} pieces", waiting.len());
        // A reader that does read is not affected.
        let reader = ReaderBudget::new();
        for _ in 0..1000 {
            drop(reader.take(PIECE).await);
        }
    }
}
