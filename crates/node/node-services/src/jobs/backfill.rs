//! Backfills: choosing past ticks of a schedule and of the jobs after it, and queueing them.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use history::{History, TickFilter};
use model::definition::{AlertKind, AlertTarget};
use model::{Cause, Hinted, Moment, Refused, RunId, ScheduleId, TickOutcome, Trigger, instant};
use node_cluster::commit::unexpected;
use proto::job::Variable;
use proto::peer::DroppedTicks;
use proto::record::{self, DueTick, command::Kind};
use query::View;
use query::jobs::FoundJob;
use query::ledger::ledger_page;
use query::ticks::{Downstream, Selection, Ticks, Wanted};
use state_machine::{Answer, FailedTick, PendingTick};
use system::blocking::in_place;
use system::now_ms;

use super::Schedules;
use crate::consequences::try_out;

/// How many pairs of a tick and an awaited schedule a backfill may have.
const WINDOWS_MAX: usize = 50_000;
/// The entries of a ledger that are read at once.
const LEDGER_PAGE: usize = 1_000;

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
    /// Leaves out the ticks that a backfill has started at this time or later, Unix milliseconds.
    pub unless_since_ms: Option<u64>,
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

/// How the ticks of a backfill run.
pub struct BackfillOptions {
    /// How many at once; 0 for one.
    pub parallel: u32,
    /// These replace parameters of the schedule.
    pub params: Vec<Variable>,
    /// Whether each success starts the jobs of `on.succeeded`.
    pub starts_jobs: bool,
}

/// What a cancel has dropped.
pub struct CanceledBackfill {
    /// The number of ticks of its own schedule.
    pub dropped: u64,
    /// The ticks that have waited for those.
    pub downstream: Vec<DroppedTicks>,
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
        let BackfillScope { range, wanted, params, has_downstream, unless_since_ms } = scope;
        let view = self.state.view().await?;
        if wanted.missed || wanted.unfinished || unless_since_ms.is_some() {
            self.history.require_complete()?;
        }
        let pairs = Vec::from_iter(params.iter().map(|one| (one.name.clone(), one.value.clone())));

