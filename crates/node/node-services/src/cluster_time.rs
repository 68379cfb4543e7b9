//! The cluster's time: what is wrong with it, and its reset.

use model::{Cause, Refused};
use proto::record::{ShiftTime, command::Kind};
use state_machine::Answer;

use node_cluster::commit::{Committer, unexpected};
use node_cluster::read::StateReader;

/// Shows and resets the cluster's time.
#[derive(Clone, Copy)]
pub struct ClusterTime<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
}

impl ClusterTime<'_> {
    /// What is wrong with the time, and how to repair it; empty if nothing is.
    pub fn fault(&self) -> String {
        let fault = self.state.applied_view().state.cluster_time().fault();
        fault.map(|fault| fault.to_string()).unwrap_or_default()
    }

    /// Sets the time to the leader's clock. Returns how far it has moved, in milliseconds.
    pub async fn reset(&self, because: Cause) -> Result<i64, Refused> {
        // The leader fills in its own clock.
        let shift =
            ShiftTime { to_ms: 0, because: Some(because.into()), from: self.committer.source() };
        match self.committer.commit(Kind::ShiftTime(shift)).await? {
            Answer::TimeShifted { by_ms } => Ok(by_ms),
            other => Err(unexpected(other)),
        }
    }
}
