//! When a new run may start, in a form that its cluster understands.
//!
//! The cluster counts a delay itself, so that the clock of this machine does not matter. An older
//! control node would ignore the delay and start the run at once, and a retry may reach any node.
//! So a cluster that may still have such a node gets a date instead.

use model::level;
use proto::api::GetServerRequest;

use crate::Client;
use crate::failure::Failure;
use crate::retry::Retry;

/// The earliest start of a run. By default it starts at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartTime {
    /// A date, in Unix milliseconds; 0 for none.
    pub not_before_ms: u64,
    /// The time after the submission, in milliseconds.
    pub delay_ms: u64,
}

impl StartTime {
    /// At this date.
    pub fn at(not_before_ms: u64) -> StartTime {
        StartTime { not_before_ms, delay_ms: 0 }
    }

    /// This long after the submission.
    pub fn after(delay_ms: u64) -> StartTime {
        StartTime { not_before_ms: 0, delay_ms }
    }

    /// Turns a delay into a date if the cluster is too old to count it.
    pub async fn for_cluster(self, client: &mut Client) -> Result<StartTime, Failure> {
        if self.delay_ms == 0 {
            return Ok(self);
        }

        let mut retry = Retry::new();
        let server = loop {
            match client.rpc.get_server(GetServerRequest::default()).await {
                Ok(server) => break server.into_inner(),
                Err(status) => retry.wait(client, "submit", &status).await?,
            }
        };
        Ok(self.for_level(server.cluster_level, system::now_ms()))
    }

    fn for_level(self, cluster_level: u32, now_ms: u64) -> StartTime {
        if cluster_level >= level::START_DELAYS {
            return self;
        }
        StartTime::at(self.not_before_ms.max(now_ms.saturating_add(self.delay_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_becomes_a_date_only_for_an_older_cluster() {
        let delay = StartTime::after(20);
        assert_eq!(delay.for_level(level::START_DELAYS, 100), delay);
        assert_eq!(delay.for_level(level::START_DELAYS - 1, 100), StartTime::at(120));
        assert_eq!(delay.for_level(0, 100), StartTime::at(120));
    }
}
