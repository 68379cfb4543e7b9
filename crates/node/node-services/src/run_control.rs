//! Canceling runs, approving their tasks, holding and releasing them, and changing their settings.
//!
//! Holds and priorities apply to whole runs, because the state machine keeps them once for each run. They
//! do not affect elements that have started.

use std::sync::Arc;

use model::{After, Cause, Hinted, JobSpec, Refused, RunId};
use node_cluster::commit::{Committer, check_lengths, unexpected};
use node_cluster::read::StateReader;
use proto::api::{Canceled, HeldRun, ReleasedRun};
use proto::peer::Held;
use proto::record::command::Kind;
use proto::record::{self, HoldRun, ReleaseRun, SetPriority};
use query::{HistoryReader, Resolved, View};
use state_machine::Answer;

use crate::submit::{ELEMENT_LOOKUPS_MAX, links};

/// The highest priority.
const PRIORITY_MAX: u32 = 100;

/// How errors name a [`RunUpdate`].
const UPDATE: &str = "update";

/// New settings of a run. Those that are `None` stay as they are.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RunUpdate {
    /// How long an attempt may run; 0 for no limit.
    pub timeout_ms: Option<u64>,
    /// How many elements of its array may be placed at once; 0 for no limit.
    pub parallel_max: Option<u32>,
    /// The runs that it waits for.
    pub after: Option<Vec<After>>,
}

/// Changes runs that have not ended.
#[derive(Clone, Copy)]
pub struct RunControl<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) history: &'a HistoryReader,
}

/// A task that somebody wants to approve.
pub struct FoundApproval {
    pub run: RunId,
    pub task: model::TaskPosition,
    pub job: std::sync::Arc<model::JobSpec>,
    /// Whether the id has named the task itself, and that waits.
    pub waits_as_named: bool,
}

