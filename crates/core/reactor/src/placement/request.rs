//! A queued task, and the request for capacity that the planner derives from it.

use model::{Counted, NodeId, Policy, RunId, TaskPosition, gpus};
use proto::record::{Pick, Range};
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Shape, State};

use super::estimate::RunTime;
use super::nodes::{Candidate, NodeKind};

/// A queued task, with the facts that the queue itself stores about it. These are cheap to read,
/// whereas the task's run may have to be decoded first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueEntry<'a> {
    pub(crate) task: QueuedTask,
    pub(crate) timeout_ms: u64,
    pub(crate) shape: &'a Shape,
}

/// A request to place interchangeable elements of one task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request<'a> {
    pub(crate) run: RunId,
    /// The position of the task in its job.
    pub(crate) position: TaskPosition,
    pub(crate) first_ordinal: u32,
    pub(crate) count: u64,
    /// The resources and node properties that each element needs.
    pub(crate) demand: Demand<'a>,
    pub(crate) shape: &'a Shape,
    pub(crate) run_time: RunTime,
    pub(crate) mode: ReservationMode,
    /// Restricts the search to permanent nodes, to busy pool machines, or to idle pool machines.
    pub(crate) node_kind: Option<NodeKind>,
    /// A node to exclude from the search. For a retry, this is the node of the previous attempt.
    /// The exclusion is dropped if the retry fits on no other node.
    pub(crate) avoid: Option<NodeId>,
    /// The nodes on which the task keeps failing, sorted by id. They are excluded from the search,
    /// but the exclusion is dropped if the elements fit on no other node.
    pub(crate) failing: &'a [NodeId],
    /// Restricts the search to nodes that match the task's `--prefer` conditions.
    pub(crate) preferred_only: bool,
    /// Excludes nodes on which an element with several GPUs would get MIG slices.
    pub(crate) whole_cards_only: bool,
    /// Whether the elements may be sent to a busy node, to wait there for free resources.
    pub(crate) may_prefetch: bool,
    /// Includes overflow nodes in the search: cloud nodes that take work when all others are full.
    pub(crate) may_overflow: bool,
}

/// How a request treats capacity that is reserved for other tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReservationMode {
    /// On a reserved node, the request may not use any resource that the reserving task waits for.
    /// Those resources are handed out later, in the backfill phase.
    Avoid,
    /// The request may use reserved capacity if it does not delay the reservation's task.
    Backfill,
    /// The request treats reserved capacity as free. Use this mode only to check whether elements
    /// would fit, never to place them.
    Ignore,
}

impl<'a> QueueEntry<'a> {
    /// Looks a task up in the queue.
    pub(crate) fn find(state: &'a State, task: QueuedTask) -> Option<QueueEntry<'a>> {
        let (run_id, _) = task;
        let run = state.run(run_id)?;
        let (shape, tasks) = state.queue().get(&state.shape(&run, task))?;
        Some(QueueEntry { task, timeout_ms: *tasks.by_age().get(&task)?, shape })
    }
}

impl<'a> Request<'a> {
    /// Returns the least restricted request for one element with this `shape`. If that request does
    /// not fit, no task with this `shape` fits.
    pub(crate) fn for_shape(shape: &'a Shape) -> Request<'a> {
        Request {
            run: RunId(0),
            position: 0,
            first_ordinal: 0,
            count: 1,
            demand: Demand::of(shape),
            shape,
            run_time: RunTime::UNBOUNDED,
            mode: ReservationMode::Ignore,
            node_kind: None,
            avoid: None,
            failing: &[],
            preferred_only: false,
            whole_cards_only: false,
            may_prefetch: true,
            may_overflow: true,
        }
    }

    pub(crate) fn task(&self) -> QueuedTask {
        (self.run, self.position)
    }

    pub(crate) fn priority(&self) -> u32 {
        self.shape.priority.0
    }

    /// Whether the element is a retry that got more memory after running out of it (`on_oom`).
    pub(crate) fn has_raised_memory(&self) -> bool {
        self.demand.wants.memory_bytes != self.shape.wants.memory_bytes
    }

    /// Whether the task's elements reboot their nodes. Once such an element is placed, its node
    /// accepts no other work until the attempt has ended.
    pub(crate) fn reboots(&self, state: &State) -> bool {
        self.shape.each_node.is_some()
            && state
                .run(self.run)
                .is_some_and(|run| run.spec.tasks[self.position as usize].reboots())
    }

    /// Whether the task's elements also get the idle GPUs of their nodes, after their placement.
    pub(crate) fn takes_idle_gpus(&self, state: &State) -> bool {
        let run = state.run(self.run);
        run.is_some_and(|run| run.spec.tasks[self.position as usize].takes_idle_gpus())
    }

    pub(crate) fn gpu_milli(&self) -> u64 {
        self.demand.counted().get(gpus::NAME)
    }

    /// The locks that each element acquires.
    pub(crate) fn locks(&self) -> &'a Counted {
        static NONE: Counted = Counted::NONE;
        self.demand.requirements.map_or(&NONE, |requirements| &requirements.locks)
    }

