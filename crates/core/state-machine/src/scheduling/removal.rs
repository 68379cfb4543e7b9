//! Lets the runs that outlive their schedule or their job keep their alerts.
//!
//! The receivers of a tick are looked up in its job when the run ends, so a removal has to hand them to the run.
//! It must never hand over a job to start: whoever removes a step of a chain expects nothing more to follow it.

use std::sync::Arc;

use model::definition::{Alert, AlertKind};
use model::{JobId, RunId, Trigger, level};

use super::Scheduler;
use crate::context::Context;
use crate::jobs::Schedule;
use crate::state::State;

impl Scheduler<'_> {
    /// Gives the schedule's messages about the end of a run to the ticks that are running.
    pub(super) fn hand_over_messages(&mut self) {
        if self.context.level < level::JOB_HEALTH {
            return;
        }

        let author = self.version.alert_author(&self.definition.job.owner);
        let is_about_end = |alert: &&Alert| {
            alert.is_message_for(AlertKind::Failed) || alert.is_message_for(AlertKind::Succeeded)
        };
        let messages = self.definition.alerts_of(self.spec()).filter(is_about_end);
        let messages =
            Vec::from_iter(messages.map(|alert| Alert { author: author.clone(), ..alert.clone() }));

        for (run, pending) in self.schedule.active.iter() {
            if pending.trigger != Trigger::Backfill {
                add_alerts(self.state, *run, &messages);
            }
        }
    }
}

/// Adds those of the alerts that a run does not have yet.
fn add_alerts(state: &mut State, id: RunId, alerts: &[Alert]) {
    let Some(run) = state.run_mut(id) else { return };
    for alert in alerts {
        let is_same =
            |own: &Alert| own.on == alert.on && own.target.receiver() == alert.target.receiver();
        if !run.spec.alerts.iter().any(is_same) {
            Arc::make_mut(&mut run.spec).alerts.push(alert.clone());
        }
    }
    state.runs.measure_again(id);
}

/// Lets the default receivers hear of the runs of a job that is about to be removed or renamed. The hourly limit
/// ends with the job, so this covers only its ticks and its oldest other runs.
pub(crate) fn keep_default_receivers(state: &mut State, context: &Context, id: &JobId) {
    let Some(job) = state.jobs.get(id).cloned() else { return };
    let definition = job.current().definition();
    if context.level < level::JOB_HEALTH || definition.skips_default_receivers {
        return;
    }

    let is_of_job = |run: &RunId| {
        state.run(*run).is_some_and(|run| {
            run.spec.source.is_some()
                && run.spec.namespace == definition.job.namespace
                && run.spec.owner == definition.job.owner
        })
    };
    let name = Arc::<str>::from(definition.job.name.as_str());
    let named = state.names.range((name.clone(), RunId(0))..=(name, RunId::MAX));
    let oldest = named.take(Schedule::ACTIVE_MAX).map(|(_, run)| *run);
    let mut runs = Vec::from_iter(oldest.filter(is_of_job));
    for schedule in job.schedules.iter() {
        runs.extend(schedule.active.iter().map(|(run, _)| *run));
    }

    for run in runs {
        if let Some(run) = state.run_mut(run) {
            run.keeps_default_receivers = true;
        }
    }
}
