//! Follows a queued tick through the ticks that it waits for, to the one that cannot start without a repair.
//!
//! In a backfill of a whole pipeline, each tick of each job waits for a chain of others. What is found is therefore
//! remembered, so that explaining all of them visits each tick once.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{JobId, TickState};

use super::waits::{Awaited, WAITS_MAX, Wait, waits};
use crate::jobs::FoundJob;
use crate::view::View;

/// A queued tick that waits for a tick which needs a repair.
#[derive(Debug)]
pub(crate) struct Obstruction {
    /// Its schedule, as users write it.
    pub(crate) schedule: String,
    pub(crate) wait: Wait,
}

/// What is known about the queued ticks of the schedules that others wait for. It holds for one view.
#[derive(Debug, Default)]
pub(crate) struct Obstructions {
    /// For each schedule, its ticks by their time. A tick without a link has no obstruction.
    links: BTreeMap<ScheduleKey, BTreeMap<u64, Option<Link>>>,
}

/// A job, and the position of one of its schedules.
type ScheduleKey = (JobId, usize);

/// Where the obstruction of a tick is.
#[derive(Clone, Debug)]
enum Link {
    Found(Arc<Obstruction>),
    /// It is that of the tick of this schedule at this time, if that has one.
    Upstream(ScheduleKey, u64),
}

impl Obstructions {
    /// Returns the nearest obstruction of a queued tick of the schedule `label`, which may be the tick itself.
    pub(crate) fn of(
        &mut self,
        view: &View,
        found: &FoundJob,
        label: &str,
        wait: &Wait,
    ) -> Option<Arc<Obstruction>> {
        let mut link = link_of(view, found, label, wait)?;
        let mut path = Vec::new();
        let obstruction = loop {
            match link {
                Link::Found(obstruction) => break obstruction,
                Link::Upstream(schedule, at_ms) => {
                    // If the chain ends without an obstruction, the ticks on the way rightly stay without a link.
                    link = self.links_of(view, &schedule).get_mut(&at_ms)?.take()?;
                    path.push((schedule, at_ms));
                }
            }
        };

        for (schedule, at_ms) in path {
            self.links_of(view, &schedule).insert(at_ms, Some(Link::Found(obstruction.clone())));
        }
        Some(obstruction)
    }

    fn links_of(
        &mut self,
        view: &View,
        schedule: &ScheduleKey,
    ) -> &mut BTreeMap<u64, Option<Link>> {
        self.links.entry(schedule.clone()).or_insert_with(|| {
            let (job, position) = schedule;
            let mut links = BTreeMap::new();
            let Ok(found) = FoundJob::find(view, job, None) else { return links };

            let label = found.label(*position);
            for wait in waits(view, &found, *position, WAITS_MAX) {
                links
                    .entry(wait.tick.at_ms)
                    .or_insert_with(|| link_of(view, &found, &label, &wait));
            }
            links
        })
    }
}

/// Links a tick to itself if it waits for a repair, and otherwise to the first tick of another schedule that waits too.
fn link_of(view: &View, found: &FoundJob, label: &str, wait: &Wait) -> Option<Link> {
    if wait.awaited.iter().any(Awaited::needs_repair) {
        let obstruction = Obstruction { schedule: label.to_owned(), wait: wait.clone() };
        return Some(Link::Found(Arc::new(obstruction)));
    }

    let waits_too = |one: &&Awaited| one.state == TickState::Waiting && one.schedule != label;
    let awaited = wait.awaited.iter().find(waits_too)?;
    let upstream = view.state.jobs().get(&awaited.job)?;
    // What other jobs wait for may be hidden from the caller.
    if upstream.owner != found.job.owner || awaited.job.namespace() != found.id.namespace() {
        return None;
    }
    Some(Link::Upstream((awaited.job.clone(), awaited.position), awaited.tick?.at_ms))
}

#[cfg(test)]
mod tests {
    use model::definition::{Timing, Upstream};
    use model::{JobDefinition, JobSpec, Moment, ScheduleSpec, TaskSpec};
    use proto::record::{BackfillSchedule, RecallTicks, TickSpan, command::Kind};

