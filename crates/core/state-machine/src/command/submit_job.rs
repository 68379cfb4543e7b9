//! `SubmitJob`: creates a run, exactly once per idempotency key.

use std::sync::Arc;

use model::{
    Actor, Artifacts, Cause, Hinted, JobSpec, RangeSet, RunId, TaskPosition, TaskSpec, TaskState,
    level,
};
use proto::job::Because;
use proto::record::{Rerun, SubmitJob};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::cluster_time::TimeFault;
use crate::context::Context;
use crate::graph::{admission, elements};
use crate::keys::{KeyAnswer, KeyHash, OwnerHash, PayloadHash};
use crate::run::{Failure, Progress, Run, TaskResults};
use crate::state::State;
use crate::{each_node, new_run, scheduling};

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    submit: &SubmitJob,
) -> Result<Answer, Refusal> {
    let now_ms = context.now_ms;
    let mut spec = proto::decode_job(&submit.job)?;
    let staged = submit.staged.map(|staged| state.staged.take(staged));
    if staged.is_none() && !spec.has_elements() {
        return Err(proto::InvalidField("tasks").into());
    }

    let owner = OwnerHash::of(&spec.owner, context.level);
    if !state.keeps_expired() || state.keys.is_full_for(owner) {
        state.keys.remove_expired(now_ms);
    }
    let payload_hash = payload_hash(&submit.payload_hash);
    let key = (!submit.idempotency_key.is_empty())
        .then(|| KeyHash::of(&spec.owner, &submit.idempotency_key));
    if let Some(key) = key
        && let Some(run) = earlier_submission(state, owner, key, payload_hash)?
    {
        return Ok(Answer::Submitted { run, already_existed: true });
    }

    check_start_time(state, spec.graph.not_before_ms)?;
    let mut staged = staged.map(|job| job.ok_or(proto::InvalidField("staged"))).transpose()?;
    if let Some(job) = &mut staged {
        spec.tasks = proto::decode_job(job)?.tasks;
        // A large job is staged as its head followed by its tasks, and need not be encoded again.
        if !job.starts_with(&submit.job) {
            *job = proto::encode_job(&spec).into();
        }
    }
    if spec.tasks.iter().any(TaskSpec::lacks_nodes) {
        each_node::fill(state, &mut spec).map_err(Refusal::NotNow)?;
        staged = Some(proto::encode_job(&spec).into());
    }
    if context.level >= level::SAFE_DEFAULTS
        && !submit.expected_files.is_empty()
        && let Some(task) = spec.tasks.first_mut()
    {
        task.process.expected_files =
            submit.expected_files.iter().cloned().map(Into::into).collect();
        staged = Some(proto::encode_job(&spec).into());
    }

    let spec = Arc::new(spec);
    let mut new = Run::new(spec.clone(), now_ms).ok_or(proto::InvalidField("tasks"))?;
    if let Some(rerun) = &submit.rerun {
        carry_over(&mut new, rerun)?;
        if context.level >= level::SAFE_DEFAULTS {
            take_checkpoints(&mut new, rerun)?;
            check_other_reruns(state, &spec, rerun)?;
        }
    }
    admission::note_after(state, &mut new, &submit.after)?;
    elements::note_broken(state, &mut new, &submit.broken_after)?;
    if spec.graph.starts_held {
        new.held = Some(Arc::new(Cause::new(Actor::parse(&spec.actor), "it was submitted so")));
    }

    let existing_child = admission::find_child(state, &mut new, &submit.digest)?;
    if existing_child.is_none()
        && let Some(why) = state.sharing.refuses(&spec, state.owner_run_count(&spec.owner))
    {
        return Err(Refusal::Quota(why));
    }

    let encoded = staged.as_deref().unwrap_or(&submit.job);
    let run = existing_child.unwrap_or_else(|| new_run::insert(state, context, new, encoded));
    if let Some(key) = key {
        state.keys.insert(key, KeyAnswer { payload_hash, run, at_ms: now_ms, owner });
    }
    if existing_child.is_some() {
        return Ok(Answer::Submitted { run, already_existed: true });
    }
    let is_awaited = submit.is_awaited && context.level >= level::JOB_HEALTH;
    admission::add_child(state, run, &spec, &submit.digest, is_awaited);
    if let Some(rerun) = &submit.rerun {
        scheduling::rerun_created(state, context, run, &spec, rerun);
    }

    let (action, on) = match &submit.rerun {
        None => (Action::Submit, run.to_string()),
        Some(rerun) => (Action::Rerun, format!("{} as {run}", rerun.of)),
    };
    let because = Because { actor: spec.actor.clone(), reason: String::new() };
    context.record_change(Change::new(action, on, &because, submit.from.as_ref()));
    Ok(Answer::Submitted { run, already_existed: false })
}

/// The run that this idempotency key has already created. Refuses a key that was used for another job, and a new key
/// if no more can be stored.
fn earlier_submission(
    state: &State,
    owner: OwnerHash,
    key: KeyHash,
    payload_hash: PayloadHash,
) -> Result<Option<RunId>, Refusal> {
    if let Some(answer) = state.keys.get(key) {
        if answer.payload_hash != payload_hash {
            return Err(Refusal::KeyUsed { run: answer.run });
        }
        return Ok(Some(answer.run));
    }
    if state.keys.is_full_for(owner) {
        return Err(Refusal::KeysFull);
    }
    Ok(None)
}

