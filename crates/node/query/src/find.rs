//! Lists elements across runs, one page at a time: latest run first, then by task and index.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;

use history::{History, RunFilter};
use model::{NodeId, RangeSet, Refused, RunId, TaskState};
use proto::api::RunSummary;
use state_machine::node::Assigned;

use crate::element::statuses;
use crate::live::shown_state;
use crate::resolve::resolve;
use crate::status::{ElementPosition, ElementStatus};
use crate::view::View;
use crate::{list, page};

/// Runs that are examined for one page.
const RUNS_MAX: usize = 1000;
/// The states of elements that are on a node.
const PLACED: [TaskState; 4] =
    [TaskState::Scheduled, TaskState::Running, TaskState::Stopping, TaskState::Unknown];

/// Which elements to list.
#[derive(Clone, Debug)]
pub struct ElementFilter {
    /// Those in one of these states.
    pub states: Vec<TaskState>,
    /// Those that are placed on this node, or have ended there.
    pub node: Option<NodeId>,
    /// Those of the runs of this owner.
    pub owner: Option<String>,
}

/// Where a page begins: in this run, after a position or with its first element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    run: RunId,
    after: Option<ElementPosition>,
}

/// A page. It may be short or empty although others follow.
#[derive(Clone, Debug, Default)]
pub struct FoundElements {
    /// The elements.
    pub elements: Vec<ElementStatus>,
    /// Where the next page begins; `None` on the last.
    pub next: Option<Cursor>,
}

impl ElementFilter {
    /// Whether ended elements match.
    pub fn needs_history(&self) -> bool {
        self.states.iter().any(|state| state.is_final())
    }

    fn may_match(&self, run: &RunSummary) -> bool {
        let is_wanted = |state: &TaskState| {
            if PLACED.contains(state) {
                PLACED.iter().any(|placed| self.states.contains(placed))
            } else {
                self.states.contains(state)
            }
        };
        run.counts.iter().any(|count| count.state.parse().is_ok_and(|state| is_wanted(&state)))
    }
}

/// Up to `limit` elements that match the filter.
pub fn find_elements(
    view: &View,
    history: &History,
    mut filter: ElementFilter,
    cursor: Option<Cursor>,
    limit: usize,
) -> Result<FoundElements, Refused> {
    if filter.node.is_some() {
        filter.states.retain(|state| !matches!(state, TaskState::Waiting | TaskState::Queued));
    }
    let cursor = cursor.unwrap_or(Cursor { run: RunId::MAX, after: None });
    if filter.states.iter().all(|state| PLACED.contains(state)) {
        on_nodes(view, history, &filter, cursor, limit)
    } else {
        in_runs(view, history, &filter, cursor, limit)
    }
}

/// Finds placed elements through their nodes, so that the number of queued runs does not matter.
fn on_nodes(
    view: &View,
    history: &History,
    filter: &ElementFilter,
    cursor: Cursor,
    limit: usize,
) -> Result<FoundElements, Refused> {
    let order = |at: &Assigned| {
        (Reverse(at.run), Some(ElementPosition { task: at.task, ordinal: at.ordinal }))
    };
    let matches = |at: &Assigned| {
        let run = view
            .state
            .run(at.run)
            .filter(|run| filter.owner.as_ref().is_none_or(|owner| *owner == run.spec.owner))?;
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        Some(filter.states.contains(&shown_state(view, live.node, live.state())))
    };

    let nodes = view.state.nodes().values();
    let nodes = nodes.filter(|node| filter.node.is_none_or(|id| id == node.id));
    let mut placed: Vec<_> = (nodes.flat_map(|node| node.assigned.values()))
        .filter(|at| order(at) > (Reverse(cursor.run), cursor.after) && matches(at) == Some(true))
        .collect();
    placed.sort_unstable_by_key(|at| order(at));

    let last = placed.get(limit).map(|_| placed[limit - 1]);
    let next = last.map(|at| Cursor { run: at.run, after: order(at).1 });
    placed.truncate(limit);

    let mut elements = Vec::new();
    for of_run in placed.chunk_by(|one, other| one.run == other.run) {
        let resolved = resolve(view, history, &of_run[0].run.to_string())?;
        for of_task in of_run.chunk_by(|one, other| one.task == other.task) {
            let ordinals: RangeSet = of_task.iter().map(|at| at.ordinal).collect();
            let found = statuses(view, history, &resolved, of_task[0].task, &ordinals);
            for status in found {
                elements.push(ElementStatus { owner: resolved.spec.owner.clone(), ..status });
            }
        }
    }

    // History may know already that an element has ended.
    elements.retain(|status| filter.states.contains(&status.state));
    Ok(FoundElements { elements, next })
}

fn in_runs(
    view: &View,
    history: &History,
    filter: &ElementFilter,
    cursor: Cursor,
    limit: usize,
) -> Result<FoundElements, Refused> {
    let all = filter.needs_history();
    let before = RunId(cursor.run.0 + 1);
    let of_owner = RunFilter { owner: filter.owner.clone(), ..RunFilter::default() };
    let runs = list::runs(view, history, &of_owner, all, before, RUNS_MAX);
    let node = filter.node.map(|node| view.node_name(node));
    let is_on_node = |status: &ElementStatus| {
        node.is_none() || status.attempts.last().map(|last| &last.node) == node.as_ref()
    };

    let mut elements = Vec::new();
    let mut room = limit;
    for summary in runs.runs.iter().filter(|run| filter.may_match(run)) {
        let run = RunId(summary.run);
        if room == 0 {
            return Ok(FoundElements { elements, next: Some(Cursor { run, after: None }) });
        }
        let resolved = match resolve(view, history, &run.to_string()) {
            // It was deleted a moment ago.
            Err(Refused::NotFound(..)) => continue,
            resolved => resolved?,
        };

        let after = if run == cursor.run { cursor.after } else { None };
        let page = page::elements(view, history, &resolved, &filter.states, after, room);
        room -= page.elements.len();
        let found = page.elements.into_iter().filter(is_on_node);
        elements
            .extend(found.map(|status| ElementStatus { owner: summary.owner.clone(), ..status }));
        if page.resume_after.is_some() {
            return Ok(FoundElements {
                elements,
                next: Some(Cursor { run, after: page.resume_after }),
            });
        }
    }

    let next = runs.next.map(|run| Cursor { run: RunId(run.0.saturating_sub(1)), after: None });
    Ok(FoundElements { elements, next })
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.after {
            Some(ElementPosition { task, ordinal }) => write!(f, "{}.{task}.{ordinal}", self.run),
            None => self.run.fmt(f),
        }
    }
}

impl FromStr for Cursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Cursor, ()> {
        let number = |text: &str| text.parse::<u32>().map_err(drop);
        let (run, after) = match text.splitn(3, '.').collect::<Vec<_>>()[..] {
            [run] => (run, None),
            [run, task, ordinal] => {
                (run, Some(ElementPosition { task: number(task)?, ordinal: number(ordinal)? }))
            }
            _ => return Err(()),
        };
        let run = run.parse().map(RunId).ok().filter(|run| *run <= RunId::MAX).ok_or(())?;
        Ok(Cursor { run, after })
    }
}
