//! Stops attempts for a task of a higher priority: for its quota and its locks first, and then for room.
//!
//! What is being freed counts first, so no plan stops more for the same element. The plan keeps
//! that until the element has it, or its victims would take it back one by one.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use model::Counted;
use proto::record::Preempt;
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Shape, State, Taken};

use crate::placement::capacity::allocation::{Leaving, Preemptible};
use crate::placement::capacity::candidates::Candidates;
use crate::placement::capacity::reserved::Hold;
use crate::placement::capacity::window::Gate;
use crate::placement::make_room::victims::{self, Choice, Victim};
use crate::placement::nodes::candidate::Candidate;
use crate::placement::nodes::ranked::Slot;
use crate::placement::place::draft::Picks;
use crate::placement::request::Request;
use crate::placement::reserve::claims::all_running;

/// The most elements that room is made for at once. The next ones follow as these are placed.
const ELEMENTS_MAX: u64 = 256;
/// An element that preempts for a quota or a lock looks at all that runs, and counts as this many.
const LIMITED_ELEMENTS: u64 = 16;

/// A node as it will be once the attempts that are being stopped have ended.
#[derive(Clone, Debug)]
struct Site<'a> {
    then: Taken,
    victims: Vec<Victim<'a>>,
}

type Sites<'a> = BTreeMap<Slot, Site<'a>>;

