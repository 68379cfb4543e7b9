//! Webhooks and watches: which deliveries and keys have had their run.
//!
//! A run is made in the step that notes its delivery or its key, so each has exactly one, whichever node leads.

mod delivery;
pub(crate) mod snapshot;
mod watch;

use std::sync::Arc;

use imbl::OrdMap;
use model::job::graph::condition::Edition;
use model::{Actor, Cause, JobDefinition, JobId, JobSpec, Moment, RunId, Source};
use proto::record::change_triggers::Kind;
use proto::record::control_triggers::Verb;
use proto::record::{ChangeTriggers, ControlTriggers};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::jobs::JobVersion;
pub use crate::jobs::triggers::{Hash, Triggers, hash};
use crate::scheduling::with_authors_rights;
use crate::state::State;
use crate::{end, new_run, termination};

/// The outcome of a request that was not signed with the secret of the webhook.
pub const UNSIGNED: &str = "unsigned";

impl State {
    /// The triggers of the jobs that have or had any.
    pub fn triggers(&self) -> &OrdMap<JobId, Arc<Triggers>> {
        &self.triggers
    }

    fn triggers_mut(&mut self, id: &JobId) -> &mut Triggers {
        Arc::make_mut(self.triggers.entry(id.clone()).or_default())
    }

    /// Says why these jobs cannot be applied together, if a rename would lose a run or its turn, or leave a name
    /// dangling. Runs take turns by their names, so those of the new name would overtake the others.
    pub fn check_renames(&self, definitions: &[&JobDefinition]) -> Result<(), String> {
        self.jobs.check_renames(definitions)?;
        for definition in definitions {
            let Some(id) = self.jobs.renamed_by(definition) else { continue };
            if let Some(run) = self.graphs.turns.current_of(id.clone()) {
                return Err(format!(
                    "`{id}` cannot become `{}`: run {run} has not ended, and later runs would overtake it in spite of `in_order`; wait for it, or cancel it",
                    definition.id()
                ));
            }
        }
        Ok(())
    }

    /// The job that gets the deliveries for this name. Senders keep their URL, so while no job has the name,
    /// that is the one that was renamed from it and still says so.
    pub fn job_of_webhook(&self, named: &JobId) -> JobId {
        if self.jobs.get(named).is_some() {
            return named.clone();
        }
        let says_so = |id: &JobId| {
            let former = self.jobs.get(id).and_then(|job| job.current().definition().former_id());
            former.as_ref() == Some(named)
        };
        self.heir_of_triggers(named).filter(says_so).unwrap_or_else(|| named.clone())
    }

    fn heir_of_triggers(&self, former: &JobId) -> Option<JobId> {
        let heir = self.triggers.iter().find(|(_, of)| of.former_job.as_ref() == Some(former));
        heir.map(|(id, _)| id.clone())
    }

    /// Follows a rename. If the former name has been given up before, the later job inherits it.
    pub(crate) fn rename_triggers(&mut self, former: &JobId, id: &JobId) {
        if let Some(earlier) = self.heir_of_triggers(former) {
            self.triggers_mut(&earlier).former_job = None;
        }
        if let Some(mut triggers) = self.triggers.remove(former) {
            Arc::make_mut(&mut triggers).former_job = Some(former.clone());
            self.triggers.insert(id.clone(), triggers);
        }
    }

    /// Follows a new version of a job.
    pub(crate) fn define_triggers(&mut self, definition: &JobDefinition) {
        if definition.has_triggers() || self.triggers.contains_key(&definition.id()) {
            let every_ms = definition.watch.as_ref().map_or(0, |watch| watch.every_ms);
            self.triggers_mut(&definition.id()).watch.every_ms = every_ms;
        }
    }
}

/// Cancels a look of an earlier version that has not started: the new one may repair what keeps it waiting.
pub(crate) fn drop_waiting_look(state: &mut State, context: &mut Context, id: &JobId) {
    let run = RunId(state.triggers.get(id).map_or(0, |triggers| triggers.watch.run));
    if state.run(run).is_some_and(|look| look.tasks[0].live.is_empty()) {
        let because = Arc::new(Cause::new(Actor::Schedule, "the job has a new version"));
        termination::cancel_run(state, context, run, &because, false);
        end::remove_run_if_ended(state, context, run);
    }
}

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    change: &ChangeTriggers,
) -> Result<Answer, Refusal> {
    let id: JobId = change.job.parse().map_err(|_| proto::InvalidField("job"))?;
    let version = state
        .jobs
        .get(&id)
        .ok_or_else(|| Refusal::UnknownJob { job: id.clone() })?
        .current()
        .clone();
    if !state.triggers.contains_key(&id) {
        return Err(Refusal::NotNow(format!("`{id}` has no webhook and no watch")));
    }
    let now = Moment { at_ms: context.now_ms, offset_s: change.offset_s };
    let edition = context.edition();
    let job = Job { definition: version.definition(), id, version, now, edition };
    match proto::required(change.kind.as_ref(), "kind")? {
        Kind::Delivery(delivery) => delivery::apply(state, context, &job, delivery),
        Kind::StartLook(_) => Ok(watch::start_look(state, context, &job)),
        Kind::Look(look) => Ok(watch::record(state, context, &job, look)),
        Kind::Control(control) => self::control(state, context, &job.id, control),
    }
}

fn control(
    state: &mut State,
    context: &mut Context,
    id: &JobId,
    control: &ControlTriggers,
) -> Result<Answer, Refusal> {
    if state.jobs.get(id).is_some_and(|job| *job.owner != *control.owner) {
        return Err(Refusal::OtherOwner { name: id.to_string() });
    }

    let because = control.because.clone().unwrap_or_default();
    let triggers = state.triggers_mut(id);
    let action = match control.verb() {
        Verb::Pause => {
            triggers.paused = Some(because.clone().into());
            Action::PauseTriggers
        }
        Verb::Resume => {
            triggers.paused = None;
            triggers.watch.ended_ms = 0;
            Action::ResumeTriggers
        }
        Verb::Forget => {
            triggers.failed_keys.clear();
            triggers.watch.forget_from_ms = context.now_ms;
            triggers.watch.ended_ms = 0;
            Action::ForgetKeys
        }
    };

    context.record_change(Change::new(action, id.to_string(), &because, control.from.as_ref()));
    Ok(Answer::Done)
}

/// The current version of a job.
struct Job {
    id: JobId,
    version: Arc<JobVersion>,
    definition: JobDefinition,
    /// In the time zone of the job.
    now: Moment,
    edition: Edition,
}

impl Job {
    fn instance(&self, params: &[(String, String)], in_order: bool) -> Result<JobSpec, String> {
        let mut job =
            self.definition.instantiate_as(self.edition, params, self.now).map_err(first)?;
        if in_order {
            job.graph.in_order = true;
        }
        Ok(job)
    }

    /// Makes a run with the rights of a schedule.
    fn start(
        &self,
        state: &mut State,
        context: &mut Context,
        job: JobSpec,
        actor: &Actor,
    ) -> Result<RunId, String> {
        let source = Source { version: self.version.number, ..Source::default() };
        let mut job = with_authors_rights(state, &self.version, job, source)?;
        job.origin = actor.to_string();
        job.actor = actor.to_string();
        job.source.take_if(|_| job.name.is_empty());
        Ok(new_run::create(state, context, job))
    }
}

fn first(faults: Vec<model::job::Fault>) -> String {
    format!("{:.300}", faults.first().map(ToString::to_string).unwrap_or_default())
}
