//! How far a graph has got. Everything is counted as it happens, so that the end of a task costs
//! what its children cost, and not what the run costs.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use model::job::graph::Tally;
use model::{After, ParentEnd, RangeSet, RunId, TaskPosition, TaskState, Topology};

use super::Run;
use super::children::{Child, ChildKey, Children};

/// The part of a run that only graphs have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GraphRun {
    /// The edges.
    pub topology: Arc<Topology>,
    /// How the runs that it waits for have ended, for those that have.
    pub after: OrdMap<RunId, ParentEnd>,
    /// Since when it no longer waits for other runs, Unix milliseconds.
    pub begun_ms: Option<u64>,
    /// Since when its `finally` tasks may run, Unix milliseconds.
    pub finally_ms: Option<u64>,
    /// Whether its time limit has ended it.
    pub has_timed_out: bool,
    /// The runs that its tasks have submitted.
    pub children: Children,
    /// The number of runs above it.
    pub depth: u32,
    /// What follows from its tasks.
    pub counts: GraphCounts,
    pub(crate) unsettled: Unsettled,
}

/// Sums over the tasks of a graph.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GraphCounts {
    /// For each task, how the parents have ended that it needs as a whole.
    pub(crate) tallies: Vector<Tally>,
    /// The number of tasks before those of `finally` that have not ended.
    pub main_tasks_left: u32,
    /// The number of elements.
    pub elements: u64,
    /// The number of those that have not ended.
    pub elements_left: u64,
    /// The number of those that are placed.
    pub placed: u64,
}

/// What the current command has yet to follow up. It is empty between commands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unsettled {
    /// Elements whose rule may have a new answer, by the rank of their task.
    pub(crate) elements: BTreeMap<u32, (TaskPosition, RangeSet)>,
    /// Children to cancel: why, and whether without their `finally`.
    pub(crate) abandoned: Vec<(RunId, &'static str, bool)>,
    /// Elements to end because of another run.
    pub(crate) broken: Vec<Broken>,
}

/// Elements that can never start, because what they wait for in another run has ended against their rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Broken {
    pub(crate) after: After,
    pub(crate) end: ParentEnd,
    pub(crate) ordinals: RangeSet,
}

impl GraphRun {
    /// A graph that has not begun. Its counts are still to be made.
    pub(crate) fn new(topology: Topology) -> GraphRun {
        GraphRun {
            topology: Arc::new(topology),
            after: OrdMap::new(),
            begun_ms: None,
            finally_ms: None,
            has_timed_out: false,
            children: Children::default(),
            depth: 0,
            counts: GraphCounts::default(),
            unsettled: Unsettled::default(),
        }
    }

    /// Has these elements of a task looked at again; all of them for `None`.
    pub(crate) fn reconsider(&mut self, task: TaskPosition, ordinals: Option<&RangeSet>) {
        let entry = self.unsettled.elements.entry(self.topology.rank(task));
        let (_, all) = entry.or_insert_with(|| (task, RangeSet::new()));
        match ordinals {
            Some(ordinals) => {
                for range in ordinals.ranges() {
                    all.insert_range(range);
                }
            }
            None => all.insert_range(0..=u32::MAX - 1),
        }
    }
}

impl Run {
    /// How a task has ended for the rules of its children; `None` until all its elements have.
    pub fn end_of(&self, task: TaskPosition) -> Option<ParentEnd> {
        let of = &self.tasks[task as usize];
        let spec = &self.spec.tasks[task as usize];
        of.has_ended().then(|| ParentEnd::of(of.ended.keys().copied(), spec.graph.allow_failure))
    }

    /// The counts of a graph, made from scratch.
    pub(crate) fn count_graph(&self, topology: &Topology) -> GraphCounts {
        let mut tallies = vec![Tally::default(); self.tasks.len()];
        let mut counts = GraphCounts::default();
        for ((task, spec), position) in self.tasks.iter().zip(&self.spec.tasks).zip(0..) {
            counts.elements += u64::from(spec.indices().count());
            counts.elements_left += task.unfinished();
            counts.placed += task.live.len() as u64;
            let Some(end) = self.end_of(position) else {
                counts.main_tasks_left += u32::from(!spec.graph.is_finally);
                continue;
            };
            for child in topology.children(position).iter().filter(|child| !child.is_element_wise) {
                tallies[child.task as usize] = tallies[child.task as usize].with(end);
            }
        }
        GraphCounts { tallies: tallies.into_iter().collect(), ..counts }
    }

    /// Counts again after the tasks were set by other means than commands.
    pub(crate) fn recount(&mut self) {
        let counts = self.graph.as_ref().map(|graph| self.count_graph(&graph.topology));
        if let Some(graph) = &mut self.graph
            && let Some(counts) = counts
        {
            graph.counts = counts;
        }
    }

