//! What has happened in the cluster: events, and the audit of who changed what.

use std::sync::Arc;

use history::{Change, ChangeFilter, LogPage, Position};
use model::Refused;
use query::HistoryReader;
use query::events::{EventFilter, EventStream, Ring};

use super::changes::ChangeStream;
use node_cluster::read::StateReader;

/// Reads events and the audit.
#[derive(Clone, Copy)]
pub struct Activity<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) history: &'a HistoryReader,
    pub(crate) events: &'a Arc<Ring>,
}

impl Activity<'_> {
    /// Events after the journal index `after`, or from now on if it is `None`. Fails if events
    /// right after the index are no longer retained.
    pub async fn events(
        &self,
        filter: EventFilter,
        after: Option<u64>,
    ) -> Result<EventStream, Refused> {
        // The ring must not be behind anything already acknowledged to the caller. It is filled just
        // after the view is published.
        let applied = self.state.view().await?.state.applied();
        self.events.reached(applied).await;
        EventStream::new(self.events.clone(), filter, after)
    }

    /// Returns at most `limit` audit entries before this position that match the filter, latest
    /// first.
    pub async fn changes(
        &self,
        filter: ChangeFilter,
        before: Option<Position>,
        limit: usize,
    ) -> Result<LogPage<Change>, Refused> {
        self.state.view().await?;
        self.history.require_complete()?;
        Ok(self.history.read(|history| history.changes(&filter, before, limit)).await)
    }

    /// Audit changes after the journal index `after`, or from now on if it is `None`; 0 includes
    /// everything. Fails if changes right after the index are no longer retained.
    pub async fn changes_after(
        &self,
        filter: ChangeFilter,
        after: Option<u64>,
    ) -> Result<ChangeStream, Refused> {
        // The ring must not be behind anything already acknowledged to the caller.
        self.state.view().await?;
        ChangeStream::new(self.history.clone(), self.events.subscribe(), filter, after).await
    }
}
