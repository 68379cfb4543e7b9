//! Turns journal entries into changes of keys.
//!
//! Events tell which elements and nodes have changed, and the state after the entry how. What an
//! element passes through within one entry is not seen, so a key changes at most once per revision.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use model::{Element, NodeId, RangeSet, RunId, TaskPosition, TaskState};
use node_services::feed::Entry;
use state_machine::{Event, Run, State};

use crate::keys::{Edit, Keys};
use crate::revisions::Revisions;
use crate::span::Content;
use crate::value::{self, Elements};

/// How many ends are kept. Elements that end together without an attempt count once.
const ENDS_MAX: usize = 100_000;

/// Keeps the keys equal to the state.
pub(crate) struct Follower {
    keep_ms: u64,
    revisions: Revisions,
    incarnation: Option<u16>,
    /// What has ended and still has keys, oldest first.
    ends: VecDeque<End>,
    /// The graphs with elements that wait for others, as they were last seen. No event tells when
    /// such elements are queued.
    blocked: BTreeMap<RunId, Blocked>,
    /// The journal time at which all keys have expired that a snapshot has hidden.
    incomplete_until_ms: Option<u64>,
}

struct End {
    time_ms: u64,
    elements: Arc<Elements>,
    ordinals: Range<u32>,
}

struct Blocked {
    run: Arc<Run>,
    tasks: Vec<TaskPosition>,
}

/// Finds the runs of one entry, also those that it has ended.
struct Runs<'a> {
    state: &'a State,
    known: BTreeMap<RunId, Arc<Run>>,
}

/// Ordinals by run and task.
type Touched = BTreeMap<(RunId, TaskPosition), RangeSet>;

impl Follower {
    pub(crate) fn new(keep_ms: u64) -> Follower {
        Follower {
            keep_ms,
            revisions: Revisions::default(),
            incarnation: None,
            ends: VecDeque::new(),
            blocked: BTreeMap::new(),
            incomplete_until_ms: None,
        }
    }

    pub(crate) fn revisions(&self) -> &Revisions {
        &self.revisions
    }

    pub(crate) fn apply(&mut self, entry: &Entry) {
        let Entry { events, state, follows_gap } = entry;
        let incarnation = state.cluster().map(|cluster| cluster.incarnation);
        let before = std::mem::replace(&mut self.incarnation, incarnation);
        // Clients may know revisions of the former incarnation that never were in this one.
        if *follows_gap || before.is_some_and(|before| Some(before) != incarnation) {
            return self.begin_with(state);
        }

        let revision = state.applied() as i64;
        let mut keys = std::mem::take(&mut self.revisions.keys);
        let mut edit = keys.edit(revision);
        self.expire(&mut edit, state.time_ms());

        let mut runs = Runs::new(state, events);
        let mut touched = self.released(&mut edit, &mut runs);
        let mut nodes = BTreeSet::new();
        for event in events {
            nodes.extend(changed_node(event));
            self.note(&mut edit, &mut runs, &mut touched, event);
        }

        for node in nodes {
            update_node(&mut edit, state, node);
        }
        for ((id, task), ordinals) in touched {
            let Some(run) = runs.get(id) else { continue };
            for range in ordinals.ranges() {
                update_task(&mut edit, state, id, &run, task, range);
            }
        }

        let changes = edit.changes;
        self.revisions.keys = keys;
        self.revisions.add(revision, changes);
        if self.incomplete_until_ms.take_if(|until_ms| *until_ms <= state.time_ms()).is_some() {
            self.revisions.complete_from = revision;
        }
    }

