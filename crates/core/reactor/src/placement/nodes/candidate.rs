//! One node that can receive work, including the elements that the current plan has placed on it.

use std::cell::Cell;
use std::cmp::Reverse;
use std::sync::Arc;

use model::{NodeId, Resources};
use proto::record::{Pick, Place};
use state_machine::{Assigned, Demand, Node, NodeLimits, Room, State, Taken};

use super::ranked::RankKey;
use crate::placement::input::NodeAvailability;

/// A node accepts *urgent* elements up to twice its normal prefetch limit, plus this number. An
/// element is urgent if elements with a lower priority are queued. Without the higher limit,
/// low-priority elements that already wait on a node could keep urgent ones off it.
const URGENT_PREFETCH_EXTRA: u64 = 16;
/// An attempt that has run this long is not expected to end soon.
const LONG_RUNNING_MS: u64 = 1_000;

/// A connected node that accepts work, as the current plan sees it.
#[derive(Debug, Default)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    /// Whether this entry describes a node. Unused entries of `NodeIndex::candidates` do not.
    is_connected: bool,
    /// The node as it is in the state, without the current plan's changes.
    pub(crate) node: Arc<Node>,
    pub(super) is_pool_machine: bool,
    pub(crate) has_offer: bool,
    /// The resources in use on the node, including those that the current plan has allocated.
    pub(crate) taken: Taken,
    limits: NodeLimits,
    /// The number of elements that wait on the node, including those added by the current plan.
    pub(crate) prefetched: u64,
    prefetch_limit: u64,
    /// Whether the current plan has prefetched as many elements to this node as the `pull` policy
    /// allows in one plan.
    has_prefetch_share: bool,
    /// A cache of the resources that the node's long-running attempts hold. The first value is the
    /// number of the plan for which the cache is valid.
    long_running: Cell<(u64, Resources)>,
    /// The number of the last plan that placed an element on the node.
    pub(crate) changed_in_plan: u64,
    /// The elements that the current plan has placed on the node, for its `Place` command.
    picks: Vec<Pick>,
}

/// The kinds of nodes, in the order in which the `pull` policy fills them. Pool machines cost
/// money. Idle ones come last, so that they stay idle and their pool can shut them down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeKind {
    Permanent,
    BusyMachine,
    IdleMachine,
}

/// Sorts the emptiest node first: by most free CPUs, then most free memory, then fewest elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FreeKey {
    pub(crate) cpu_milli: Reverse<u64>,
    pub(crate) memory_bytes: Reverse<u64>,
    pub(crate) running: u64,
}

/// A node's sort keys, one for each of the three rankings in `NodeIndex`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RankKeys {
    pub(super) free: RankKey<FreeKey>,
    pub(super) prefetched: RankKey<u64>,
    pub(super) urgent_prefetched: RankKey<u64>,
}

impl NodeKind {
    pub(crate) const ALL: [NodeKind; 3] =
        [NodeKind::Permanent, NodeKind::BusyMachine, NodeKind::IdleMachine];
}

impl Candidate {
    /// Reloads the node from the state and the input, discarding the changes of the previous plan.
    pub(super) fn reset(
        &mut self,
        id: NodeId,
        node: &Arc<Node>,
        availability: NodeAvailability,
        now_ms: u64,
    ) {
        self.id = id;
        self.node = node.clone();
        self.taken = Taken::of(node);
        self.prefetched = node.prefetched;

        self.is_connected = true;
        self.has_offer = availability.has_offer;
        self.prefetch_limit = availability.prefetched;
        self.limits = NodeLimits {
            is_drained: node.drain.is_some(),
            time_left_ms: node.time_left_ms(now_ms),
            ..availability.limits
        };

        self.has_prefetch_share = false;
        self.picks.clear();
    }

    pub(crate) fn kind(&self) -> NodeKind {
        if !self.is_pool_machine {
            NodeKind::Permanent
        } else if self.taken.running > 0 {
            NodeKind::BusyMachine
        } else {
            NodeKind::IdleMachine
        }
    }