/// What one plan preempts.
#[derive(Debug, Default)]
pub(crate) struct Preemption<'a> {
    /// The lowest priority of what may be preempted, once it is needed.
    lowest: Option<u32>,
    /// With how many more elements the plan could place when they were made.
    sites: Option<(u64, Sites<'a>)>,
    stopped: Vec<Preemptible>,
    /// The elements that room is made for, by node.
    promised: BTreeMap<Slot, Vec<(QueuedTask, Demand<'a>)>>,
    elements: u64,
    pub(crate) commands: Vec<Preempt>,
}

impl<'a> Preemption<'a> {
    /// Whether tasks of this shape may preempt anything that is placed.
    pub(crate) fn applies(&mut self, state: &State, shape: &Shape) -> bool {
        let priority =
            |(run, task): &QueuedTask| Some(state.run(*run)?.spec.tasks[*task as usize].priority);
        let lowest =
            || state.sharing().preemptible().iter().filter_map(priority).min().unwrap_or(u32::MAX);
        self.elements < ELEMENTS_MAX
            && *self.lowest.get_or_insert_with(lowest) < shape.priority.0
            && state.sharing().may_preempt(&shape.owner)
    }

    pub(crate) fn promised_nodes(&self) -> BTreeSet<Slot> {
        self.promised.keys().copied().collect()
    }

    /// Makes room for elements of a task, or for all members of a gang. If that is not possible,
    /// it stops nothing and returns how many members would still lack room.
    pub(crate) fn make_room(
        &mut self,
        picks: &mut Picks<'a>,
        request: &Request<'a>,
    ) -> Result<(), u64> {
        let at_once = request.shape.at_once();
        let allowed = picks.allowed(request);
        let for_limits = if allowed > 0 {
            Vec::new()
        } else {
            self.for_limits(picks, request).ok_or(at_once)?
        };
        let waiting =
            picks.state.run(request.run).map_or(0, |run| picks.waiting(&run, request.queued()));
        // Only this element has more memory, or borrows.
        let most = if request.demand.wants != request.shape.wants {
            1
        } else {
            waiting.min(allowed).min(ELEMENTS_MAX - self.elements).max(at_once)
        };
        let known = self.sites.take().filter(|(left, _)| *left == picks.left);
        let mut sites = known.map_or_else(|| self.sites(&picks.candidates), |(_, sites)| sites);
        let mut stopped = for_limits;
        let may_fail_halfway = at_once > 1 || !stopped.is_empty();
        stop(&mut sites, None, &stopped);
        let rooms = self.find_rooms(&picks.candidates, &mut sites, request, most, &mut stopped);
        if (rooms.len() as u64) < at_once {
            self.sites = (!may_fail_halfway).then_some((picks.left, sites));
            return Err(at_once - rooms.len() as u64);
        }
        let task = request.queued();
        let gate = Rc::new(Gate::closed(picks.candidates.now_ms));
        rooms
            .iter()
            .for_each(|slot| self.promised.entry(*slot).or_default().push((task, request.demand)));
        for slot in BTreeSet::from_iter(rooms.iter().copied()) {
            let then = sites[&slot].then.clone();
            let gate = gate.clone();
            let margin = picks.candidates.nodes.candidates[slot].room().margin(&request.demand);
            let (beyond, scarce) = Default::default();
            picks.candidates.holds.add(slot, Hold { task, gate, then, margin, beyond, scarce });
        }
        if !stopped.is_empty() {
            let victims = stopped.iter().map(|one| one.attempt.into()).collect();
            self.commands.push(Preempt { run: task.0.0, task: task.1, victims });
        }
        self.stopped.extend(stopped);
        self.elements += (rooms.len() as u64).max(if allowed > 0 { 0 } else { LIMITED_ELEMENTS });
        self.sites = Some((picks.left, sites));
        picks.serve(request, rooms.len() as u64);
        Ok(())
    }

    /// The nodes for up to `most` elements. Their victims are added to `stopped`.
    fn find_rooms(
        &self,
        candidates: &Candidates<'a>,
        sites: &mut Sites<'a>,
        request: &Request<'a>,
        most: u64,
        stopped: &mut Vec<Preemptible>,
    ) -> Vec<Slot> {
        let choose = |slot: Slot, site: &Site<'_>, rooms: &[Slot]| {
            let node = &candidates.nodes.candidates[slot];
            // Room that is reserved for a task further ahead would go to that one.
            let is_promise = |hold: &&Hold<'_>| {
                self.promised
                    .get(&slot)
                    .is_some_and(|all| all.iter().any(|(task, _)| *task == hold.task))
            };
            let count = 1 + rooms.iter().filter(|room| **room == slot).count() as u64;
            let mut holds = candidates.holds.on(slot).iter().filter(|hold| !is_promise(hold));
            let is_within = request.shape.gang.is_none_or(|gang| count <= gang.per_node_max());
            (is_within
                && holds.all(|hold| candidates.holds.allows(hold, node, request, count) == count))
            .then_some(())?;
            Some((site.choose(node, request)?, node.id, slot))
        };
        let all = |sites: &Sites<'_>, rooms: &[Slot]| -> BTreeSet<_> {
            sites.iter().filter_map(|(slot, site)| choose(*slot, site, rooms)).collect()
        };
        let mut choices = all(sites, &[]);
        let mut rooms = Vec::new();
        while (rooms.len() as u64) < most
            && let Some((choice, _, slot)) = choices.pop_first()
        {
            let victims: Vec<Preemptible> =
                choice.victims.iter().map(|at| sites[&slot].victims[*at].own).collect();
            let has_gangs = choice.attempts > victims.len() as u64;
            stop(sites, (!has_gangs).then_some(slot), &victims);
            let node = &candidates.nodes.candidates[slot].node;
            sites.entry(slot).and_modify(|site| _ = site.then.add(node, &request.demand, 1));
            rooms.push(slot);
            if has_gangs {
                choices = all(sites, &rooms);
            } else {
                choices.extend(choose(slot, &sites[&slot], &rooms))
            }
            stopped.extend(victims);
        }
        rooms
    }

    /// The attempts to stop so that the quota and the locks allow one more element, or the gang.
    fn for_limits(&self, picks: &mut Picks<'a>, request: &Request<'a>) -> Option<Vec<Preemptible>> {
        let mut held = picks.limits.held_or_claimed(request, picks.candidates.now_ms)?;
        let running = all_running(&picks.candidates);
        let mut victims = Vec::new();
        let helping: Vec<&Leaving> = running
            .iter()
            .flat_map(|node| node.iter())
            .filter(|one| held.is_eased_by(request, one))
            .collect();
        for one in helping {
            if self.is_ending(one) {
                held.remove(one)
            } else {
                victims.extend(victim(&picks.candidates, one))
            }
        }
        let fits = |chosen: &mut dyn Iterator<Item = &usize>| {
            let mut held = held.clone();
            let chosen = Vec::from_iter(chosen.map(|at| &victims[*at]));
            let (gangs, single): (Vec<&Victim>, Vec<&Victim>) =
                chosen.into_iter().partition(|one| one.own.attempts > 1);
            let members = victims
                .iter()
                .filter(|one| gangs.iter().any(|other| one.own.ends_with(&other.own)));
            members.chain(single).for_each(|one| held.remove(&one.leaving));
            held.fit_count(request) > 0
        };
        let choice = victims::choose(
            &victims,
            (&request.demand, request.locks(), request.shape.priority.0),
            fits,
        )?;
        Some(choice.victims.into_iter().map(|at| victims[at].own).collect())
    }

    fn is_ending(&self, one: &Leaving<'_>) -> bool {
        one.is_stopping
            || one
                .preemptible
                .is_some_and(|own| self.stopped.iter().any(|other| own.ends_with(other)))
    }

    /// The nodes on which nothing waits: prefetched elements would get the room first.
    fn sites(&self, candidates: &Candidates<'a>) -> Sites<'a> {
        let site = |slot: Slot, node: &Candidate| {
            let mut site = Site { then: node.taken.clone(), victims: Vec::new() };
            for one in candidates.running(&node.node).iter() {
                if self.is_ending(one) {
                    site.then.remove(&one.amounts, one.gpus)
                } else {
                    site.victims.extend(victim(candidates, one))
                }
            }
            let promised = self.promised.get(&slot).into_iter().flatten();
            promised.for_each(|(_, demand)| _ = site.then.add(&node.node, demand, 1));
            site
        };
        let nodes = candidates.all().filter(|(_, node)| node.prefetched == 0);
        nodes.map(|(slot, node)| (slot, site(slot, node))).collect()
    }
}

