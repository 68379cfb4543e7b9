//! `ApplyJobs` and `RemoveJob`: registered jobs and their versions.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    Cause, JobDefinition, JobId, Moment, RunId, ScheduleSpec, TickOutcome, Topology, Trigger,
};
use proto::record::{ApplyJobs, JobToApply, PassedTick, PostponedTick, RemoveJob};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::{Event, JobChange};
use crate::jobs::{
    JobVersion, Jobs, Pause, PendingTick, RegisteredJob, Schedule, Sparse, Succession,
};
use crate::scheduling::{self, Scheduler};
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    apply: &ApplyJobs,
) -> Result<Answer, Refusal> {
    let definitions = check(state, apply)?;
    scheduling::note_wall_clock(state, context, apply.now_ms);

    let because = apply.because.clone().unwrap_or_default();
    let token = apply.from.as_ref().map_or("", |from| &from.token);
    let mut applied = Vec::new();
    for (definition, wanted) in definitions.iter().zip(&apply.jobs) {
        let id = definition.id();
        let next = state.next_version(&id, &wanted.digest);
        if next.changed {
            let version = JobVersion {
                number: next.version,
                definition: wanted.definition[..].into(),
                has_uploads: definition.job.has_uploads(),
                names_nodes: definition.names_nodes(),
                needs_period: definition.needs_period(),
                overridden_variables: definition.overridden_variables[..].into(),
                has_own_secrets: definition.has_own_secrets(),
                upstream: definition.upstream(),
                digest: wanted.digest[..].try_into().expect("its length was checked"),
                applied_ms: context.now_ms,
                because: Arc::new(because.clone().into()),
                token: token.into(),
                run_as: definition.job.run_as.as_str().into(),
                is_operator: apply.is_operator,
            };
            let change = JobChange::Applied { version: next.version };
            context.events.push(Event::job(&id, change, &version.because));
            let passed = passed_ticks(state, context, apply, definition);
            let restated = apply.restated_ticks.iter().filter(|one| one.job == id.as_str());
            // A new tick between the request and its commit has no result, so it has to become due.
            let now_ms = restated.clone().map(|one| one.until_ms).fold(apply.now_ms, u64::min);
            add_version(state, context, definition, version, now_ms);
            for of_schedule in restated {
                scheduling::restate(state, context, &id, of_schedule);
            }
            for tick in passed {
                record_passed(state, context, &id, tick, apply.now_ms);
            }
            for tick in apply.postponed_ticks.iter().filter(|tick| tick.job == id.as_str()) {
                omit_if_done(state, context, &id, tick);
            }

            let on = format!("{id}@{}", next.version);
            context.record_change(Change::new(Action::ApplyJob, on, &because, apply.from.as_ref()));
        }
        applied.push(next);
    }

    // The token was valid when the request arrived, but may have been revoked or expired since.
    if state.access.person(token).is_some() {
        scheduling::follow_rights(state, context, Some(token), &because.into());
    } else if !token.is_empty() && state.tokens.get(token).is_none() {
        let why = "the token that the job was applied with is no longer valid";
        scheduling::pause_unauthorized(state, context, token, why);
    }
    Ok(Answer::JobsApplied(applied))
}

/// The ticks of a job that the edit moves to the past, unless they have become due since the request was made.
fn passed_ticks<'a>(
    state: &State,
    context: &Context,
    apply: &'a ApplyJobs,
    definition: &JobDefinition,
) -> Vec<&'a PassedTick> {
    let id = definition.id();
    let job = state.jobs.before(definition).filter(|_| context.level >= model::level::TICK_STATES);
    let Some((_, job)) = job else { return Vec::new() };
    let is_next = |at_ms| job.schedules.iter().any(|schedule| schedule.next_ms == Some(at_ms));
    apply
        .passed_ticks
        .iter()
        .filter(|tick| tick.job == id.as_str() && is_next(tick.at_ms))
        .collect()
}

/// The tick gets the time of the edit. That keeps it after the ticks of other jobs that have run today, and before
/// those that are still to come.
fn record_passed(
    state: &mut State,
    context: &mut Context,
    id: &JobId,
    tick: &PassedTick,
    now_ms: u64,
) {
    let Some(position) = state.jobs.get(id).and_then(|job| job.position(&tick.schedule)) else {
        return;
    };
    let moment = Moment { at_ms: now_ms - now_ms % 1_000, offset_s: tick.offset_s };
    Scheduler::with(state, context, id, position, |scheduler| {
        let why = "an edit has moved it to a time that had passed";
        scheduler.record_quietly(
            PendingTick::new(moment, Trigger::Schedule),
            TickOutcome::Window,
            why,
        );
    });
}