    /// Computes all keys from the state, which does not have what has ended.
    fn begin_with(&mut self, state: &State) {
        let revision = state.applied() as i64;
        tracing::debug!(revision, "the keyspace begins anew");
        let mut keys = Keys::default();
        self.ends.clear();
        self.blocked.clear();
        for node in state.nodes().keys() {
            update_node(&mut keys.edit(revision), state, *node);
        }
        for (id, run) in state.runs().iter() {
            for task in 0..run.tasks.len() as TaskPosition {
                update_task(&mut keys.edit(revision), state, id, &run, task, 0..=u32::MAX);
            }
            self.note_blocked(id, run);
        }
        self.revisions = Revisions::at(revision, keys);
        self.incomplete_until_ms = Some(state.time_ms().saturating_add(self.keep_ms));
    }

    fn expire(&mut self, edit: &mut Edit<'_>, now_ms: u64) {
        while let Some(end) = self.ends.front()
            && (end.time_ms.saturating_add(self.keep_ms) <= now_ms || self.ends.len() > ENDS_MAX)
        {
            edit.delete_elements(&end.elements, end.ordinals.clone());
            self.ends.pop_front();
        }
    }

    fn note_blocked(&mut self, id: RunId, run: Arc<Run>) {
        let tasks = run.tasks.iter().zip(0..).filter(|(task, _)| !task.blocked.is_empty());
        let tasks: Vec<_> = tasks.map(|(_, position)| position).collect();
        if !tasks.is_empty() {
            self.blocked.insert(id, Blocked { run, tasks });
        }
    }

    /// The elements that no longer wait for others, and those of tasks that have become arrays.
    fn released(&mut self, edit: &mut Edit<'_>, runs: &mut Runs<'_>) -> Touched {
        let mut touched = Touched::new();
        self.blocked.retain(|id, Blocked { run: old, tasks }| {
            let Some(new) = runs.state.run(*id).or_else(|| runs.get(*id)) else { return false };
            if Arc::ptr_eq(old, &new) {
                return true;
            }
            tasks.retain(|task| {
                let at = *task as usize;
                let was = &old.tasks[at].blocked;
                let is = &new.tasks[at].blocked;
                if old.spec.tasks[at].array.is_none() && new.spec.tasks[at].array.is_some() {
                    let single = Elements::new(*id, *task, &old.spec.tasks[at], TaskState::Waiting);
                    edit.delete_elements(&Arc::new(single), 0..1);
                    touched.insert((*id, *task), all(&new, *task));
                } else if was.len() != is.len() {
                    let mut released = was.clone();
                    is.ranges().for_each(|range| released.remove_range(range));
                    touched.insert((*id, *task), released);
                }
                !is.is_empty()
            });
            *old = new;
            !tasks.is_empty()
        });
        touched
    }

    /// Writes the ends that an event reports, and notes the other elements that it is about.
    fn note(&mut self, edit: &mut Edit<'_>, runs: &mut Runs, touched: &mut Touched, event: &Event) {
        let state = runs.state;
        match event {
            Event::RunCreated { run: id } => {
                let Some(run) = runs.get(*id) else { return };
                let tasks = 0..run.tasks.len() as TaskPosition;
                touched.extend(tasks.map(|task| ((*id, task), all(&run, task))));
                self.note_blocked(*id, run);
            }
            Event::Assigned { run, task, items, .. } => {
                for (index, _) in items {
                    runs.touch(touched, Element { run: *run, task: *task, index: *index });
                }
            }
            Event::Started { attempt } => runs.touch(touched, attempt.element),
            Event::Stop { attempts, .. } => {
                for attempt in attempts {
                    runs.touch(touched, attempt.element);
                }
            }
            Event::AttemptEnded(ended) => {
                let element = ended.attempt.element;
                let Some(end) = ended.state else { return runs.touch(touched, element) };
                let Some(elements) = runs.elements(element.run, element.task, end) else { return };
                let elements = Arc::new(elements.ended_by(ended, state));
                self.end(edit, state, elements, ended.ordinal..=ended.ordinal);
            }
            Event::ElementsEnded { run, task, ordinals, state: end, because } => {
                let Some(elements) = runs.elements(*run, *task, *end) else { return };
                let elements = elements.ended_without_attempt(because.clone(), state.time_ms());
                let elements = Arc::new(elements);
                for range in ordinals.ranges() {
                    self.end(edit, state, elements.clone(), range);
                }
            }
            _ => {}
        }
    }

