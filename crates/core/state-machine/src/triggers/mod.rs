//! Webhooks and watches: which deliveries and keys have had their run.
//!
//! A run is made in the step that notes its delivery or its key, so each has exactly one, whichever node leads.

mod delivery;
pub(crate) mod snapshot;
mod watch;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet, Vector};
use model::{Cause, JobDefinition, JobId, JobSpec, Moment, RunId, Source};
use proto::job::TriggerEvent;
use proto::record::change_triggers::Kind;
use proto::record::control_triggers::Verb;
use proto::record::{ChangeTriggers, ControlTriggers, WatchState};
use sha2::{Digest, Sha256};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::command::job::owned;
use crate::context::Context;
use crate::jobs::JobVersion;
use crate::new_run;
use crate::scheduling::with_authors_rights;
use crate::state::State;

/// What stands for a key or a delivery.
pub type Hash = [u8; 16];

/// The hash of a key, or of what the repeats of a delivery have in common.
pub fn hash(bytes: &[u8]) -> Hash {
    let mut short = Hash::default();
    short.copy_from_slice(&Sha256::digest(bytes)[..size_of::<Hash>()]);
    short
}

/// The state of the triggers of one job. It outlasts the versions of the job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Triggers {
    /// Who has paused them, and why.
    pub paused: Option<Cause>,
    /// The latest deliveries and keys, oldest first.
    pub events: Vector<Arc<TriggerEvent>>,
    /// How far its watch has got.
    pub watch: WatchState,
    /// The keys that have had their run.
    pub keys: OrdSet<Hash>,
    /// The same for deliveries, and those by their time.
    deliveries: OrdMap<Hash, RunId>,
    by_age: Vector<(u64, Hash)>,
}

impl Triggers {
    /// How many events are kept.
    const EVENTS_MAX: usize = 100;

    /// When the next look is due, Unix milliseconds; `None` during one, in a pause, and without a watch.
    pub fn next_look_ms(&self) -> Option<u64> {
        let WatchState { every_ms, run, ended_ms, .. } = self.watch;
        (every_ms > 0 && run == 0 && self.paused.is_none())
            .then(|| ended_ms.saturating_add(every_ms))
    }

    fn note(&mut self, event: TriggerEvent) {
        self.events.push_back(Arc::new(event));
        if self.events.len() > Triggers::EVENTS_MAX {
            self.events.pop_front();
        }
    }
}

impl State {
    /// The triggers of the jobs that have or had any.
    pub fn triggers(&self) -> &OrdMap<JobId, Arc<Triggers>> {
        &self.triggers
    }

    fn triggers_mut(&mut self, id: &JobId) -> &mut Triggers {
        Arc::make_mut(self.triggers.entry(id.clone()).or_default())
    }

    /// Follows a new version of a job.
    pub(crate) fn define_triggers(&mut self, definition: &JobDefinition) {
        if definition.has_triggers() || self.triggers.contains_key(&definition.id()) {
            let every_ms = definition.watch.as_ref().map_or(0, |watch| watch.every_ms);
            self.triggers_mut(&definition.id()).watch.every_ms = every_ms;
        }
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
    let job = Job { definition: version.definition(), id, version };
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
    owned(state, id.as_str(), &control.owner)?;
    let (because, triggers) = (control.because.clone().unwrap_or_default(), state.triggers_mut(id));
    let action = match control.verb() {
        Verb::Pause => {
            triggers.paused = Some(because.clone().into());
            Action::PauseTriggers
        }
        Verb::Resume => {
            (triggers.paused, triggers.watch.ended_ms) = (None, 0);
            Action::ResumeTriggers
        }
        Verb::Forget => {
            (triggers.watch.forget_from_ms, triggers.watch.ended_ms) = (context.now_ms, 0);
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
}

impl Job {
    fn instance(&self, params: &[(String, String)], context: &Context) -> Result<JobSpec, String> {
        self.definition
            .instantiate(params, Moment { at_ms: context.now_ms, offset_s: 0 })
            .map_err(first)
    }

    /// Makes a run with the rights of a schedule.
    fn start(
        &self,
        state: &mut State,
        context: &mut Context,
        job: JobSpec,
        origin: &str,
    ) -> Result<RunId, String> {
        let source = Source { version: self.version.number, ..Source::default() };
        let mut job = with_authors_rights(state, &self.version, job, source)?;
        (job.origin, job.actor) = (origin.to_owned(), origin.to_owned());
        job.source.take_if(|_| job.name.is_empty());
        Ok(new_run::create(state, context, job))
    }
}

fn first(faults: Vec<model::job::Fault>) -> String {
    format!("{:.300}", faults.first().map(ToString::to_string).unwrap_or_default())
}