/// Keeps a day from getting a second tick at its new time.
fn omit_if_done(state: &mut State, context: &mut Context, id: &JobId, tick: &PostponedTick) {
    let job = state.jobs.get(id).filter(|_| context.level >= model::level::PERIODS);
    let Some(position) = job.and_then(|job| job.position(&tick.schedule)) else { return };
    Scheduler::with(state, context, id, position, |scheduler| {
        let until_ms = scheduler.schedule.until_ms;
        if scheduler.schedule.has_had_tick(tick.day_ms.min(until_ms)..=until_ms)
            && let Some(states) = &mut scheduler.schedule.states
        {
            states.omitted_ms = tick.at_ms;
        }
    });
}

/// Decodes the definitions, if all of them can be applied.
fn check(state: &State, apply: &ApplyJobs) -> Result<Vec<JobDefinition>, Refusal> {
    let mut definitions = Vec::new();
    let mut ids = BTreeSet::new();
    let mut new_count = 0;
    for JobToApply { definition, digest, if_version } in &apply.jobs {
        let definition = decode(definition)?;
        let id = definition.id();
        if digest.len() != 16 || !ids.insert(id.clone()) {
            return Err(proto::InvalidField("jobs").into());
        }

        let job = state.jobs.get(&id);
        if job.is_some_and(|job| *job.owner != *definition.job.owner) {
            return Err(Refusal::OtherOwner { name: id.to_string() });
        }
        let current = job.map_or(0, |job| job.current().number);
        if let Some(expected) = if_version.filter(|expected| *expected != current) {
            return Err(Refusal::OtherVersion { job: id, current, expected });
        }
        if let Some((_, job)) = state.jobs.before(&definition)
            && state.next_version(&id, digest).changed
        {
            require_ticks_recorded(job, apply.ticks_until_ms)?;
            for restated in apply.restated_ticks.iter().filter(|one| one.job == id.as_str()) {
                scheduling::check_restated(state, &definition, restated)?;
            }
        }

        new_count += usize::from(job.is_none());
        definitions.push(definition);
    }

    let bytes: u64 = apply.jobs.iter().map(|job| job.definition.len() as u64).sum();
    if state.jobs.len() + new_count > Jobs::MAX
        || state.jobs.totals().bytes + bytes > Jobs::BYTES_MAX
    {
        return Err(Refusal::Full { what: "registered jobs" });
    }
    state.jobs.check_waits(&definitions).map_err(Refusal::NotNow)?;
    state.check_renames(&Vec::from_iter(&definitions)).map_err(Refusal::NotNow)?;
    Ok(definitions)
}

/// Ticks that are not recorded before their schedule is removed or gets other times never are.
fn require_ticks_recorded(job: &RegisteredJob, until_ms: Option<u64>) -> Result<(), Refusal> {
    let next_ms = job.schedules.iter().filter_map(|schedule| schedule.next_ms).min();
    if next_ms.zip(until_ms).is_some_and(|(next_ms, until_ms)| next_ms <= until_ms) {
        Err(Refusal::TicksDue)
    } else {
        Ok(())
    }
}

/// Decodes a definition and checks the properties that the state machine relies on.
pub(crate) fn decode(bytes: &[u8]) -> Result<JobDefinition, Refusal> {
    let definition = proto::decode_definition(bytes)?;
    let names: BTreeSet<_> = definition.schedules.iter().map(|schedule| &schedule.name).collect();
    let is_valid = definition.job.has_elements()
        && (!definition.job.is_graph() || Topology::new(&definition.job).is_ok())
        && definition.job.graph.field_of_one_run().is_none()
        && definition.job.graph.parent.is_none()
        && definition.id().as_str().parse::<JobId>().is_ok()
        && names.len() == definition.schedules.len();
    if is_valid { Ok(definition) } else { Err(proto::InvalidField("definition").into()) }
}

