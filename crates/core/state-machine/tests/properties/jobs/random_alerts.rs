//! Random ticks, ends and pauses of a job, compared with a naive account of the alerts that are owed: for
//! output, for failed and replaced runs, for ticks that pile up, and to a default receiver, which hears of the job
//! once an hour.

use std::collections::BTreeSet;

use model::definition::{AlertKind, Overlap};
use model::{Actor, ArraySpec, RunId, TaskState, Trigger};
use proptest::prelude::*;
use proto::record::{AdvanceTime, EndWebhook, Webhook, command::Kind};
use state_machine::{Event, Run, State};

use super::default_receivers::set_default;
use super::support::*;
use crate::steps::{place, report};
use crate::world::{World, rendered, restored};

const HOUR_MS: u64 = 3_600_000;

#[derive(Clone, Copy, Debug)]
enum AlertStep {
    Tick,
    Place,
    End { which: u8, how: u8, output_bytes: u64 },
    Cancel,
    GiveUp,
    Wait { ms: u64 },
    WaitForTimer { early_ms: u64 },
}

fn alert_step() -> impl Strategy<Value = AlertStep> {
    let how = prop::sample::select(vec![SUCCESS, SUCCESS, FAILURE]);
    prop_oneof![
        6 => Just(AlertStep::Tick),
        1 => Just(AlertStep::Place),
        8 => (0..4u8, how, 0..2u64)
            .prop_map(|(which, how, output_bytes)| AlertStep::End { which, how, output_bytes }),
        1 => Just(AlertStep::Cancel),
        1 => Just(AlertStep::GiveUp),
        1 => (0..2 * HOUR_MS).prop_map(|ms| AlertStep::Wait { ms }),
        1 => (0..2u64).prop_map(|early_ms| AlertStep::WaitForTimer { early_ms }),
    ]
}

fn overlap() -> impl Strategy<Value = Overlap> {
    use Overlap::{Allow, QueueAll, QueueOne, Replace, Skip, Terminate};
    prop::sample::select(vec![Allow, Skip, QueueOne, QueueAll(100), Replace, Terminate])
}

/// A world with one job, and what its receivers should have heard.
#[derive(Default)]
struct Audience {
    world: World,
    alert_after_failures: u32,
    skips_default_receivers: bool,
    /// The runs with an attempt that has written output.
    printed: BTreeSet<RunId>,
    /// The runs that have failed since the last success.
    failures: u32,
    /// The runs in a row that a tick has replaced.
    replaced: u32,
    /// The runs behind which ticks have piled up.
    late: BTreeSet<RunId>,
    /// The id of the last message that has been checked.
    last_id: u64,
    /// When the default receiver last heard that a message was given up.
    refusal_ms: Option<u64>,
    /// The alerts that the default receiver has neither got nor been given the number of.
    owed: u64,
    /// The kind and the run of the latest alert.
    latest: (String, u64),
    /// When the default receiver got the last alert, unless it has heard of a recovery since.
    alerted_ms: Option<u64>,
}

