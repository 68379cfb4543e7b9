//! The resources that each attempt holds, and when it is expected to release them.

use std::borrow::Cow;
use std::rc::Rc;

use model::{Amounts, Attempt, Counted, GpuSet, NodeId, Resources, RunId, TimeBasis, gpus};
use state_machine::{ActiveAttempt, Assigned, Children, Node, Run, State, Taken};

use crate::placement::estimate::{self, Estimate};
use crate::placement::nodes::allocated_assignments;
use crate::placement::request::Request;

/// The resources that one attempt holds, and until when. All times are Unix milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct Allocation<'a> {
    pub(crate) expected_end: Estimate,
    /// The time by which a timeout or a stop request ends the attempt, or `u64::MAX` without
    /// either.
    ///
    /// The timeout is ignored if the attempt may submit children. A child can borrow the attempt's
    /// CPUs and keep them after the timeout, so the timeout does not surely free them.
    pub(crate) deadline_ms: u64,
    /// The time at which the attempt was placed. For an attempt that resumes from a checkpoint, the
    /// element's earlier run time is subtracted.
    pub(crate) since_ms: u64,
    /// The attempt's node and its key in `Node::assigned`. `None` if the current plan starts it.
    pub(crate) assignment: Option<(NodeId, u64)>,
    pub(crate) run: RunId,
    pub(crate) owner: &'a str,
    /// The generation of its run, within which it counts against the quota of tasks.
    pub(crate) generation: u32,
    pub(crate) priority: u32,
    /// The resources that the attempt will release when it ends. CPUs that it has lent to a child
    /// are part of the child's allocation instead.
    pub(crate) amounts: Amounts,
    /// The counted resources that its task requests. An exclusive task may hold more GPUs.
    pub(crate) requested: &'a Counted,
    pub(crate) gpus: GpuSet,
    pub(crate) locks: &'a Counted,
    pub(crate) is_stopping: bool,
    /// Whether the attempt may submit children. A child can borrow the attempt's CPUs, and keep
    /// them after the attempt has ended.
    pub(crate) may_have_children: bool,
    pub(crate) preemptible: Option<Preemptible>,
    /// If the attempt borrows CPUs, all that it holds besides them. That part is free once the
    /// attempt has ended, whatever its lender does.
    pub(crate) without_loan: Option<Rc<Allocation<'a>>>,
    /// Whether this is only the CPUs that an attempt borrows, and no attempt of its own.
    pub(crate) is_loan: bool,
}

/// An attempt that may be stopped for a task with a higher priority.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Preemptible {
    pub(crate) attempt: Attempt,
    /// The earliest time at which the attempt may be preempted, in Unix milliseconds.
    pub(crate) from_ms: u64,
    pub(crate) started_ms: u64,
    /// The size of the attempt's gang, or 1 without a gang. Preemption stops the whole gang.
    pub(crate) gang_size: u64,
}

