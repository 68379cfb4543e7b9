//! What must go on while the driver waits for etcd. None of it ever returns.

use std::time::Duration;

use journal::Leadership;
use tokio::time::{Instant, sleep, sleep_until};

use super::LOOK_INTERVAL;
use crate::seen::SeenFile;
use crate::shared::Shared;

/// How often the head is noted on disk. Syncing it with each entry would add a second disk to each commit.
const NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// Renews the lease often enough that an endpoint or two can fail in between.
pub(super) async fn renew_lease(shared: &Shared) {
    let ttl = shared.config.lock_ttl;
    loop {
        let next = Instant::now() + ttl / 5;
        let lease = shared.known().lease;
        if let Some(lease) = lease
            && let Err(failure) = shared.client.renew(lease, ttl / 4).await
        {
            tracing::debug!(?failure, "the lease in etcd was not renewed");
        }
        sleep_until(next).await;
    }
}

/// Stops believing in a leader, this node or another, once its lock may have expired. Safety does not depend
/// on this clock: appends and barriers ask etcd.
pub(super) async fn doubt_leader(shared: &Shared) {
    loop {
        let expires = shared.known().confirmed + shared.config.lock_ttl;
        if expires <= Instant::now() {
            shared.forget_leader();
        }
        sleep_until(expires.max(Instant::now() + LOOK_INTERVAL)).await;
    }
}

/// Wakes the driver when another node has appended, or the lock is free.
///
/// Events are only hints, and the driver reads the keys itself. So it does not matter that a watch can lose
/// events, fall behind a compaction, or stay silent.
pub(super) async fn watch_leader(shared: &Shared) {
    let mut leadership = shared.leadership.subscribe();
    let leads = |now: &Leadership| matches!(now, Leadership::Leader(_));
    loop {
        let _ = leadership.wait_for(|now| !leads(now)).await;
        let keys = shared.client.keys.head_and_lock();
        tokio::select! {
            () = shared.client.watch(keys, || shared.wake.notify_one()) => {}
            _ = leadership.wait_for(leads) => {}
        }
        sleep(LOOK_INTERVAL).await;
    }
}

pub(super) async fn note_head(shared: &Shared, file: &SeenFile) {
    let mut has_failed = false;
    loop {
        sleep(NOTE_INTERVAL).await;
        let head = shared.known().head;
        let written = file.write(head).await;
        if !has_failed && let Err(error) = &written {
            tracing::warn!(%error, "after a restart, this node may not notice that etcd was restored");
        }
        has_failed = written.is_err();
    }
}