/// Makes a version the current one. A schedule that goes on keeps its state, also under another name.
fn add_version(
    state: &mut State,
    context: &mut Context,
    definition: &JobDefinition,
    version: JobVersion,
    now_ms: u64,
) {
    let id = definition.id();
    let renamed = state.jobs.renamed_by(definition);
    let earlier_id = renamed.as_ref().unwrap_or(&id);
    let earlier = state.jobs.get(earlier_id).map(|job| job.current().definition().schedules);
    let earlier = earlier.unwrap_or_default();
    let succession = Succession::new(&earlier, &definition.schedules, context.level);

    // Close the ledgers of the schedules that are renamed or removed.
    for (position, spec) in earlier.iter().enumerate() {
        match succession.successor(position).map(|at| &definition.schedules[at]) {
            Some(later) if later.name == spec.name && renamed.is_none() => {}
            Some(_) => {
                Scheduler::with(state, context, earlier_id, position, |of| of.end_paused_range())
            }
            None => Scheduler::with(state, context, earlier_id, position, |removed| {
                removed.drop_all("its schedule was removed")
            }),
        }
    }

    let schedules = next_schedules(state, definition, &earlier, &succession, now_ms, context.level);
    let pause = state.jobs.get(earlier_id).and_then(|job| job.pause_for_new(context.level));
    let pause = pause.cloned();
    let before = state.jobs.get(&id);
    let is_update = before.is_some() || renamed.is_some();
    let kept = before.map_or(&[][..], |job| &job.versions);
    let kept = &kept[kept.len().saturating_sub(RegisteredJob::VERSIONS_MAX - 1)..];
    let because = version.because.clone();
    let job = RegisteredJob {
        owner: definition.job.owner.as_str().into(),
        versions: kept.iter().cloned().chain([Arc::new(version)]).collect(),
        schedules,
        health: state.jobs.get(earlier_id).and_then(|job| job.health.clone()),
    };

    state.jobs.insert(id.clone(), job);
    state.access.removed_jobs.remove(id.as_str());
    if let Some(former) = &renamed {
        finish_rename(state, context, former, &id, &because);
    }
    context.changed_upstream.insert(id.clone());
    state.define_triggers(definition);
    crate::triggers::drop_waiting_look(state, context, &id);
    if !is_update {
        return;
    }

    // Resume the schedules that were paused because the last author had lost the rights for them.
    // One that is added to a paused job begins paused.
    for position in 0..definition.schedules.len() {
        Scheduler::with(state, context, &id, position, |scheduler| {
            if scheduler.schedule.paused.as_ref().is_some_and(|pause| pause.is_for_token()) {
                scheduler.resume(&because);
            }
            if let Some(pause) = &pause
                && scheduler.schedule.paused.is_none()
            {
                scheduler.pause(pause.clone());
            }
        });
    }
}

/// Removes a job whose schedules have got another name. Waiting ticks go on waiting for them.
fn finish_rename(
    state: &mut State,
    context: &mut Context,
    former: &JobId,
    id: &JobId,
    because: &Cause,
) {
    let waiters = state.jobs.waiting_for(former).chain(state.jobs.waiting_for(id));
    for waiter in BTreeSet::from_iter(waiters.cloned()) {
        let Some(job) = state.jobs.get(&waiter).cloned() else { continue };
        for (position, schedule) in job.schedules.iter().enumerate() {
            state.jobs.set_schedule(&waiter, position, schedule.with_windows_for(former, id));
        }
    }
    state.note_former_owner(former);
    scheduling::keep_default_receivers(state, context, former);
    state.jobs.remove(former);
    state.rename_triggers(former, id);
    context.events.push(Event::job(former, JobChange::Removed, because));
}

/// The states of the schedules of a new version. Each continues an `earlier` schedule, or is new.
fn next_schedules(
    state: &State,
    definition: &JobDefinition,
    earlier: &[ScheduleSpec],
    succession: &Succession,
    now_ms: u64,
    level: u32,
) -> Vec<Arc<Schedule>> {
    let old = state.jobs.before(definition).map_or(&[][..], |(_, job)| &job.schedules);
    let is_renamed = state.jobs.renamed_by(definition).is_some();
    let continued = (0..old.len()).filter(|at| succession.successor(*at).is_some());
    let continued_runs: BTreeSet<RunId> =
        continued.flat_map(|at| old[at].active.iter().map(|(run, _)| *run)).collect();

    let mut schedules = Vec::with_capacity(definition.schedules.len());
    for (position, spec) in definition.schedules.iter().enumerate() {
        if let Some(at) = succession.predecessor(position) {
            let mut schedule = old[at].clone();
            if is_renamed {
                Arc::make_mut(&mut schedule).move_to(&definition.id(), now_ms);
            }
            schedules.push(continue_as(schedule, &earlier[at], definition, spec, now_ms, level));
            continue;
        }

        let mut active = surviving_runs(state, definition, &spec.name);
        active.retain(|(run, _)| !continued_runs.contains(run));
        active.shrink();
        let pause = succession.pause_source(position).and_then(|at| old[at].paused.as_deref());
        let paused = pause.map(|pause| Box::new(Pause { ticks: None, ..pause.clone() }));
        let mut schedule = Schedule { active, paused, ..Schedule::new(&spec.name, now_ms) };
        if level >= model::level::TICK_STATES {
            spend_running_ticks(&mut schedule);
        }
        schedules.push(Arc::new(schedule));
    }
    schedules
}

