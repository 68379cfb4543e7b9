//! One candidate node: what it has, and what the current plan has placed on it.

use std::cell::Cell;
use std::cmp::Reverse;
use std::sync::Arc;

use model::{NodeId, Resources};
use proto::record::{Pick, Place};
use state_machine::{Assigned, Node, NodeLimits, Room, State, Taken};

use crate::placement::input::NodeAvailability;
use crate::placement::nodes::ranked::RankKey;

/// How many elements may be prefetched on a busy node if they are more urgent than others that wait.
/// This keeps an urgent task from waiting for the backlog.
const URGENT_PREFETCHED: u64 = 16;
/// An attempt that has run this long is not expected to end soon, in milliseconds.
const LONG_MS: u64 = 1_000;

/// Sort key: most free CPUs first, then most free memory, then fewest allocated elements.
pub(crate) type Free = (Reverse<u64>, Reverse<u64>, u64);

/// The nodes in the order in which they get work, so that machines which cost money can end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeKind {
    Own,
    BusyMachine,
    IdleMachine,
}

impl NodeKind {
    pub(crate) const ALL: [NodeKind; 3] =
        [NodeKind::Own, NodeKind::BusyMachine, NodeKind::IdleMachine];
}

#[derive(Debug, Default)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    /// False for a vacant slot.
    is_connected: bool,
    pub(crate) node: Arc<Node>,
    /// It belongs to a pool.
    pub(crate) is_machine: bool,
    pub(crate) has_offer: bool,
    pub(crate) taken: Taken,
    limits: NodeLimits,
    pub(crate) prefetched: u64,
    prefetch_limit: u64,
    /// The plan has prefetched its part here, so for `pull` its offer no longer covers
    /// prefetching.
    has_its_part: bool,
    /// The number of a plan, and what the attempts had then that are not expected to end soon.
    lasting: Cell<(u64, Resources)>,
    /// The last plan that placed something here.
    pub(crate) changed_in: u64,
    pub(crate) picks: Vec<Pick>,
}

/// The position of a node in each ranking.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RankKeys {
    pub(crate) free: RankKey<Free>,
    /// `None` if no more may be prefetched here.
    pub(crate) prefetched: RankKey<u64>,
    pub(crate) urgent_prefetched: RankKey<u64>,
}

impl Candidate {
    /// Resets to what the state and the placement input say, before a plan places anything.
    pub(crate) fn reset(&mut self, id: NodeId, node: &Arc<Node>, availability: NodeAvailability) {
        (self.id, self.is_connected) = (id, true);
        self.node = node.clone();
        (self.has_offer, self.prefetch_limit, self.limits) =
            (availability.has_offer, availability.prefetched, availability.limits);
        (self.taken, self.prefetched) = (Taken::of(node), node.prefetched);
        self.has_its_part = false;
        self.picks.clear();
    }

    pub(crate) fn kind(&self) -> NodeKind {
        match (self.is_machine, self.taken.running) {
            (false, _) => NodeKind::Own,
            (true, 0) => NodeKind::IdleMachine,
            (true, _) => NodeKind::BusyMachine,
        }
    }

    /// The node with what the plan has placed there.
    pub(crate) fn room(&self) -> Room<'_> {
        self.room_with(&self.taken)
    }

    /// The node as it would be if this much were taken.
    pub(crate) fn room_with<'a>(&'a self, taken: &'a Taken) -> Room<'a> {
        taken.room(&self.node, self.limits)
    }

    /// Whether the node can start another task, whatever it reserves.
    pub(crate) fn can_start_more(&self) -> bool {
        self.taken.running < self.limits.tasks_max
    }

    /// The node as it would be if it were empty.
    pub(crate) fn empty_room(&self) -> Room<'_> {
        let limits = NodeLimits { foreign: Resources::default(), ..self.limits };
        Room { limits, ..Room::empty(&self.node) }
    }

    /// Adds prefetched elements. `part` is the most that `pull` prefetches on one node in a
    /// plan.
    pub(crate) fn prefetch(&mut self, count: u64, part: u64) {
        self.prefetched += count;
        self.has_its_part = self.prefetched_by_plan() >= part;
    }

    /// Number of elements that the current plan has prefetched here.
    pub(crate) fn prefetched_by_plan(&self) -> u64 {
        self.prefetched - self.node.prefetched
    }

    pub(crate) fn rank_keys(&self) -> RankKeys {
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
        let all = self.node.capacity;
        let used = self.taken.allocated;
        let cpu_milli = all.cpu_milli.saturating_sub(used.cpu_milli);
        let memory_bytes = all.memory_bytes.saturating_sub(used.memory_bytes);
        (Reverse(cpu_milli), Reverse(memory_bytes), self.taken.running)
    }

    pub(crate) fn prefetched_max(&self, is_urgent: bool) -> u64 {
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

    /// Whether short tasks have ended here lately, so that the next ones are prefetched.
    pub(crate) fn is_prefetching(&self) -> bool {
        self.prefetch_limit > 0
    }

    /// Whether a prefetched element would get its room from short tasks alone. One that has to wait
    /// for a long task stays in the queue, where it can get a reservation.
    pub(crate) fn has_room_soon(&self, state: &State, wants: Resources, plan: u64) -> bool {
        if self.lasting.get().0 != plan {
            let mut lasting = Resources::default();
            allocated(&self.node)
                .filter(|at| is_long(state, at))
                .for_each(|at| lasting.add(at.own()));
            self.lasting.set((plan, lasting));
        }
        self.node.capacity.has_room(self.lasting.get().1, wants)
    }

    /// Takes out the picks so far, to be committed before a gang. Prefetched ones stay, as they would take its room.
    pub(crate) fn take_allocated_picks(&mut self) -> Option<Place> {
        let picks = Vec::from_iter(self.picks.extract_if(.., |pick| !pick.prefetched));
        let node_id = self.id.to_bytes();
        let epoch = self.node.epoch;
        (!picks.is_empty()).then_some(Place { node_id, epoch, picks })
    }

    /// Adds a pick, merging it with the last one if both are of the same task.
    pub(crate) fn push(&mut self, pick: Pick) {
        match self.picks.last_mut() {
            Some(last)
                if (last.run, last.task, last.prefetched, last.borrows || pick.borrows)
                    == (pick.run, pick.task, pick.prefetched, false) =>
            {
                last.ordinals.extend(pick.ordinals);
            }
            _ => self.picks.push(pick),
        }
    }
}

/// The assignments of a node that have their resources.
pub(crate) fn allocated(node: &Node) -> impl Iterator<Item = &Assigned> {
    node.assigned.values().filter(|at| !at.prefetched).take(node.running() as usize)
}

fn is_long(state: &State, at: &Assigned) -> bool {
    let now_ms = state.time_ms();
    let live = state
        .runs()
        .touched(at.run)
        .and_then(|run| run.tasks[at.task as usize].live.get(&at.ordinal));
    live.and_then(|live| live.started_ms(now_ms))
        .is_some_and(|started_ms| now_ms - started_ms >= LONG_MS)
}
