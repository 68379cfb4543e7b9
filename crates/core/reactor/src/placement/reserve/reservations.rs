//! Chooses the nodes that keep room for a task, and works out when it starts and who may pass it.
//!
//! The nodes are in the state, and the time follows from what runs there. A reservation that went
//! wherever the guess is best would never be met: on the node that it has just left, new tasks look
//! as if they were about to end. So on a guess it stays for as long again as it has lasted.

use std::collections::BTreeSet;
use std::rc::Rc;

use model::{NodeId, RunId, TimeBasis, level};
use proto::record::Reserve;
use state_machine::State;
use state_machine::queue::QueuedTask;
use state_machine::sharing::Reservation;

use crate::placement::capacity::allocation::Leaving;
use crate::placement::capacity::bottleneck::Scarce;
use crate::placement::capacity::candidates::Candidates;
use crate::placement::capacity::reserved::Hold;
use crate::placement::capacity::window::{Gate, with_descendants};
use crate::placement::forecast::node::{Forecast, Then};
use crate::placement::forecast::openings::{self, Opening, Openings, Waiter};
use crate::placement::input::Expected;
use crate::placement::nodes::ranked::Slot;
use crate::placement::place::draft::Picks;
use crate::placement::request::Request;
use crate::placement::reserve::claims::Wait;
use crate::placement::reserve::competitors::Rivals;

/// The most tasks that room is kept for at once.
pub const RESERVATIONS_MAX: usize = 32;
/// The most attempts that one plan looks at for reservations after the first.
const EXAMINED_MAX: usize = 100_000;
/// The least time for which a reservation stays on its nodes because of a guess, or for which only
/// timeouts pass it, in milliseconds.
const STAYS_MS_MIN: u64 = 10_000;
/// From this wrong guess on, only timeouts pass for a while.
const WRONG_GUESSES_MAX: u32 = 3;

/// The reservations of one plan.
#[derive(Default)]
pub(crate) struct Reservations<'a> {
    rivals: Rivals<'a>,
    expected: Vec<Expected>,
    commands: Vec<Reserve>,
    examined: usize,
    /// The gangs that count on all the machines which pools could still start for them.
    pub(crate) on_machines: Vec<(Request<'a>, Rc<Gate>)>,
}

/// One of the nodes of a reservation, at the time when its task starts.
struct Site<'f, 'a> {
    slot: Slot,
    forecast: &'f Forecast<'f, 'a>,
    count: u64,
    then: Then<'f, 'a>,
}

impl<'a> Reservations<'a> {
    pub(crate) fn is_any(&self) -> bool {
        !self.expected.is_empty()
    }

    pub(crate) fn finish(self) -> (Vec<Reserve>, Vec<Expected>) {
        (self.commands, self.expected)
    }

    /// Keeps room for a task, if it gets a reservation. `limited` is its wait for a quota or for locks.
    pub(crate) fn make(
        &mut self,
        picks: &mut Picks<'a>,
        waiter: &Waiter<'a>,
        limited: Option<&Wait>,
    ) -> Option<Rc<Gate>> {
        let stored = waiter.stored(picks);
        let request = &waiter.request;
        let is_alone = !self.rivals.could_take_room_of(&picks.candidates, waiter);
        self.rivals.note_waiting(waiter, stored.is_some());
        let has_budget = self.expected.len() < RESERVATIONS_MAX && self.examined < EXAMINED_MAX;
        (has_budget && self.rivals.may_be_enough(&picks.candidates, waiter, stored.is_some()))
            .then_some(())?;
        let only_parent = waiter.needs_loan(picks);
        let candidates = &picks.candidates;
        let mut openings = Openings::of(candidates, waiter, only_parent);
        self.examined +=
            openings.forecasts.values().map(|node| 1 + node.leaving.len()).sum::<usize>();
        openings.all.retain(|opening| {
            passes_holds(candidates, &openings.forecasts[&opening.slot], waiter, opening)
        });
        let (chosen, needs_machines) = choose(candidates, waiter, &openings, stored)?;
        let (at_ms, is_firm) = openings::start(&chosen);
        let site = |(slot, count)| {
            let forecast = &openings.forecasts[&slot];
            Site { slot, forecast, count, then: forecast.then(at_ms, is_firm, count) }
        };
        let sites: Vec<Site> = openings::by_node(&chosen).into_iter().map(site).collect();
        let waits_for: Vec<&Leaving> =
            sites.iter().flat_map(|site| site.then.waits_for.iter().copied()).collect();
        self.rivals
            .is_enough(candidates, waiter, stored.is_some(), (at_ms, &waits_for))
            .then_some(())?;
        let kept = kept(candidates, request.queued(), stored, &chosen, &sites);
        let gate = Rc::new(gate(picks.state, &kept, &chosen, &waits_for));
        let last = last_end(&waits_for, is_firm);
        let later = limited.filter(|wait| wait.gate.until_ms >= at_ms);
        let (gate, last) = later.map_or((gate, last), |wait| (wait.gate.clone(), wait.last));
        let preempts = preempted(&waits_for, limited);
        // A machine that idles for a gang may be ended before the others are free.
        let may_end = |site: &Site| {
            sites.len() > 1 && site.forecast.node.node.labels.contains_key(model::pool::LABEL)
        };
        self.on_machines.extend(needs_machines.then(|| (*request, gate.clone())));
        let is_next = is_alone
            && !needs_machines
            && !sites.iter().any(may_end)
            && preempts.is_empty()
            && !waits_for.iter().any(|one| one.may_lend)
            && is_firm
            && limited.is_none_or(|wait| wait.gate.is_firm && wait.last.is_some());
        let is_kept = !picks.input.explains || stored.is_some();
        self.expected.push(Expected {
            task: kept.task,
            nodes: kept.nodes.clone(),
            at_ms: gate.until_ms,
            is_next,
            // Without a reservation, another owner's turn or an older run's retry may come first.
            is_certain: is_next && is_kept,
            is_kept,
            waits_for: last,
            preempts,
            takes_guesses: gate.takes_guesses(candidates.now_ms),
        });
        let has_begun = picks.has_begun(kept.task);
        let holds: Vec<(Slot, Hold)> = sites
            .into_iter()
            .map(|site| (site.slot, hold(kept.task, has_begun, &gate, site)))
            .collect();
        self.rivals.note_reserved(waiter, stored.is_some(), kept.since_ms, &holds);
        holds.into_iter().for_each(|(slot, hold)| picks.candidates.holds.add(slot, hold));
        // Older versions store only one.
        let level_min = if self.expected.len() == 1 { level::SHARING } else { level::GUESSES };
        self.commands.extend(
            (stored != Some(&kept) && picks.state.level() >= level_min).then(|| kept.to_message()),
        );
        Some(gate)
    }
}

