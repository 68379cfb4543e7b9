//! What can be done to a part of a run, and how many elements each action would reach. Nothing here changes anything.

use model::{Refused, TaskState};
use query::Resolved;
use query::rerun::Plan;
use state_machine::Run;

use crate::moves::movable;
use crate::run_control::RunControl;

/// The number of elements that each action would reach; `None` for one that would be refused, or do nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Actions {
    /// Those of the part that have not ended.
    pub cancel: Option<u64>,
    /// Those of the part that would save a checkpoint and move.
    pub moving: Option<u64>,
    /// Those of the whole run that have not started.
    pub hold: Option<u64>,
    /// The same, if it is held.
    pub release: Option<u64>,
    /// The same, held or not.
    pub priority: Option<u64>,
    /// Those of the part, and all that depend on them.
    pub rerun: Option<u64>,
}

impl RunControl<'_> {
    /// The actions for what `id` refers to. A rerun takes only the elements in `states`, if there are any.
    pub async fn actions(&self, id: &str, states: Vec<TaskState>) -> Result<Actions, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        resolved.refuse_attempt("change")?;
        if resolved.ended.is_none() {
            let run = view.state.run(resolved.run);
            return Ok(run.map(|run| of_live_run(&run, &resolved)).unwrap_or_default());
        }

        let history = self.history.unlimited();
        let plan = tokio::task::spawn_blocking(move || {
            let plan = query::rerun::plan(history, &resolved, &states, None)?;
            Ok::<_, Refused>(plan.map(|plan| repeated(&plan, &resolved)))
        });
        let rerun = plan.await.map_err(|error| Refused::failed(error.to_string()))??;
        Ok(Actions { rerun, ..Actions::default() })
    }
}

fn of_live_run(run: &Run, selected: &Resolved) -> Actions {
    let placed = run.tasks.iter().flat_map(|task| task.live.values());
    let started = placed.filter(|live| live.started_us > 0).count() as u64;
    let waiting = run.tasks.iter().map(|task| task.unfinished()).sum::<u64>() - started;
    let is_held = run.held.is_some();
    let moving = match movable(run, &selected.tasks, None) {
        Ok((_, tasks)) if !is_held => Some(tasks.iter().map(|(_, ordinals)| ordinals.len()).sum()),
        _ => None,
    };

    Actions {
        cancel: Some(canceled(run, selected)).filter(|count| *count > 0),
        moving,
        hold: (!is_held).then_some(waiting),
        release: is_held.then_some(waiting),
        priority: Some(waiting),
        rerun: None,
    }
}

/// A whole run keeps its `finally` tasks, and a gang ends with any of its members.
fn canceled(run: &Run, selected: &Resolved) -> u64 {
    let mut count = 0;
    for (position, ordinals) in &selected.tasks {
        let spec = &run.spec.tasks[*position as usize];
        if selected.whole && spec.graph.is_finally {
            continue;
        }
        let task = &run.tasks[*position as usize];
        let unfinished = ordinals.len() - task.ended_among(ordinals).len();
        count += if spec.gang.is_some() && unfinished > 0 { task.unfinished() } else { unfinished };
    }
    count
}

/// A fan-out whose list is made anew counts with the size that it had.
fn repeated(plan: &Plan, old: &Resolved) -> u64 {
    let mut count = 0;
    for ((new, old), rerun) in plan.spec.tasks.iter().zip(&old.spec.tasks).zip(&plan.rerun.tasks) {
        count += if new.array.is_none() && old.array.is_some() {
            u64::from(old.indices().count())
        } else {
            rerun.ordinals.iter().map(|range| u64::from(range.last - range.first) + 1).sum()
        };
    }
    count
}
