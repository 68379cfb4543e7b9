//! How long a node waits after a failed pull, and when it gives the attempt back.
//!
//! It must never read a clock, so that its rules are tested without waiting.

use std::time::{Duration, Instant};

use backoff::Backoff;
use container::engine::{Failure, FailureKind, Patience, PullError, UNUSED_MIN_FOR_PULL};

const PAUSES: Backoff = Backoff::ms(1_000, 30_000);
const ENGINE_PAUSE: Duration = Duration::from_secs(2);
const RATE_LIMIT_PAUSES: Backoff = Backoff::ms(10_000, 300_000);
/// How long a registry may be silent. A mirror may first fetch or scan the image, so each stall doubles it.
const SILENCES: Backoff = Backoff::ms(120_000, 960_000);
const ENGINE_SILENCE_MAX: Duration = Duration::from_secs(3600);
/// How long attempts hold their room for a pull that has failed. After that, the node goes on without them.
pub(super) const ROOM_WAIT: Duration = Duration::from_secs(5);
/// How long the node tries during an outage, before it takes an attempt again to learn that the image is still wanted.
pub(super) const OUTAGE_WAIT: Duration = Duration::from_secs(300);
/// How long it waits after errors that may as well last for ever.
const UNCLEAR_WAIT: Duration = Duration::from_secs(120);
/// How long it waits for the address of a registry that the node has never reached, and that is likely mistyped.
const UNKNOWN_HOST_WAIT: Duration = Duration::from_secs(3);

/// What all pulls of a node share about one registry.
#[derive(Debug, Default)]
pub(super) struct Registry {
    has_served: bool,
    limit: Option<RateLimit>,
}

#[derive(Debug)]
struct RateLimit {
    /// How often in a row the registry has refused, and when it last did.
    refusals: u32,
    refused_at: Instant,
    next_request_at: Instant,
}

/// The failures of the tries for one image.
#[derive(Debug, Default)]
pub(super) struct Tries {
    failures: u32,
    /// The kind of the last failures, and when the first of them was.
    streak: Option<(FailureKind, Instant)>,
    first_failed_at: Option<Instant>,
}

/// The limits for a pull of an image that has stalled so often in a row.
pub(super) fn patience(stalls: u32) -> Patience {
    Patience { registry: SILENCES.after(stalls.saturating_add(1)), engine: ENGINE_SILENCE_MAX }
}

/// Whether the attempts that wait for a pull leave the node after such a failure. They stay while the node makes room,
/// and the health check decides about an engine that is down.
pub(super) fn frees_room(kind: FailureKind) -> bool {
    !matches!(kind, FailureKind::NoEngine | FailureKind::NoRoomYet)
}

impl Registry {
    /// Allows a request, or says how long to wait. Under a rate limit, the node makes one request in each pause.
    pub(super) fn admit(&mut self, now: Instant) -> Result<(), Duration> {
        if let Some(limit) = &mut self.limit {
            if now < limit.next_request_at {
                return Err(limit.next_request_at - now);
            }
            limit.next_request_at = now + RATE_LIMIT_PAUSES.after(limit.refusals);
        }
        Ok(())
    }

    /// Notes how a request has ended that was admitted at `began`.
    pub(super) fn note(&mut self, failure: Option<FailureKind>, began: Instant, now: Instant) {
        // A request that was under way at the last refusal says nothing new about the limit.
        let is_news = self.limit.as_ref().is_none_or(|limit| limit.refused_at <= began);
        match failure {
            Some(FailureKind::RateLimit) if is_news => {
                let refusals = self.limit.as_ref().map_or(1, |limit| limit.refusals + 1);
                let next_request_at = now + RATE_LIMIT_PAUSES.after(refusals);
                self.limit = Some(RateLimit { refusals, refused_at: now, next_request_at });
            }
            Some(_) => {}
            None => {
                self.has_served = true;
                if is_news {
                    self.limit = None;
                }
            }
        }
    }
}

