//! One candidate node: what it has, and what the current plan has placed on it.

use std::cell::Cell;
use std::cmp::Reverse;
use std::sync::Arc;

use machine::{Assigned, Node, NodeLimits, Room, State, Taken};
use model::{NodeId, Resources};
use proto::record::Pick;

use super::input::NodeAvailability;
use super::ranked::RankKey;

/// How many elements may be prefetched on a busy node if they are more urgent than others that wait.
/// This keeps an urgent task from waiting for the backlog.
const URGENT_PREFETCHED: u64 = 16;
/// A prefetched element that has waited this long is no longer passed by others, in milliseconds.
const STARVED_AFTER_MS: u64 = 10_000;
/// An attempt that has run this long is not expected to end soon, in milliseconds.
const LONG_MS: u64 = 1_000;

/// Sort key: most free CPUs first, then most free memory, then fewest allocated elements.
pub(super) type Free = (Reverse<u64>, Reverse<u64>, u64);

#[derive(Debug, Default)]
pub(super) struct Candidate {
    pub(super) id: NodeId,
    /// False for a vacant slot.
    is_connected: bool,
    pub(super) node: Arc<Node>,
    pub(super) has_offer: bool,
    pub(super) taken: Taken,
    limits: NodeLimits,
    pub(super) prefetched: u64,
    prefetch_limit: u64,
    /// The plan has prefetched its part here, so for `pull` its offer no longer covers
    /// prefetching.
    has_its_part: bool,
    /// The number of a plan, and the priority above which an element must be for that plan to place
    /// it here: resources are being kept for an element that has waited for long.
    priority_floor: Cell<(u64, Option<u32>)>,
    /// The last plan that placed something here.
    pub(super) changed_in: u64,
    pub(super) picks: Vec<Pick>,
}

/// The position of a node in each ranking.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RankKeys {
    pub(super) free: RankKey<Free>,
    /// `None` if no more may be prefetched here.
    pub(super) prefetched: RankKey<u64>,
    pub(super) urgent_prefetched: RankKey<u64>,
}

impl Candidate {
    /// Resets to what the state and the placement input say, before a plan places anything.
    pub(super) fn reset(&mut self, id: NodeId, node: &Arc<Node>, availability: NodeAvailability) {
        (self.id, self.is_connected) = (id, true);
        self.node = node.clone();
        (self.has_offer, self.prefetch_limit, self.limits) =
            (availability.has_offer, availability.prefetched, availability.limits);
        (self.taken, self.prefetched) = (Taken::of(node), node.prefetched);
        self.has_its_part = false;
        self.picks.clear();
    }