/// Refuses a start time in the future while the cluster's time is ahead, since the run would start early.
fn check_start_time(state: &State, not_before_ms: u64) -> Result<(), Refusal> {
    let is_in_future = not_before_ms > state.cluster_time.to_wall_ms(state.time_ms);
    match state.cluster_time.fault() {
        Some(fault @ TimeFault::Ahead { .. }) if is_in_future => {
            Err(Refusal::NotNow(format!("the run would start too early: {fault}")))
        }
        _ => Ok(()),
    }
}

/// Truncates a hash to its first half, or pads a shorter one with zeros.
fn payload_hash(hash: &[u8]) -> PayloadHash {
    let mut short = PayloadHash::default();
    for (to, from) in short.iter_mut().zip(hash) {
        *to = *from;
    }
    short
}

/// Lets a new run repeat only part of an earlier run, and carry over the results of the rest.
fn carry_over(run: &mut Run, rerun: &Rerun) -> Result<(), Refusal> {
    let invalid = || Refusal::Invalid(proto::InvalidField("rerun"));
    run.rerun_of = Some(RunId(rerun.of));
    if rerun.tasks.len() != run.tasks.len() {
        return Err(invalid());
    }

    for (position, from) in rerun.tasks.iter().enumerate() {
        let task = &mut run.tasks[position];
        let waiting = if run.graph.is_some() { &mut task.blocked } else { &mut task.queued };
        let all = std::mem::take(waiting);
        for range in proto::element_ranges(&from.ordinals) {
            waiting.extend_from(&all, range);
        }

        let results = from.results.as_ref().map(TaskResults::from_message).transpose();
        task.results = results.map_err(|_| invalid())?.map(Box::new);
        for count in &from.carried_over {
            let state: TaskState = count.state.parse().map_err(|()| invalid())?;
            task.add_ended(state, count.count);
        }
        task.uncounted_failed = task.failed_count();
        task.first_failure = from.failure.as_ref().map(|failure| Failure {
            ordinal: failure.ordinal,
            exit_code: failure.exit_code,
            summary: failure.summary.clone(),
        });

        let is_partial = task.unfinished() > 0 && task.ended_count() > 0;
        let splits_gang = is_partial && run.spec.tasks[position].gang.is_some();
        if splits_gang || task.unfinished() + task.ended_count() != all.len() {
            return Err(invalid());
        }
    }

    run.recount();
    if run.has_ended() { Err(invalid()) } else { Ok(()) }
}

/// Refuses a rerun of an element that another rerun of the same run, or with the same kept id of an array, has not
/// finished, if both would write one file.
fn check_other_reruns(state: &State, spec: &JobSpec, rerun: &Rerun) -> Result<(), Refusal> {
    if !spec.tasks.iter().any(|task| task.process.output.has_any()) {
        return Ok(());
    }

    let array_id = |job: &JobSpec| job.tasks.iter().find_map(TaskSpec::kept_array_id);
    let kept_id = array_id(spec);
    for (id, of) in state.runs.reruns() {
        let Some(other) = state.run(id) else { continue };
        let repairs_same_array =
            kept_id.is_some() && other.spec.owner == spec.owner && array_id(&other.spec) == kept_id;
        if of.0 != rerun.of && !repairs_same_array {
            continue;
        }
        for (position, (ours, theirs)) in spec.tasks.iter().zip(&other.spec.tasks).enumerate() {
            let Some(file) = common_file(ours, theirs) else { continue };
            let repeated: RangeSet =
                proto::element_ranges(&rerun.tasks[position].ordinals).collect();
            if other.tasks[position].ended_among(&repeated) != repeated {
                let refusal = Hinted::new(
                    format!("run {id} repeats the same elements, and both would write `{file}`"),
                    format!(
                        "wait for it with `windlass wait {id}`, or end it with `windlass cancel {id}`"
                    ),
                );
                return Err(Refusal::NotNow(refusal.to_string()));
            }
        }
    }
    Ok(())
}

/// The name of a file to which the same element of both tasks would write its output.
fn common_file<'a>(ours: &'a TaskSpec, theirs: &TaskSpec) -> Option<&'a String> {
    let is_in_own_directory = ours.files.has_directory && !ours.cwd.starts_with('/');
    ours.process.output.same_in_all_runs(ours.kept_array_id()).find(|name| {
        let is_same_place =
            name.starts_with('/') || (!is_in_own_directory && ours.cwd == theirs.cwd);
        let mut their_names = theirs.process.output.same_in_all_runs(theirs.kept_array_id());
        is_same_place && their_names.any(|other| other == *name)
    })
}

/// Lets repeated elements continue from the checkpoints of the earlier run, with their whole timeout.
fn take_checkpoints(run: &mut Run, rerun: &Rerun) -> Result<(), Refusal> {
    for (position, from) in rerun.tasks.iter().enumerate() {
        let has_checkpoints = run.spec.tasks[position].checkpoint.is_some();
        let task = &mut run.tasks[position];
        for (ordinal, stored) in &from.checkpoints {
            if !has_checkpoints || !task.is_unfinished(*ordinal) {
                return Err(proto::InvalidField("rerun").into());
            }
            let checkpoint = Some(Artifacts::try_from(stored.clone())?);
            task.progress.set(*ordinal, Progress { checkpoint, ..Progress::default() });
            run.resumed.insert(position as TaskPosition, *ordinal);
        }
    }
    Ok(())
}
