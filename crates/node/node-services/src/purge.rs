//! Purging runs from history. The journal tells every control node which runs to delete.
//!
//! The request returns once this node has deleted them; other nodes follow when they apply the
//! entry.

use std::collections::BTreeSet;

use history::{Purged, RunFilter};
use model::{Cause, Hinted, Observer, Refused};

use crate::run_filter::to_record;
use node_base::history_writer::HistoryWriter;
use node_cluster::commit::Committer;
use node_cluster::read::StateReader;

/// Deletes finished runs.
#[derive(Clone, Copy)]
pub struct Purges<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) history_writer: &'a HistoryWriter,
}

impl Purges<'_> {
    /// Deletes the finished runs that match the filter from history. `what` describes them for the
    /// audit. Without a `because` this is a dry run that only counts them. The purge continues if
    /// the caller disconnects.
    pub async fn purge(
        &self,
        filter: RunFilter,
        what: String,
        because: Option<Cause>,
    ) -> Result<Purged, Refused> {
        self.state.view().await?;
        let purged = self.count(filter.clone()).await?;
        if let Some(because) = because {
            self.committer.audit("purge", what, because, Some(to_record(&filter))).await?;
            // After this the node has applied the entry. History processes requests in order, so
            // the next count waits for the purge.
            self.state.view().await?;
            self.count(filter).await?;
        }
        Ok(purged)
    }

    /// Refuses a filter with a name and no owner if it matches runs of a colleague, who may have used
    /// the name for something else. The owner of the registered job is no such colleague.
    pub async fn check_name(&self, filter: &RunFilter, caller: &Observer) -> Result<(), Refused> {
        let (Some(name), None) = (&filter.name, &filter.owner) else { return Ok(()) };
        let mut owners = BTreeSet::from([caller.owner.clone()]);
        let view = self.state.view().await?;
        let registered = view.state.jobs().iter().filter(|(id, _)| id.name() == name);
        owners.extend(registered.map(|(_, job)| job.owner.to_string()));

        let mut of_colleagues = self.count(filter.clone()).await?.runs;
        for owner in owners {
            let meant = self.count(RunFilter { owner: Some(owner), ..filter.clone() }).await?;
            of_colleagues = of_colleagues.saturating_sub(meant.runs);
        }
        if of_colleagues == 0 {
            return Ok(());
        }
        Err(Refused::Conflict(Hinted::new(
            format!("other owners have runs named `{name}`"),
            format!(
                "say whose runs you mean, with `--me` or `--owner NAME`; `windlass ps --all --name {name}` shows the owners"
            ),
        )))
    }

    async fn count(&self, filter: RunFilter) -> Result<Purged, Refused> {
        let busy = || Refused::unavailable("history is busy or shutting down; try again");
        let answer = self.history_writer.count(filter).ok_or_else(busy)?;
        answer.await.map_err(|_| busy())
    }
}
