//! What a run waits for in another run: all of it, or single elements.

use super::{Decision, ParentEnd, Rule, Tally};
use crate::ids::RunId;
use crate::job::{Indices, JobSpec};
use crate::ranges::RangeSet;

/// A run that another one waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct After {
    /// The run.
    pub run: RunId,
    /// How it must have ended.
    pub rule: Rule,
    /// Whether it is enough that its first attempt has started.
    pub or_start: bool,
    /// The part of it to which the rule applies.
    pub awaited: Awaited,
}

/// The part of a run that the elements of another one wait for. Where the run has no such element, they wait for all of
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Awaited {
    /// The whole run.
    Run,
    /// Each waits for the element with its own index.
    SameIndex,
    /// All wait for the element with this index.
    Element(u32),
}

impl Awaited {
    /// From the fields that messages and JSON have for it. An index is the more exact of the two.
    pub fn new(same_index: bool, index: Option<u32>) -> Awaited {
        match index {
            Some(index) => Awaited::Element(index),
            None if same_index => Awaited::SameIndex,
            None => Awaited::Run,
        }
    }

    /// The index, if it is one element for all.
    pub fn index(self) -> Option<u32> {
        if let Awaited::Element(index) = self { Some(index) } else { None }
    }
}

impl After {
    /// Whether single elements are awaited. The run that waits then has only one task.
    pub fn is_element_wise(&self) -> bool {
        self.awaited != Awaited::Run
    }

    /// What is awaited, for explanations.
    pub fn describe(&self) -> String {
        let run = self.run;
        match self.awaited {
            Awaited::Run => format!("run {run}"),
            Awaited::SameIndex => format!("its element of run {run}"),
            Awaited::Element(index) => format!("element {index} of run {run}"),
        }
    }

    /// What the rule says after this end of what is awaited.
    pub fn decide(&self, end: ParentEnd) -> Decision {
        self.rule.decide(1, Tally::default().with(end))
    }

    /// Whether the rule can no longer hold after this end.
    pub fn is_broken_by(&self, end: ParentEnd) -> bool {
        self.decide(end) != Decision::Run
    }

    /// The ordinals of the elements of `own` that wait for these elements of the `other` job.
    pub fn followers(&self, own: &JobSpec, other: &JobSpec, ordinals: &RangeSet) -> RangeSet {
        let Some(theirs) = other.sole_array() else { return RangeSet::new() };
        let has_index = |index| theirs.ordinal(index).is_some_and(|at| ordinals.contains(at));
        match (self.awaited, own.sole_array()) {
            (Awaited::SameIndex, Some(ours)) => with_same_index(&theirs, ordinals, &ours),
            (Awaited::Element(index), _) if has_index(index) => own.tasks[0].ordinals(None),
            _ => RangeSet::new(),
        }
    }

    /// The ordinals of the elements of the `other` job that these elements of `own` wait for.
    pub fn counterparts(&self, own: &JobSpec, other: &JobSpec, ordinals: &RangeSet) -> RangeSet {
        let Some(theirs) = other.sole_array() else { return RangeSet::new() };
        match (self.awaited, own.sole_array()) {
            (Awaited::SameIndex, Some(ours)) => with_same_index(&ours, ordinals, &theirs),
            (Awaited::Element(index), _) => theirs.ordinal(index).into_iter().collect(),
            _ => RangeSet::new(),
        }
    }

    /// The ordinals of the elements of `own` that have no counterpart, and so wait for the whole run.
    pub fn unpaired(&self, own: &JobSpec, other: &JobSpec) -> RangeSet {
        let mut unpaired = own.tasks[0].ordinals(None);
        for range in self.followers(own, other, &other.tasks[0].ordinals(None)).ranges() {
            unpaired.remove_range(range);
        }
        unpaired
    }
}

impl JobSpec {
    /// Its indices, if it is nothing but an array whose elements end one by one.
    pub fn sole_array(&self) -> Option<Indices> {
        match &self.tasks[..] {
            [task] if task.gang.is_none() => task.array_indices(),
            _ => None,
        }
    }
}

/// The ordinals in `to` of the indices that have these ordinals in `from`.
fn with_same_index(from: &Indices, ordinals: &RangeSet, to: &Indices) -> RangeSet {
    let layout = |of: &Indices| (of.bounds().first, of.bounds().step, of.count());
    if layout(from) == layout(to) && from.list() == to.list() {
        return ordinals.clone();
    }

    let mut found = RangeSet::new();
    for range in ordinals.ranges() {
        let indices = from.index(*range.start())..=from.index(*range.end());
        let has_gaps = indices.end() - indices.start() > range.end() - range.start();
        if has_gaps {
            for ordinal in range.filter_map(|ordinal| to.ordinal(from.index(ordinal))) {
                found.insert(ordinal);
            }
        } else if let Some(same) = to.ordinals(indices) {
            found.insert_range(same);
        }
    }
    found
}
