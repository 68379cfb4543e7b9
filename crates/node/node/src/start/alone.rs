//! Ends a worker whose cluster has gone, so that its machine does not run for ever.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;

/// How often the node looks whether its last task has ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Takes the node down once it has not been registered for `limit`, and runs no task.
pub(super) async fn end_after(
    limit: Duration,
    mut registered: watch::Receiver<bool>,
    running: Arc<AtomicU64>,
    down: watch::Sender<bool>,
) {
    while registered.wait_for(|is_so| !is_so).await.is_ok() {
        let is_due = async {
            tokio::time::sleep(limit).await;
            while running.load(Ordering::Relaxed) > 0 {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            _ = registered.wait_for(|is_so| *is_so) => {}
            () = is_due => {
                tracing::warn!(seconds = limit.as_secs(), "the node is shutting down: it has had no contact with its cluster");
                down.send_replace(true);
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_ends_after_a_whole_day_alone_and_never_while_a_task_runs() {
        let registered = watch::Sender::new(false);
        let running = Arc::new(AtomicU64::new(0));
        let down = watch::Sender::new(false);
        let hour = Duration::from_secs(3600);
        tokio::spawn(end_after(24 * hour, registered.subscribe(), running.clone(), down.clone()));
        let is_down_after = async |is_registered, tasks, hours: u32| {
            registered.send_replace(is_registered);
            running.store(tasks, Ordering::Relaxed);
            tokio::time::sleep(hours * hour).await;
            *down.borrow()
        };
        assert!(!is_down_after(false, 0, 23).await);
        assert!(!is_down_after(true, 0, 48).await);
        assert!(!is_down_after(false, 0, 23).await);
        assert!(!is_down_after(false, 1, 2).await);
        assert!(is_down_after(false, 0, 1).await);
    }
}