        let plan = |history: &History| -> Result<BackfillPlan, Refused> {
            let ticks = Ticks::new(&view, history, found, position)?;
            let mut selection = ticks.select(range.clone(), wanted, &pairs, now_ms())?;
            if !pairs.is_empty() {
                ticks.require_own_dates(&selection.ticks, &pairs)?;
            }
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

            if let Some(since_ms) = unless_since_ms {
                let started = started_since(&view, history, found, position, since_ms);
                leave_out(&mut selection, &started);
                for part in &mut downstream {
                    let started =
                        started_since(&view, history, &part.found, part.position, since_ms);
                    leave_out(&mut part.selection, &started);
                    part.messages.retain(|tick| !started.contains(&tick.at_ms));
                }
            }

            let messages = ticks.messages(&selection.ticks);
            let mut all =
                std::iter::once(&messages).chain(downstream.iter().map(|part| &part.messages));
            all.try_for_each(|messages| require_few_windows(messages))?;

            let mut warnings = Vec::from_iter(ticks.gap_warning(&selection.ticks));
            warnings.extend(marked_warning(&found.label(position), &selection));
            for part in &downstream {
                warnings.extend(marked_warning(&part.found.label(part.position), &part.selection));
            }
            let is_awaited = view.state.jobs().waiting_for(&found.id).next().is_some();
            if is_awaited && selection.succeeded > 0 && !has_downstream {
                warnings.push("the ticks that have run on these will be stale; `--downstream` repeats them too".to_owned());
            }
            let only_repairs = (wanted.missed || wanted.failed) && !wanted.unfinished;
            if !has_downstream && !only_repairs && !selection.ticks.is_empty() {
                warnings.extend(chain_warnings(found, position));
            }
            Ok(BackfillPlan { selection, messages, downstream, warnings })
        };
        self.history.read(plan).await
    }

    /// Drops the backfill ticks that have not started, and those of the same owner that wait for them.
    pub async fn cancel_backfill(
        &self,
        found: &FoundJob,
        position: usize,
        because: Cause,
    ) -> Result<CanceledBackfill, Refused> {
        let command = self.backfill_command(found, position, because);
        let (dropped, downstream) =
            match self.committer.commit(Kind::BackfillSchedule(command)).await? {
                Answer::Backfilled { dropped, downstream } => (dropped, downstream),
                other => return Err(unexpected(other)),
            };

        // The cancel has happened, so it must not fail now.
        let warnings = match self.state.view().await {
            Ok(view) => kept_downstream(&view, found),
            Err(_) => Vec::new(),
        };
        Ok(CanceledBackfill { dropped, downstream, warnings })
    }

    /// What [`cancel_backfill`](Self::cancel_backfill) would drop. It changes nothing.
    pub async fn plan_cancel(
        &self,
        found: &FoundJob,
        position: usize,
        because: Cause,
    ) -> Result<CanceledBackfill, Refused> {
        let command = Kind::BackfillSchedule(self.backfill_command(found, position, because));
        let mut copy = self.state.view().await?.state.clone();
        match in_place(|| try_out(&mut copy, [command])).answers.pop() {
            Some(Answer::Backfilled { dropped, downstream }) => {
                Ok(CanceledBackfill { dropped, downstream, warnings: Vec::new() })
            }
            _ => Err(Refused::conflict(format!("`{}` has just been changed", found.id))),
        }
    }

    /// Queues these ticks, of which there is at least one.
    pub async fn backfill(
        &self,
        found: &FoundJob,
        position: usize,
        ticks: Vec<DueTick>,
        options: BackfillOptions,
        because: Cause,
    ) -> Result<(), Refused> {
        let BackfillOptions { parallel, params, starts_jobs } = options;
        let command = self.backfill_command(found, position, because);
        let command = record::BackfillSchedule { ticks, parallel, params, starts_jobs, ..command };
        match self.committer.commit(Kind::BackfillSchedule(command)).await? {
            Answer::Backfilled { .. } => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// The command without ticks, which cancels.
    fn backfill_command(
        &self,
        found: &FoundJob,
        position: usize,
        because: Cause,
    ) -> record::BackfillSchedule {
        record::BackfillSchedule {
            job: found.id.to_string(),
            schedule: found.job.schedules[position].name.to_string(),
            owner: found.job.owner.to_string(),
            because: Some(because.into()),
            from: self.committer.source(),
            ..record::BackfillSchedule::default()
        }
    }
}

/// The times of the ticks for which a backfill has started a run at `since_ms` or later.
fn started_since(
    view: &View,
    history: &History,
    found: &FoundJob,
    position: usize,
    since_ms: u64,
) -> BTreeSet<u64> {
    let schedule = Some(found.job.schedules[position].name.to_string());
    let filter = TickFilter { job: found.id.clone(), schedule };
    let mut started = BTreeSet::new();
    let mut before = None;
    loop {
        let page = ledger_page(view, history, &filter, before, LEDGER_PAGE);
        let records = page.records.iter().map(|(_, record)| record);
        let recent = records.filter(|record| record.decided_ms >= since_ms);
        let ran = recent.filter(|record| {
            record.trigger == Trigger::Backfill && record.outcome == TickOutcome::Ran
        });
        started.extend(ran.map(|record| record.tick.at_ms));

        let is_past = page.records.last().is_some_and(|(_, last)| last.decided_ms < since_ms);
        if is_past || page.next.is_none() {
            return started;
        }
        before = page.next;
    }
}

/// Moves the ticks with these times to those that are left out.
fn leave_out(selection: &mut Selection, times_ms: &BTreeSet<u64>) {
    let ticks = selection.ticks.extract_if(.., |tick| times_ms.contains(&tick.at_ms));
    selection.left_out.extend(ticks);
    selection.succeeded = selection.succeeded.min(selection.ticks.len() as u64);
}

/// Keeps the command small, and with it the state of the schedule.
fn require_few_windows(ticks: &[DueTick]) -> Result<(), Refused> {
    if ticks.iter().map(|tick| tick.windows.len()).sum::<usize>() > WINDOWS_MAX {
        return Err(Refused::invalid(
            "the ticks times the schedules that they wait for are more than 50,000; backfill the range in parts",
        ));
    }
    Ok(())
}

fn marked_warning(label: &str, selection: &Selection) -> Option<String> {
    let ticks = match selection.marked {
        0 => return None,
        1 => "1 tick that is".to_owned(),
        count => format!("{count} ticks that are"),
    };
    Some(format!(
        "`{label}` leaves out {ticks} marked as done; a backfill of only marked ticks runs them"
    ))
}

/// Names the jobs that follow the success of a tick, but not that of every run.
fn chain_warnings(found: &FoundJob, position: usize) -> Vec<String> {
    let of_all_runs = &found.definition.job.alerts;
    let mut warnings = Vec::new();
    for alert in &found.definition.schedules[position].alerts {
        if let (AlertKind::Succeeded, AlertTarget::Job(id)) = (alert.on, &alert.target)
            && !of_all_runs.iter().any(|own| own.on == alert.on && own.target == alert.target)
        {
            warnings.push(format!(
                "`{id}` is left out, except for ticks that have failed or were missed; `--downstream` starts it for each"
            ));
        }
    }
    warnings
}

/// Names the owner's backfills that go on directly downstream of a job.
fn kept_downstream(view: &View, found: &FoundJob) -> Vec<String> {
    let jobs = view.state.jobs();
    let mut warnings = Vec::new();
    for id in jobs.downstream(&found.id) {
        let Some(job) = jobs.get(id).filter(|job| job.owner == found.job.owner) else { continue };
        for schedule in job.schedules.iter().filter(|schedule| !schedule.backfill.is_empty()) {
            let label =
                job.schedule_label(&ScheduleId { job: id.clone(), name: schedule.name.clone() });
            warnings.push(format!(
                "the backfill of `{label}` keeps the ticks that need no dropped one; `windlass schedule backfill {label} --cancel` drops them too"
            ));
        }
    }
    warnings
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
    let failures = found.job.schedules[position].unrepaired().filter(|failed| {
        failed.of.trigger == Trigger::Backfill && wanted.contains(&failed.of.tick.at_ms)
    });
    for failed in failures {
        let Some((run, params)) = overridden_params(view, history, found, failed) else {
            require_param_count(failed, given)?;
            continue;
        };
        let is_missing = |(name, _): &&(String, String)| given.iter().all(|one| one.name != *name);
        if let Some((name, value)) = params.iter().find(is_missing) {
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

/// For a tick whose run was deleted or refused, only the number of its parameters is known.
fn require_param_count(failed: &FailedTick, given: &[Variable]) -> Result<(), Refused> {
    let PendingTick { tick, param_count, .. } = failed.of;
    if given.len() >= param_count as usize {
        return Ok(());
    }
    let time = instant::rfc3339_local(tick.at_ms, tick.offset_s);
    Err(Refused::Invalid(Hinted::new(
        format!("the tick of {time} has failed in a backfill with {param_count} `--param`"),
        "add as many again, with those values or others; `windlass audit` shows their names",
    )))
}

/// The run of a failed tick, and its parameters that the schedule does not set; `None` if it is not in history.
fn overridden_params(
    view: &View,
    history: &History,
    found: &FoundJob,
    failed: &FailedTick,
) -> Option<(RunId, Vec<(String, String)>)> {
    let run = failed.run?;
    let job = query::resolve(view, history, &run.to_string()).ok()?.spec;
    let source = job.source.as_ref()?;
    let definition = found.job.version(source.version)?.definition();
    let schedule = definition.schedule(&source.schedule)?;
    let usual_job = definition.instantiate_tick(schedule, failed.of.tick).ok()?;
    let usual_params = definition.params_in(&usual_job);

    let params = definition.params_in(&job).into_iter();
    Some((run, params.filter(|param| !usual_params.contains(param)).collect()))
}
