//! Chooses which attempts to preempt: as few as possible, and preferably the youngest, which lose the
//! least work. The search is greedy, so it does not always find the smallest set.

use std::cmp::Reverse;

use model::Counted;
use state_machine::Demand;

use crate::placement::capacity::{Allocation, Candidates, Preemptible};
use crate::placement::request::Request;

/// An attempt that may be preempted now.
#[derive(Clone, Debug)]
pub(super) struct Victim<'a> {
    pub(super) allocation: Allocation<'a>,
    pub(super) preemptible: Preemptible,
}

/// A set of victims whose preemption lets one element start. Cheaper sets sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VictimSet {
    /// The number of attempts that are stopped, including the other members of the victims' gangs.
    pub(super) attempt_count: u64,
    /// The start time of the oldest victim, reversed so that younger sets sort first.
    oldest_start_ms: Reverse<u64>,
    /// The positions of the chosen victims in the list of possible victims.
    pub(super) indices: Vec<usize>,
}

/// Chooses which of `victims` to preempt so that `request` can start. Only attempts with a lower
/// priority are eligible. Returns `None` if stopping all eligible attempts would free too little.
///
/// `lets_start` tells whether `request` can start once the given victims have ended.
/// `locks` are the locks that the victims should free.
pub(super) fn choose(
    victims: &[Victim<'_>],
    request: &Request<'_>,
    locks: &Counted,
    lets_start: impl Fn(&[&Victim<'_>]) -> bool,
) -> Option<VictimSet> {
    let is_enough =
        |indices: &mut dyn Iterator<Item = &usize>| lets_start(&ending(victims, indices));
    let has_lower_priority =
        |index: &usize| victims[*index].allocation.priority < request.priority();
    let mut remaining: Vec<usize> = (0..victims.len()).filter(has_lower_priority).collect();
    if !is_enough(&mut remaining.iter()) {
        return None;
    }
    remaining.sort_by_key(|index| {
        let Preemptible { gang_size, started_ms, .. } = victims[*index].preemptible;
        (gang_size, Reverse(started_ms))
    });

    // Add victims one by one. If a single victim can free all that is still missing, take the first
    // such victim in `remaining`. Otherwise take the victim with the highest `usefulness`.
    let mut chosen: Vec<usize> = Vec::new();
    while !is_enough(&mut chosen.iter()) {
        let completing =
            remaining.iter().position(|index| is_enough(&mut chosen.iter().chain([index])));
        let position = completing.or_else(|| {
            (0..remaining.len()).min_by_key(|position| {
                Reverse(victims[remaining[*position]].usefulness(&request.demand, locks))
            })
        })?;
        chosen.push(remaining.remove(position));
    }

    // Spare each victim that the other chosen victims have made unnecessary.
    for position in (0..chosen.len()).rev() {
        if is_enough(&mut chosen[..position].iter().chain(&chosen[position + 1..])) {
            chosen.remove(position);
        }
    }
    debug_assert!(chosen.iter().all(has_lower_priority), "only lower priorities are preempted");
    debug_assert!(is_enough(&mut chosen.iter()), "attempts are stopped only if the task then fits");

    let attempts = chosen.iter().map(|index| victims[*index].preemptible);
    let attempt_count = attempts.clone().map(|attempt| attempt.gang_size).sum();
    let oldest_start_ms = attempts.map(|attempt| attempt.started_ms).min().unwrap_or(u64::MAX);
    Some(VictimSet { attempt_count, oldest_start_ms: Reverse(oldest_start_ms), indices: chosen })
}

/// The victims at these indices, and the other members of their gangs, which end with them.
fn ending<'v, 'a>(
    victims: &'v [Victim<'a>],
    indices: &mut dyn Iterator<Item = &usize>,
) -> Vec<&'v Victim<'a>> {
    let chosen = indices.map(|index| &victims[*index]);
    let (in_gangs, mut ending): (Vec<_>, Vec<_>) =
        chosen.partition(|victim| victim.preemptible.gang_size > 1);
    if !in_gangs.is_empty() {
        ending.extend(victims.iter().filter(|member| {
            in_gangs.iter().any(|victim| member.preemptible.ends_with(&victim.preemptible))
        }));
    }
    ending
}

impl<'a> Victim<'a> {
    /// Returns the attempt in `allocation` as a victim if it may be preempted now. If the attempt
    /// has not reached its minimum run time, asks for a new plan at the end of that time.
    pub(super) fn of(
        candidates: &Candidates<'_>,
        allocation: &Allocation<'a>,
    ) -> Option<Victim<'a>> {
        let preemptible = allocation.preemptible?;

        // Compare with the state's time, which can be earlier than the plan's. The state machine
        // uses its own time when it checks that a victim has had its minimum run time.
        if preemptible.from_ms > candidates.state.time_ms() {
            candidates.replan.request_at(preemptible.from_ms);
            return None;
        }
        Some(Victim { allocation: allocation.clone(), preemptible })
    }

    /// Scores how much preempting this attempt helps the waiting task. Each resource in `demand`
    /// and each lock in `locks` is worth at most 1,000 points. For example, an attempt gets 500
    /// points for holding half of the memory that the task needs.
    fn usefulness(&self, demand: &Demand<'_>, locks: &Counted) -> u128 {
        let points = |held: u64, wanted: u64| {
            (u128::from(held.min(wanted)) * 1000).checked_div(wanted.into()).unwrap_or(0)
        };

        let held = &self.allocation.amounts;
        let mut score = points(held.resources.cpu_milli, demand.wants.cpu_milli)
            + points(held.resources.memory_bytes, demand.wants.memory_bytes);
        for (name, wanted) in demand.counted().iter() {
            score += points(held.counted.get(name), wanted);
        }
        for (name, wanted) in locks.iter() {
            score += points(self.allocation.locks.get(name), wanted);
        }
        score
    }
}