impl Audience {
    fn step(&mut self, step: AlertStep) {
        match step {
            AlertStep::Tick => {
                let second = self.world.schedule().until_ms.max(self.world.time_ms) / 1_000 + 1;
                self.world.time_ms = second * 1_000;
                let ticks = vec![due(second, Trigger::Schedule)];
                self.apply(self.world.proposal(second * 1_000, ticks));
                self.check_backlog();
            }
            AlertStep::Place => {
                if let Some(kind) = place(&self.world.state, 0, 0, 1, false, false) {
                    self.apply(kind);
                }
            }
            AlertStep::End { which, how, output_bytes } => {
                self.step(AlertStep::Place);
                if let Some(Kind::Report(mut ended)) =
                    report(&self.world.state, 0, which, how, false)
                {
                    ended.ends[0].outcome.as_mut().unwrap().output_bytes = output_bytes;
                    self.apply(Kind::Report(ended));
                }
            }
            AlertStep::Cancel => {
                if let Some(run) = self.world.live_runs().pop() {
                    self.apply(cancel(run));
                }
            }
            AlertStep::GiveUp => {
                let own = self
                    .world
                    .state
                    .webhooks()
                    .after(0)
                    .find(|one| !one.is_outline)
                    .map(|one| one.id);
                if let Some(id) = own {
                    self.apply(Kind::EndWebhook(EndWebhook { id, error: "550".into() }));
                }
            }
            AlertStep::Wait { ms } => {
                self.world.time_ms += ms;
                self.apply(Kind::AdvanceTime(AdvanceTime::default()));
            }
            AlertStep::WaitForTimer { early_ms } => {
                // The batch itself takes a millisecond.
                let at_ms = self.world.state.next_timer_ms().unwrap_or_default();
                let ms = at_ms.saturating_sub(self.world.time_ms + 1 + early_ms);
                self.step(AlertStep::Wait { ms });
            }
        }
    }

    fn apply(&mut self, kind: Kind) {
        let is_given_up = matches!(kind, Kind::EndWebhook(_));
        self.world.apply(kind, (1, 1));
        let new = self.world.state.webhooks().after(self.last_id);
        let new = Vec::from_iter(new.map(|one| Webhook::clone(one)));
        self.last_id = new.last().map_or(self.last_id, |one| one.id);

        let (refusals, new): (Vec<_>, Vec<_>) =
            new.into_iter().partition(|one| one.summary.contains("could not be delivered"));
        let now_ms = self.world.state.time_ms();
        let is_owed = is_given_up
            && !self.skips_default_receivers
            && self.refusal_ms.is_none_or(|ms| ms + HOUR_MS <= now_ms);
        assert_eq!(refusals.len(), usize::from(is_owed), "{refusals:?}");
        if is_owed {
            self.refusal_ms = Some(now_ms);
        }

        let (outlines, own): (Vec<_>, Vec<_>) = new.into_iter().partition(|one| one.is_outline);
        self.check_ends(&own);
        if self.skips_default_receivers {
            assert!(outlines.is_empty(), "{outlines:?}");
        } else {
            self.check_default_receiver(&outlines);
        }
    }

    /// The runs that the last batch has ended raise `failed` and `printed` exactly if they should.
    fn check_ends(&mut self, own: &[Webhook]) {
        let (mut failed, mut printed, mut raised) = (Vec::new(), Vec::new(), Vec::new());
        for event in self.world.events.clone() {
            match event {
                Event::AttemptEnded(end) if end.outcome.output_bytes > 0 => {
                    self.printed.insert(end.attempt.element.run);
                }
                Event::RunEnded { run, last, .. } => {
                    if self.count_end(&last) {
                        failed.push(Some(run));
                    }
                    if last.verdict().state == TaskState::Succeeded && self.printed.contains(&run) {
                        printed.push(("printed", run.0));
                    }
                }
                Event::Alert(alert) if alert.kind == AlertKind::Failed => raised.push(alert.run),
                _ => {}
            }
        }
        assert_eq!(raised, failed, "the runs that raise `failed`");
        assert_eq!(Vec::from_iter(own.iter().map(|one| (one.kind.as_str(), one.run))), printed);
    }

    /// A run that is an hour old raises `late` once, when two ticks that have come since wait for it.
    fn check_backlog(&mut self) {
        let schedule = self.world.schedule();
        let state = &self.world.state;
        let holds_up_ticks = |run: &RunId| {
            let since_ms = state.run(*run).unwrap().submitted_ms;
            let behind = schedule.queued().filter(|pending| pending.tick.at_ms > since_ms);
            behind.count() >= 2 && state.time_ms() >= since_ms + HOUR_MS
        };
        let runs = schedule.active.iter().map(|(run, _)| *run).filter(holds_up_ticks);
        let expected = Vec::from_iter(runs.filter(|run| !self.late.contains(run)));

        let raised = self.world.events.iter().filter_map(|event| match event {
            Event::Alert(alert) if alert.kind == AlertKind::Late => alert.run,
            _ => None,
        });
        assert_eq!(Vec::from_iter(raised), expected, "the runs that raise `late`");
        self.late.extend(expected);
    }