    /// Tells the graph that elements have just ended in this state.
    pub(crate) fn note_ended(&mut self, task: TaskPosition, ordinals: &RangeSet, state: TaskState) {
        let end = self.end_of(task);
        let Some(graph) = &mut self.graph else { return };
        if ordinals.is_empty() {
            return;
        }

        let topology = graph.topology.clone();
        let spec = &self.spec.tasks[task as usize];
        graph.counts.elements_left -= ordinals.len();
        graph.counts.main_tasks_left -= u32::from(end.is_some() && !spec.graph.is_finally);
        if topology.is_needed_element_wise(task) {
            self.tasks[task as usize].results.get_or_insert_default().add_ends(ordinals, state);
        }

        for child in topology.children(task) {
            match end {
                Some(end) if !child.is_element_wise => {
                    let tally = &mut graph.counts.tallies[child.task as usize];
                    *tally = tally.with(end);
                    graph.reconsider(child.task, None);
                }
                Some(_) => graph.reconsider(child.task, None),
                None if child.is_element_wise => graph.reconsider(child.task, Some(ordinals)),
                None => {}
            }
        }

        if spec.graph.children && state != TaskState::Succeeded {
            let live = ordinals.ranges().flat_map(|range| graph.children.live_of(task, range));
            let why = "the task that submitted it did not succeed";
            graph.unsettled.abandoned.extend(live.map(|(run, _)| (run, why, false)));
        }
    }

    /// Tells the graph that an attempt has ended, and abandons the children that are no longer wanted: after a
    /// success those of earlier attempts, and otherwise those without a name.
    /// Children that existed at a checkpoint stay.
    pub(crate) fn note_attempt_ended(
        &mut self,
        task: TaskPosition,
        ordinal: u32,
        number: u32,
        succeeded: bool,
    ) {
        let Some(graph) = &mut self.graph else { return };
        graph.counts.placed -= 1;

        for (run, child) in graph.children.live_of(task, ordinal..=ordinal) {
            if child.is_in_checkpoint {
                continue;
            }
            let why = if succeeded && child.attempt != number {
                "the last attempt of its task did not submit it again"
            } else if !succeeded && child.name.is_empty() {
                "the attempt that submitted it did not succeed"
            } else {
                continue;
            };
            graph.unsettled.abandoned.push((run, why, false));
        }
    }

    /// Has the children canceled: all of them with `force`, or else those of tasks before `finally`.
    pub(crate) fn abandon_children(&mut self, why: &'static str, force: bool) {
        let Some(graph) = &mut self.graph else { return };
        let main = self.spec.main_tasks() as u32;
        let live = graph.children.live().iter().filter(|(task, ..)| force || *task < main);
        graph.unsettled.abandoned.extend(live.map(|(.., run)| (*run, why, force)));
    }

    /// The children that a retry would find again: those that have a name and have not failed, of
    /// elements that have not ended.
    pub fn findable_children(&self) -> impl Iterator<Item = (ChildKey, &Child)> {
        let all = self.graph.iter().flat_map(|graph| graph.children.all());
        all.map(|(key, child)| (*key, child)).filter(|((task, ordinal, _), child)| {
            let goes_on =
                self.tasks.get(*task as usize).is_some_and(|of| of.is_under_way(*ordinal));
            goes_on && child.is_findable()
        })
    }

    /// How many more of its elements may be placed under the limit of the run.
    pub fn parallel_left(&self) -> u64 {
        match (&self.graph, self.spec.graph.parallel_max) {
            (Some(graph), most @ 1..) => u64::from(most).saturating_sub(graph.counts.placed),
            _ => u64::MAX,
        }
    }

    /// Whether a task waits for nothing but a person.
    pub fn awaits_approval(&self, task: TaskPosition) -> bool {
        let of = &self.tasks[task as usize];
        let spec = &self.spec.tasks[task as usize];
        let is_asked = spec.graph.approval.is_some() && of.ready_ms.is_some();
        is_asked && of.approved.is_none() && !of.blocked.is_empty()
    }

    /// Whether elements of a task may wait on a node that has no room. A child could wait there for
    /// the end of the task that waits for it, and a preemptible task take room that is made for another.
    pub fn allows_prefetch(&self, task: TaskPosition) -> bool {
        let spec = &self.spec.tasks[task as usize];
        let is_plain = !spec.graph.children
            && !spec.preemptible
            && !spec.takes_idle_gpus()
            && spec.gang.is_none()
            && spec.each_node.is_none();
        is_plain && self.spec.graph.parent.is_none()
    }
}
