//! Random commands for a schedule and a lock, among all the others: every tick gets exactly one
//! entry in the ledger, runs overlap only where they may, and a lock is never given beyond its size.

use std::collections::BTreeSet;

use model::Trigger;
use model::definition::{Alert, AlertKind, AlertTarget, Deadline, Overlap};
use proptest::prelude::*;
use proto::record::{DueTick, command::Kind};
use state_machine::{Answer, Event, State};

use super::default_receivers::set_default;
use super::locks::locking;
use super::support::*;
use crate::steps::{Step, create_token, step};
use crate::world::{World, rendered, restored};

#[derive(Clone, Debug)]
enum JobStep {
    Other(Step),
    Apply { policy: usize, flavor: u8 },
    Remove,
    Ticks { trigger: Trigger, count: u64 },
    Pause(bool),
    Run { force: bool },
    Backfill { count: u64 },
    SetLock { size: u64 },
    Lock { amount: u64 },
    DefaultReceiver(bool),
}

const POLICIES: [Overlap; 5] =
    [Overlap::Allow, Overlap::Skip, Overlap::QueueOne, Overlap::QueueAll(2), Overlap::Replace];

fn job_step() -> impl Strategy<Value = JobStep> {
    let triggers = vec![Trigger::Schedule, Trigger::Schedule, Trigger::Failover, Trigger::CatchUp];
    prop_oneof![
        40 => step().prop_map(JobStep::Other),
        4 => (0..POLICIES.len(), 0..8u8).prop_map(|(policy, flavor)| JobStep::Apply { policy, flavor }),
        1 => Just(JobStep::Remove),
        10 => (prop::sample::select(triggers), 0..3u64)
            .prop_map(|(trigger, count)| JobStep::Ticks { trigger, count }),
        2 => prop::bool::weighted(0.3).prop_map(JobStep::Pause),
        2 => any::<bool>().prop_map(|force| JobStep::Run { force }),
        2 => (0..3u64).prop_map(|count| JobStep::Backfill { count }),
        1 => (1..4u64).prop_map(|size| JobStep::SetLock { size }),
        1 => (1..3u64).prop_map(|amount| JobStep::Lock { amount }),
        2 => prop::bool::weighted(0.8).prop_map(JobStep::DefaultReceiver),
    ]
}

fn version(policy: usize, flavor: u8) -> Kind {
    let mut definition = nightly(|schedule| {
        schedule.overlap = POLICIES[policy];
        schedule.pause_after_failures = u32::from(flavor & 1);
        schedule.deadline = Some(Deadline::After(2_000));
        let target = AlertTarget::Job("nightly".parse().unwrap());
        schedule.alerts = vec![webhook(AlertKind::Missed), Alert::new(AlertKind::Failed, target)];
        if flavor & 4 > 0 {
            schedule.alerts.push(webhook(AlertKind::Failed));
        }
    });
    if flavor & 2 > 0 {
        definition.job.tasks[0].locks = [("db".to_owned(), 1)].into_iter().collect();
    }
    apply_with(if flavor & 4 > 0 { "t0" } else { "" }, &definition)
}

/// The command for a step, and the number of its ticks, which begin at the second `next`.
fn command(world: &World, step: &JobStep, next: u64) -> Option<(Kind, u64)> {
    Some(match *step {
        JobStep::Other(_) => return None,
        JobStep::Apply { policy, flavor } => (version(policy, flavor), 0),
        JobStep::Remove => (remove_job("ann"), 0),
        JobStep::Ticks { trigger, count } => {
            world.nightly()?;
            let tick = |at| DueTick { deadline_ms: (at + 2) * 1_000, ..due(at, trigger) };
            (world.proposal(next * 1_000, (next..next + count).map(tick).collect()), count)
        }
        JobStep::Pause(is_paused) => (set_paused(is_paused), 0),
        JobStep::Run { force } => (run_now(next, force), 1),
        JobStep::Backfill { count } => (backfill(next..next + count), count),
        JobStep::SetLock { size } => (set_lock("db", size), 0),
        JobStep::Lock { amount } => (locking(amount, |_| ()), 0),
        JobStep::DefaultReceiver(is_default) => (set_default("ops", is_default), 0),
    })
}

