//! The record of the first task that has failed in this process.

use std::fmt;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::sync::watch;

/// When a node stops by itself, lasting tasks return because their channels close. It has this long to give its own
/// reason, before such a return counts as a failure.
const RETURN_GRACE: Duration = Duration::from_secs(3);

static FIRST: LazyLock<watch::Sender<Option<Failure>>> = LazyLock::new(watch::Sender::default);

/// How a task has failed, and its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A lasting or an essential task has panicked.
    Panicked(&'static str),
    /// A lasting task has returned.
    Returned(&'static str),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Panicked(name) => write!(f, "the background task `{name}` has panicked"),
            Failure::Returned(name) => {
                write!(f, "the background task `{name}` has ended unexpectedly")
            }
        }
    }
}

/// Waits until a task has failed. The caller must stop waiting before it shuts its node down.
pub async fn failure() -> Failure {
    let mut first = FIRST.subscribe();
    // Waiting cannot fail, because the sender is static.
    let _ = first.wait_for(Option::is_some).await;
    let _ = tokio::time::timeout(RETURN_GRACE, first.wait_for(is_panic)).await;
    FIRST.borrow().expect("a failure is never taken back")
}

/// The first panic of a lasting or an essential task, if there was one.
pub fn first_panic() -> Option<Failure> {
    let first = *FIRST.borrow();
    if is_panic(&first) { first } else { None }
}

/// A panic replaces a return: it closes channels while it unwinds, so its effects may be recorded before it.
pub(crate) fn record(failure: Failure) {
    let new = Some(failure);
    FIRST.send_if_modified(|first| {
        let replaces = first.is_none() || (is_panic(&new) && !is_panic(first));
        if replaces {
            *first = new;
        }
        replaces
    });
}

fn is_panic(failure: &Option<Failure>) -> bool {
    matches!(failure, Some(Failure::Panicked(_)))
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Handle;
    use tokio::sync::{Mutex, MutexGuard, oneshot};
    use tokio::task::JoinSet;
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::{AbortOnDrop, Essential, Isolated, Lasting};

    /// Empties the record, and keeps other tests away from it.
    async fn own_record() -> MutexGuard<'static, ()> {
        static LOCK: Mutex<()> = Mutex::const_new(());
        let guard = LOCK.lock().await;
        FIRST.send_replace(None);
        guard
    }

    async fn panics() {
        tokio::task::yield_now().await;
        panic!("on purpose");
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_is_a_failure_at_once_however_the_task_was_started() {
        let mut set = JoinSet::new();
        for policy in [Lasting, Essential] {
            for name in ["task", "runtime", "set", "thread"] {
                let _record = own_record().await;
                match name {
                    "task" => drop(policy.spawn(name, panics())),
                    "runtime" => drop(policy.spawn_on(&Handle::current(), name, panics())),
                    "set" => drop(policy.spawn_in(&mut set, name, panics())),
                    _ => drop(policy.spawn_thread(name, || panic!("on purpose")).unwrap().join()),
                }
                assert_eq!(timeout(RETURN_GRACE / 2, failure()).await, Ok(Failure::Panicked(name)));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_return_of_a_lasting_task_is_a_failure_after_the_grace() {
        let _record = own_record().await;
        let begun = Instant::now();
        Lasting.spawn("gossip", async {});
        assert_eq!(timeout(2 * RETURN_GRACE, failure()).await, Ok(Failure::Returned("gossip")));
        assert!(begun.elapsed() >= RETURN_GRACE);
        assert_eq!(first_panic(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_panic_is_reported_rather_than_its_effects() {
        let _record = own_record().await;
        Lasting.spawn("earlier", async {}).await.unwrap();
        Lasting.spawn("cause", panics()).await.unwrap_err();
        Lasting.spawn("later", panics()).await.unwrap_err();
        assert_eq!(first_panic(), Some(Failure::Panicked("cause")));
    }

    #[tokio::test(start_paused = true)]
    async fn isolated_panics_finished_work_and_aborts_are_no_failures() {
        let _record = own_record().await;
        assert!(Isolated.spawn("request", panics()).await.unwrap_err().is_panic());
        assert_eq!(Essential.spawn("work", async { 7 }).await.unwrap(), 7);

        let (mut sender, receiver) = oneshot::channel::<()>();
        let owned = AbortOnDrop(Lasting.spawn("listener", receiver));
        tokio::task::yield_now().await;
        drop(owned);
        timeout(RETURN_GRACE, sender.closed()).await.unwrap();

        assert!(timeout(2 * RETURN_GRACE, failure()).await.is_err());
    }
}
