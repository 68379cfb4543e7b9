//! What each attempt gives back when it ends, and when that is expected.

use model::{Amounts, Attempt, Counted, GpuSet, Resources, RunId, TimeBasis};
use state_machine::{Assigned, Node, State};

use crate::placement::estimate::{self, Guess};
use crate::placement::nodes::candidate::allocated;

/// What an attempt gives back, and when.
#[derive(Clone, Debug)]
pub(crate) struct Leaving<'a> {
    /// When it is expected to end, Unix milliseconds.
    pub(crate) at: Guess,
    /// When it ends at the latest; `u64::MAX` if nothing ends it.
    pub(crate) limit_ms: u64,
    /// When its element got its room, without the pauses between checkpoints.
    pub(crate) begun_ms: u64,
    pub(crate) run: RunId,
    pub(crate) owner: &'a str,
    pub(crate) priority: u32,
    /// Without the CPUs that it has lent, which its children give back.
    pub(crate) amounts: Amounts,
    pub(crate) gpus: GpuSet,
    pub(crate) locks: &'a Counted,
    /// It is being stopped.
    pub(crate) is_stopping: bool,
    /// It may submit children, which could keep its CPUs after its end.
    pub(crate) may_lend: bool,
    pub(crate) preemptible: Option<Preemptible>,
}

/// An attempt that gives way to a higher priority.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Preemptible {
    pub(crate) attempt: Attempt,
    /// From when on, Unix milliseconds.
    pub(crate) from_ms: u64,
    pub(crate) started_ms: u64,
    /// How many attempts end with it: more than one in a gang.
    pub(crate) attempts: u64,
}

/// The attempts that have their room on a node.
pub(crate) fn on_node<'a>(state: &'a State, now_ms: u64, node: &Node) -> Vec<Leaving<'a>> {
    let leaving = |at: &Assigned| {
        let mut own = Leaving::of(state, now_ms, node, at)?;
        // Borrowed CPUs go back to their lender, and are free only once that has ended too.
        let lender = |at: &Assigned| node.assigned.get(&at.loan?.lender);
        for lender in std::iter::successors(lender(at), |at| lender(at))
            .take(state_machine::Children::DEPTH_MAX as usize)
        {
            let lender = Leaving::of(state, now_ms, node, lender)?;
            (own.limit_ms, own.is_stopping) =
                (own.limit_ms.max(lender.limit_ms), own.is_stopping && lender.is_stopping);
            (own.begun_ms, own.preemptible) = (own.begun_ms.min(lender.begun_ms), None);
            if lender.at.ms >= own.at.ms {
                (own.at, own.run) = (lender.at, lender.run);
            }
        }
        Some(own)
    };
    allocated(node).filter_map(leaving).collect()
}

impl<'a> Leaving<'a> {
    fn of(state: &'a State, now_ms: u64, node: &Node, at: &Assigned) -> Option<Leaving<'a>> {
        let run = state.runs().touched(at.run)?;
        let task = &run.tasks[at.task as usize];
        let spec = &run.spec.tasks[at.task as usize];
        let live = task.live.get(&at.ordinal)?;
        let end = estimate::end(state, now_ms, run, (at.run, at.task), (at.ordinal, live));
        let cpu_milli = if node.borrowers.is_empty() {
            at.wants.cpu_milli
        } else {
            node.lendable_cpu_milli(live.seq)
        };
        // The children of a task keep the CPUs that they have borrowed from it.
        let has_children = || {
            run.graph.as_ref().is_some_and(|graph| {
                graph.children.live_of(at.task, at.ordinal..=at.ordinal).next().is_some()
            })
        };
        let preemptible =
            (spec.preemptible && !live.is_being_ended() && !has_children()).then(|| Preemptible {
                attempt: run.attempt(at.run, at.task, at.ordinal, live.number),
                // The state machine takes none that is not known to have started.
                from_ms: state
                    .preemptible_from_ms(spec, live)
                    .unwrap_or(now_ms + state.sharing().settings().min_run_time_ms + 1),
                started_ms: live.started_ms(now_ms).unwrap_or(now_ms),
                attempts: spec.at_once(),
            });
        Some(Leaving {
            at: end.expected,
            limit_ms: end.limit_ms.unwrap_or(u64::MAX),
            begun_ms: live.placed_ms.saturating_sub(task.progress.get(at.ordinal).ran_ms),
            run: at.run,
            owner: &run.spec.owner,
            priority: spec.priority,
            amounts: Amounts {
                resources: Resources { cpu_milli, ..at.wants },
                counted: at.counted.clone(),
            },
            gpus: at.gpus,
            locks: &spec.locks,
            is_stopping: live.is_being_ended(),
            may_lend: spec.graph.children,
            preemptible,
        })
    }

    /// How it leaves for a task that may preempt what is below this priority.
    pub(crate) fn for_task(&self, preempts_below: u32, now_ms: u64) -> Leaving<'a> {
        let from_ms = self
            .preemptible
            .filter(|_| self.priority < preempts_below)
            .map(|own| own.from_ms.max(now_ms));
        match from_ms.filter(|from_ms| *from_ms < self.limit_ms) {
            None => Leaving { preemptible: None, ..self.clone() },
            Some(ms) => Leaving {
                at: Guess { ms, basis: TimeBasis::Preemption },
                limit_ms: ms,
                ..self.clone()
            },
        }
    }
}