    /// Returns the node's free capacity after the current plan's placements.
    pub(crate) fn room(&self) -> Room<'_> {
        self.room_with(&self.taken)
    }

    /// Returns the free capacity that the node would have if only the resources in `taken` were in
    /// use.
    pub(crate) fn room_with<'a>(&'a self, taken: &'a Taken) -> Room<'a> {
        taken.room(&self.node, self.limits)
    }

    /// Whether one element with this demand fits on the node now, ignoring reservations.
    pub(crate) fn fits_now(&self, demand: &Demand<'_>) -> bool {
        self.room().fit(demand, 1).is_ok()
    }

    /// Whether one element with this demand would fit if the node's machine were completely idle.
    pub(crate) fn fits_when_idle(&self, demand: &Demand<'_>) -> bool {
        let limits = NodeLimits { foreign: Resources::default(), ..self.limits };
        Room { limits, ..Room::empty(&self.node) }.fit(demand, 1).is_ok()
    }

    /// Makes the node unusable for the rest of the current plan. No further element is started or
    /// prefetched on it, and no task reserves it.
    pub(crate) fn close(&mut self) {
        self.limits.tasks_max = 0;
    }

    /// Whether the node runs fewer tasks than its system limits allow.
    pub(crate) fn can_start_more(&self) -> bool {
        self.taken.running < self.limits.tasks_max
    }

    /// Counts `count` more elements as waiting on this node. `share` is the most elements that the
    /// `pull` policy may prefetch to one node in one plan.
    pub(crate) fn prefetch(&mut self, count: u64, share: u64) {
        self.prefetched += count;
        self.has_prefetch_share = self.prefetched_by_plan() >= share;
    }

    /// The number of elements that the current plan has prefetched on the node.
    pub(crate) fn prefetched_by_plan(&self) -> u64 {
        self.prefetched - self.node.prefetched
    }

    /// Whether the node accepts prefetched elements. A node accepts them as long as it keeps
    /// finishing short tasks.
    pub(crate) fn is_prefetching(&self) -> bool {
        self.prefetch_limit > 0
    }

    /// The maximum number of elements that may wait on the node.
    pub(crate) fn prefetched_max(&self, is_urgent: bool) -> u64 {
        let has_backlog = self.is_prefetching() || self.node.prefetched > 0;
        let limit = if is_urgent && has_backlog {
            // Double the limit to leave room above the elements that already wait. They may have
            // been placed when the limit was twice as high. The limit varies that much because it
            // follows the number of ended attempts, which nodes report in batches.
            2 * self.prefetch_limit + URGENT_PREFETCH_EXTRA
        } else {
            self.prefetch_limit
        };
        limit.min(Node::PREFETCHED_MAX)
    }

    /// Whether `wants` fits on the node once its short attempts have ended. An attempt counts as
    /// short until it has run for `LONG_RUNNING_MS`. An element that does not fit should stay in
    /// the queue, where it can get a reservation.
    pub(crate) fn fits_after_short_attempts(
        &self,
        state: &State,
        wants: Resources,
        plan_number: u64,
    ) -> bool {
        let (cached_in_plan, mut long_running) = self.long_running.get();
        if cached_in_plan != plan_number {
            long_running = Resources::default();
            for assigned in allocated_assignments(&self.node) {
                if is_long_running(state, assigned) {
                    long_running.add(assigned.own());
                }
            }
            self.long_running.set((plan_number, long_running));
        }

        self.node.capacity.has_room(long_running, wants)
    }

    /// Adds elements to the node's `Place` command, merging consecutive entries of the same task.
    pub(crate) fn push_pick(&mut self, pick: Pick) {
        if let Some(last) = self.picks.last_mut()
            && last.run == pick.run
            && last.task == pick.task
            && last.prefetched == pick.prefetched
            && !last.borrows
            && !pick.borrows
        {
            last.ordinals.extend(pick.ordinals);
        } else {
            self.picks.push(pick);
        }
    }

    /// Removes and returns the node's `Place` command, or `None` if the command would be empty.
    pub(super) fn take_command(&mut self) -> Option<Place> {
        let picks = std::mem::take(&mut self.picks);
        self.command_with(picks)
    }

    /// Removes the elements that this plan has started on the node so far, and returns their
    /// `Place` command. That command is committed before a gang is placed on the node.
    ///
    /// Prefetched elements are left for a later command, because they could take the gang's
    /// capacity.
    pub(crate) fn take_command_before_gang(&mut self) -> Option<Place> {
        let picks = self.picks.extract_if(.., |pick| !pick.prefetched).collect();
        self.command_with(picks)
    }

    fn command_with(&self, picks: Vec<Pick>) -> Option<Place> {
        if picks.is_empty() {
            return None;
        }
        Some(Place { node_id: self.id.to_bytes(), epoch: self.node.epoch, picks })
    }

    pub(super) fn rank_keys(&self) -> RankKeys {
        if !self.is_connected {
            return RankKeys::default();
        }

        let wants_prefetch = self.has_offer && !self.has_prefetch_share;
        let prefetch_key = |is_urgent| Some((wants_prefetch, self.prefetch_load(is_urgent)?));
        RankKeys {
            free: Some((self.has_offer, self.free_key())),
            prefetched: prefetch_key(false),
            urgent_prefetched: prefetch_key(true),
        }
    }

    fn free_key(&self) -> FreeKey {
        let capacity = self.node.capacity;
        let used = self.taken.allocated;
        FreeKey {
            cpu_milli: Reverse(capacity.cpu_milli.saturating_sub(used.cpu_milli)),
            memory_bytes: Reverse(capacity.memory_bytes.saturating_sub(used.memory_bytes)),
            running: self.taken.running,
        }
    }

    /// Returns the number of prefetched elements in thousandths of the node's limit. `None` if the
    /// limit is reached. Faster nodes have higher limits, so a lower result means a shorter wait.
    fn prefetch_load(&self, is_urgent: bool) -> Option<u64> {
        let limit = self.prefetched_max(is_urgent);
        (self.prefetched < limit).then(|| self.prefetched * 1000 / limit)
    }
}

/// Returns the attempts that hold resources on the node, which excludes the prefetched ones.
pub(crate) fn allocated_assignments(node: &Node) -> impl Iterator<Item = &Assigned> {
    node.assigned.values().filter(|assigned| !assigned.prefetched).take(node.running() as usize)
}

fn is_long_running(state: &State, assigned: &Assigned) -> bool {
    let now_ms = state.time_ms();
    let run = state.runs().get_if_decoded(assigned.run);
    let live = run.and_then(|run| run.tasks[assigned.task as usize].live.get(&assigned.ordinal));
    let started_ms = live.and_then(|live| live.started_ms(now_ms));
    started_ms.is_some_and(|started_ms| now_ms - started_ms >= LONG_RUNNING_MS)
}
