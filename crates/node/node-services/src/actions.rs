//! What can be done to a part of a run, and how many elements each action would reach. Nothing here changes anything.

use std::collections::BTreeMap;

use history::History;
use model::{Cause, JobSpec, Observer, Refused, RunId, Sight, TaskState};
use proto::record;
use query::Resolved;
use query::rerun::Plan;
use state_machine::Run;
use system::blocking::in_place;

use crate::consequences::{self, Consequences};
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
    /// Whether a rerun would make the ticks stale that have run on the tick of this run.
    pub makes_ticks_stale: bool,
}

impl RunControl<'_> {
    /// The actions for what `id` refers to. A rerun takes only the elements in `states`, if there are any,
    /// and the `other` job, if there is one.
    pub async fn actions(
        &self,
        id: &str,
        states: Vec<TaskState>,
        mut other: Option<JobSpec>,
    ) -> Result<Actions, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        resolved.refuse_attempt("change")?;
        if resolved.ended.is_none() {
            let run = view.state.run(resolved.run);
            return Ok(run.map(|run| of_live_run(&run, &resolved)).unwrap_or_default());
        }

        if let Some(job) = &mut other {
            job.keep_nodes_of(&resolved.spec);
            state_machine::each_node::fill(&view.state, job).map_err(Refused::invalid)?;
        }
        let is_built_on =
            |history: &History| query::ticks::is_built_on(&view, history, &resolved.spec);
        let makes_ticks_stale = self.history.read(is_built_on).await;

        let history = self.history.unlimited();
        let plan = tokio::task::spawn_blocking(move || {
            let plan = query::rerun::plan(&history, &resolved, &states, other)?;
            Ok::<_, Refused>(plan.map(|plan| repeated(&plan, &resolved)))
        });
        let rerun = plan.await.map_err(|error| Refused::failed(error.to_string()))??;
        Ok(Actions { rerun, makes_ticks_stale, ..Actions::default() })
    }

    /// What else would end if `id` were canceled, without the runs that are hidden from the observer.
    pub async fn consequences_of_cancel(
        &self,
        id: &str,
        observer: &Observer,
    ) -> Result<Consequences, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        let cancels = self.cancel_commands(&resolved, &Cause::default(), false);
        let try_out =
            |cancels| in_place(|| consequences::of_cancel(&view.state, resolved.run, cancels));
        let mut found = try_out(cancels.clone());

        // A task with a canceled element cannot succeed, but those that need it learn so only at its end.
        if resolved.indices.is_some() {
            let whole = |cancel| record::Cancel { ordinals: Vec::new(), ..cancel };
            found.tasks = try_out(cancels.into_iter().map(whole).collect()).tasks;
        }

        let is_visible = |run: &RunId| {
            let run = view.state.run(*run);
            run.is_some_and(|run| query::sight_of(observer, &run.spec) > Sight::Nothing)
        };
        found.runs.retain(is_visible);
        Ok(found)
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
        makes_ticks_stale: false,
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
    let fan_outs = old.spec.tasks.iter().filter(|task| task.graph.each.is_some());
    let sizes = BTreeMap::from_iter(fan_outs.map(|task| (&task.name, task.indices().count())));
    let mut count = 0;
    for (task, rerun) in plan.spec.tasks.iter().zip(&plan.rerun.tasks) {
        if query::rerun::is_removed(task) || rerun.ordinals.is_empty() {
            continue;
        }
        let has_no_list = task.graph.each.is_some() && task.array.is_none();
        count += match sizes.get(&task.name) {
            Some(size) if has_no_list => u64::from(*size),
            _ => rerun.ordinals.iter().map(|range| u64::from(range.last - range.first) + 1).sum(),
        };
    }
    count
}
