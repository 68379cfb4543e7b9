//! Signals to running elements, and requeueing them.

use model::{Capabilities, Cause, Hinted, RangeSet, Refused, RunId, SignalTarget, TaskPosition};
use node_cluster::commit::{check_lengths, unexpected};
use proto::record::{RequeueElements, SignalElements, command::Kind};
use query::{Resolved, View};
use state_machine::{Answer, Run};

use crate::run_control::RunControl;

impl RunControl<'_> {
    /// Sends a signal to the running elements that `id` refers to. Returns their run and their number.
    pub async fn signal(
        &self,
        id: &str,
        signal: u32,
        to: SignalTarget,
        because: Cause,
    ) -> Result<(RunId, u64), Refused> {
        if !(1..=64).contains(&signal) {
            return Err(Refused::invalid("signal: must be 1 to 64"));
        }
        let check = |view: &View, run: &Run, task, ordinals: &RangeSet| {
            check_signal(view, run, task, ordinals, to)
        };
        let resolved = self.placed(id, "signal", &because, check).await?;

        let from = self.committer.source();
        let command = |task, ordinals| {
            Kind::SignalElements(SignalElements {
                run: resolved.run.0,
                task,
                ordinals,
                signal,
                to: proto::job::SignalTarget::from(to).into(),
                because: Some(because.clone().into()),
                from: from.clone(),
            })
        };

        match self.commit_for_tasks(&resolved, "signal", command).await? {
            0 => Err(Refused::NotRunning { id: id.to_owned() }),
            count => Ok((resolved.run, count)),
        }
    }

    /// Stops the placed elements that `id` refers to, so that they run again. Returns their run and
    /// their number.
    pub async fn requeue(&self, id: &str, because: Cause) -> Result<(RunId, u64), Refused> {
        let check = |_: &View, run: &Run, task: TaskPosition, _: &RangeSet| {
            let why = Hinted::new(
                "it must not run twice: it has `--at-most-once` or `--no-requeue`",
                "cancel it, and repeat it with `windlass rerun`",
            );
            if run.spec.tasks[task as usize].at_most_once { Err(why) } else { Ok(()) }
        };
        let resolved = self.placed(id, "requeue", &because, check).await?;
        let from = self.committer.source();
        let command = |task, ordinals| {
            Kind::RequeueElements(RequeueElements {
                run: resolved.run.0,
                task,
                ordinals,
                because: Some(because.clone().into()),
                from: from.clone(),
            })
        };
        Ok((resolved.run, self.commit_for_tasks(&resolved, "requeue", command).await?))
    }

    /// The selected tasks that have placed elements, if `check` has nothing against any of them.
    async fn placed(
        &self,
        id: &str,
        what: &str,
        because: &Cause,
        check: impl Fn(&View, &Run, TaskPosition, &RangeSet) -> Result<(), Hinted>,
    ) -> Result<Resolved, Refused> {
        check_lengths(because)?;
        let view = self.state.view().await?;
        let mut resolved = self.history.resolve(&view, id).await?;
        resolved.refuse_attempt(what)?;
        let run =
            view.state.run(resolved.run).ok_or_else(|| Refused::has_ended(resolved.run, what))?;
        resolved.tasks.retain(|(task, _)| !run.tasks[*task as usize].live.is_empty());
        for (task, ordinals) in &resolved.tasks {
            check(&view, &run, *task, ordinals).map_err(Refused::conflict)?;
        }
        Ok(resolved)
    }

    async fn commit_for_tasks(
        &self,
        resolved: &Resolved,
        what: &str,
        command: impl Fn(TaskPosition, Vec<proto::record::Range>) -> Kind,
    ) -> Result<u64, Refused> {
        let mut sum = 0;
        for (task, ordinals) in &resolved.tasks {
            match self
                .commit_for_run(resolved.run, what, command(*task, proto::ranges(ordinals)))
                .await?
            {
                Answer::Reached { count } => sum += count,
                other => return Err(unexpected(other)),
            }
        }
        Ok(sum)
    }
}

/// A signal is not sent again, so one that cannot arrive now is refused.
fn check_signal(
    view: &View,
    run: &Run,
    task: TaskPosition,
    ordinals: &RangeSet,
    to: SignalTarget,
) -> Result<(), Hinted> {
    if to != SignalTarget::All && run.spec.tasks[task as usize].has_shim() {
        return Err(Hinted::new(
            "in a container or under CRIU, a signal goes to all processes",
            "leave out `--to`",
        ));
    }

    for (_, live) in ordinals.ranges().flat_map(|range| run.tasks[task as usize].live.range(range))
    {
        let why = match view.state.node(live.node) {
            Some(node) if !node.capabilities().contains(Capabilities::WARN) => {
                "cannot send signals"
            }
            _ if !view.is_ready(live.node) => "does not respond",
            _ => continue,
        };
        return Err(format!("node {} {why}", view.node_name(live.node)).into());
    }
    Ok(())
}