    fn end(
        &mut self,
        edit: &mut Edit<'_>,
        state: &State,
        elements: Arc<Elements>,
        ordinals: RangeInclusive<u32>,
    ) {
        let ordinals = half_open(ordinals);
        edit.put_elements(&elements, ordinals.clone());
        self.ends.push_back(End { time_ms: state.time_ms(), elements, ordinals });
    }
}

impl<'a> Runs<'a> {
    fn new(state: &'a State, events: &[Event]) -> Runs<'a> {
        let ended = events.iter().filter_map(|event| match event {
            Event::RunEnded { run, last, .. } => Some((*run, last.clone())),
            _ => None,
        });
        Runs { state, known: ended.collect() }
    }

    /// Decodes a run at most once.
    fn get(&mut self, id: RunId) -> Option<Arc<Run>> {
        if !self.known.contains_key(&id) {
            self.known.insert(id, self.state.run(id)?);
        }
        self.known.get(&id).cloned()
    }

    fn elements(&mut self, id: RunId, task: TaskPosition, state: TaskState) -> Option<Elements> {
        Some(Elements::new(id, task, &self.get(id)?.spec.tasks[task as usize], state))
    }

    fn touch(&mut self, touched: &mut Touched, Element { run: id, task, index }: Element) {
        let Some(run) = self.get(id) else { return };
        if let Some(ordinal) = run.spec.tasks[task as usize].indices().ordinal(index) {
            touched.entry((id, task)).or_default().insert(ordinal);
        }
    }
}

fn changed_node(event: &Event) -> Option<NodeId> {
    match event {
        Event::NodeRegistered { node, .. }
        | Event::NodeLost { node, .. }
        | Event::NodeVoided { node, .. }
        | Event::NodeDraining { node }
        | Event::NodeResumed { node }
        | Event::NodeRemoved { node, .. } => Some(*node),
        _ => None,
    }
}

fn update_node(edit: &mut Edit<'_>, state: &State, id: NodeId) {
    match state.node(id).filter(|node| !node.is_lost) {
        Some(node) => edit.put(&Content::Node(Arc::new((id, value::node(node)))), 0..1),
        None => edit.delete(&Content::Node(Arc::new((id, Bytes::new()))), 0..1),
    }
}

/// Writes the keys of the unfinished elements among `ordinals`.
fn update_task(
    edit: &mut Edit<'_>,
    state: &State,
    id: RunId,
    run: &Run,
    task: TaskPosition,
    ordinals: RangeInclusive<u32>,
) {
    let progress = &run.tasks[task as usize];
    let spec = &run.spec.tasks[task as usize];

    let unplaced = [
        (&progress.blocked, TaskState::Waiting),
        (&progress.queued, TaskState::Queued),
        (&progress.delayed, TaskState::Queued),
    ];
    for (set, shown) in unplaced {
        let mut found = RangeSet::new();
        found.extend_from(set, ordinals.clone());
        if !found.is_empty() {
            let elements = Arc::new(Elements::new(id, task, spec, shown));
            for range in found.ranges() {
                edit.put_elements(&elements, half_open(range));
            }
        }
    }

    for (ordinal, live) in progress.live.range(ordinals) {
        let elements = Elements::new(id, task, spec, live.state()).placed(live, state);
        edit.put_elements(&Arc::new(elements), *ordinal..ordinal + 1);
    }
}

fn all(run: &Run, task: TaskPosition) -> RangeSet {
    RangeSet::from_iter([0..=run.spec.tasks[task as usize].indices().count() - 1])
}

/// No array has the ordinal `u32::MAX`.
fn half_open(range: RangeInclusive<u32>) -> Range<u32> {
    *range.start()..range.end() + 1
}