/// The state of a schedule after its description has changed from `earlier` to `spec`.
fn continue_as(
    mut schedule: Arc<Schedule>,
    earlier: &ScheduleSpec,
    definition: &JobDefinition,
    spec: &ScheduleSpec,
    now_ms: u64,
    level: u32,
) -> Arc<Schedule> {
    if earlier.name != spec.name {
        Arc::make_mut(&mut schedule).name = spec.name.as_str().into();
    }

    if !earlier.has_same_ticks(spec) {
        let schedule = Arc::make_mut(&mut schedule);
        if level >= model::level::TICK_STATES {
            // Otherwise the new times would seem to have had ticks before the edit.
            schedule.begin_states();
        }
        let until_ms = schedule.until_ms.max(now_ms);
        if level >= model::level::CLOCKS {
            schedule.set_progress(until_ms, schedule.spent())
        } else {
            schedule.until_ms = until_ms;
        }
        schedule.next_ms = Some(0);
        schedule.local_s = 0;
        if let Some(states) = &mut schedule.states {
            states.omitted_ms = 0;
        }
    }

    if spec.deadline.is_none() && !schedule.deadlines.is_empty() {
        Arc::make_mut(&mut schedule).deadlines.clear();
    }
    if !schedule.undelivered.is_empty() {
        Arc::make_mut(&mut schedule)
            .undelivered
            .retain(|one| definition.has_receiver(spec, &one.receiver));
    }
    schedule
}

/// The live runs of an earlier schedule of this name, oldest first. A schedule that is removed and
/// applied again must not overlap them.
fn surviving_runs(
    state: &State,
    definition: &JobDefinition,
    schedule: &str,
) -> Sparse<(RunId, PendingTick)> {
    let job = &definition.job;
    let name = Arc::<str>::from(definition.job.name.as_str());
    let named = state.names.range((name.clone(), RunId(0))..=(name, RunId::MAX));
    let surviving = named.take(Schedule::ACTIVE_MAX).filter_map(|(_, id)| {
        let run = state.run(*id)?;
        let source = run.spec.source.as_ref().filter(|source| source.schedule == schedule)?;
        let is_own = (&run.spec.namespace, &run.spec.owner) == (&job.namespace, &job.owner);
        let tick = Moment { at_ms: source.tick_ms, offset_s: 0 };
        (is_own && run.rerun_of.is_none())
            .then_some((*id, PendingTick::new(tick, Trigger::Schedule)))
    });
    surviving.collect()
}

/// Keeps a new schedule from repeating the ticks of its surviving runs. Such a tick can lie after the
/// time of the request, because ticks overtake the requests that wait for a commit.
fn spend_running_ticks(schedule: &mut Schedule) {
    let mut spent = schedule.spent();
    for (_, pending) in schedule.active.iter() {
        let at_ms = pending.tick.at_ms;
        if at_ms > schedule.until_ms {
            spent.insert(at_ms - 1, at_ms);
        }
    }
    schedule.set_progress(schedule.until_ms, spent);
}

pub(crate) fn remove(
    state: &mut State,
    context: &mut Context,
    remove: &RemoveJob,
) -> Result<Answer, Refusal> {
    let (id, job) = owned(state, &remove.job, &remove.owner)?;
    require_ticks_recorded(&job, remove.ticks_until_ms)?;
    for position in 0..job.schedules.len() {
        Scheduler::with(state, context, &id, position, |removed| {
            removed.drop_all("its job was removed")
        });
    }
    state.note_former_owner(&id);
    scheduling::keep_default_receivers(state, context, &id);
    state.jobs.remove(&id);
    state.triggers.remove(&id);
    let because = remove.because.clone().unwrap_or_default();
    context.events.push(Event::job(&id, JobChange::Removed, &Cause::from(because.clone())));
    let on = id.to_string();
    context.record_change(Change::new(Action::RemoveJob, on, &because, remove.from.as_ref()));
    Ok(Answer::Done)
}

/// The job, if it still has the owner for whom the caller's rights were checked.
pub(crate) fn owned(
    state: &State,
    job: &str,
    owner: &str,
) -> Result<(JobId, Arc<RegisteredJob>), Refusal> {
    let id: JobId = job.parse().map_err(|_| proto::InvalidField("job"))?;
    match state.jobs.get(&id) {
        None => Err(Refusal::UnknownJob { job: id }),
        Some(found) if *found.owner != *owner => Err(Refusal::OtherOwner { name: job.to_owned() }),
        Some(found) => Ok((id, found.clone())),
    }
}
