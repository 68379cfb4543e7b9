//! Lets ticks wait for the ticks of `wait_for`, releases them, and ends waits that take too long.
//!
//! Whether a tick may start is decided in the step that starts it. So a tick that was released, but has not had
//! its turn, waits again if somebody repeats a tick that it needs.

use std::collections::BTreeMap;

use model::definition::{AlertKind, Overlap, Upstream};
use model::{JobSpec, Moment, TickOutcome, TickResult, TickState, Trigger, instant, level, text};

use super::Scheduler;
use crate::context::Context;
use crate::jobs::{Gate, Lack, Obstacle, PendingTick, Schedule, Sparse};
use crate::state::State;

/// How often waiting ticks check a full quota, in milliseconds. The runs of other jobs end without telling them.
const QUOTA_RETRY_MS: u64 = 5_000;

/// Starts what has waited for the jobs whose ticks have changed.
pub(super) fn wake_downstream(state: &mut State, context: &mut Context) {
    while let Some(changed) = context.changed_upstream.pop_first() {
        for id in Vec::from_iter(state.jobs.waiting_for(&changed).cloned()) {
            let Some(job) = state.jobs.get(&id).cloned() else { continue };
            for (position, schedule) in job.schedules.iter().enumerate() {
                if schedule.queued().next().is_some() {
                    Scheduler::with(state, context, &id, position, |_| ());
                }
            }
        }
    }
    context.dropped_ticks.clear();
}

impl State {
    /// Whether the released ticks and the backfill of a schedule wait until their owner may have another run.
    /// Otherwise a quota that is full for a moment would refuse all of them at once.
    pub fn ticks_wait_for_quota(&self, job: &JobSpec, schedule: &Schedule) -> bool {
        let has_ticks = !schedule.blocked.is_empty() || !schedule.backfill.is_empty();
        let is_refused = |runs| self.sharing.refuses(job, runs).is_some();
        schedule.states.is_some()
            && has_ticks
            && is_refused(self.owner_run_count(&job.owner))
            && !is_refused(0)
    }
}