    /// Returns how many members of the task's gang may share a node, or 1 if it is not a gang.
    pub(crate) fn per_node_max(&self) -> u64 {
        self.shape.gang.map_or(1, |gang| gang.per_node_max())
    }

    /// Whether the task has the `pull` policy, which places only on nodes that have asked for work.
    pub(crate) fn is_pull(&self) -> bool {
        self.demand.placement.policy == Policy::Pull
    }

    /// Reduces the request by the CPUs that the element borrows from its parent.
    pub(crate) fn borrowing(mut self, cpu_milli: u64) -> Request<'a> {
        self.demand.wants.cpu_milli = self.demand.wants.cpu_milli.saturating_sub(cpu_milli);
        // Allow the parent's node even if the task keeps failing there. The parent may hold its
        // CPUs until the child has ended, and no other node may ever have room for the child.
        self.demand.avoided = &[];
        self
    }

    /// Returns the thousandths of CPUs that [`Self::borrowing`] has taken off each element.
    pub(crate) fn borrowed_milli(&self) -> u64 {
        self.shape.wants.cpu_milli.saturating_sub(self.demand.wants.cpu_milli)
    }

    /// Whether the request's search includes this node. Free capacity is not checked.
    pub(crate) fn may_use(&self, candidate: &Candidate) -> bool {
        let node = &candidate.node;
        let requirements = self.demand.requirements;

        if self.avoid == Some(candidate.id) || self.failing.binary_search(&candidate.id).is_ok() {
            return false;
        }
        if self.node_kind.is_some_and(|kind| kind != candidate.kind()) {
            return false;
        }
        if self.preferred_only && requirements.is_some_and(|wanted| !node.is_preferred(wanted)) {
            return false;
        }
        if self.whole_cards_only && node.gpus().combines_slices_for(self.gpu_milli()) {
            return false;
        }
        self.may_overflow || !node.is_overflow() || node.is_asked_for(requirements)
    }

    /// Returns this request without the exclusions in `avoid` and `failing`. The task's constraints
    /// on nodes still apply.
    pub(crate) fn on_any_node(self) -> Request<'a> {
        Request { avoid: None, failing: &[], ..self }
    }

    /// Whether an element on `node` would be a *trial*. A task avoids a node on which it keeps
    /// failing. After a pause, the node gets a single element, the trial, to test whether it works
    /// again.
    pub(crate) fn is_trial_on(&self, node: NodeId) -> bool {
        self.shape.suspects.as_ref().is_some_and(|suspects| suspects.due_for_trial.contains(&node))
    }

    /// Returns variants of the request to try in order, the most restrictive first. Avoiding the
    /// node of the previous attempt matters more than the task's `--prefer` conditions, and those
    /// matter more than whole cards.
    pub(crate) fn by_preference(self) -> impl Iterator<Item = Request<'a>> {
        let requirements = self.demand.requirements;
        let has_preference = requirements.is_some_and(|wanted| !wanted.nodes.prefer.is_empty());
        let has_several_gpus = self.gpu_milli() > gpus::WHOLE;

        let has_exclusions = self.avoid.is_some() || !self.failing.is_empty();
        let searches = has_exclusions.then_some(self).into_iter().chain([self.on_any_node()]);
        let variants = searches.flat_map(|search| {
            [true, false].map(|preferred_only| Request { preferred_only, ..search })
        });
        let variants = variants.filter(move |variant| has_preference || !variant.preferred_only);
        variants.flat_map(move |variant| {
            let on_whole_cards =
                has_several_gpus.then_some(Request { whole_cards_only: true, ..variant });
            on_whole_cards.into_iter().chain([variant])
        })
    }

    /// Returns the entry of a `Place` command that starts the given elements of the request's task.
    pub(crate) fn to_pick(self, ordinals: Range) -> Pick {
        Pick { run: self.run.0, task: self.position, ordinals: vec![ordinals], ..Pick::default() }
    }
}
