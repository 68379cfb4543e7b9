//! What a control node concludes from the clocks of the voters, and remembers for the next check.
//!
//! [`reactor::clocks::voters`] chooses the clock that counts. The verdict of the last majority is
//! part of that choice, because the leader that has just failed is often the third clock.

use std::collections::BTreeMap;

use model::NodeId;
use proto::peer::Health;
use reactor::clocks::voters::{Standing, VoterClock, is_wrong, reference};
use state_machine::TimeFault;

/// The result of one comparison.
#[derive(Clone, Debug, Default)]
pub struct ClockCheck {
    /// How far each clock is ahead of the one that counts, in milliseconds. Empty if there was
    /// nothing to compare.
    pub(crate) ahead_ms: BTreeMap<NodeId, i64>,
    /// This node's clock is wrong.
    pub(crate) is_wrong: bool,
    /// A time service, or a majority of the voters, agrees with this node's clock.
    pub is_confirmed: bool,
    standing: Standing,
}

/// Compares this node's clock with those of the other voters that have answered.
pub(crate) fn compare(
    node: NodeId,
    own: VoterClock,
    votes: bool,
    others: &BTreeMap<NodeId, VoterClock>,
    last_stamp_ms: u64,
) -> ClockCheck {
    if others.is_empty() {
        let is_wrong = own.standing == Standing::Suspect && !own.is_synchronized;
        return ClockCheck { is_wrong, standing: own.standing, ..ClockCheck::of_sole_voter(own) };
    }

    let mut voters: Vec<VoterClock> = others.values().copied().collect();
    if votes {
        voters.push(own);
    }
    let Some(reference) = reference(&voters, last_stamp_ms, system::CLOCK_MS_MIN) else {
        // If all clocks are certainly wrong, one of these nodes has to lead all the same.
        return ClockCheck {
            is_wrong: false,
            standing: own.standing,
            ..ClockCheck::of_sole_voter(own)
        };
    };

    let ahead_of = |clock: &VoterClock| clock.unix_ms.wrapping_sub(reference.unix_ms).cast_signed();
    let mut ahead_ms: BTreeMap<NodeId, i64> =
        others.iter().map(|(other, clock)| (*other, ahead_of(clock))).collect();
    ahead_ms.insert(node, ahead_of(&own));

    let is_wrong = is_wrong(ahead_of(&own));
    let standing = if !reference.is_majority {
        own.standing
    } else if is_wrong {
        Standing::Suspect
    } else {
        Standing::Confirmed
    };
    let is_confirmed = !is_wrong && (reference.is_majority || own.is_synchronized);
    ClockCheck { ahead_ms, is_wrong, is_confirmed, standing }
}

/// The fault of this machine's clock, if it is certainly wrong. No comparison finds that, since no
/// certificate of a peer is valid at such a time.
pub(crate) fn local_fault() -> Option<TimeFault> {
    (system::now_ms() < system::CLOCK_MS_MIN).then_some(TimeFault::LocalClockUnset)
}

/// The clock of another voter, which showed `unix_ms`.
pub(crate) fn of_peer(health: &Health, unix_ms: u64) -> VoterClock {
    let standing = match health.was_clock_right {
        Some(true) => Standing::Confirmed,
        Some(false) => Standing::Suspect,
        None => Standing::Unknown,
    };
    VoterClock { unix_ms, is_synchronized: health.is_clock_synchronized, standing }
}

/// The reverse, for the answer to another voter.
pub(crate) fn was_clock_right(standing: Standing) -> Option<bool> {
    (standing != Standing::Unknown).then_some(standing == Standing::Confirmed)
}

impl ClockCheck {
    /// The only voter has to lead, whatever its clock shows.
    pub(crate) fn of_sole_voter(own: VoterClock) -> ClockCheck {
        ClockCheck { is_confirmed: own.is_synchronized, ..ClockCheck::default() }
    }

    /// The standing of this node's clock, which may have been set since. A suspect one may have
    /// been corrected by that.
    pub(crate) fn standing(&self, was_set: bool) -> Standing {
        match self.standing {
            standing if !was_set => standing,
            Standing::Suspect => Standing::Unknown,
            Standing::Unknown | Standing::Confirmed => Standing::Suspect,
        }
    }

    /// How far the clock of a node is ahead of the one that counts, if it was compared.
    pub fn offset_ms(&self, node: NodeId) -> Option<i64> {
        self.ahead_ms.get(&node).copied()
    }

    /// Whether the clock of a node is known to be wrong.
    pub(crate) fn is_off(&self, node: NodeId) -> bool {
        self.offset_ms(node).is_some_and(is_wrong)
    }

    pub(crate) fn log_change(&self, before: &ClockCheck, node: NodeId) {
        if self.is_wrong && !before.is_wrong {
            tracing::error!(
                ahead_ms = self.ahead_ms.get(&node).copied(),
                "this machine's clock differs from the clocks of the other voters, so this node cannot be the leader; set the clock"
            );
        } else if before.is_wrong && !self.is_wrong {
            tracing::info!("this machine's clock is right again");
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const NOW_MS: u64 = 2 * system::CLOCK_MS_MIN;
    const HOUR_MS: u64 = 3_600_000;

    fn clock(ahead_ms: u64, standing: Standing) -> VoterClock {
        VoterClock { unix_ms: NOW_MS + ahead_ms, is_synchronized: false, standing }
    }

    fn check(own: VoterClock, others: &[VoterClock]) -> ClockCheck {
        let ids = (1..).map(|number| NodeId(Uuid::from_u128(number)));
        compare(NodeId::default(), own, true, &ids.zip(others.iter().copied()).collect(), NOW_MS)
    }

    #[test]
    fn of_two_clocks_that_disagree_exactly_one_is_wrong() {
        let standings = [Standing::Suspect, Standing::Unknown, Standing::Confirmed];
        for (early, late) in standings.iter().flat_map(|early| standings.map(|late| (*early, late)))
        {
            let early = clock(0, early);
            let late = clock(9 * HOUR_MS, late);
            assert_ne!(check(early, &[late]).is_wrong, check(late, &[early]).is_wrong);
        }
    }

    #[test]
    fn the_verdict_of_a_majority_outlasts_it() {
        let right = clock(HOUR_MS, Standing::Confirmed);
        let outvoted = check(clock(0, Standing::Unknown), &[right, right]);
        assert!(outvoted.is_wrong && !outvoted.is_confirmed);

        let own = clock(0, outvoted.standing(false));
        assert!(check(own, &[clock(HOUR_MS, Standing::Unknown)]).is_wrong);
        assert!(check(own, &[]).is_wrong);
        assert!(!check(clock(HOUR_MS, outvoted.standing(true)), &[]).is_wrong, "it was set again");
    }

    #[test]
    fn a_clock_that_was_set_is_wrong_until_another_agrees() {
        let other = clock(HOUR_MS, Standing::Confirmed);
        let standing = check(other, &[other]).standing(true);
        assert!(check(clock(0, standing), &[other]).is_wrong);
        assert!(check(clock(HOUR_MS + 2_000, standing), &[other]).is_confirmed);
    }
}