fn victim<'a>(candidates: &Candidates<'_>, one: &Leaving<'a>) -> Option<Victim<'a>> {
    let own = one.preemptible?;
    // The state machine checks it by the time of the state.
    if own.from_ms > candidates.state.time_ms() {
        candidates.holds.plan_again(own.from_ms);
        return None;
    }
    Some(Victim { leaving: one.clone(), own })
}

/// Removes victims and the other members of their gangs, from one node or from all.
fn stop(sites: &mut Sites<'_>, slot: Option<Slot>, chosen: &[Preemptible]) {
    for (_, site) in sites
        .range_mut(slot.map_or(0..=Slot::MAX, |slot| slot..=slot))
        .filter(|_| !chosen.is_empty())
    {
        let stopped =
            site.victims.extract_if(.., |one| chosen.iter().any(|other| one.own.ends_with(other)));
        stopped.for_each(|gone| site.then.remove(&gone.leaving.amounts, gone.leaving.gpus));
    }
}

impl Site<'_> {
    /// The best victims of a lower priority that make room for one element, if any do.
    fn choose(&self, node: &Candidate, request: &Request<'_>) -> Option<Choice> {
        let fits = |chosen: &mut dyn Iterator<Item = &usize>| {
            let mut taken = self.then.clone();
            chosen
                .map(|at| &self.victims[*at].leaving)
                .for_each(|one| taken.remove(&one.amounts, one.gpus));
            node.room_with(&taken).fit(&request.demand, 1).is_ok()
        };
        victims::choose(
            &self.victims,
            (&request.demand, &Counted::NONE, request.shape.priority.0),
            fits,
        )
    }
}
