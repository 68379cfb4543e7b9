//! What a plan asks the nodes for.

use model::{Counted, NodeId, Policy, RunId, TaskPosition};
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Shape};

use crate::placement::estimate::Lasts;
use crate::placement::nodes::candidate::{Candidate, NodeKind};

/// What a request makes of room that is kept for other tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeptRoom {
    /// It takes nothing that another task waits for, since the shortest get that first.
    Avoided,
    /// It takes what it may by its run time, and what is spare.
    Passed,
    /// It only asks what is there.
    Ignored,
}

/// Elements of one task that can be placed interchangeably.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request<'a> {
    pub(crate) run: RunId,
    pub(crate) task: TaskPosition,
    /// The ordinal of the first element.
    pub(crate) first: u32,
    pub(crate) count: u64,
    /// What each element asks of its node.
    pub(crate) demand: Demand<'a>,
    pub(crate) shape: &'a Shape,
    pub(crate) lasts: Lasts,
    pub(crate) kept_room: KeptRoom,
    /// Only nodes of this kind come into question.
    pub(crate) kind: Option<NodeKind>,
    /// The node of the previous attempt. Another one is preferred.
    pub(crate) avoid: Option<NodeId>,
    /// Only nodes that the task prefers come into question.
    pub(crate) preferred_only: bool,
    /// Whether their run lets them wait on a node.
    pub(crate) may_prefetch: bool,
    /// Nodes for overflow come into question, although the task does not ask for them.
    pub(crate) overflows: bool,
}

impl<'a> Request<'a> {
    /// Asks whether there is room for one element of any task of a shape.
    pub(crate) fn one(shape: &'a Shape) -> Request<'a> {
        let run = RunId(0);
        let avoid = None;
        let preferred_only = false;
        Request {
            run,
            task: 0,
            first: 0,
            count: 1,
            demand: Demand::of(shape),
            shape,
            lasts: Lasts::FOR_EVER,
            kept_room: KeptRoom::Ignored,
            kind: None,
            avoid,
            preferred_only,
            may_prefetch: true,
            overflows: true,
        }
    }

    pub(crate) fn queued(&self) -> QueuedTask {
        (self.run, self.task)
    }

    /// Whether it needs more memory than the others of its shape, after `on_oom`.
    pub(crate) fn is_raised(&self) -> bool {
        self.demand.wants.memory_bytes != self.shape.wants.memory_bytes
    }

    /// The locks that each element takes.
    pub(crate) fn locks(&self) -> &'a Counted {
        static NONE: Counted = Counted::NONE;
        self.demand.requirements.map_or(&NONE, |requirements| &requirements.locks)
    }

    /// The same for an element that borrows this much of its CPUs.
    pub(crate) fn borrowing(mut self, cpu_milli: u64) -> Request<'a> {
        self.demand.wants.cpu_milli = self.demand.wants.cpu_milli.saturating_sub(cpu_milli);
        self
    }

    /// Whether the request may be placed on this node, if it fits.
    pub(crate) fn may_use(&self, candidate: &Candidate) -> bool {
        let is_preferred = || {
            let requirements = self.demand.requirements;
            requirements.is_none_or(|requirements| candidate.node.is_preferred(requirements))
        };
        let node = &candidate.node;
        Some(candidate.id) != self.avoid
            && self.kind.is_none_or(|kind| kind == candidate.kind())
            && (!self.preferred_only || is_preferred())
            && (self.overflows
                || !node.is_overflow()
                || node.is_asked_for(self.demand.requirements))
    }

    /// The same request, first for the nodes that suit it best, then for all others.
    pub(crate) fn by_preference(self) -> impl Iterator<Item = Request<'a>> {
        let nodes = self.demand.requirements.map(|requirements| &requirements.nodes);
        let prefers = nodes.is_some_and(|nodes| !nodes.prefer.is_empty());
        let avoids = self.avoid.into_iter().map(Some).chain([None]);
        let requests = avoids.flat_map(move |avoid| {
            [true, false].map(|preferred_only| Request { avoid, preferred_only, ..self })
        });
        requests.filter(move |request| prefers || !request.preferred_only)
    }

    /// Whether the policy places only on nodes that have made an offer.
    pub(crate) fn is_pull(&self) -> bool {
        self.demand.placement.policy == Policy::Pull
    }
}
