//! Finds the ticks of other schedules that wait for some ticks, directly or not.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use model::{JobId, Moment, Refused, TickResult};
use proto::record::DueTick;
use timetable::Link;

use super::Ticks;
use super::backfill::{Selection, TOO_MANY, Wanted};
use super::moved::only_tick_of_day;
use crate::jobs::FoundJob;
use crate::view::View;

/// The part of a backfill for a schedule downstream.
#[derive(Clone, Debug)]
pub struct Downstream {
    /// Its job.
    pub found: FoundJob,
    /// Its position in the job.
    pub position: usize,
    /// Its ticks.
    pub selection: Selection,
    /// The ticks to run, for the command.
    pub messages: Vec<DueTick>,
}

/// A job, and the position of one of its schedules.
pub(super) type Node = (JobId, usize);

impl Ticks<'_> {
    /// The past ticks of other schedules that wait for these, directly or not. Each schedule comes after those that
    /// it waits for, and has to be queued after them, or it would start on their old results.
    pub fn downstream(&self, ticks: &[Moment], now_ms: u64) -> Result<Vec<Downstream>, Refused> {
        self.downstream_with(ticks, None, now_ms)
    }

    /// The same, and in each of those schedules also the ticks in the range `unfinished` that have not succeeded.
    pub fn downstream_with(
        &self,
        ticks: &[Moment],
        unfinished: Option<&RangeInclusive<u64>>,
        now_ms: u64,
    ) -> Result<Vec<Downstream>, Refused> {
        let start = (self.found.id.clone(), self.position);
        let waiters = all_waiters(self.view, &start);
        let own = BTreeSet::from_iter(ticks.iter().map(|tick| tick.at_ms));
        let mut times = BTreeMap::from([(start.clone(), own)]);
        let mut parts = Vec::new();

        for node in upstream_first(&waiters, &start) {
            let found = FoundJob::find(self.view, &node.0, None)?;
            let ticks = Ticks::new(self.view, self.history, &found, node.1)?;
            let mut own = times.remove(&node).unwrap_or_default();
            if let Some(range) = unfinished.filter(|_| node != start) {
                let wanted = Wanted { unfinished: true, ..Wanted::default() };
                let selection = ticks.select(range.clone(), wanted, &[], now_ms)?;
                own.extend(selection.ticks.iter().map(|tick| tick.at_ms));
            }
            let mut marked = 0;
            if node != start {
                let successors = ticks.successors(&own, now_ms);
                own.extend(successors);
                marked = own.extract_if(.., |at_ms| ticks.is_marked(*at_ms)).count() as u64;
            }
            if own.is_empty() && marked == 0 {
                continue;
            }

            for waiter in &waiters[&node] {
                let job = FoundJob::find(self.view, &waiter.0, None)?;
                let waiting = Ticks::new(self.view, self.history, &job, waiter.1)?;
                times.entry(waiter.clone()).or_default().extend(waiting.waiting_for(
                    &ticks,
                    &own,
                    now_ms.min(waiting.schedule.until_ms),
                ));
            }

            if node != start {
                let selection = ticks.with_successes(ticks.repeats(own.into_iter())?);
                let selection = Selection { marked, ..selection };
                let messages = ticks.messages(&selection.ticks);
                parts.push(Downstream {
                    found: found.clone(),
                    position: node.1,
                    selection,
                    messages,
                });
            }
        }
        Ok(parts)
    }

    /// Its ticks up to an instant that wait for some ticks of another schedule.
    pub(super) fn waiting_for(
        &self,
        upstream: &Ticks<'_>,
        times: &BTreeSet<u64>,
        until_ms: u64,
    ) -> BTreeSet<u64> {
        let link = Link::new(&self.periods, &upstream.periods);
        if !link.is_by_period() {
            return self.waiting_by_time(upstream, times, until_ms);
        }

        let mut waiting = BTreeSet::new();
        for window in upstream.awaitable(times).map(|at_ms| link.dependents(at_ms..=at_ms)) {
            let own = self.timetable.ticks(window.start().saturating_sub(1)).map(|tick| tick.at_ms);
            let own = own.take_while(|ms| window.contains(ms)).map(|ms| self.known_time(ms));
            let room = (TOO_MANY + self.in_progress.len()).saturating_sub(waiting.len());
            waiting.extend(own.take_while(|ms| *ms <= until_ms).take(room));
        }
        waiting
    }

    /// The first after each of those ticks, and all further ones until the other schedule's next tick.
    fn waiting_by_time(
        &self,
        upstream: &Ticks<'_>,
        times: &BTreeSet<u64>,
        until_ms: u64,
    ) -> BTreeSet<u64> {
        let mut waiting = BTreeSet::new();
        for at_ms in upstream.awaitable(times) {
            let is_skipped =
                |ms: u64| upstream.states.results.result(ms) == Some(TickResult::Skipped);
            let new_ms = only_tick_of_day(&upstream.timetable, at_ms).unwrap_or(at_ms);
            let mut later =
                upstream.timetable.ticks(new_ms).map(|tick| upstream.known_time(tick.at_ms));
            let next_ms = later.find(|ms| *ms > at_ms && !is_skipped(*ms)).unwrap_or(u64::MAX);

            // The tick of that day may have been after it, and have an earlier time by now.
            let from_ms = only_tick_of_day(&self.timetable, at_ms).unwrap_or(at_ms).min(at_ms);
            let own = self
                .timetable
                .ticks(from_ms.saturating_sub(1))
                .map(|tick| self.known_time(tick.at_ms))
                .filter(|ms| *ms >= at_ms);
            let mut own = own.take_while(|ms| *ms <= until_ms);
            waiting.extend(own.next());
            let room = (TOO_MANY + self.in_progress.len()).saturating_sub(waiting.len());
            waiting.extend(own.take_while(|ms| *ms < next_ms).take(room));
        }
        waiting
    }
}