/// What the latest of these ends rests on, with its run.
fn last_end(waits_for: &[&Leaving<'_>], is_firm: bool) -> Option<(TimeBasis, RunId)> {
    let last = waits_for.iter().max_by_key(|one| if is_firm { one.limit_ms } else { one.at.ms })?;
    let is_timeout = is_firm && last.preemptible.is_none();
    Some((if is_timeout { TimeBasis::Timeout } else { last.at.basis }, last.run))
}

/// The runs that a task is going to preempt, for room or for its limits.
fn preempted(waits_for: &[&Leaving<'_>], limited: Option<&Wait>) -> Vec<RunId> {
    let for_room = waits_for.iter().filter(|one| one.preemptible.is_some()).map(|one| one.run);
    let last = limited.and_then(|wait| wait.last);
    let for_limits = last.filter(|(basis, _)| *basis == TimeBasis::Preemption).map(|(_, run)| run);
    Vec::from_iter(BTreeSet::from_iter(for_room.chain(for_limits)))
}

/// Whether the task could use an opening without delaying those that have room kept on that node.
fn passes_holds(
    candidates: &Candidates<'_>,
    node: &Forecast<'_, '_>,
    waiter: &Waiter<'_>,
    opening: &Opening,
) -> bool {
    candidates.holds.on(opening.slot).iter().all(|hold| {
        let leaves_enough = || {
            let mut taken = node.then(opening.at_ms, !opening.is_guess, 1).taken.allocated;
            taken.add(node.demand.wants);
            !hold.scarce.is_in(&node.demand.amounts())
                && node.node.node.capacity.has_room(taken, hold.beyond)
        };
        // If it has room now, it is only this hold that it waits for.
        hold.gate.lets_pass(opening.at_ms, waiter.request.lasts)
            || node.node.room().fit(&node.demand, 1).is_err() && leaves_enough()
    })
}

/// The openings that the task has, or better ones, and whether the rest of its gang needs new machines.
fn choose(
    candidates: &Candidates<'_>,
    waiter: &Waiter<'_>,
    openings: &Openings<'_, '_>,
    stored: Option<&Reservation>,
) -> Option<(Vec<Opening>, bool)> {
    let all = waiter.request.shape.at_once();
    let now_ms = candidates.now_ms;
    let ready = openings.all.partition_point(|opening| opening.at_ms <= now_ms) as u64;
    let on_machines = if all > 1 {
        waiter.room_in_pools(candidates.state, true).min(all.saturating_sub(ready))
    } else {
        0
    };
    let count = (all - on_machines) as usize;
    let best = openings.earliest(count)?;
    let Some(stored) = stored else { return Some((best, on_machines > 0)) };
    // A machine that has joined for a gang has to wait for the others.
    let kept = openings.on(&stored.nodes, count, if on_machines > 0 { now_ms } else { 0 });
    let (best_ms, best_is_firm) = openings::start(&best);
    let (kept_ms, kept_is_firm) = openings::start(&kept);
    let stays_ms = stored.chosen_ms.saturating_sub(stored.since_ms).max(STAYS_MS_MIN);
    let moves_from_ms = stored.chosen_ms.saturating_add(stays_ms);
    let moves = if best_is_firm {
        // For a gang, other nodes that are as early may leave more of the idle ones to others.
        best_ms < kept_ms || best_ms == kept_ms && count > 1
    } else {
        best_ms < kept_ms && !kept_is_firm && now_ms >= moves_from_ms
    };
    Some((if moves { best } else { kept }, on_machines > 0))
}

/// The reservation as it is to be stored.
///
/// A guess has turned out wrong once the task waits only for attempts that have passed it. Those are then
/// what it waits for. So while one that never ends is in its way, no guess is wrong, and short tasks go on.
fn kept(
    candidates: &Candidates<'_>,
    task: QueuedTask,
    stored: Option<&Reservation>,
    chosen: &[Opening],
    sites: &[Site<'_, '_>],
) -> Reservation {
    let mut nodes: Vec<NodeId> = chosen.iter().map(|opening| opening.node).collect();
    nodes.sort_unstable();
    let now_ms = candidates.now_ms;
    let since_ms = stored.map_or(candidates.now_ms, |stored| stored.since_ms);
    let Some(stored) =
        stored.filter(|stored| nodes.iter().any(|node| stored.nodes.binary_search(node).is_ok()))
    else {
        return Reservation {
            task,
            nodes,
            since_ms,
            chosen_ms: now_ms,
            wrong_guesses: 0,
            strict_ms: 0,
        };
    };
    let passed = sites
        .iter()
        .flat_map(|site| &site.then.waits_for)
        .filter(|one| one.begun_ms > stored.chosen_ms);
    let oldest_ms = passed
        .map(|one| one.begun_ms)
        .min()
        .filter(|_| candidates.state.has_guesses() && !openings::start(chosen).1);
    match oldest_ms.filter(|_| {
        sites
            .iter()
            .all(|site| site.forecast.fits_without_those_after(stored.chosen_ms, site.count))
    }) {
        None if nodes == stored.nodes => stored.clone(),
        None => {
            // Only a wrong guess begins the period anew. A machine that joins would else be kept from
            // the task that it was started for.
            let strict_ms =
                stored.chosen_ms.saturating_add(stored.strict_ms).saturating_sub(now_ms);
            Reservation { nodes, chosen_ms: now_ms, strict_ms, ..*stored }
        }
        Some(oldest_ms) => {
            let wrong_guesses = stored.wrong_guesses.saturating_add(1);
            let strict_ms = wrong_guesses.checked_sub(WRONG_GUESSES_MAX).map_or(0, |periods| {
                let least_ms = STAYS_MS_MIN.saturating_mul(2_u64.saturating_pow(periods));
                (now_ms - oldest_ms).max(stored.strict_ms.saturating_mul(2)).max(least_ms)
            });
            Reservation { task, nodes, since_ms, chosen_ms: now_ms, wrong_guesses, strict_ms }
        }
    }
}

fn gate(state: &State, kept: &Reservation, chosen: &[Opening], waits_for: &[&Leaving<'_>]) -> Gate {
    let (until_ms, is_firm) = openings::start(chosen);
    let latest_ms = chosen
        .iter()
        .try_fold(0, |latest_ms: u64, opening| Some(latest_ms.max(opening.latest_ms?)));
    let guesses_from_ms =
        if state.has_guesses() { kept.chosen_ms.saturating_add(kept.strict_ms) } else { u64::MAX };
    let waits_for = with_descendants(state, waits_for);
    Gate { until_ms, latest_ms: latest_ms.unwrap_or(0), guesses_from_ms, is_firm, waits_for }
}

fn hold<'a>(
    task: QueuedTask,
    has_begun: bool,
    gate: &Rc<Gate>,
    Site { forecast, count, then, .. }: Site<'_, 'a>,
) -> Hold<'a> {
    let node = forecast.node;
    let demand = &forecast.demand;
    let mut taken = then.taken;
    // Headroom is meant for others. It is kept from them only while the task has nothing running.
    let margin = if has_begun { Default::default() } else { node.room().margin(demand) };
    taken.add(&node.node, demand, count);
    let mut needed = demand.wants.times(count);
    needed.add(margin);
    let freed = then.waits_for.iter().map(|one| one.amounts.resources);
    let beyond = freed.fold(needed, model::Resources::beyond);
    Hold {
        task,
        gate: gate.clone(),
        then: taken,
        margin,
        beyond,
        scarce: Scarce::of(node.room(), demand, count),
    }
}
