//! Runs that have ended but are still needed, and so are neither purged nor expire.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use model::RunId;

use crate::fact::RunHead;

/// Knows which runs are still needed.
pub trait NeededRuns: Send + Sync {
    /// Those runs. This is only called when some are about to be deleted.
    fn needed_runs(&self) -> BTreeSet<RunId>;
}

/// Whom history asks before it deletes runs.
#[derive(Default)]
pub(crate) struct Needed(Mutex<Option<Arc<dyn NeededRuns>>>);

impl Needed {
    pub(crate) fn set(&self, needed: Arc<dyn NeededRuns>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(needed);
    }

    /// Takes the runs that are still needed out of those that are about to be deleted.
    pub(crate) fn remove_from(&self, heads: &mut Vec<RunHead>) {
        if heads.is_empty() {
            return;
        }

        let needed = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(needed) = needed {
            let needed = needed.needed_runs();
            heads.retain(|head| !needed.contains(&head.run));
        }
    }
}
