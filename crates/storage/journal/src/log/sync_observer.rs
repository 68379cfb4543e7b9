//! Reporting the duration of syncs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A callback that receives the duration of each sync that proposals wait for. It is called by the thread
/// that writes the log.
///
/// It must not block, as all proposals wait for it. By default nothing is reported.
#[derive(Clone, Default)]
pub struct SyncObserver(Option<Arc<dyn Fn(Duration) + Send + Sync>>);

impl SyncObserver {
    /// Creates an observer that calls `observer`.
    pub fn new(observer: impl Fn(Duration) + Send + Sync + 'static) -> SyncObserver {
        SyncObserver(Some(Arc::new(observer)))
    }

    /// Reports one sync.
    pub fn observe(&self, time: Duration) {
        if let Some(observer) = &self.0 {
            observer(time);
        }
    }
}

impl fmt::Debug for SyncObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SyncObserver")
    }
}