    /// The node with what the plan has placed there.
    pub(super) fn room(&self) -> Room<'_> {
        self.room_with(&self.taken)
    }

    /// The node as it would be if this much were taken.
    pub(super) fn room_with<'a>(&'a self, taken: &'a Taken) -> Room<'a> {
        taken.room(&self.node, self.limits)
    }

    /// Whether the node can start another task, whatever it reserves.
    pub(super) fn can_start_more(&self) -> bool {
        self.taken.running < self.limits.tasks_max
    }

    /// The node as it would be if it were empty.
    pub(super) fn empty_room(&self) -> Room<'_> {
        let limits = NodeLimits { foreign: Resources::default(), ..self.limits };
        Room { limits, ..Room::empty(&self.node) }
    }

    /// Adds prefetched elements. `part` is the most that `pull` prefetches on one node in a
    /// plan.
    pub(super) fn prefetch(&mut self, count: u64, part: u64) {
        self.prefetched += count;
        self.has_its_part = self.prefetched_by_plan() >= part;
    }

    /// Number of elements that the current plan has prefetched here.
    pub(super) fn prefetched_by_plan(&self) -> u64 {
        self.prefetched - self.node.prefetched
    }

    pub(super) fn rank_keys(&self) -> RankKeys {
        if !self.is_connected {
            return RankKeys::default();
        }
        let wants_prefetch = self.has_offer && !self.has_its_part;
        RankKeys {
            free: Some((self.has_offer, self.free())),
            prefetched: self
                .prefetch_load(false)
                .map(|prefetch_load| (wants_prefetch, prefetch_load)),
            urgent_prefetched: self
                .prefetch_load(true)
                .map(|prefetch_load| (wants_prefetch, prefetch_load)),
        }
    }

    fn free(&self) -> Free {
        let (all, used) = (self.node.capacity, self.taken.allocated);
        let cpu_milli = all.cpu_milli.saturating_sub(used.cpu_milli);
        let memory_bytes = all.memory_bytes.saturating_sub(used.memory_bytes);
        (Reverse(cpu_milli), Reverse(memory_bytes), self.taken.running)
    }

    pub(super) fn prefetched_max(&self, is_urgent: bool) -> u64 {
        // Ends are reported in batches, so the limit may have halved since the backlog was placed.
        let has_backlog = self.is_prefetching() || self.node.prefetched > 0;
        let more =
            if is_urgent && has_backlog { self.prefetch_limit + URGENT_PREFETCHED } else { 0 };
        (self.prefetch_limit + more).min(Node::PREFETCHED_MAX)
    }

    /// Prefetched elements in thousandths of the most allowed, which approximates how long they
    /// will take to run. `None` if no more may be prefetched.
    fn prefetch_load(&self, is_urgent: bool) -> Option<u64> {
        let most = self.prefetched_max(is_urgent);
        (self.prefetched < most).then(|| self.prefetched * 1000 / most)
    }

    /// Whether plan number `plan` may place an element of this priority here. That depends on the
    /// time, so it is worked out once per plan and only on demand.
    pub(super) fn accepts(&self, priority: u32, state: &State, plan: u64) -> bool {
        if self.priority_floor.get().0 != plan {
            self.priority_floor.set((plan, starved_priority(state, &self.node)));
        }
        self.priority_floor.get().1.is_none_or(|above| priority > above)
    }

    /// Whether short tasks have ended here lately, so that the next ones are prefetched.
    pub(super) fn is_prefetching(&self) -> bool {
        self.prefetch_limit > 0
    }

    /// Whether a prefetched element would get its room from short tasks alone. One that has to wait
    /// for a long task stays in the queue, where it can get a reservation.
    pub(super) fn has_room_soon(&self, state: &State, wants: Resources, is_urgent: bool) -> bool {
        let is_usual = self
            .node
            .assigned
            .get_max()
            .is_some_and(|(_, last)| last.wants.has_room(Resources::default(), wants));
        // Only on the node can an urgent element pass those that already wait there.
        if is_urgent && self.node.prefetched > 0 || !is_urgent && is_usual {
            return true;
        }
        let mut lasting = Resources::default();
        allocated(&self.node).filter(|at| is_long(state, at)).for_each(|at| lasting.add(at.own()));
        self.node.capacity.has_room(lasting, wants)
    }

    /// Adds a pick, merging it with the last one if both are of the same task.
    pub(super) fn push(&mut self, pick: Pick) {
        match self.picks.last_mut() {
            Some(last)
                if (last.run, last.task, last.prefetched)
                    == (pick.run, pick.task, pick.prefetched) =>
            {
                last.ordinals.extend(pick.ordinals);
            }
            _ => self.picks.push(pick),
        }
    }
}

/// The priority of the first prefetched element that would fit the node, if it has waited too long
/// for its resources.
fn starved_priority(state: &State, node: &Node) -> Option<u32> {
    let fits = |wants| node.capacity.has_room(Resources::default(), wants);
    let (_, first) = (node.prefetched > 0).then(|| {
        let mut assigned = node.assigned.range(node.prefetched_seq_min..);
        assigned.find(|(_, assigned)| assigned.prefetched && fits(assigned.wants))
    })??;
    let run = state.run(first.run)?;
    let live = run.tasks[first.task as usize].live.get(&first.ordinal)?;
    if live.placed_ms.saturating_add(STARVED_AFTER_MS) >= state.time_ms() {
        return None;
    }
    // If other elements of the task already run here, this one is not starved, only next in the
    // queue.
    let same_task =
        |other: &Assigned| !other.prefetched && (other.run, other.task) == (first.run, first.task);
    let priority = run.spec.tasks[first.task as usize].priority;
    (!node.assigned.values().any(same_task)).then_some(priority)
}

/// The assignments of a node that have their resources.
pub(super) fn allocated(node: &Node) -> impl Iterator<Item = &Assigned> {
    node.assigned.values().filter(|at| !at.prefetched).take(node.running() as usize)
}

fn is_long(state: &State, at: &Assigned) -> bool {
    let now_ms = state.time_ms();
    let started = |run: Arc<machine::Run>| {
        run.tasks[at.task as usize].live.get(&at.ordinal)?.started_ms(now_ms)
    };
    state.run(at.run).and_then(started).is_some_and(|started_ms| now_ms - started_ms >= LONG_MS)
}
