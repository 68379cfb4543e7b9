//! Checks that the receivers of alerts exist, and that the caller may use them.

use std::collections::BTreeSet;

use model::definition::{Alert, AlertKind, AlertTarget};
use model::job::Fault;
use model::job::alerts::ALERTS_MAX;
use model::{JobDefinition, JobId};
use node_services::alerts::mail;
use node_services::{JobToApply, Refused, View};

use crate::auth::caller::Caller;

/// The search for a circle ends after so many jobs. A chain of runs ends by itself where it would become one.
const VISITED_MAX: usize = 200;

/// What receivers are checked against.
pub(super) struct Receivers<'a> {
    pub(super) caller: &'a Caller,
    pub(super) view: &'a View,
    /// The jobs that are applied together.
    pub(super) request: &'a [JobToApply],
}

impl Receivers<'_> {
    pub(super) fn of_definition(&self, definition: &JobDefinition) -> Result<Vec<Fault>, Refused> {
        let mut faults = Vec::new();
        // The model refuses more.
        let most = ALERTS_MAX * (model::definition::limits::SCHEDULES_MAX + 1);
        for (field, alert) in definition.alerts().take(most) {
            let problem = self.problem(&definition.job.owner, &alert.target)?;
            faults.extend(problem.map(|problem| Fault { field, problem }));
        }
        if faults.is_empty() {
            faults.extend(self.circle(definition));
        }
        Ok(faults)
    }

    pub(super) fn of_run(&self, owner: &str, alerts: &[Alert]) -> Result<(), Refused> {
        let mut faults = Vec::new();
        for Alert { on, target, .. } in alerts.iter().take(ALERTS_MAX) {
            let problem = self.problem(owner, target)?;
            faults.extend(problem.map(|problem| Fault { field: format!("on.{on}"), problem }));
        }
        if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
    }

    /// Why an alert of this owner would not reach a receiver.
    pub(super) fn problem(
        &self,
        owner: &str,
        target: &AlertTarget,
    ) -> Result<Option<String>, Refused> {
        let state = &self.view.state;
        Ok(match target {
            AlertTarget::Job(id) => return self.job_problem(owner, id),
            AlertTarget::Mail { address, .. } => mail::server_for(state, address).err(),
            AlertTarget::Receiver(name) if state.alerts().receiver(name).is_none() => {
                let is_job = name.parse().is_ok_and(|id| self.find(&id).is_some());
                Some(if is_job {
                    format!("there is no receiver `{name}`; `job:{name}` starts that job")
                } else {
                    format!(
                        "there is no receiver `{name}`; write a mail address or a URL, or let an operator run `windlass alert set {name} …`"
                    )
                })
            }
            AlertTarget::Receiver(_) | AlertTarget::Webhook(_) => None,
        })
    }

    fn job_problem(&self, owner: &str, id: &JobId) -> Result<Option<String>, Refused> {
        Ok(Some(match self.find(id) {
            None => format!("there is no job `{id}`; apply it first, or both at once"),
            Some(target) if target.job.owner != owner => format!(
                "the job `{id}` belongs to `{}`, and an alert only starts jobs of `{owner}`",
                target.job.owner
            ),
            Some(target) if target.params.iter().any(|param| param.default.is_none()) => {
                format!(
                    "the job `{id}` has a parameter without a default; add one, which applies unless the cause of the alert has a parameter of that name"
                )
            }
            // A job of the same request is checked as that.
            Some(_) if self.in_request(id).is_some() => return Ok(None),
            Some(target) => {
                let what = format!("the job `{id}`");
                return self.caller.require_rights_of(&target.job, &what).map(|()| None);
            }
        }))
    }

    fn in_request(&self, id: &JobId) -> Option<&JobDefinition> {
        let mut jobs = self.request.iter().map(|job| &job.definition);
        jobs.find(|job| job.job.name == id.name() && job.id() == *id)
    }

    fn find(&self, id: &JobId) -> Option<JobDefinition> {
        let registered = || self.view.state.jobs().get(id).map(|job| job.current().definition());
        self.in_request(id).cloned().or_else(registered)
    }

    /// The fault of a job that would be started again by the jobs that it starts.
    fn circle(&self, definition: &JobDefinition) -> Option<Fault> {
        let start = definition.id();
        let mut visited = BTreeSet::new();
        let mut open = Vec::from_iter(
            successors(definition).map(|(field, next)| (field, format!("`{start}`"), next)),
        );

        while visited.len() < VISITED_MAX
            && let Some((field, path, id)) = open.pop()
        {
            let path = format!("{path} starts `{id}`");
            if id == start {
                return Some(Fault::new(&field, &format!("closes a circle: {path}")));
            }
            if visited.insert(id.clone())
                && let Some(job) = self.find(&id)
            {
                open.extend(successors(&job).map(|(_, next)| (field.clone(), path.clone(), next)));
            }
        }
        None
    }
}

/// The jobs that follow this one, each with its field. A schedule may repeat its own job after a failure.
fn successors(definition: &JobDefinition) -> impl Iterator<Item = (String, JobId)> {
    let of_all_runs = definition.job.alerts.len();
    definition.alerts().enumerate().filter_map(move |(at, (field, alert))| match &alert.target {
        AlertTarget::Job(id) if at < of_all_runs || alert.on == AlertKind::Succeeded => {
            Some((field, id.clone()))
        }
        _ => None,
    })
}
