//! Spreads work over a few threads.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::Error;

/// Enough to keep a disk, a connection and a CPU busy at once.
const THREADS: usize = 4;

/// Does `work` for each item, and stops at the first error.
pub(crate) fn map<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    map_with(items, |item, (): &mut ()| work(item))
}

/// The same with a value that each thread keeps from one item to the next, such as a buffer.
pub(crate) fn map_with<T: Sync, S: Default, R: Send>(
    items: &[T],
    work: impl Fn(&T, &mut S) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    let next = AtomicUsize::new(0);
    let some = || {
        let mut done = Vec::new();
        let mut kept = S::default();
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(at) else { return Ok(done) };
            let result = work(item, &mut kept);
            done.push((at, result.inspect_err(|_| next.store(items.len(), Ordering::Relaxed))?));
        }
    };
    let mut all = std::thread::scope(|scope| {
        // If a thread cannot be started, the others do its part.
        let start =
            |_| std::thread::Builder::new().name("files".into()).spawn_scoped(scope, some).ok();
        let others: Vec<_> = (1..THREADS.min(items.len())).filter_map(start).collect();
        let mut all: Vec<(usize, R)> = some()?;
        for other in others {
            all.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        Ok::<_, Error>(all)
    })?;
    all.sort_unstable_by_key(|(at, _)| *at);
    Ok(all.into_iter().map(|(_, result)| result).collect())
}
