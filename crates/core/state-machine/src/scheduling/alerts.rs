//! Raises the alerts of a schedule, and remembers those that have not reached their receivers.

use model::RunId;
use model::definition::{AlertKind, AlertTarget};
use proto::record::{Undelivered, Webhook};

use super::Scheduler;
use super::dispatch::Outgoing;
use crate::event::{Event, RaisedAlert};

impl Scheduler<'_> {
    /// Raises an alert that something has gone wrong, or is right again.
    pub(super) fn raise(
        &mut self,
        kind: AlertKind,
        tick_ms: u64,
        run: Option<RunId>,
        summary: String,
    ) {
        self.schedule.is_alerting = kind != AlertKind::Recovered;
        self.schedule.alerted_tick_ms = if self.schedule.is_alerting && self.has_level_alerts() {
            self.schedule.alerted_tick_ms.max(tick_ms)
        } else {
            0
        };
        let alert = RaisedAlert { schedule: self.id.clone(), kind, tick_ms, run, summary };
        self.context.events.push(Event::Alert(Box::new(alert.clone())));
        self.tell(kind, tick_ms, run, alert.summary);
    }

    /// Passes an alert to the receivers for its kind.
    pub(super) fn tell(
        &mut self,
        kind: AlertKind,
        tick_ms: u64,
        run: Option<RunId>,
        summary: String,
    ) {
        let wanted = self.definition.alerts_of(self.spec()).filter(|wanted| wanted.on == kind);
        let targets: Vec<_> = wanted.map(|wanted| wanted.target.clone()).collect();
        if targets.is_empty() {
            return;
        }

        let message = Webhook {
            job: self.id.job.to_string(),
            schedule: self.id.name.to_string(),
            kind: kind.to_string(),
            raised_ms: self.context.now_ms,
            tick_ms,
            run: run.map_or(0, |run| run.0),
            summary,
            ..Webhook::default()
        };
        let author = self.version.alert_author(&self.definition.job.owner);

        for target in targets {
            let outgoing =
                Outgoing { message: &message, job: &self.definition.job, author: &author };
            let is_webhook = !matches!(target, AlertTarget::Job(_));
            match outgoing.send(self.state, self.context, &target) {
                Ok(()) if is_webhook => {}
                Ok(()) => self.note_delivered(&target.receiver()),
                Err(error) => {
                    let failure = Undelivered {
                        receiver: target.receiver(),
                        is_webhook,
                        kind: kind.to_string(),
                        error,
                        ..Undelivered::default()
                    };
                    self.note_undelivered(failure);
                }
            }
        }
    }

    /// Remembers that an alert has not reached its receiver, until a later one does.
    pub(crate) fn note_undelivered(&mut self, failure: Undelivered) {
        if self.has_level_alerts() {
            self.schedule.undelivered.retain(|earlier| earlier.receiver != failure.receiver);
            let failed_ms = self.context.now_ms;
            self.schedule.undelivered.push_back(Undelivered { failed_ms, ..failure });
        }
    }

    pub(crate) fn note_delivered(&mut self, receiver: &str) {
        self.schedule.undelivered.retain(|earlier| earlier.receiver != receiver);
    }
}
