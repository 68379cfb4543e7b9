//! Runs blocking work on threads made for it, so that it does not hold up other tasks.
//!
//! A single-threaded runtime, as simulations use, does the work in place: work on another thread
//! would finish at an arbitrary time, and a seed would no longer repeat a run.

use std::mem::MaybeUninit;
use std::panic::resume_unwind;
use std::sync::Mutex;
use std::thread::{self, Scope};

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Starts blocking work. Dropping the handle does not cancel it.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    match is_alone() {
        true => tokio::spawn(async move { work() }),
        false => tokio::task::spawn_blocking(work),
    }
}

/// Does blocking work on this thread while other tasks continue on others.
pub fn in_place<T>(work: impl FnOnce() -> T) -> T {
    match is_alone() {
        true => work(),
        false => tokio::task::block_in_place(work),
    }
}

/// Does two pieces of blocking work at the same time; one after the other if no thread can be started.
///
/// Each gets a new thread, because glibc hands out its malloc arenas in turn, and a node has only
/// two. Every other new thread shares the arena of the caller, and both would wait for its lock.
pub fn side_by_side<A: Send, B: Send>(
    first: impl Fn() -> A + Sync,
    second: impl Fn() -> B + Sync,
) -> (A, B) {
    in_place(|| {
        thread::scope(|scope| {
            let (first, second) = (start(scope, &first), start(scope, &second));
            (first(), second())
        })
    })
}

/// Maps the two halves of a list [`side_by_side`].
///
/// The results are written where they belong, since joining 100,000 tasks takes a third as long as
/// decoding them.
pub fn map_halves<T: Sync, U: Send>(items: &[T], map: impl Fn(&T) -> U + Sync) -> Vec<U> {
    let (count, mut all) = (items.len(), Vec::with_capacity(items.len()));
    let (first, second) = all.spare_capacity_mut()[..count].split_at_mut(count / 2);
    let (first, second) = (Mutex::new(first), Mutex::new(second));
    let fill = |slots: &Mutex<&mut [MaybeUninit<U>]>, items: &[T]| {
        let mut slots = slots.lock().expect("only one thread takes each half");
        for (slot, item) in slots.iter_mut().zip(items) {
            slot.write(map(item));
        }
    };
    side_by_side(|| fill(&first, &items[..count / 2]), || fill(&second, &items[count / 2..]));
    // SAFETY: both halves have as many slots as items, so all were written. A panic does not get here.
    unsafe { all.set_len(count) };
    all
}

/// Starts work on a thread. Returns what waits for its result.
fn start<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: &'scope (impl Fn() -> T + Sync),
) -> impl FnOnce() -> T {
    let thread = thread::Builder::new().spawn_scoped(scope, work);
    move || match thread {
        Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
        Err(_) => work(),
    }
}

/// Whether the runtime has a single thread.
fn is_alone() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn halves_are_mapped_in_order() {
        for count in 0..6 {
            let items: Vec<u8> = (0..count).collect();
            let expected: Vec<_> = items.iter().map(u8::to_string).collect();
            assert_eq!(map_halves(&items, u8::to_string), expected);
        }
    }
}