impl RunControl<'_> {
    /// Cancels the run, task or elements that `id` refers to. With `force`, a whole run loses its
    /// `finally` tasks too.
    pub async fn cancel(&self, id: &str, because: Cause, force: bool) -> Result<Canceled, Refused> {
        check_lengths(&because)?;
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        if let Some(number) = resolved.attempt {
            return Err(Refused::invalid(format!(
                "cannot cancel a single attempt: leave out `#{number}` to cancel its element"
            )));
        }

        let mut sum = Canceled { id: id.to_owned(), ..Canceled::default() };
        let selected: u64 = resolved.tasks.iter().map(|(_, ordinals)| ordinals.len()).sum();
        if resolved.ended.is_some() {
            sum.already_ended = selected;
            return Ok(sum);
        }

        for command in self.cancel_commands(&resolved, &because, force) {
            match self.committer.commit(Kind::Cancel(command)).await {
                Ok(Answer::Canceled { ended, stopping, already_ended }) => {
                    sum.ended += ended;
                    sum.stopping += stopping;
                    sum.already_ended += already_ended;
                }
                // The run ended after it was looked up, perhaps with another one of the same request.
                Err(Refused::NotFound(..)) => {
                    sum.already_ended = selected.saturating_sub(sum.ended + sum.stopping);
                    break;
                }
                Ok(other) => return Err(unexpected(other)),
                Err(refused) => return Err(refused),
            }
        }
        Ok(sum)
    }

    /// One command for a whole run, or else one for each selected task.
    pub(crate) fn cancel_commands(
        &self,
        resolved: &Resolved,
        because: &Cause,
        force: bool,
    ) -> Vec<record::Cancel> {
        let cancel = |task: Option<u32>, ordinals| record::Cancel {
            run: resolved.run.0,
            task,
            ordinals,
            because: Some(because.clone().into()),
            from: self.committer.source(),
            force,
        };
        if resolved.whole {
            return vec![cancel(None, Vec::new())];
        }

        let mut commands = Vec::new();
        for (task, ordinals) in &resolved.tasks {
            // A task with `each` may get its elements before this is committed.
            let is_all = resolved.indices.is_none()
                && resolved.spec.tasks[*task as usize].graph.each.is_some();
            let ordinals = if is_all { Vec::new() } else { proto::ranges(ordinals) };
            commands.push(cancel(Some(*task), ordinals));
        }
        commands
    }

    /// The task that `id` names, or the only one of its run that waits for a person.
    pub async fn find_approval(&self, id: &str) -> Result<FoundApproval, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        let run = resolved.run;
        let what = "approve a task of";
        if resolved.indices.is_some() || resolved.attempt.is_some() {
            return Err(Refused::invalid(format!(
                "a task is approved as a whole: write `{run}/TASK`"
            )));
        }

        let live = view.state.run(run).ok_or_else(|| Refused::has_ended(run, what))?;
        let name = |task: &u32| resolved.spec.tasks[*task as usize].name.clone();
        let tasks = resolved.tasks.iter().map(|(task, _)| *task);
        let tasks: Vec<u32> =
            tasks.filter(|task| !resolved.whole || live.awaits_approval(*task)).take(10).collect();
        let [task] = tasks[..] else {
            let names = tasks.iter().map(name).collect::<Vec<_>>().join("`, `");
            let why = if names.is_empty() {
                format!("no task of run {run} waits for an approval").into()
            } else {
                Hinted::new(
                    format!("several tasks wait for an approval: `{names}`"),
                    format!("name one, as `{run}/TASK`"),
                )
            };
            return Err(Refused::conflict(why));
        };

        let waits_as_named = !resolved.whole && live.awaits_approval(task);
        Ok(FoundApproval { run, task, job: resolved.spec.clone(), waits_as_named })
    }

    /// Approves a task, and returns its name.
    pub async fn approve(
        &self,
        FoundApproval { run, task, job, .. }: FoundApproval,
        because: Cause,
    ) -> Result<String, Refused> {
        check_lengths(&because)?;
        let approve = Kind::Approve(record::Approve {
            run: run.0,
            task,
            because: Some(because.into()),
            from: self.committer.source(),
        });
        self.commit_for_run(run, "approve a task of", approve).await?;
        Ok(job.tasks[task as usize].name.clone())
    }

    /// Holds the run that `id` refers to: none of its elements is placed until it is released.
    pub async fn hold(&self, id: &str, because: Cause) -> Result<HeldRun, Refused> {
        let what = "hold";
        let run = self.run_to_change(id, what, &because).await?;
        let hold = Kind::HoldRun(HoldRun {
            run: run.0,
            because: Some(because.into()),
            from: self.committer.source(),
        });
        match self.commit_for_run(run, what, hold).await? {
            Answer::Held(Held { waiting, running }) => Ok(HeldRun { run: run.0, waiting, running }),
            other => Err(unexpected(other)),
        }
    }

    /// Releases the run that `id` refers to.
    pub async fn release(&self, id: &str, because: Cause) -> Result<ReleasedRun, Refused> {
        let what = "release";
        let run = self.run_to_change(id, what, &because).await?;
        let release = Kind::ReleaseRun(ReleaseRun {
            run: run.0,
            because: Some(because.into()),
            from: self.committer.source(),
        });
        match self.commit_for_run(run, what, release).await? {
            Answer::Released { was_held } => Ok(ReleasedRun { run: run.0, was_held }),
            other => Err(unexpected(other)),
        }
    }

    /// Changes the priority of all tasks of the run that `id` refers to, and returns the run.
    pub async fn set_priority(
        &self,
        id: &str,
        priority: u32,
        because: Cause,
    ) -> Result<RunId, Refused> {
        if priority > PRIORITY_MAX {
            return Err(Refused::invalid(format!("priority: must be 0 to {PRIORITY_MAX}")));
        }
        let what = "change the priority of";
        let run = self.run_to_change(id, what, &because).await?;
        let set = Kind::SetPriority(SetPriority {
            run: run.0,
            priority,
            because: Some(because.into()),
            from: self.committer.source(),
        });
        match self.commit_for_run(run, what, set).await? {
            Answer::PrioritySet => Ok(run),
            other => Err(unexpected(other)),
        }
    }

    /// Changes the timeout of all tasks of the run that `id` refers to, and returns the run.
    pub async fn set_timeout(
        &self,
        id: &str,
        timeout_ms: u64,
        may_raise: bool,
        because: Cause,
    ) -> Result<RunId, Refused> {
        let what = "change the timeout of";
        let run = self.run_to_change(id, what, &because).await?;
        check_timeout(&*self.state.view().await?, run, timeout_ms)?;

        let set = record::SetTimeout {
            run: run.0,
            timeout_ms,
            may_raise,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.commit_for_run(run, what, Kind::SetTimeout(set)).await.map(|_| run)
    }

    /// Makes all changes of `update` to the run that `id` refers to, or none. Returns the run.
    pub async fn update(
        &self,
        id: &str,
        update: RunUpdate,
        may_raise: bool,
        because: Cause,
    ) -> Result<RunId, Refused> {
        let RunUpdate { timeout_ms, parallel_max, after } = update;
        let run = self.run_to_change(id, UPDATE, &because).await?;

        // What has ended is looked up again if more ends before the commit.
        let mut lookups_left = after.as_ref().map_or(0, Vec::len) + ELEMENT_LOOKUPS_MAX as usize;
        loop {
            let view = self.state.view().await?;
            let live = view.state.run(run).ok_or_else(|| Refused::has_ended(run, UPDATE))?;
            if let Some(timeout_ms) = timeout_ms {
                check_timeout(&view, run, timeout_ms)?;
            }
            let after = match &after {
                Some(after) => Some(self.new_after(&view, &live.spec, after).await?),
                None => None,
            };

            let update = record::UpdateRun {
                run: run.0,
                timeout_ms,
                may_raise,
                parallel_max,
                after,
                because: Some(because.clone().into()),
                from: self.committer.source(),
            };
            match self.committer.commit(Kind::UpdateRun(update)).await {
                Err(Refused::NotFound(..) | Refused::Overloaded { .. }) if lookups_left > 0 => {
                    lookups_left -= 1
                }
                answer => return answer.map(|_| run),
            }
        }
    }

    /// Checks the runs that a job is to wait for, and looks up what of them has ended.
    async fn new_after(
        &self,
        view: &Arc<View>,
        job: &JobSpec,
        after: &[After],
    ) -> Result<record::NewAfter, Refused> {
        let mut job = job.clone();
        job.set_after(after.to_vec());
        if let Some(fault) = job.faults().iter().find(|fault| fault.field == "after") {
            return Err(Refused::invalid(fault.to_string()));
        }

        let ended = links::ended_runs(view, self.history, &job).await?;
        let broken = self.history.read(|history| query::broken_after(view, history, &job)).await?;
        Ok(record::NewAfter { runs: after.iter().map(Into::into).collect(), ended, broken })
    }

    async fn run_to_change(&self, id: &str, what: &str, because: &Cause) -> Result<RunId, Refused> {
        check_lengths(because)?;
        let view = self.state.view().await?;
        self.history.resolve(&view, id).await?.active_run(what)
    }

    /// Commits a command for a run that had not ended when it was looked up.
    pub(crate) async fn commit_for_run(
        &self,
        run: RunId,
        what: &str,
        command: Kind,
    ) -> Result<Answer, Refused> {
        match self.committer.commit(command).await {
            Err(Refused::NotFound(..)) => Err(Refused::has_ended(run, what)),
            answer => answer,
        }
    }
}

/// Refuses a timeout that is too long, or that the node of an attempt could not follow.
fn check_timeout(view: &View, run: RunId, timeout_ms: u64) -> Result<(), Refused> {
    if timeout_ms > model::job::limits::DURATION_MS_MAX {
        return Err(Refused::invalid("timeout_ms: exceeds the maximum timeout"));
    }

    let keeps_timeout = |node: &model::NodeId| {
        let node = view.state.node(*node);
        node.is_some_and(|node| !node.capabilities().contains(model::Capabilities::EXEC))
    };
    let unable = view.state.run(run).and_then(|run| {
        let attempts = run.tasks.iter().flat_map(|task| task.live.values());
        attempts.map(|live| live.node).find(keeps_timeout)
    });
    if let Some(node) = unable {
        let name = view.node_name(node);
        return Err(Refused::conflict(format!(
            "it runs on {name}, which is a processor, and keeps the timeout that it was given"
        )));
    }
    Ok(())
}
