//! Chooses among attempts that may be preempted: the fewest that are enough, and of those the youngest.

use std::cmp::Reverse;

use model::Counted;
use state_machine::Demand;

use crate::placement::capacity::allocation::{Leaving, Preemptible};

/// An attempt that may be preempted now.
#[derive(Clone, Debug)]
pub(crate) struct Victim<'a> {
    pub(crate) leaving: Leaving<'a>,
    pub(crate) own: Preemptible,
}

/// Victims that are enough for one element; the lowest is the best.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Choice {
    /// With the other members of their gangs.
    pub(crate) attempts: u64,
    /// The start of the oldest of them.
    oldest: Reverse<u64>,
    /// Their positions.
    pub(crate) victims: Vec<usize>,
}

/// The best victims below a priority with which `fits` holds, if there are any.
pub(crate) fn choose(
    victims: &[Victim<'_>],
    (demand, locks, priority): (&Demand<'_>, &Counted, u32),
    fits: impl Fn(&mut dyn Iterator<Item = &usize>) -> bool,
) -> Option<Choice> {
    let mut rest: Vec<usize> =
        (0..victims.len()).filter(|at| victims[*at].leaving.priority < priority).collect();
    fits(&mut rest.iter()).then_some(())?;
    rest.sort_by_key(|at| (victims[*at].own.attempts, Reverse(victims[*at].own.started_ms)));
    let mut chosen: Vec<usize> = Vec::new();
    while !fits(&mut chosen.iter()) {
        // The youngest that is enough, or else the one that frees the most of what is needed.
        let enough = rest.iter().position(|at| fits(&mut chosen.iter().chain([at])));
        let largest =
            || (0..rest.len()).min_by_key(|at| Reverse(victims[rest[*at]].frees(demand, locks)));
        chosen.push(rest.remove(enough.or_else(largest)?));
    }
    for at in (0..chosen.len()).rev() {
        if fits(&mut chosen[..at].iter().chain(&chosen[at + 1..])) {
            chosen.remove(at);
        }
    }
    let all = || chosen.iter().map(|at| victims[*at].own);
    let oldest = Reverse(all().map(|own| own.started_ms).min().unwrap_or(u64::MAX));
    Some(Choice { attempts: all().map(|own| own.attempts).sum(), oldest, victims: chosen })
}

impl Victim<'_> {
    /// The sum of the parts of each wanted resource that it frees, in thousandths.
    fn frees(&self, demand: &Demand<'_>, locks: &Counted) -> u128 {
        let has = &self.leaving.amounts;
        let wants = demand.wants;
        let counted = demand.counted().iter().map(|(name, wanted)| (has.counted.get(name), wanted));
        let locks = locks.iter().map(|(name, wanted)| (self.leaving.locks.get(name), wanted));
        let own = [
            (has.resources.cpu_milli, wants.cpu_milli),
            (has.resources.memory_bytes, wants.memory_bytes),
        ];
        let part = |(has, wanted): (u64, u64)| {
            (u128::from(has.min(wanted)) * 1000).checked_div(wanted.into())
        };
        own.into_iter().chain(counted).chain(locks).filter_map(part).sum()
    }
}

impl Preemptible {
    /// Whether this attempt ends if the other is preempted: it is the same, or in the same gang.
    pub(crate) fn ends_with(&self, other: &Preemptible) -> bool {
        let task = |one: &Preemptible| (one.attempt.element.run, one.attempt.element.task);
        self.attempt == other.attempt || other.attempts > 1 && task(self) == task(other)
    }
}
