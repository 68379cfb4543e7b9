//! Backfills: choosing past ticks of a schedule and of the jobs after it, and queueing them.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use history::History;
use model::{Cause, Hinted, Moment, Refused, Trigger, level};
use node_cluster::commit::unexpected;
use proto::job::Variable;
use proto::record::{self, DueTick, command::Kind};
use query::View;
use query::jobs::FoundJob;
use query::ticks::{Downstream, Selection, Ticks, Wanted};
use state_machine::{Answer, FailedTick};
use system::now_ms;

use super::Schedules;

/// Which ticks a backfill should run.
#[derive(Clone)]
pub struct BackfillScope<'a> {
    /// Their times, Unix milliseconds.
    pub range: RangeInclusive<u64>,
    /// Their states.
    pub wanted: Wanted,
    /// These replace parameters of the schedule.
    pub params: &'a [Variable],
    /// Whether the ticks that wait for them run too.
    pub has_downstream: bool,
}

/// What a backfill would queue.
pub struct BackfillPlan {
    /// The ticks of its own schedule.
    pub selection: Selection,
    /// The same ticks for the command.
    pub messages: Vec<DueTick>,
    /// The ticks that wait for those, in the order in which they have to be queued.
    pub downstream: Vec<Downstream>,
    /// What the caller may not expect.
    pub warnings: Vec<String>,
}

impl Schedules<'_> {
    /// Chooses the ticks of a backfill, and changes nothing.
    pub async fn plan_backfill(
        &self,
        found: &FoundJob,
        position: usize,
        scope: BackfillScope<'_>,
    ) -> Result<BackfillPlan, Refused> {
        let BackfillScope { range, wanted, params, has_downstream } = scope;
        let view = self.state.view().await?;
        if wanted.missed || wanted.unfinished {
            self.history.require_complete()?;
        }
        let pairs = Vec::from_iter(params.iter().map(|one| (one.name.clone(), one.value.clone())));

        let plan = |history: &History| -> Result<BackfillPlan, Refused> {
            let ticks = Ticks::new(&view, history, found, position)?;
            let mut selection = ticks.select(range.clone(), wanted, &pairs, now_ms())?;
            if wanted.failed || wanted.unfinished {
                require_earlier_params(&view, history, found, position, &selection.ticks, params)?;
            }

            let mut downstream = Vec::new();
            if has_downstream {
                let selected_count = selection.ticks.len();
                selection = ticks.with_successors(selection, now_ms())?;
                // All queued backfill ticks of a schedule share their parameters.
                if selection.ticks.len() > selected_count && !params.is_empty() {
                    return Err(Refused::Invalid(Hinted::new(
                        "the job waits for itself, so its later ticks would get these parameters too",
                        "if they should, select the ticks with `--from` alone; otherwise leave out `--downstream`, and backfill the rest afterwards",
                    )));
                }

                let mut all = [&selection.ticks[..], &selection.left_out[..]].concat();
                all.sort_by_key(|tick| tick.at_ms);
                let unfinished = wanted.unfinished.then_some(&range);
                downstream = ticks.downstream_with(&all, unfinished, now_ms())?;
            }

            let messages = ticks.messages(&selection.ticks);
            let warnings = Vec::from_iter(ticks.gap_warning(&selection.ticks));
            Ok(BackfillPlan { selection, messages, downstream, warnings })
        };
        self.history.read(plan).await
    }

    /// The other schedules whose backfills wait for the queued backfill of this one, each after those
    /// that it waits for. The selection of each has all of its queued backfill ticks.
    pub async fn waiting_backfills(
        &self,
        found: &FoundJob,
        position: usize,
    ) -> Result<Vec<Downstream>, Refused> {
        let queued = |found: &FoundJob, position: usize| -> Vec<Moment> {
            let mut ticks =
                Vec::from_iter(found.job.schedules[position].backfill.iter().map(|one| one.tick));
            ticks.sort_by_key(|tick| tick.at_ms);
            ticks
        };
        let view = self.state.view().await?;
        let find = |history: &History| -> Result<Vec<Downstream>, Refused> {
            let ticks = Ticks::new(&view, history, found, position)?;
            ticks.downstream(&queued(found, position), now_ms())
        };

        // If there are too many ticks downstream to queue them, the backfill can still be canceled.
        let parts = self.history.read(find).await.unwrap_or_default();
        let mut waiting = Vec::new();
        for part in parts {
            let in_progress =
                BTreeSet::from_iter(part.selection.left_out.iter().map(|tick| tick.at_ms));
            let ticks = queued(&part.found, part.position);
            if ticks.iter().any(|tick| in_progress.contains(&tick.at_ms)) {
                let selection = Selection { ticks, ..Selection::default() };
                waiting.push(Downstream { selection, messages: Vec::new(), ..part });
            }
        }
        Ok(waiting)
    }

    /// Queues these ticks. Without any it drops those that are queued, and returns their number.
    pub async fn backfill(
        &self,
        found: &FoundJob,
        position: usize,
        ticks: Vec<DueTick>,
        parallel: u32,
        params: Vec<Variable>,
        because: Cause,
    ) -> Result<u64, Refused> {
        if parallel > 1 {
            self.committer.require_level(level::ALERTS).await?;
        }
        if !params.is_empty() {
            self.committer.require_level(level::REPAIRS).await?;
        }

        let backfill = record::BackfillSchedule {
            params,
            parallel,
            job: found.id.to_string(),
            schedule: found.job.schedules[position].name.to_string(),
            owner: found.job.owner.to_string(),
            ticks,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        match self.committer.commit(Kind::BackfillSchedule(backfill)).await? {
            Answer::Backfilled { dropped } => Ok(dropped),
            other => Err(unexpected(other)),
        }
    }
}

/// Refuses to repeat a failed backfill without a parameter that it was given: that would repair nothing.
fn require_earlier_params(
    view: &View,
    history: &History,
    found: &FoundJob,
    position: usize,
    ticks: &[Moment],
    given: &[Variable],
) -> Result<(), Refused> {
    let wanted = BTreeSet::from_iter(ticks.iter().map(|tick| tick.at_ms));
    for failed in found.job.schedules[position].unrepaired() {
        if failed.of.trigger == Trigger::Backfill
            && wanted.contains(&failed.of.tick.at_ms)
            && let Some(run) = failed.run
            && let Some((name, value)) = missing_param(view, history, found, failed, given)
        {
            return Err(Refused::Invalid(Hinted::new(
                format!(
                    "run {run} has failed with `{name}={value:.100}`, which the schedule does not set"
                ),
                format!("add `--param {name}=VALUE`, with this value or another"),
            )));
        }
    }
    Ok(())
}

/// The name and value of a parameter of a failed tick that neither its schedule nor `given` sets.
fn missing_param(
    view: &View,
    history: &History,
    found: &FoundJob,
    failed: &FailedTick,
    given: &[Variable],
) -> Option<(String, String)> {
    let job = query::resolve(view, history, &failed.run?.to_string()).ok()?.spec;
    let source = job.source.as_ref()?;
    let definition = found.job.version(source.version)?.definition();
    let schedule = definition.schedule(&source.schedule)?;
    let usual_job = definition.instantiate_tick(schedule, failed.of.tick).ok()?;
    let usual_params = definition.params_in(&usual_job);

    definition
        .params_in(&job)
        .into_iter()
        .filter(|param| !usual_params.contains(param))
        .find(|(name, _)| given.iter().all(|param| param.name != *name))
}
