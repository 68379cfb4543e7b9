//! Lets entries that nobody waits for be published together.
//!
//! Each view wakes the publisher and every task that watches views. In a chain of short tasks, that
//! would happen just when the next task needs the CPU to start.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// How long after a view the next one is published, if nobody asks for it.
const INTERVAL: Duration = Duration::from_millis(25);

/// Shared by the publisher and by those who wait for its views.
#[derive(Debug, Default)]
pub struct Pace {
    hurry: Notify,
}

impl Pace {
    /// Ends the current pause of the publisher, or else its next one.
    pub fn hurry(&self) {
        self.hurry.notify_one();
    }

    /// Waits until the next view is due.
    pub async fn pause(&self, published_at: Instant) {
        if published_at.elapsed() < INTERVAL {
            let _ = tokio::time::timeout_at(published_at + INTERVAL, self.hurry.notified()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn length_of_pause(pace: &Pace, published_at: Instant) -> Duration {
        let begun = Instant::now();
        pace.pause(published_at).await;
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_recent_view_delays_the_next() {
        let pace = Pace::default();
        let published_at = Instant::now();
        assert_eq!(length_of_pause(&pace, published_at).await, INTERVAL);
        assert_eq!(length_of_pause(&pace, published_at).await, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_to_hurry_counts_before_and_during_the_pause() {
        let pace = Pace::default();
        pace.hurry();
        assert_eq!(length_of_pause(&pace, Instant::now()).await, Duration::ZERO);
        let paused = length_of_pause(&pace, Instant::now());
        assert_eq!(tokio::join!(paused, async { pace.hurry() }).0, Duration::ZERO);
    }
}
