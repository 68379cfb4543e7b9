//! The items for registered jobs, named secrets and locks, in both directions.

use std::sync::Arc;

use model::job::alerts::Trouble;
use model::{Cause, JobId, Moment, Period, RunId, TickRecord};
use proto::record::snapshot_alerts::Kind as AlertsKind;
use proto::record::{
    NamedSecret, NoteTrouble, SetReceiver, SnapshotAlerts, SnapshotSchedule, SnapshotTick,
    SnapshotTickStates, SnapshotVersion, TickDeadline, TickWindows, Webhook, snapshot_item::Kind,
};

use super::fields::ItemResult;
use crate::command;
use crate::jobs::{
    FailedTick, JobHealth, JobVersion, Neighbors, Pause, PendingTick, RegisteredJob, Schedule,
    TickSpans, TickStates,
};
use crate::state::State;

pub(super) fn items(state: &State) -> impl Iterator<Item = Kind> + '_ {
    let jobs = state.jobs.iter().flat_map(|(id, job)| {
        let versions = job.versions.iter().map(|version| Kind::Version(version_item(job, version)));
        versions.chain(job.schedules.iter().map(move |one| Kind::Schedule(schedule_item(id, one))))
    });
    let webhooks = state.webhooks.after(0).map(|webhook| Kind::Webhook(Webhook::clone(webhook)));
    let secrets = state.secrets.iter().cloned().map(Kind::Secret);
    let lock =
        |(name, amount): (&str, u64)| Kind::Lock(proto::job::Counted { name: name.into(), amount });
    jobs.chain(webhooks).chain(secrets).chain(state.locks.sizes().map(lock)).chain(alerts(state))
}

fn alerts(state: &State) -> impl Iterator<Item = Kind> + '_ {
    let receivers = state.alerts.receivers().map(|(name, target)| {
        let for_cluster = state.alerts.for_cluster.contains(name);
        AlertsKind::Receiver(SetReceiver {
            name: name.clone(),
            receiver: Some(target.into()),
            for_cluster,
            for_jobs: state.alerts.for_jobs.contains(name),
            ..SetReceiver::default()
        })
    });
    let troubles = state.alerts.troubles.iter().map(|(trouble, subject)| {
        let stranded = state.alerts.stranded.as_ref().filter(|_| *trouble == Trouble::RunsStranded);
        AlertsKind::Trouble(NoteTrouble {
            trouble: trouble.to_string(),
            subject: subject.clone(),
            runs: stranded.iter().flat_map(|(_, runs)| runs.iter().copied()).collect(),
            told_ms: stranded.map_or(0, |(told_ms, _)| *told_ms),
            ..NoteTrouble::default()
        })
    });
    receivers
        .chain(troubles)
        .chain(state.alerts.mail_server().cloned().map(AlertsKind::MailServer))
        .chain(state.alerts.ended().cloned().map(AlertsKind::Ended))
        .map(|kind| Kind::Alerts(Box::new(SnapshotAlerts { kind: Some(kind) })))
}

pub(super) fn add_alerts(state: &mut State, item: SnapshotAlerts) -> ItemResult {
    match item.kind.ok_or("an item of alerts is empty")? {
        AlertsKind::Receiver(SetReceiver { name, receiver, for_cluster, for_jobs, .. }) => {
            if for_jobs {
                state.alerts.for_jobs.insert(name.clone());
            }
            if for_cluster {
                state.alerts.for_cluster.insert(name.clone());
            }
            let target = receiver.and_then(|receiver| receiver.try_into().ok());
            state.alerts.receivers.insert(name, target.ok_or("a receiver is invalid")?);
        }
        AlertsKind::Trouble(NoteTrouble { trouble, subject, runs, told_ms, .. }) => {
            let trouble: Trouble = trouble.parse().map_err(|()| "a trouble is unknown")?;
            if trouble == Trouble::RunsStranded && told_ms > 0 {
                state.alerts.stranded = Some((told_ms, runs.into_iter().collect()));
            }
            state.alerts.troubles.insert((trouble, subject));
        }
        AlertsKind::MailServer(server) => state.alerts.mail_server = Some(Arc::new(server)),
        AlertsKind::Ended(ended) => state.alerts.push_ended(ended),
    }
    Ok(())
}

fn version_item(job: &RegisteredJob, version: &JobVersion) -> SnapshotVersion {
    let is_current = version.number == job.current().number;
    let health = if is_current { job.health.as_deref() } else { None };
    SnapshotVersion {
        number: version.number,
        definition: version.definition.to_vec(),
        digest: version.digest.to_vec(),
        applied_ms: version.applied_ms,
        because: Some(Cause::clone(&version.because).into()),
        token: version.token.to_string(),
        is_operator: version.is_operator,
        health: health.map(JobHealth::to_message),
    }
}