impl<'a> Allocation<'a> {
    /// Returns the resources that each attempt on the node held before this plan.
    pub(super) fn all_on(state: &'a State, now_ms: u64, node: &Node) -> Vec<Allocation<'a>> {
        let lender_of = |assigned: &Assigned| node.assigned.get(&assigned.loan?.lender);
        let allocations = allocated_assignments(node).filter_map(|assigned| {
            let mut allocation = Allocation::of(state, now_ms, node, assigned)?;
            allocation.without_loan =
                assigned.loan.map(|loan| Rc::new(allocation.without_cpus(loan.cpu_milli)));
            let lenders = std::iter::successors(lender_of(assigned), |lender| lender_of(lender));
            for lender in lenders.take(Children::DEPTH_MAX as usize) {
                allocation.extend_to_lender(&Allocation::of(state, now_ms, node, lender)?);
            }
            Some(allocation)
        });

        let mut all = Vec::with_capacity(node.running() as usize);
        all.extend(allocations);
        all
    }

    fn of(
        state: &'a State,
        now_ms: u64,
        node: &Node,
        assigned: &Assigned,
    ) -> Option<Allocation<'a>> {
        let run = state.runs().get_if_decoded(assigned.run)?;
        let task = &run.tasks[assigned.task as usize];
        let spec = &run.spec.tasks[assigned.task as usize];
        let live = task.live.get(&assigned.ordinal)?;

        let end = estimate::end(
            state,
            now_ms,
            run,
            (assigned.run, assigned.task),
            assigned.ordinal,
            live,
        );
        debug_assert!(end.expected.ms >= now_ms, "no attempt is expected to end in the past");

        let cpu_milli = if node.borrowers.is_empty() {
            assigned.wants.cpu_milli
        } else {
            node.lendable_cpu_milli(live.seq)
        };
        let is_open_ended =
            (spec.graph.children || estimate::pauses_timeout(spec)) && !live.is_being_ended();
        Some(Allocation {
            expected_end: end.expected,
            deadline_ms: if is_open_ended { u64::MAX } else { end.deadline_ms.unwrap_or(u64::MAX) },
            since_ms: live.placed_ms.saturating_sub(task.progress.get(assigned.ordinal).ran_ms),
            assignment: Some((node.id, live.seq)),
            run: assigned.run,
            owner: &run.spec.owner,
            generation: run.generation(),
            priority: spec.priority,
            amounts: Amounts {
                resources: Resources { cpu_milli, ..assigned.wants },
                counted: assigned.counted.clone(),
            },
            requested: &spec.counted,
            gpus: assigned.gpus,
            locks: &spec.locks,
            is_stopping: live.is_being_ended(),
            may_have_children: spec.graph.children,
            preemptible: Preemptible::of(state, now_ms, run, assigned, live),
            without_loan: None,
            is_loan: false,
        })
    }

    /// The parts that become free at different times. That is only itself, unless it borrows CPUs:
    /// those wait for their lender, but its memory and its GPUs do not.
    pub(crate) fn parts(&self) -> impl Iterator<Item = Cow<'_, Allocation<'a>>> {
        let loan = self.without_loan.as_ref().map(|own| {
            let resources = self.amounts.resources.beyond(own.amounts.resources);
            let amounts = Amounts { resources, counted: Counted::default() };
            let gpus = GpuSet::default();
            Allocation { amounts, gpus, without_loan: None, is_loan: true, ..self.clone() }
        });
        let own = self.without_loan.as_deref().unwrap_or(self);
        std::iter::once(Cow::Borrowed(own)).chain(loan.map(Cow::Owned))
    }

    /// Takes what it holds out of what is taken on its node.
    pub(crate) fn release_from(&self, taken: &mut Taken) {
        if self.is_loan {
            taken.allocated.sub(self.amounts.resources);
        } else {
            taken.remove(&self.amounts, self.gpus);
        }
    }