    /// Returns whether the end of this run is one failure or one replacement too many.
    fn count_end(&mut self, last: &Run) -> bool {
        let replaced = std::mem::take(&mut self.replaced);
        if last.verdict().state == TaskState::Succeeded {
            self.failures = 0;
            return false;
        }
        match &last.canceled {
            Some(by) if by.actor == Actor::Schedule => {
                self.replaced = replaced + 1;
                self.replaced >= self.alert_after_failures.max(2)
            }
            Some(_) => false,
            None => {
                self.failures += 1;
                self.failures >= self.alert_after_failures
            }
        }
    }

    /// Each alert is sent or counted once, and neither earlier nor later than the hourly limit allows.
    fn check_default_receiver(&mut self, outlines: &[Webhook]) {
        let now_ms = self.world.state.time_ms();
        let held = self.latest.clone();
        for event in &self.world.events {
            if let Event::Alert(alert) = event
                && alert.kind != AlertKind::Recovered
            {
                self.owed += 1;
                self.latest = (alert.kind.to_string(), alert.run.map_or(0, |run| run.0));
            }
        }

        for message in outlines {
            let counted = message.summary.split_once("held back since the last message: ");
            let count = counted.and_then(|(_, rest)| rest.split(',').next());
            let mut told: u64 = count.map_or(0, |count| count.parse().unwrap());
            if message.kind == "recovered" {
                self.alerted_ms = None;
            } else {
                let former_ms = self.alerted_ms.replace(now_ms);
                assert!(
                    former_ms.is_none_or(|ms| ms + HOUR_MS <= now_ms),
                    "too early: {message:?}"
                );
                told += 1;
            }
            if message.summary.contains("delayed by the hourly limit") {
                assert_eq!((message.kind.clone(), message.run), held, "the latest alert is sent");
            }
            self.owed = self.owed.checked_sub(told).expect("no alert is told twice");
        }

        if self.owed > 0 {
            let due_ms = self.alerted_ms.expect("only an earlier alert holds one back") + HOUR_MS;
            assert!(now_ms < due_ms, "an alert is held back after its hour");
            let next_ms = self.world.state.next_timer_ms();
            assert!(next_ms.is_some_and(|ms| ms <= due_ms), "no timer sends the alert in time");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn receivers_hear_what_they_are_owed_for_any_sequence_of_ends(
        overlap in overlap(),
        alert_after_failures in 1..4u32,
        last in 0..2u32,
        skips_default_receivers in prop::bool::weighted(0.1),
        steps in prop::collection::vec(alert_step(), 1..80),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut definition = nightly(|schedule| {
            schedule.overlap = overlap;
            schedule.alert_after_failures = alert_after_failures;
            schedule.alerts = vec![webhook(AlertKind::Printed)];
        });
        definition.job.tasks[0].array = Some(ArraySpec { first: 0, last, step: 1, parallel_max: 0 });
        definition.skips_default_receivers = skips_default_receivers;
        let mut world = World::with_job(&definition);
        world.accept(set_default("ops", true));

        let mut audience =
            Audience { world, alert_after_failures, skips_default_receivers, ..Audience::default() };
        for step in steps {
            audience.step(step);
        }
        audience.step(AlertStep::Wait { ms: HOUR_MS });
        prop_assert_eq!(audience.owed, 0);

        let cut = cut.index(audience.world.batches.len());
        let mut second = State::new();
        for (at, batch) in audience.world.batches.iter().enumerate() {
            second.apply(at as u64 + 1, (1, 1), batch);
            if at == cut {
                second = restored(&second, 100);
            }
        }
        prop_assert_eq!(rendered(&second), rendered(&audience.world.state));
    }
}