fn schedule_item(job: &JobId, schedule: &Schedule) -> SnapshotSchedule {
    let tick = |run: RunId, pending: &PendingTick| SnapshotTick {
        at_ms: pending.tick.at_ms,
        offset_s: pending.tick.offset_s,
        trigger: pending.trigger.to_string(),
        previous_ms: pending.neighbors.previous_ms,
        next_ms: pending.neighbors.next_ms,
        waits_since_ms: pending.waits_since_ms,
        param_count: pending.param_count,
        starts_jobs: pending.starts_jobs,
        period_start_ms: pending.period.start_ms,
        period_end_ms: pending.period.end_ms,
        run: run.0,
        repaired_by: 0,
    };
    let failed = |one: &FailedTick| SnapshotTick {
        repaired_by: one.repaired_by.map_or(0, |run| run.0),
        ..tick(one.run.unwrap_or(RunId(0)), &one.of)
    };
    let param = |(name, value)| proto::job::Variable { name, value };
    let deadline = |&(deadline_ms, tick_ms)| TickDeadline { deadline_ms, tick_ms };

    SnapshotSchedule {
        job: job.to_string(),
        name: schedule.name.to_string(),
        first_applied_ms: schedule.first_applied_ms,
        until_ms: schedule.until_ms,
        next_ms: schedule.next_ms,
        local_s: schedule.local_s,
        spent: schedule.spent.iter().copied().collect(),
        unknown_until_ms: schedule.unknown_until_ms,
        paused: schedule.paused.as_ref().map(|pause| pause.because.clone().into()),
        paused_ms: schedule.paused.as_ref().map_or(0, |pause| pause.since_ms),
        paused_ticks: schedule.paused_ticks().map(Into::into),
        failures: schedule.failures,
        replaced_runs: schedule.replaced_runs,
        is_alerting: schedule.is_alerting,
        alerted_tick_ms: schedule.alerted_tick_ms,
        active: schedule.active.iter().map(|(run, pending)| tick(*run, pending)).collect(),
        waiting: schedule.waiting.iter().map(|pending| tick(RunId(0), pending)).collect(),
        blocked: schedule.blocked.iter().map(|pending| tick(RunId(0), pending)).collect(),
        states: schedule.states.as_deref().map(states_item),
        backfill: schedule.backfill.iter().map(|pending| tick(RunId(0), pending)).collect(),
        backfill_parallel: schedule.backfill_parallel,
        backfill_params: schedule.backfill_params.iter().cloned().map(param).collect(),
        failed: schedule.failed.iter().map(failed).collect(),
        deadlines: schedule.deadlines.iter().map(deadline).collect(),
        undelivered: schedule.undelivered.iter().cloned().collect(),
        last: schedule.last.as_deref().map(Into::into),
    }
}

fn states_item(states: &TickStates) -> SnapshotTickStates {
    let windows = states.windows.iter();
    SnapshotTickStates {
        windows: windows
            .map(|(ms, all)| TickWindows { tick_ms: *ms, windows: all.to_vec() })
            .collect(),
        renewals: states.renewals.clone(),
        omitted_ms: states.omitted_ms,
        outdated: states.outdated.clone(),
        restated_after_run: states.restated_after_run,
        results: states.results.to_messages(),
        manual_results: states.manual_results.to_messages(),
        known_after_ms: states.known_after_ms,
        runs: states.runs.clone(),
        wait_ends_ms: states.wait_ends_ms,
    }
}

/// Adds the next version of a job. Its schedules are new until their own items follow.
pub(super) fn add_version(state: &mut State, item: SnapshotVersion) -> ItemResult {
    let definition =
        command::job::decode(&item.definition).map_err(|refusal| refusal.to_string())?;
    let mut versions =
        state.jobs.get(&definition.id()).map(|job| job.versions.clone()).unwrap_or_default();
    let last = versions.last().map_or(0, |version| version.number);
    if !(last + 1..u64::MAX).contains(&item.number) || versions.len() >= RegisteredJob::VERSIONS_MAX
    {
        return Err("the versions of a job are too many, or not in order".to_owned());
    }
    versions.push(Arc::new(JobVersion {
        number: item.number,
        definition: item.definition.into(),
        has_uploads: definition.job.has_uploads(),
        names_nodes: definition.names_nodes(),
        needs_period: definition.needs_period(),
        overridden_variables: definition.overridden_variables[..].into(),
        has_own_secrets: definition.has_own_secrets(),
        upstream: definition.upstream(),
        digest: item.digest.try_into().map_err(|_| "the digest of a job has the wrong length")?,
        applied_ms: item.applied_ms,
        because: Arc::new(item.because.unwrap_or_default().into()),
        token: item.token.into(),
        run_as: definition.job.run_as.as_str().into(),
        is_operator: item.is_operator,
    }));
    versions.shrink_to_fit();
    let new = |spec: &model::ScheduleSpec| Arc::new(Schedule::new(&spec.name, state.time_ms));
    let schedules = definition.schedules.iter().map(new).collect();
    let owner = definition.job.owner.as_str().into();
    let health = item.health.map(JobHealth::from_message).transpose()?.map(Box::new);
    state.jobs.insert(definition.id(), RegisteredJob { owner, versions, schedules, health });
    Ok(())
}