/// For a schedule and each one downstream of it, the other schedules that wait for it directly.
pub(super) fn all_waiters(view: &View, start: &Node) -> BTreeMap<Node, Vec<Node>> {
    let mut all = BTreeMap::new();
    let mut open = vec![start.clone()];
    while let Some(node) = open.pop() {
        all.entry(node).or_insert_with_key(|node| {
            let waiters = waiters_of(view, node);
            open.extend(waiters.iter().cloned());
            waiters
        });
    }
    all
}

fn waiters_of(view: &View, (id, position): &Node) -> Vec<Node> {
    let jobs = view.state.jobs();
    let Some(awaited) = jobs.get(id).and_then(|job| job.schedules.get(*position)) else {
        return Vec::new();
    };

    let mut waiters = Vec::new();
    for waiter in jobs.waiting_for(id) {
        let specs = jobs.get(waiter).map(|job| job.current().definition().schedules);
        for (at, spec) in specs.unwrap_or_default().iter().enumerate() {
            let mut others = spec.wait_for.iter().filter(|one| !one.is_own(waiter, &spec.name));
            if others.any(|one| one.job == *id && one.includes(&awaited.name)) {
                waiters.push((waiter.clone(), at));
            }
        }
    }
    waiters
}

/// Orders schedules so that each comes after all that it waits for.
pub(super) fn upstream_first(waiters: &BTreeMap<Node, Vec<Node>>, start: &Node) -> Vec<Node> {
    let mut awaited_counts = BTreeMap::<&Node, usize>::new();
    for waiter in waiters.values().flatten() {
        *awaited_counts.entry(waiter).or_default() += 1;
    }

    let mut order = Vec::new();
    let mut ready = vec![start];
    while let Some(node) = ready.pop() {
        order.push(node.clone());
        for waiter in &waiters[node] {
            let count = awaited_counts.entry(waiter).or_default();
            *count -= 1;
            if *count == 0 {
                ready.push(waiter);
            }
        }
    }
    order
}