impl Tries {
    /// Returns the pause before the next try, or the error with which the attempt ends.
    pub(super) fn failed(
        &mut self,
        failure: &Failure,
        registry: &Registry,
        now: Instant,
    ) -> Result<Duration, PullError> {
        self.failures += 1;
        let since = self.streak.filter(|(kind, _)| *kind == failure.kind).map_or(now, |(_, at)| at);
        self.streak = Some((failure.kind, since));
        let lasted = now - since;
        let waited = now - *self.first_failed_at.get_or_insert(now);

        let message = failure.message.clone();
        match failure.kind {
            FailureKind::NoSuchImage | FailureKind::Denied => Err(PullError::Final(message)),
            // The node's health check moves the work elsewhere.
            FailureKind::NoEngine => Ok(ENGINE_PAUSE),
            FailureKind::NoRoomYet if lasted < UNUSED_MIN_FOR_PULL => Ok(UNUSED_MIN_FOR_PULL),
            FailureKind::NoRoom | FailureKind::NoRoomYet => Err(PullError::Transient(message)),
            FailureKind::Unclear if lasted >= UNCLEAR_WAIT => Err(PullError::Transient(message)),
            FailureKind::UnknownHost if !registry.has_served && lasted >= UNKNOWN_HOST_WAIT => {
                Err(PullError::Transient(message))
            }
            FailureKind::ClosedPort if !registry.has_served && lasted >= UNCLEAR_WAIT => {
                Err(PullError::Transient(message))
            }
            _ if waited >= OUTAGE_WAIT => Err(PullError::Postponed(message)),
            _ => Ok(PAUSES.after(self.failures)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Fails in the same way until the node gives up; returns after how many seconds, and how.
    fn give_up(kind: FailureKind, registry: &Registry) -> Option<(u64, PullError)> {
        let failure = Failure { kind, message: String::new() };
        let began = Instant::now();
        let mut now = began;
        let mut tries = Tries::default();
        while now - began < 3600 * SECOND {
            match tries.failed(&failure, registry, now) {
                Ok(pause) => now += pause,
                Err(error) => return Some(((now - began).as_secs(), error)),
            }
        }
        None
    }

    #[test]
    fn only_a_wrong_name_or_login_is_final_and_an_outage_costs_nothing() {
        use FailureKind::*;
        let never_reached = Registry::default();
        let after = |seconds, error: fn(String) -> PullError| Some((seconds, error(String::new())));
        for (kind, expected) in [
            (NoSuchImage, after(0, PullError::Final)),
            (Denied, after(0, PullError::Final)),
            (Outage, after(301, PullError::Postponed)),
            (Stall, after(301, PullError::Postponed)),
            (RateLimit, after(301, PullError::Postponed)),
            (Unclear, after(121, PullError::Transient)),
            (UnknownHost, after(3, PullError::Transient)),
            (ClosedPort, after(121, PullError::Transient)),
            (NoRoom, after(0, PullError::Transient)),
            (NoRoomYet, after(120, PullError::Transient)),
            (NoEngine, None),
        ] {
            assert_eq!(give_up(kind, &never_reached), expected, "{kind:?}");
        }
        let known = Registry { has_served: true, ..Registry::default() };
        for kind in [UnknownHost, ClosedPort] {
            assert_eq!(give_up(kind, &known), after(301, PullError::Postponed));
        }
    }

    #[test]
    fn under_a_rate_limit_all_pulls_together_ask_less_and_less_often() {
        let began = Instant::now();
        let mut registry = Registry::default();
        let mut asked_at = Vec::new();
        for second in 0..700 {
            let now = began + second * SECOND;
            let admitted = (0..20).filter(|_| registry.admit(now).is_ok()).count();
            for _ in 0..admitted {
                registry.note(Some(FailureKind::RateLimit), now, now + SECOND);
            }
            asked_at.extend(std::iter::repeat_n(second, admitted));
        }
        assert_eq!(asked_at[19..], [0, 11, 32, 73, 154, 315, 616]);

        let now = began + 700 * SECOND;
        registry.note(None, began, now);
        assert!(registry.admit(now).is_err(), "that pull had begun before the limit");
        registry.note(None, now, now);
        assert!(registry.admit(now).is_ok() && registry.admit(now).is_ok());
    }

    #[test]
    fn a_slow_registry_gets_more_time_after_each_stall() {
        let seconds = [0, 1, 2, 3, 4].map(|stalls| patience(stalls).registry.as_secs());
        assert_eq!(seconds, [120, 240, 480, 960, 960]);
    }
}