    fn without_cpus(&self, cpu_milli: u64) -> Allocation<'a> {
        let mut rest = self.clone();
        rest.amounts.resources =
            rest.amounts.resources.beyond(Resources { cpu_milli, memory_bytes: 0 });
        rest
    }

    /// Makes this allocation last at least as long as `lender`. This attempt borrows CPUs from
    /// `lender`, so other tasks get those CPUs only after both attempts have ended.
    fn extend_to_lender(&mut self, lender: &Allocation<'_>) {
        self.since_ms = self.since_ms.min(lender.since_ms);
        self.deadline_ms = self.deadline_ms.max(lender.deadline_ms);
        self.is_stopping = self.is_stopping && lender.is_stopping;
        self.preemptible = None;
        self.run = lender.run;
        self.may_have_children = true;

        if lender.expected_end.ms >= self.expected_end.ms {
            self.expected_end = lender.expected_end;
        }
    }

    /// Returns the allocation of an element that the current plan starts.
    pub(super) fn starting(state: &State, now_ms: u64, request: &Request<'a>) -> Allocation<'a> {
        let run_time = request.run_time;
        let end_ms = now_ms.saturating_add(run_time.estimate_ms);
        let expected_end = if run_time.estimate_ms == u64::MAX {
            // The task has neither a guessed run time nor a timeout. The planner assumes that such
            // an attempt is half done: after 5 minutes, it expects 5 more. This attempt has not run
            // at all yet, so its expected end is now.
            Estimate { ms: now_ms, basis: TimeBasis::Age }
        } else if run_time.estimate_ms == run_time.timeout_ms {
            Estimate { ms: end_ms, basis: TimeBasis::Timeout }
        } else {
            let guess = estimate::guess_for_shape(state, request.shape);
            Estimate { ms: end_ms, basis: guess.map_or(TimeBasis::Task, |guess| guess.basis) }
        };

        let timeout_ms = if run_time.is_open_ended { u64::MAX } else { run_time.timeout_ms };
        Allocation {
            expected_end,
            deadline_ms: now_ms.saturating_add(timeout_ms),
            since_ms: now_ms,
            assignment: None,
            run: request.run,
            owner: &request.shape.owner,
            generation: state.generation_of(request.shape),
            priority: request.priority(),
            amounts: request.demand.amounts(),
            requested: request.demand.counted(),
            gpus: GpuSet::default(),
            locks: request.locks(),
            is_stopping: false,
            may_have_children: run_time.may_have_children,
            preemptible: None,
            without_loan: None,
            is_loan: false,
        }
    }

    /// Returns a copy of this allocation as seen by a waiting task that may preempt priorities
    /// below `preempts_below`.
    ///
    /// If the task can preempt this attempt before `deadline_ms`, the copy ends at the earliest
    /// time of that preemption. Otherwise the copy keeps its end, and is marked as not preemptible.
    pub(crate) fn assuming_preemption(&self, preempts_below: u32, now_ms: u64) -> Allocation<'a> {
        if let Some(preemptible) = self.preemptible
            && self.priority < preempts_below
        {
            let preempted_ms = preemptible.from_ms.max(now_ms);
            if preempted_ms < self.deadline_ms {
                let expected_end = Estimate { ms: preempted_ms, basis: TimeBasis::Preemption };
                return Allocation { expected_end, deadline_ms: preempted_ms, ..self.clone() };
            }
        }
        Allocation { preemptible: None, ..self.clone() }
    }

    /// Returns what the prediction of this attempt's end is based on, to show to users.
    ///
    /// `is_guaranteed` says whether the task that waits for this attempt has a guaranteed start. A
    /// guarantee never relies on a guess, so its basis is the attempt's timeout or its preemption.
    pub(crate) fn end_basis(&self, is_guaranteed: bool) -> TimeBasis {
        if is_guaranteed && self.preemptible.is_none() {
            TimeBasis::Timeout
        } else {
            self.expected_end.basis
        }
    }

    /// Whether it holds more GPUs than its task requests, as an exclusive task may.
    pub(crate) fn has_extra_gpus(&self) -> bool {
        self.amounts.counted.get(gpus::NAME) > self.requested.get(gpus::NAME)
    }
}

impl Preemptible {
    fn of(
        state: &State,
        now_ms: u64,
        run: &Run,
        assigned: &Assigned,
        live: &ActiveAttempt,
    ) -> Option<Preemptible> {
        let Assigned { task, ordinal, .. } = *assigned;
        let spec = &run.spec.tasks[task as usize];
        if !spec.preemptible || live.is_being_ended() {
            return None;
        }

        // Preempting a parent would not free the CPUs that its children have borrowed.
        if run.has_live_children(task, ordinal) {
            return None;
        }

        // An attempt cannot be preempted until its node has reported its start. Until then, count
        // its minimum run time from now.
        let if_unstarted_ms = now_ms + state.sharing().settings().min_run_time_ms + 1;
        Some(Preemptible {
            attempt: run.attempt(assigned.run, task, ordinal, live.number),
            from_ms: state.preemptible_from_ms(spec, live).unwrap_or(if_unstarted_ms),
            started_ms: live.started_ms(now_ms).unwrap_or(now_ms),
            gang_size: spec.at_once(),
        })
    }

    /// Whether preempting `other` stops this attempt. That is the case if both are the same
    /// attempt, or members of the same gang.
    pub(crate) fn ends_with(&self, other: &Preemptible) -> bool {
        let task_of = |attempt: Attempt| (attempt.element.run, attempt.element.task);
        self.attempt == other.attempt
            || (other.gang_size > 1 && task_of(self.attempt) == task_of(other.attempt))
    }
}