impl Scheduler<'_> {
    pub(super) fn gate(&self) -> Gate {
        Gate::new(&self.state.jobs, &self.id.job, &self.schedule, &self.spec().wait_for)
    }

    pub(super) fn may_start(&self, gate: &Gate, pending: PendingTick) -> bool {
        gate.is_open(pending) && !self.is_running_already(pending)
    }

    /// Whether a due tick is blocked instead of following the overlap policy. That includes a tick behind others
    /// that have waited: they are late, and would not have been in its way.
    pub(super) fn must_block(&self, pending: PendingTick) -> bool {
        let gate = self.gate();
        !self.may_start(&gate, pending)
            || self.waits_for_backfill()
            || self.live_runs().iter().any(|live| live.has_waited)
            || self.schedule.blocked.iter().any(|earlier| self.may_start(&gate, *earlier))
    }

    pub(super) fn block(&mut self, pending: PendingTick) {
        if self.schedule.blocked.len() >= Schedule::WAITING_MAX {
            self.record(pending, TickOutcome::Max, None, "");
            return;
        }
        let at_ms = pending.tick.at_ms;
        let waits_since_ms =
            self.wall_ms().max(at_ms).max(self.schedule.tick_states().last_awaited_ms(at_ms));
        let at = self.schedule.blocked.partition_point(|earlier| earlier.tick.at_ms <= at_ms);
        self.schedule.blocked.insert(at, PendingTick { waits_since_ms, ..pending });
    }

    /// Starts the blocked ticks that may start, oldest first. Afterwards `waiting` has only ticks that may start.
    pub(super) fn start_released(&mut self, gate: &Gate) {
        // Released ticks and those that wait for their turn share one queue, so that the oldest is first.
        let has_released = self.schedule.blocked.iter().any(|one| self.may_start(gate, *one));
        for pending in self.schedule.waiting.take() {
            let joins = has_released && pending.trigger != Trigger::Manual;
            if joins || !self.may_start(gate, pending) {
                self.block(pending);
            } else {
                self.schedule.waiting.push_back(pending);
            }
        }

        // With `allow`, half of the room for runs is left to backfills and to ticks on request.
        let most = if self.spec().overlap == Overlap::Allow { Schedule::ACTIVE_MAX / 2 } else { 1 };
        while self.schedule.paused.is_none()
            && self.schedule.running().count() < most
            && !self.waits_for_backfill()
            && let Some(at) = self.first_to_start(gate, &self.schedule.blocked)
            && !self.waits_for_catch_up(self.schedule.blocked[at])
            && let Some(pending) = self.schedule.blocked.remove(at)
        {
            self.start(pending);
        }
    }

    /// The position of the first tick in a queue that may start.
    pub(super) fn first_to_start(&self, gate: &Gate, queue: &Sparse<PendingTick>) -> Option<usize> {
        if self.waits_for_quota() {
            return None;
        }
        // A tick that only waits for the leader to recall the past keeps its turn.
        let mut in_turn = queue.iter().take_while(|pending| !gate.is_undecided(**pending));
        in_turn.position(|pending| self.may_start(gate, *pending))
    }

    fn waits_for_quota(&self) -> bool {
        self.state.ticks_wait_for_quota(&self.definition.job, &self.schedule)
    }

    /// Whether a failed or missed tick keeps the ticks of a job from starting, or the one of its latest alert will.
    pub(super) fn blocks_others(&self) -> bool {
        let jobs = &self.state.jobs;
        let states = self.schedule.tick_states();
        let needs_repair = |result: TickResult| {
            result.state() == TickState::Failed || result == TickResult::Missed
        };
        let has_failed = |times| states.results.within(times).any(|span| needs_repair(span.result));
        let is_own_failure = |Obstacle { upstream, position, lack }: Obstacle<'_>| {
            let Lack::Unsuccessful(part) = lack else { return false };
            upstream.job == self.id.job
                && position == self.position
                && has_failed(part.first_ms..=part.last_ms)
        };
        let is_blocked = |id| {
            let Some(job) = jobs.get(id) else { return false };
            job.schedules.iter().zip(job.current().definition().schedules).any(
                |(schedule, spec)| {
                    let gate = Gate::new(jobs, id, schedule, &spec.wait_for);
                    schedule.queued().any(|pending| gate.obstacles(*pending).any(is_own_failure))
                },
            )
        };

        let alerted_ms = self.schedule.alerted_tick_ms;
        jobs.waiting_for(&self.id.job)
            .any(|id| has_failed(alerted_ms..=alerted_ms) || is_blocked(id))
    }

    /// Begins the waits of new ticks of backfills, which then start oldest first.
    pub(super) fn begin_waits(&mut self) {
        let has_new = self.schedule.backfill.iter().any(|pending| pending.waits_since_ms == 0);
        if !has_new || self.spec().wait_for.is_empty() {
            return;
        }

        let now_ms = self.wall_ms();
        let Schedule { backfill, states, .. } = &mut self.schedule;
        for pending in backfill.iter_mut().filter(|one| one.waits_since_ms == 0) {
            let awaited_ms =
                states.as_ref().map_or(0, |states| states.last_awaited_ms(pending.tick.at_ms));
            pending.waits_since_ms = now_ms.max(awaited_ms);
        }
        self.schedule.backfill.make_contiguous().sort_by_key(|pending| pending.tick.at_ms);
    }

    /// Tells the leader when the first wait expires, or the quota has to be checked again.
    pub(super) fn set_wait_timer(&mut self) {
        let ends = self.schedule.queued().filter_map(|pending| pending.expires_ms(self.spec()));
        let mut wait_ends_ms = ends.min();
        if self.waits_for_quota() {
            let retry_ms = self.wall_ms().saturating_add(QUOTA_RETRY_MS);
            wait_ends_ms = Some(wait_ends_ms.map_or(retry_ms, |ends_ms| ends_ms.min(retry_ms)));
        }
        if let Some(states) = &mut self.schedule.states {
            states.wait_ends_ms = wait_ends_ms;
        }
    }

    /// Gives up the ticks that have waited for too long, with one alert for all of them.
    pub(crate) fn expire_waits(&mut self, now_ms: u64) {
        if self.schedule.wait_ends_ms().is_none_or(|ends_ms| ends_ms > now_ms) {
            return;
        }

        let mut gate = self.gate();
        let mut counts = self.counts_in_progress();
        let mut expired = Vec::new();
        for mut pending in
            self.schedule.blocked.take().into_iter().chain(self.schedule.backfill.take())
        {
            if pending.expires_ms(self.spec()).is_some_and(|ends_ms| ends_ms <= now_ms) {
                if let Some(why) = self.reason_to_give_up(&gate, pending) {
                    self.expire(pending, &why);
                    let at_ms = pending.tick.at_ms;
                    let count = counts.entry(at_ms).or_default();
                    *count -= 1;
                    if *count == 0 {
                        let result = self.schedule.tick_states().results.result(at_ms);
                        gate.note_expired(at_ms, result.unwrap_or(TickResult::Missed));
                    }
                    expired.push((pending.tick, why));
                    continue;
                }
                pending.waits_since_ms = now_ms;
            }
            match pending.trigger {
                Trigger::Backfill => self.schedule.backfill.push_back(pending),
                _ => self.schedule.blocked.push_back(pending),
            }
        }
        self.alert_expired(&expired);
    }

    /// A repeat that expires is missing again. With its earlier success, no repair would find it, and its waiters
    /// would start on old data.
    pub(super) fn expire(&mut self, pending: PendingTick, why: &str) {
        self.record_quietly(pending, TickOutcome::Window, why);
        let earlier = self.schedule.tick_states().results.result(pending.tick.at_ms);
        let was_settled = earlier.is_some_and(|result| !result.is_awaited());
        if pending.trigger == Trigger::Backfill && was_settled && !self.is_manual(pending) {
            self.set_result(pending, TickResult::Missed);
        }
    }

    /// Raises one alert for these ticks, each with its reason.
    pub(super) fn alert_expired(&mut self, expired: &[(Moment, String)]) {
        let Some((first, why)) = expired.first() else { return };
        let tick = instant::rfc3339_seconds(first.at_ms);
        let others = match expired.len() {
            1 => String::new(),
            count => format!("; {count} ticks have given up in all"),
        };
        let summary = format!("the tick of {tick} did not run: {why}{others}");
        self.raise(AlertKind::Missed, *first, None, summary.clone());
        if self.context.level >= level::ALERTS_OF_DAYS {
            self.tell_as_failure(*first, summary);
        }
        if !self.sends_messages(AlertKind::Failed) {
            let outline = format!("the tick of {tick} has given up waiting{others}");
            self.tell_default_receivers(AlertKind::Missed, *first, None, outline);
        }
    }

    /// How often each tick is queued or running.
    fn counts_in_progress(&self) -> BTreeMap<u64, usize> {
        let running =
            self.live_runs().iter().filter(|live| !live.is_superseded).map(|live| live.tick_ms);
        let mut counts = BTreeMap::new();
        for at_ms in running.chain(self.schedule.queued().map(|pending| pending.tick.at_ms)) {
            *counts.entry(at_ms).or_default() += 1;
        }
        counts
    }

    /// Why a tick whose time is over does not run. It gets more time if it only waits for its turn, or if it is of
    /// a backfill and waits for work in progress: the backfill of the other job may take days.
    fn reason_to_give_up(&self, gate: &Gate, pending: PendingTick) -> Option<String> {
        if pending.trigger == Trigger::Backfill && gate.awaits_progress(pending) {
            return None;
        }

        let awaited = name_obstacle(&gate.obstacles(pending).next()?);
        let limit = text::exact_duration_ms(self.spec().wait_limit_ms());
        Some(format!("it has waited {limit} for {awaited}"))
    }

    /// The leader's wall clock, by which waits expire. It is never 0, which stands for no wait.
    fn wall_ms(&self) -> u64 {
        // The cluster's time may lag a little, and a timer in the leader's past would fire again and again.
        let time = self.state.cluster_time;
        time.to_wall_ms(self.context.now_ms).max(time.ticked_until_ms).max(1)
    }
}

pub(super) fn name_obstacle(&Obstacle { upstream, lack, .. }: &Obstacle<'_>) -> String {
    match lack {
        Lack::Removed => format!("`{upstream}`, which was removed"),
        Lack::InProgress(at_ms) => name_tick(upstream, at_ms),
        Lack::Future(..) => format!("a tick of `{upstream}` that is not due yet"),
        Lack::Unsuccessful(span) | Lack::LatestBeforeJob(span) if span.is_exact() => {
            name_tick(upstream, span.first_ms)
        }
        _ => format!("a missing tick of `{upstream}`"),
    }
}

pub(super) fn name_tick(upstream: &Upstream, at_ms: u64) -> String {
    format!("the tick of {} of `{upstream}`", instant::rfc3339_seconds(at_ms))
}