pub(super) fn add_schedule(state: &mut State, item: SnapshotSchedule) -> ItemResult {
    let id = item.job.parse::<JobId>().map_err(|error| error.to_string())?;
    let position = state.jobs.get(&id).and_then(|job| job.position(&item.name));
    let position = position.ok_or("a schedule belongs to no job")?;

    let record = |record: Option<proto::job::TickRecord>| {
        record.map(TickRecord::try_from).transpose().map_err(|error| error.to_string())
    };
    let last = record(item.last)?;
    let ticks = record(item.paused_ticks)?;
    let paused = item.paused.map(|because| Pause {
        because: because.into(),
        since_ms: item.paused_ms,
        ticks,
    });
    let params = item.backfill_params.into_iter().map(|param| (param.name, param.value));
    let active = |tick: &SnapshotTick| pending_tick(tick).map(|pending| (RunId(tick.run), pending));

    let schedule = Schedule {
        name: item.name.into(),
        first_applied_ms: item.first_applied_ms,
        until_ms: item.until_ms,
        next_ms: item.next_ms,
        local_s: item.local_s,
        spent: item.spent.into_iter().collect(),
        unknown_until_ms: item.unknown_until_ms,
        paused: paused.map(Box::new),
        failures: item.failures,
        replaced_runs: item.replaced_runs,
        is_alerting: item.is_alerting,
        alerted_tick_ms: item.alerted_tick_ms,
        active: item.active.iter().map(active).collect::<Result<_, _>>()?,
        waiting: item.waiting.iter().map(pending_tick).collect::<Result<_, _>>()?,
        blocked: item.blocked.iter().map(pending_tick).collect::<Result<_, _>>()?,
        states: item.states.map(tick_states).transpose()?.map(Box::new),
        backfill: item.backfill.iter().map(pending_tick).collect::<Result<_, _>>()?,
        backfill_parallel: item.backfill_parallel,
        backfill_params: params.collect(),
        failed: item.failed.iter().map(failed_tick).collect::<Result<_, _>>()?,
        deadlines: item.deadlines.iter().map(|one| (one.deadline_ms, one.tick_ms)).collect(),
        undelivered: item.undelivered.into_iter().collect(),
        last: last.map(Box::new),
    };

    if let Some(fault) = state.schedule_fault(&schedule) {
        return Err(format!("a schedule of {id}: {fault}"));
    }
    state.jobs.set_schedule(&id, position, schedule);
    Ok(())
}

fn pending_tick(tick: &SnapshotTick) -> Result<PendingTick, &'static str> {
    let trigger = tick.trigger.parse().map_err(|()| "a tick has an unknown trigger")?;
    Ok(PendingTick {
        tick: Moment { at_ms: tick.at_ms, offset_s: tick.offset_s },
        trigger,
        neighbors: Neighbors { previous_ms: tick.previous_ms, next_ms: tick.next_ms },
        waits_since_ms: tick.waits_since_ms,
        param_count: tick.param_count,
        starts_jobs: tick.starts_jobs,
        period: Period { start_ms: tick.period_start_ms, end_ms: tick.period_end_ms },
    })
}

fn tick_states(item: SnapshotTickStates) -> Result<TickStates, &'static str> {
    let invalid = "the results of ticks are invalid";
    Ok(TickStates {
        results: TickSpans::from_messages(&item.results).ok_or(invalid)?,
        manual_results: TickSpans::from_messages(&item.manual_results).ok_or(invalid)?,
        known_after_ms: item.known_after_ms,
        runs: item.runs,
        wait_ends_ms: item.wait_ends_ms,
        windows: item.windows.into_iter().map(|of| (of.tick_ms, Arc::from(of.windows))).collect(),
        renewals: item.renewals,
        omitted_ms: item.omitted_ms,
        outdated: item.outdated,
        restated_after_run: item.restated_after_run,
    })
}

fn failed_tick(tick: &SnapshotTick) -> Result<FailedTick, &'static str> {
    Ok(FailedTick {
        of: pending_tick(tick)?,
        run: (tick.run > 0).then_some(RunId(tick.run)),
        repaired_by: (tick.repaired_by > 0).then_some(RunId(tick.repaired_by)),
    })
}

pub(super) fn add_webhook(state: &mut State, webhook: Webhook) -> ItemResult {
    if !(1..=state.webhooks.last_id).contains(&webhook.id) || state.webhooks.contains(webhook.id) {
        return Err("a webhook occurs twice, or its id is above the last one".to_owned());
    }
    state.webhooks.insert(webhook);
    Ok(())
}

pub(super) fn add_secret(state: &mut State, secret: NamedSecret) -> ItemResult {
    match state.secrets.0.insert(secret.name.as_str().into(), Arc::new(secret)) {
        None => Ok(()),
        Some(_) => Err("a secret occurs twice".to_owned()),
    }
}

pub(super) fn add_lock(state: &mut State, lock: &proto::job::Counted) -> ItemResult {
    if lock.amount < 2 || state.locks.size(&lock.name) != 1 {
        return Err("a lock occurs twice, or has no size".to_owned());
    }
    state.locks.set_size(&lock.name, lock.amount);
    Ok(())
}