/// Checks the runs that the last step has started, which are those after `last_run`.
fn check_overlap(world: &World, step: &JobStep, last_run: model::RunId) {
    let Some(job) = world.nightly() else { return };
    let (backfills, others): (Vec<_>, Vec<_>) = (job.schedules[0].active.iter().copied())
        .partition(|(_, pending)| pending.trigger == Trigger::Backfill);
    assert!(backfills.len() <= 1, "{backfills:?}");
    let may_overlap = job.current().definition().schedules[0].overlap == Overlap::Allow
        || matches!(step, JobStep::Run { force: true });
    let has_started = others.iter().any(|(run, _)| *run > last_run);
    assert!(may_overlap || !has_started || others.len() == 1, "{others:?}");
    let has_new = others.iter().chain(&backfills).any(|(run, _)| *run > last_run);
    assert!(
        may_overlap || !has_new || others.is_empty() || backfills.is_empty(),
        "{others:?} {backfills:?}"
    );
}

/// Whether the schedule is paused for the token of its author.
fn lacks_rights(world: &World) -> bool {
    let pause = world.nightly().and_then(|job| job.schedules[0].paused.as_deref());
    pause.is_some_and(state_machine::Pause::is_for_token)
}

/// Checks that a message after `last_id` tells of a pause, unless the job has no room for more.
fn check_pause_is_told(world: &World, last_id: u64) {
    let webhooks = world.state.webhooks();
    let is_told =
        webhooks.after(last_id).any(|one| one.summary.starts_with("the schedule is paused"));
    assert!(is_told || webhooks.after(0).count() >= 100, "{:?}", world.events);
}

/// Checks that somebody hears of a run that has just failed, although its job is gone.
fn check_failure_without_job_is_told(world: &World) {
    if world.nightly().is_some() || world.state.alerts().for_jobs().is_empty() {
        return;
    }
    for event in &world.events {
        if let Event::RunEnded { run, last, .. } = event
            && last.spec.source.is_some()
            && last.rerun_of.is_none()
            && last.canceled.is_none()
            && last.verdict().state == model::TaskState::Failed
        {
            let is_told =
                world.state.webhooks().after(0).any(|one| one.run == run.0 && one.kind == "failed");
            assert!(is_told, "{:?}", world.events);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn every_tick_is_decided_once_for_any_command_sequence(
        policy in 0..POLICIES.len(),
        steps in prop::collection::vec(job_step(), 1..100),
    ) {
        let mut world = World::with_node();
        world.accept(create_token(0, 0));
        world.accept(version(policy, 6));
        let mut next = 1;
        for step in steps {
            let (held, last_run) = (world.state.locks().held("db"), world.state.last_run());
            let had_rights = !lacks_rights(&world);
            let last_id = world.state.webhooks().after(0).map(|one| one.id).max().unwrap_or(0);
            if let JobStep::Other(step) = &step {
                world.step(step.clone());
            } else if let Some((kind, ticks)) = command(&world, &step, next)
                && !matches!(world.apply(kind, (1, 1))[0], Answer::Refused(_))
            {
                next += ticks;
            }
            let locks = world.state.locks();
            prop_assert!(locks.held("db") <= held.max(locks.size("db")));
            check_overlap(&world, &step, last_run);
            check_failure_without_job_is_told(&world);
            if had_rights && lacks_rights(&world) {
                check_pause_is_told(&world, last_id);
            }
        }
        prop_assert_eq!(rendered(&restored(&world.state, 100)), rendered(&world.state));
        world.accept(set_lock("db", 100));
        world.finish();
        let open = world.nightly().and_then(|job| job.schedules[0].paused_ticks());
        let mut entries: Vec<_> = world.ledger.iter().chain(open).collect();
        // Ticks on request have taken seconds from within the range of a pause.
        entries.sort_by_key(|entry| entry.count);
        let mut seconds = BTreeSet::new();
        for entry in entries {
            let range = entry.tick.at_ms / 1_000..=entry.last_ms / 1_000;
            let own = range.filter(|second| seconds.insert(*second)).count();
            prop_assert_eq!(own as u64, entry.count, "{:?}", entry);
        }
        // A pause keeps the ticks that were blocked when it began.
        let paused = world.nightly().map(|job| &job.schedules[0]).filter(|one| one.paused.is_some());
        for kept in paused.iter().flat_map(|schedule| schedule.blocked.iter()) {
            prop_assert!(seconds.insert(kept.tick.at_ms / 1_000), "{:?}", kept);
        }
        prop_assert_eq!(seconds, (1..next).collect::<BTreeSet<_>>());

        let mut second = State::new();
        for (batch, index) in world.batches.iter().zip(1..) {
            second.apply(index, (1, 1), batch);
        }
        prop_assert_eq!(format!("{second:?}"), format!("{:?}", world.state));
    }
}
