//! Explains what follows from sharing the cluster: fair share, preemption, and gangs that start again.

use std::collections::{BTreeMap, BTreeSet};

use history::{ElementRecord, StateSet};
use model::{Actor, RangeSet, RunId, StopCause, TaskPosition, TaskSpec, text};
use proto::api::OwnerShare;
use state_machine::{Node, Run};

use super::answer::{Reason, ReasonCode, count_of};
use super::context::Context;
use super::lock_turns::NextTasks;

/// The most owners or runs that a reason names.
const NAMED_MAX: usize = 3;

impl Context<'_> {
    /// The reason for a task that other owners with the same priority are ahead of.
    pub(super) fn fair_share(&self, task: TaskPosition) -> Option<Reason> {
        let state = &self.view.state;
        let owner = &self.resolved.spec.owner;
        if !state.sharing().settings().fair_share {
            return None;
        }

        let next = NextTasks::new(state, self.spec(task).priority);
        let waiting: BTreeSet<&str> = next.rivals(owner, (self.resolved.run, task)).collect();
        if waiting.is_empty() {
            return None;
        }

        let shares = crate::sharing::shares(state, self.conditions.now_ms).owners;
        let rank = shares.iter().position(|share| share.owner == *owner)?;
        let ahead: Vec<_> =
            shares[..rank].iter().filter(|share| waiting.contains(&*share.owner)).collect();
        if ahead.is_empty() {
            return None;
        }

        let figures = |share: &OwnerShare| {
            let used = 100.0 * share.used;
            let due = 100.0 * share.share;
            format!(
                "`{}` has {used:.0}% of the recent usage and a fair share of {due:.0}%",
                share.owner
            )
        };
        let others: Vec<String> =
            ahead.iter().take(NAMED_MAX).map(|share| figures(share)).collect();
        let have = if ahead.len() == 1 { "has its" } else { "have their" };
        let count = count_of(ahead.len() as u64, "other owner");
        let text =
            format!("{count} {have} turn first: {}; {}", figures(&shares[rank]), others.join("; "));

        let half_life = text::exact_duration_ms(state.sharing().settings().half_life_ms);
        let change = format!(
            "their usage catches up (past usage halves every {half_life}); `windlass share ls` shows all owners"
        );
        Some(Reason::new(ReasonCode::FairShare, text, change))
    }

    /// The reason for a run that attempts are being stopped for.
    pub(super) fn preempts(&self) -> Option<Reason> {
        let state = &self.view.state;
        let actor = Actor::Run(self.resolved.run);
        let mut victims: BTreeMap<RunId, u64> = BTreeMap::new();
        for (id, task) in state.sharing().preemptible() {
            let Some(run) = state.run(*id) else { continue };
            let stops =
                run.tasks[*task as usize].live.values().filter_map(|live| live.stop.as_ref());
            for _ in stops.filter(|(cause, because)| {
                *cause == StopCause::Preemption && because.actor == actor
            }) {
                *victims.entry(*id).or_default() += 1;
            }
        }
        let named = victims
            .iter()
            .take(NAMED_MAX)
            .map(|(run, count)| format!("{} of run {run}", count_of(*count, "element")));
        let more = if victims.len() > NAMED_MAX { " and others" } else { "" };
        let text = format!(
            "it preempts {}{more}, with a lower priority",
            named.collect::<Vec<_>>().join(", ")
        );
        let change = "they write their checkpoints or end, and are killed after their grace period";
        (!victims.is_empty()).then(|| Reason::new(ReasonCode::Preempts, text, change))
    }

    /// Ends the reason about full nodes with an attempt that is being stopped there for another run, and with who
    /// gets its room.
    pub(super) fn victims_of_others(&self, nodes: &[&Node]) -> Option<String> {
        let state = &self.view.state;
        if state.sharing().preemptible().is_empty() {
            return None;
        }

        let mut assigned = nodes.iter().flat_map(|node| node.assigned.values());
        let (victim, preemptor) = assigned.find_map(|at| {
            let run = state.run(at.run)?;
            let (cause, because) =
                run.tasks[at.task as usize].live.get(&at.ordinal)?.stop.as_ref()?;
            let Actor::Run(by) = because.actor else { return None };
            let is_for_other = *cause == StopCause::Preemption && by != self.resolved.run;
            is_for_other.then_some((at.run, by))
        })?;

        let still_waits = state
            .run(preemptor)
            .is_some_and(|run| run.tasks.iter().any(|task| !task.queued.is_empty()));
        let who = if still_waits {
            "has a higher priority and gets the room first"
        } else {
            "no longer needs the room"
        };
        Some(format!("; run {victim} is being stopped for run {preemptor}, which {who}"))
    }

    /// The reason why a task does not preempt what has a lower priority and allows that.
    pub(super) fn spares(&self, spec: &TaskSpec) -> Option<Reason> {
        let state = &self.view.state;
        let owner = &self.resolved.spec.owner;
        let runs = state
            .sharing()
            .preemptible()
            .iter()
            .filter_map(|(id, task)| Some((*id, state.run(*id)?, *task)));
        let mut lower =
            runs.filter(|(_, run, task)| run.spec.tasks[*task as usize].priority < spec.priority);
        let (text, change) = if state.sharing().may_preempt(owner) {
            let (id, ..) = lower.find(|(id, ..)| state.parents().contains(id))?;
            (
                format!(
                    "run {id} has a lower priority, but is not preempted while it has children"
                ),
                "its children end",
            )
        } else {
            let (id, ..) = lower.next()?;
            (
                format!(
                    "run {id} has a lower priority, but the quota of `{owner}` does not let it preempt"
                ),
                "an operator allows it with `windlass quota set --preempt on`",
            )
        };
        Some(Reason::new(ReasonCode::NoPreemption, text, change))
    }

    /// The reason for queued elements, if the first of them has been preempted.
    pub(super) fn preempted(
        &self,
        run: &Run,
        task: TaskPosition,
        queued: &RangeSet,
    ) -> Option<Reason> {
        if !self.spec(task).preemptible {
            return None;
        }

        let tried =
            run.tasks[task as usize].retry_state.keys().find(|ordinal| queued.contains(**ordinal));
        let ordinal = RangeSet::from_iter([*tried?]);
        let records = self.history.elements(self.resolved.run, task, &ordinal, StateSet::ANY);
        let ElementRecord::Attempt(last) = records.last()? else { return None };

        // The outcome of an attempt that left a checkpoint does not show a preemption; its cause does.
        let because = last.because?;
        let Actor::Run(by) = because.actor else { return None };
        let text = format!("attempt {} was preempted by run {by}: {}", last.number, because.reason);
        Some(Reason::new(
            ReasonCode::Preempted,
            text,
            "it runs again when resources are free; this does not count as a retry",
        ))
    }

    /// The reason for queued members of a gang whose others are not queued yet.
    pub(super) fn regroups(&self, run: &Run, task: TaskPosition) -> Option<Reason> {
        let task_run = &run.tasks[task as usize];
        let are_all_queued = task_run.live.is_empty() && task_run.delayed.is_empty();
        if self.spec(task).gang.is_none() || are_all_queued {
            return None;
        }

        Some(Reason::new(
            ReasonCode::Gang,
            "the gang starts again as a whole, once all members have stopped and waited for their retry",
            "none needed, unless a node does not answer",
        ))
    }
}
