//! Explains what follows from sharing the cluster: turns, quotas, the reservation, preemption and gangs.

use std::collections::{BTreeMap, BTreeSet};

use history::{ElementRecord, StateSet};
use machine::{Demand, Room, Run};
use model::{RangeSet, RunId, StopCause, TaskPosition, text};
use proto::api::OwnerShare;
use reactor::placement::Expected;

use super::answer::{Reason, ReasonCode, count_of};
use super::context::Context;

/// The most nodes, owners or runs that a reason names.
const NAMED_MAX: usize = 3;

impl Context<'_> {
    /// The reason for a task whose next element would exceed its quota, once `chosen` are placed.
    pub(super) fn quota(&self, task: TaskPosition, chosen: u64) -> Option<Reason> {
        let (spec, owner) = (self.spec(task), &self.resolved.spec.owner);
        let mut held = self.view.state.sharing().held(owner);
        held.add(&spec.amounts().times(chosen));
        let quota = self.view.state.sharing().quota(owner)?;
        let shortage = quota.fit_count(&held, &spec.amounts().times(spec.at_once())).err()?;
        let [limit, held, wanted] = [shortage.limit, shortage.held, shortage.wanted]
            .map(|amount| shortage.resource.describe(amount));
        let text = format!(
            "the quota of `{owner}` allows {limit}; its tasks have {held}, and this one needs {wanted}"
        );
        let ends = if shortage.wanted <= shortage.limit { "one of them ends, or " } else { "" };
        Some(Reason::new(
            ReasonCode::Quota,
            text,
            format!("{ends}an operator raises it with `windlass quota set`"),
        ))
    }

    /// The reason for a task that other owners with the same priority are ahead of.
    pub(super) fn fair_share(&self, task: TaskPosition) -> Option<Reason> {
        let (state, owner) = (&self.view.state, &self.resolved.spec.owner);
        state.sharing().settings().fair_share.then_some(())?;
        let shapes = state
            .queue()
            .shapes()
            .filter(|(shape, _)| shape.priority.0 == self.spec(task).priority);
        let waiting: BTreeSet<&str> = shapes.map(|(shape, _)| &*shape.owner).collect();
        (waiting.len() > 1).then_some(())?;
        let shares = crate::sharing::shares(state, self.conditions.now_ms).owners;
        let own = shares.iter().position(|share| share.owner == *owner)?;
        let ahead: Vec<_> =
            shares[..own].iter().filter(|share| waiting.contains(&*share.owner)).collect();
        let figures = |share: &OwnerShare| {
            let (used, due) = (100.0 * share.used, 100.0 * share.share);
            format!("`{}` has {used:.0}% of the recent use with a share of {due:.0}%", share.owner)
        };
        let others: Vec<String> =
            ahead.iter().take(NAMED_MAX).map(|share| figures(share)).collect();
        let have = if ahead.len() == 1 { "has its" } else { "have their" };
        let count = count_of(ahead.len() as u64, "other owner");
        let text =
            format!("{count} {have} turn first: {}; {}", figures(&shares[own]), others.join("; "));
        let half_life = text::exact_duration_ms(state.sharing().settings().half_life_ms);
        let change = format!(
            "they catch up, and use halves every {half_life}; `windlass share ls` shows all"
        );
        (!ahead.is_empty()).then(|| Reason::new(ReasonCode::FairShare, text, change))
    }

    /// The reason for the first task that does not fit, if there is more to say than that it is the first.
    pub(super) fn next(&self, expected: &Expected) -> Option<Reason> {
        let (nodes, when) = (self.nodes(expected), self.when(expected));
        let text = match expected.is_kept {
            true => format!("room is kept for it on {nodes}, and it is expected to start {when}"),
            false => format!("it is next, and is expected to start on {nodes} {when}"),
        };
        let change = match expected.is_certain {
            true => {
                "what runs there ends, by its timeouts at the latest; only a higher priority can delay it"
            }
            false => {
                "what runs there ends; a task without a timeout is taken to run as long again as it has"
            }
        };
        let reason =
            Reason { until_ms: expected.at_ms, ..Reason::new(ReasonCode::Next, text, change) };
        (expected.is_kept || expected.is_certain).then_some(reason)
    }

    /// The reason for a task that would fit on a node whose room is kept for another.
    pub(super) fn kept_free(&self, task: TaskPosition, expected: &Expected) -> Option<Reason> {
        let (spec, run) = (self.spec(task), expected.task.0);
        let requirements = spec.requirements();
        let demand = Demand::new(&self.resolved.spec, spec, requirements.as_deref());
        let mut nodes = expected.nodes.iter().filter_map(|id| self.view.state.node(*id));
        let fits =
            nodes.any(|node| Room::now(node, self.view.limits(node.id)).fit(&demand, 1).is_ok());
        let (nodes, when) = (self.nodes(expected), self.when(expected));
        let text =
            format!("room on {nodes} is kept for run {run}, which is expected to start {when}");
        let change = match expected.at_ms.saturating_sub(self.conditions.now_ms) / 1000 * 1000 {
            0 => format!("run {run} starts, or is canceled"),
            ms => format!(
                "run {run} starts; a task with a `--timeout` below {} may pass it",
                text::exact_duration_ms(ms)
            ),
        };
        let reason =
            Reason { until_ms: expected.at_ms, ..Reason::new(ReasonCode::KeptFree, text, change) };
        (fits && expected.is_kept).then_some(reason)
    }

    /// The reason for a run that attempts are being stopped for.
    pub(super) fn preempts(&self) -> Option<Reason> {
        let (state, actor) = (&self.view.state, format!("run:{}", self.resolved.run));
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
        let change = "they write their checkpoints or end, and are killed after their grace";
        (!victims.is_empty()).then(|| Reason::new(ReasonCode::Preempts, text, change))
    }

    /// The reason for queued elements, if the first of them has been preempted.
    pub(super) fn preempted(
        &self,
        run: &Run,
        task: TaskPosition,
        queued: &RangeSet,
    ) -> Option<Reason> {
        let tried =
            run.tasks[task as usize].retry_state.keys().find(|ordinal| queued.contains(**ordinal));
        let ordinal = RangeSet::from_iter([*tried.filter(|_| self.spec(task).preemptible)?]);
        let records = self.history.elements(self.resolved.run, task, &ordinal, StateSet::ANY);
        let ElementRecord::Attempt(last) = records.last()? else { return None };
        // With a checkpoint, the outcome only says that.
        let because = last.because.filter(|because| because.actor.starts_with("run:"))?;
        let text = format!(
            "attempt {} was preempted by {}: {}",
            last.number,
            because.actor.replace(':', " "),
            because.reason
        );
        Some(Reason::new(
            ReasonCode::Preempted,
            text,
            "it runs again when there is room; no retry is used up",
        ))
    }

    /// The reason for the queued members of a gang.
    pub(super) fn gang(&self, run: &Run, task: TaskPosition) -> Option<Reason> {
        let (spec, of) = (self.spec(task), &run.tasks[task as usize]);
        let gang = spec.gang?;
        if !of.live.is_empty() || !of.delayed.is_empty() {
            let text = "the gang starts again as a whole, once all members have stopped and waited for their retry";
            return Some(Reason::new(
                ReasonCode::Gang,
                text,
                "nothing has to, unless a node does not answer",
            ));
        }
        let requirements = spec.requirements();
        let demand = Demand::new(&self.resolved.spec, spec, requirements.as_deref());
        let nodes = self
            .view
            .state
            .nodes()
            .values()
            .filter(|node| node.takes_work() && self.view.is_ready(node.id));
        let fit =
            |node| Room::now(node, self.view.limits(node.id)).fit(&demand, gang.per_node_max());
        let room: u64 = nodes.filter_map(|node| fit(node).ok()).sum();
        let apart = if gang.share_nodes { "" } else { " on different nodes" };
        let text = format!(
            "its {} members start together{apart}, and there is room for {room}",
            gang.size
        );
        (room < spec.at_once())
            .then(|| Reason::new(ReasonCode::Gang, text, "tasks end, or more nodes join"))
    }

    fn nodes(&self, expected: &Expected) -> String {
        let nodes: BTreeSet<String> =
            expected.nodes.iter().map(|node| self.view.node_name(*node)).collect();
        let named = nodes.iter().take(NAMED_MAX).cloned().collect::<Vec<_>>().join(", ");
        match nodes.len() {
            1 => format!("node {named}"),
            ..=NAMED_MAX => format!("nodes {named}"),
            count => format!("nodes {named} and {} more", count - NAMED_MAX),
        }
    }

    fn when(&self, expected: &Expected) -> String {
        text::expected_start(
            expected.at_ms.saturating_sub(self.conditions.now_ms),
            expected.is_certain,
        )
    }
}
