//! Counts what becomes of ticks, and the alerts of schedules.

use model::definition::AlertKind;
use model::{TickOutcome, Trigger};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use state_machine::Event;

use super::buckets::SECONDS;
use super::registrar::Registrar;

/// The names and values of labels.
type Labels = Vec<(&'static str, &'static str)>;

/// Counters of ticks, alerts and webhooks.
#[derive(Debug)]
pub struct Schedules {
    /// In the order of [`TickOutcome::ALL`].
    ticks: Vec<Counter>,
    /// In the order of [`AlertKind::ALL`], without the last, which no schedule raises.
    alerts: Vec<Counter>,
    /// Those that failed, and those that succeeded.
    requests: Vec<Counter>,
    delay: Histogram,
}

impl Schedules {
    pub(crate) fn new(registrar: &mut Registrar<'_>) -> Schedules {
        let mut family = |name, help, all: Vec<Labels>| {
            let family = registrar.add(name, help, Family::<Labels, Counter>::default());
            all.iter().map(|labels| family.get_or_create(labels).clone()).collect()
        };
        let outcome = |outcome: &TickOutcome| {
            let (outcome, reason) = outcome.parts();
            vec![("outcome", outcome), ("reason", reason)]
        };
        let outcomes = TickOutcome::ALL.iter().map(outcome).collect();
        let kinds = AlertKind::ALL
            .iter()
            .take(AlertKind::Approval as usize)
            .map(|kind| vec![("kind", kind.name())])
            .collect();
        let results = ["failed", "delivered"].map(|result| vec![("result", result)]).into();
        Schedules {
            ticks: family("ticks", "Ticks of schedules, by outcome", outcomes),
            alerts: family("alerts", "Alerts that schedules have raised, by kind", kinds),
            requests: family("webhook_requests", "Requests that this node has sent for webhooks, by result", results),
            delay: registrar.add(
                "tick_delay_seconds",
                "Delay from a tick to the creation of its run, excluding catch-up and manually requested ticks",
                Histogram::new(SECONDS),
            ),
        }
    }

    /// Counts the events of a journal entry.
    pub fn count_events(&self, events: &[Event]) {
        for event in events {
            match event {
                Event::Tick(record) | Event::PausedTick(record) => {
                    self.ticks[record.outcome as usize].inc_by(record.count);
                    let is_timed = matches!(record.trigger, Trigger::Schedule | Trigger::Failover);
                    if is_timed && record.outcome == TickOutcome::Ran {
                        self.delay.observe(
                            record.decided_ms.saturating_sub(record.tick.at_ms) as f64 / 1e3,
                        );
                    }
                }
                Event::Alert(alert) => _ = self.alerts[alert.kind as usize].inc(),
                _ => {}
            }
        }
    }

    pub fn count_request(&self, is_delivered: bool) {
        self.requests[usize::from(is_delivered)].inc();
    }
}