    use super::*;
    use crate::tests::World;
    use crate::ticks::Ticks;
    use crate::ticks::waits::EXPLAINED;

    const DAY_MS: u64 = 86_400_000;
    const NOW_MS: u64 = 20_000 * DAY_MS;
    const DAYS: u64 = 15;

    fn id(step: u64) -> JobId {
        JobId::new("default", &format!("step{step}"))
    }

    /// Daily jobs that each wait for the one before. Those from `first_backfilled` on have a backfill.
    fn chain(owners: &[&str], first_backfilled: u64) -> World {
        let mut world = World::new();
        world.time_ms = NOW_MS;
        for (owner, step) in owners.iter().zip(0u64..) {
            let upstream =
                step.checked_sub(1).map(|step| Upstream { job: id(step), schedule: None });
            let timing = Timing::Cron { expression: "0 0 * * *".into(), seconds: false };
            let schedule = ScheduleSpec {
                zone: "UTC".into(),
                wait_for: Vec::from_iter(upstream),
                ..ScheduleSpec::new(timing)
            };
            let job = JobSpec {
                namespace: "default".into(),
                owner: (*owner).into(),
                name: id(step).name().into(),
                tasks: vec![TaskSpec::new(vec!["true".into()])],
                ..JobSpec::default()
            };
            let definition = JobDefinition { schedules: vec![schedule], ..JobDefinition::new(job) };
            world.register_as("", &definition);
        }

        let first = FoundJob::find(&world.view(), &id(0), None).unwrap();
        let missed = TickSpan {
            first_ms: NOW_MS - 30 * DAY_MS,
            last_ms: NOW_MS - DAY_MS,
            step_ms: DAY_MS,
            result: model::TickResult::Missed.to_string(),
        };
        world.apply(Kind::RecallTicks(RecallTicks {
            job: id(0).to_string(),
            schedule: first.job.schedules[0].name.to_string(),
            version: first.version.number,
            until_ms: first.job.schedules[0].tick_states().known_after_ms,
            spans: vec![missed],
        }));

        let days = (2..2 + DAYS).rev();
        let days =
            Vec::from_iter(days.map(|day| Moment { at_ms: NOW_MS - day * DAY_MS, offset_s: 0 }));
        for step in first_backfilled..owners.len() as u64 {
            let view = world.view();
            let found = FoundJob::find(&view, &id(step), None).unwrap();
            let ticks = Ticks::new(&view, &world.history, &found, 0).unwrap().messages(&days);
            world.apply(Kind::BackfillSchedule(BackfillSchedule {
                job: id(step).to_string(),
                schedule: found.job.schedules[0].name.to_string(),
                owner: found.job.owner.to_string(),
                ticks,
                ..Default::default()
            }));
        }
        world
    }

    #[test]
    fn the_overview_of_a_backfilled_chain_looks_at_each_tick_at_most_twice() {
        for (first_backfilled, blocked) in [(0, 0), (1, 29)] {
            let world = chain(&["ann"; 30], first_backfilled);
            EXPLAINED.set(0);
            let day = crate::summary::day(&world.view(), &world.history, NOW_MS);

            assert!((28 * DAYS..=2 * 30 * DAYS).contains(&EXPLAINED.get()), "{}", EXPLAINED.get());
            assert_eq!(day.unfinished.len(), blocked);
            for tick in day.unfinished.iter().flat_map(|status| &status.waiting_ticks) {
                assert!(
                    tick.repairs[0].starts_with("windlass schedule backfill step0 "),
                    "{tick:?}"
                );
            }
        }
    }

    #[test]
    fn a_chain_is_not_followed_through_the_job_of_another_owner() {
        let world = chain(&["ann", "ann", "ann", "bob", "bob"], 1);
        let day = crate::summary::day(&world.view(), &world.history, NOW_MS);
        let blocked = Vec::from_iter(day.unfinished.iter().map(|status| status.id.as_str()));
        assert_eq!(blocked, ["step1", "step2"]);
    }
}
