//! Decides what becomes of the blocked elements of a task, without changing anything.
//!
//! First the rule has to hold, then the condition, and then the references need values.

use std::collections::BTreeMap;

use model::job::graph::{Decision, Edge, Tally};
use model::{Actor, Cause, ParentEnd, RangeSet, Rule, TaskPosition, TaskState, level};

use crate::context::edition_at;
use crate::run::{GraphRun, NoValue, Run};

/// What becomes of elements that no longer wait for other tasks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    /// They may run.
    Ready,
    /// They end without an attempt: the state, who decided it, and why.
    End(TaskState, String, String),
}

impl Outcome {
    fn end(state: TaskState, why: impl Into<String>) -> Outcome {
        Outcome::End(state, Actor::Graph.to_string(), why.into())
    }

    /// A task without a command succeeds through its approval.
    pub(super) fn approved(because: &Cause) -> Outcome {
        let colon = if because.reason.is_empty() { "" } else { ": " };
        let why = format!("approved{colon}{}", because.reason);
        Outcome::End(TaskState::Succeeded, because.actor.to_string(), why)
    }
}

/// Groups blocked elements by their outcome, and leaves out those that still have to wait.
pub(super) fn outcomes(
    run: &Run,
    graph: &GraphRun,
    task: TaskPosition,
    ordinals: RangeSet,
    level: u32,
) -> BTreeMap<Outcome, RangeSet> {
    let rule = run.spec.tasks[task as usize].graph.rule;
    let parents = graph.topology.parents(task);
    let mut outcomes = BTreeMap::<_, RangeSet>::new();
    let mut add = |outcome: Option<Outcome>, ordinals: &RangeSet| {
        let Some(outcome) = outcome else { return };
        let all = outcomes.entry(outcome).or_default();
        for range in ordinals.ranges() {
            all.insert_range(range);
        }
    };

    for (tally, ordinals) in tallies(run, graph, task, ordinals) {
        let Some(first) = ordinals.first() else { continue };
        match rule.decide(parents.len() as u32, tally) {
            Decision::Wait => {}
            Decision::Run if run.reads_element_wise(task) => {
                for ordinal in ordinals.iter() {
                    let outcome = once_rule_holds(run, task, ordinal, level);
                    add(outcome, &RangeSet::from_iter([ordinal]));
                }
            }
            Decision::Run => add(once_rule_holds(run, task, first, level), &ordinals),
            decision => add(blame(run, task, first, parents, decision), &ordinals),
        }
    }
    outcomes
}

/// Groups the elements by how each of their parents has ended.
fn tallies(
    run: &Run,
    graph: &GraphRun,
    task: TaskPosition,
    ordinals: RangeSet,
) -> Vec<(Tally, RangeSet)> {
    let mut groups = vec![(graph.counts.tallies[task as usize], ordinals)];
    let spec = &run.spec.tasks[task as usize];
    // A single task may have a hundred thousand parents, none of which is needed element-wise.
    if spec.array.is_none() && spec.graph.each.is_none() {
        return groups;
    }
    for parent in graph.topology.parents(task).iter().filter(|parent| parent.is_element_wise) {
        let mut split = Vec::new();
        for (tally, mut rest) in groups {
            for (end, ended) in element_ends(run, task, parent.task, &rest) {
                for range in ended.ranges() {
                    rest.remove_range(range);
                }
                split.push((tally.with(end), ended));
            }
            split.push((tally, rest));
        }
        split.retain(|(_, ordinals)| !ordinals.is_empty());
        groups = split;
    }
    groups
}

/// For which of the elements a parent has ended, and how.
fn element_ends(
    run: &Run,
    task: TaskPosition,
    parent: TaskPosition,
    ordinals: &RangeSet,
) -> Vec<(ParentEnd, RangeSet)> {
    if !run.is_paired(task, parent) {
        return run.end_of(parent).map(|end| (end, ordinals.clone())).into_iter().collect();
    }
    let allow_failure = run.spec.tasks[parent as usize].graph.allow_failure;
    let ends = run.tasks[parent as usize].results.iter().flat_map(|results| results.ends());
    let found = ends.map(|(state, ended)| {
        let mut both = RangeSet::new();
        for range in ordinals.ranges() {
            both.extend_from(ended, range);
        }
        (ParentEnd::of([state].into_iter(), allow_failure), both)
    });
    found.filter(|(_, both)| !both.is_empty()).collect()
}

/// The outcome for an element whose rule cannot hold, with the first parent that is in the way.
fn blame(
    run: &Run,
    task: TaskPosition,
    ordinal: u32,
    parents: &[Edge],
    decision: Decision,
) -> Option<Outcome> {
    let rule = run.spec.tasks[task as usize].graph.rule;
    let element = RangeSet::from_iter([ordinal]);
    let ends = parents.iter().filter_map(|parent| {
        let end = if parent.is_element_wise {
            element_ends(run, task, parent.task, &element).first()?.0
        } else {
            run.end_of(parent.task)?
        };
        Some((parent, end))
    });

    let is_in_the_way = |end| rule.decide(1, Tally::default().with(end)) == decision;
    let (parent, end) = ends.into_iter().find(|(_, end)| is_in_the_way(*end))?;
    let name = &run.spec.tasks[parent.task as usize].name;
    let of = if run.is_paired(task, parent.task) { "its element of " } else { "" };
    Some(give_up(decision, rule, &format!("{of}`{name}`"), end))
}

/// The outcome of a rule that cannot hold because of how this parent has ended.
pub(super) fn give_up(decision: Decision, rule: Rule, parent: &str, end: ParentEnd) -> Outcome {
    let state =
        if decision == Decision::Fail { TaskState::UpstreamFailed } else { TaskState::Skipped };
    let ended = match end {
        ParentEnd::Succeeded => "has succeeded",
        ParentEnd::Skipped => "was skipped",
        ParentEnd::Failed | ParentEnd::AllowedFailure => "did not succeed",
    };
    Outcome::end(state, format!("{parent} {ended}, and the rule is `{rule}`"))
}

/// The outcome for an element whose rule holds. It is `None` while the element refers to a task that has not ended,
/// which `any_success` allows.
fn once_rule_holds(run: &Run, task: TaskPosition, ordinal: u32, level: u32) -> Option<Outcome> {
    let spec = &run.spec.tasks[task as usize];
    let condition = run.condition(task, ordinal, edition_at(level))?;
    if level >= level::STRICT_ORDER
        && let Some(doubt) = condition.doubt
    {
        let why = format!("its condition cannot be decided: {doubt}");
        return Some(Outcome::end(TaskState::Dead, why));
    }
    if !condition.holds {
        let detail = condition.lack.map_or_else(String::new, |why| format!(": {why}"));
        return Some(Outcome::end(TaskState::Skipped, format!("its condition is false{detail}")));
    }

    // A task with `each` that has not become an array has no items.
    if let Some(source) = run.source_of(task)
        && spec.array.is_none()
    {
        run.end_of(source)?;
        let name = &run.spec.tasks[source as usize].name;
        return Some(match run.list_of(task) {
            Some(_) => Outcome::end(TaskState::Succeeded, format!("the list of `{name}` is empty")),
            None => Outcome::end(
                TaskState::Skipped,
                format!("`{name}` did not succeed, so there is no list"),
            ),
        });
    }

    if spec.references().next().is_none() {
        return Some(Outcome::Ready);
    }
    match run.filled_task(task, ordinal) {
        Ok(_) => Some(Outcome::Ready),
        Err(NoValue::Pending) => None,
        Err(NoValue::Never(why)) => Some(Outcome::end(TaskState::Dead, why)),
    }
}
