//! When the tasks of a run ran.

use history::History;
use model::{NodeId, TaskSpec, TaskState};

use crate::live::shown_state;
use crate::resolve::Resolved;
use crate::runs::counts;
use crate::view::View;

/// The attempts of a task that have a span each. The last span covers all later ones too.
const SPANS_MAX: usize = 20;

/// A time in which a task ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Its beginning, Unix microseconds.
    pub started_us: u64,
    /// Its end; `None` while it goes on.
    pub ended_us: Option<u64>,
    /// The state of the attempt, or of the array.
    pub state: TaskState,
    /// Where it ran; `None` if it covers attempts on several nodes.
    pub node: Option<NodeId>,
}

/// For each task of the job, a span for each attempt that has started, or one for all of an array.
pub fn timeline(view: &View, history: &History, resolved: &Resolved) -> Vec<Vec<Span>> {
    let specs = &resolved.spec.tasks;
    let mut tasks = vec![Vec::new(); specs.len()];
    let run = resolved.run_in_state(view);

    for attempt in history.all_attempts(resolved.run) {
        let task = attempt.task as usize;
        let outcome = &attempt.outcome;
        let live = run.as_ref().and_then(|run| run.tasks[task].live.get(&attempt.ordinal));
        // History may be newer than the state, which is read below.
        if live.is_none_or(|live| live.number > attempt.number) {
            let if_checkpointed = outcome.is_checkpointed().then_some(TaskState::Succeeded);
            let by_outcome = || outcome.state(&specs[task].success_codes).or(if_checkpointed);
            let span = Span {
                started_us: outcome.started_us,
                ended_us: Some(outcome.ended_us.max(outcome.started_us)),
                state: attempt.state.or_else(by_outcome).unwrap_or(TaskState::Lost),
                node: Some(attempt.node),
            };
            add(&mut tasks[task], &specs[task], span);
        }
    }

    for (task, live) in run.iter().flat_map(|run| run.tasks.iter().enumerate()) {
        for attempt in live.live.values() {
            let state = shown_state(view, attempt.node, attempt.state());
            let span = Span {
                started_us: attempt.started_us,
                ended_us: None,
                state,
                node: Some(attempt.node),
            };
            add(&mut tasks[task], &specs[task], span);
        }
    }

    for ((spans, spec), counts) in tasks.iter_mut().zip(specs).zip(counts(view, resolved)) {
        if spec.array.is_some()
            && let [all] = &mut spans[..]
        {
            all.state = TaskState::overall(counts.into_keys());
        }
    }
    tasks
}

/// Appends a span that has started, or merges it into the last one if the task has enough.
fn add(spans: &mut Vec<Span>, spec: &TaskSpec, span: Span) {
    if span.started_us == 0 {
        return;
    }

    let spans_max = if spec.array.is_some() { 1 } else { SPANS_MAX };
    if spans.len() >= spans_max
        && let Some(last) = spans.last_mut()
    {
        *last = Span {
            started_us: last.started_us.min(span.started_us),
            ended_us: last.ended_us.zip(span.ended_us).map(|(a, b)| a.max(b)),
            node: if span.node == last.node { span.node } else { None },
            ..span
        };
    } else {
        spans.push(span);
    }
}
