//! Invariants of retries and deadlines: an element is not tried too often, too early, or after its
//! task was given up or its time was over.
//!
//! This counts from the committed events and shares no code with the state machine.

use std::collections::BTreeSet;

use model::{Actor, Attempt, Element, Resources, RunId, TaskSpec, TaskState, WhenFull};
use state_machine::AttemptEnded;

use super::clock::Moment;
use super::oracle::{Oracle, Run};
use super::retry_counts::may_be_tried_again;

impl Run {
    fn task(&self, task: u32) -> &TaskSpec {
        &self.spec.tasks[task as usize]
    }

    /// How many elements of a task may fail.
    fn failed_max(&self, task: u32) -> u64 {
        let of = self.task(task);
        of.max_failed.map_or(u64::MAX, |most| most.of(of.indices().count()))
    }

    fn is_late(&self, task: u32, now: Moment) -> bool {
        let total_ms = self.task(task).total_timeout_ms;
        total_ms > 0 && now.stamp_ms >= self.submitted.stamp_ms + total_ms
    }

    fn is_stopping(&self, element: Element, now: Moment) -> bool {
        self.stopping.contains(&element)
            || self.given_up.contains(&element.task)
            || self.is_late(element.task, now)
    }
}

impl Oracle {
    pub(super) fn note_deadlines(&mut self, run: RunId) {
        let Some(of) = self.runs.get(&run) else { return };
        for (task, at) in of.spec.tasks.iter().zip(0..) {
            for (after_ms, all) in [(task.pending_timeout_ms, false), (task.total_timeout_ms, true)]
            {
                if after_ms > 0 {
                    self.deadlines.insert((of.submitted.stamp_ms + after_ms, run, at, all));
                }
            }
        }
    }

    /// Checks a placement: not too often, not too early, not too late.
    pub(super) fn note_placed(&mut self, attempt: Attempt, now: Moment) -> Option<String> {
        let element = attempt.element;
        let run = self.runs.get(&element.run)?;
        let spec = run.task(element.task);
        let tries = self.tries.entry(element).or_default();
        let most = spec.retries.attempts + spec.losses_max + tries.excused;
        if tries.failures > spec.retries.attempts
            || tries.losses > spec.losses_max
            || attempt.number > 1 + most
        {
            return Some(format!("{attempt} is placed after {tries:?}"));
        }
        if let Some((since, wait_ms)) = tries.waits.take()
            && now.is_early(since, wait_ms)
        {
            return Some(format!(
                "{attempt} is placed at {now:?}, within {wait_ms} ms of {since:?}"
            ));
        }
        let delay_ms = run.spec.graph.start_delay_ms;
        // A cancel lets the `finally` tasks run at once.
        if delay_ms > 0 && !spec.graph.is_finally && now.is_early(run.submitted, delay_ms) {
            return Some(format!("{attempt} is placed within the start delay of its run"));
        }
        let pending_ms = spec.pending_timeout_ms;
        let too_late = pending_ms > 0
            && attempt.number == 1
            && now.stamp_ms >= run.submitted.stamp_ms + pending_ms;
        if too_late || run.is_late(element.task, now) {
            return Some(format!("{attempt} is placed although its time is over"));
        }
        (run.given_up.contains(&element.task))
            .then(|| format!("{attempt} is placed although too many have failed"))
    }

    /// Checks the end of an attempt: the element must be retried if it may be, and only then.
    pub(super) fn note_end(&mut self, ended: &AttemptEnded, now: Moment) -> Option<String> {
        let AttemptEnded { attempt, outcome, state, .. } = ended;
        let element = attempt.element;
        let run = self.runs.get(&element.run)?;
        let spec = run.task(element.task);
        let stopping = run.is_stopping(element, now);
        if spec.gang.is_some() {
            return self.note_member_ended(ended, stopping, now);
        }
        let is_requeued = self.requeued.contains(attempt);
        let is_second_start = !is_requeued && self.gets_second_start(ended);
        let is_free = is_requeued || is_second_start || self.blames_node(ended);
        let tries = self.tries.entry(element).or_default();
        // Only other elements can show that the second node was at fault too.
        let is_alone = spec.array.is_none() && run.spec.source.is_none();
        let looks_for_directory = outcome.lacks_directory() && attempt.number < 32;
        if std::mem::replace(&mut tries.is_second_start, is_second_start)
            && is_second_start
            && is_alone
            && !looks_for_directory
            && self.state.runs().contains(element.run)
        {
            return Some(format!("{attempt} could not start, and gets a third try"));
        }
        let again = (is_free || may_be_tried_again(spec, *tries, outcome)) && !stopping;
        let violation =
            || Some(format!("{attempt} ended as {outcome:?}, now {state:?}, {tries:?}"));
        let Some(state) = *state else {
            if !again {
                return violation();
            }
            if is_free {
                tries.excused += 1;
            } else {
                tries.count(spec, outcome, now);
            }
            return None;
        };
        if again {
            return violation();
        }
        if state == TaskState::Succeeded
            && outcome.state(&spec.success_codes) != Some(TaskState::Succeeded)
        {
            return violation();
        }
        if state == TaskState::Canceled && !stopping {
            return violation();
        }
        self.note_failed(element.run, element.task, state, 1);
        None
    }

    /// Whether a failed start is followed by another without using a retry. That depends on the room on
    /// other nodes in the middle of an entry, so the state machine is believed.
    pub(super) fn gets_second_start(&self, ended: &AttemptEnded) -> bool {
        let AttemptEnded { attempt, outcome, state, ordinal, .. } = ended;
        let Element { run, task, .. } = attempt.element;
        state.is_none()
            && !outcome.is_transient()
            && outcome.state(&[]) == Some(TaskState::Dead)
            && (self.state.run(run))
                .is_none_or(|run| run.tasks[task as usize].failed_starts.contains(*ordinal))
    }

    /// Whether a start that was given up counts as no loss. That depends on the condition of its node in the
    /// middle of an entry, so the state machine is believed.
    fn blames_node(&self, ended: &AttemptEnded) -> bool {
        let AttemptEnded { attempt, outcome, state, ordinal, .. } = ended;
        if state.is_some() || !outcome.is_unreachable() {
            return false;
        }
        let Element { run, task, .. } = attempt.element;
        let before = self.tries.get(&attempt.element).map_or(0, |tries| tries.losses);
        let run = self.state.run(run);
        let after =
            run.and_then(|run| Some(run.tasks[task as usize].retry_state.get(ordinal)?.losses));
        after.is_none_or(|after| after == before)
    }

    /// Checks that waiting elements ended for a valid reason.
    pub(super) fn note_waiting_ended(
        &mut self,
        elements: &[Element],
        state: TaskState,
        actor: &Actor,
        now: Moment,
    ) -> Option<String> {
        let first = elements.first()?;
        let (run_id, task) = (first.run, first.task);
        let run = self.runs.get(&run_id)?;
        let spec = run.task(task);
        let submitted = run.submitted;
        let holds = match state {
            TaskState::Dead if let Some(each) = &spec.each_node => elements.iter().all(|element| {
                let ordinal = spec.indices().ordinal(element.index);
                let name = ordinal.and_then(|ordinal| spec.node_of(ordinal));
                let since = name.and_then(|name| self.absent_since(name, submitted));
                since.is_some_and(|since| !now.is_early(since, each.wait_ms))
            }),
            TaskState::Dead => {
                let fresh = |element: &Element| !self.placed.contains_key(element);
                let asked_for = match actor {
                    Actor::Placement => spec.placement.when_full == WhenFull::Fail,
                    _ => {
                        spec.pending_timeout_ms > 0
                            && !now.is_early(submitted, spec.pending_timeout_ms)
                    }
                };
                let is_stranded = *actor == Actor::Timeout && self.has_lacked_nodes(spec, now);
                asked_for && (elements.iter().all(fresh) || is_stranded)
            }
            TaskState::TimedOut => {
                spec.total_timeout_ms > 0 && !now.is_early(submitted, spec.total_timeout_ms)
            }
            TaskState::Canceled => *actor != Actor::MaxFailed || run.given_up.contains(&task),
            TaskState::Skipped | TaskState::UpstreamFailed => {
                elements.iter().all(|element| run.is_decided(*element, state))
            }
            _ => false,
        };
        if !holds {
            return Some(format!("{elements:?} end as {state} of `{actor}` at {now:?}"));
        }
        self.note_failed(run_id, task, state, elements.len() as u64);
        None
    }

    /// Notes the nodes that the last entry has made unavailable, and forgets those that are back or removed.
    pub(super) fn note_unavailable(&mut self, now: Moment) {
        let earlier = std::mem::take(&mut self.unavailable);
        for node in self.state.nodes().values().filter(|node| !node.takes_work()) {
            let is_new = self.before.node(node.id).is_none_or(|before| before.takes_work());
            // For a node that left before an upgrade, any later entry about it may begin the wait.
            let begins = is_new || node.unavailable_since_ms > 0;
            if let Some(since) = earlier.get(&node.name) {
                self.unavailable.insert(node.name.clone(), *since);
            } else if begins {
                self.unavailable.insert(node.name.clone(), now);
            }
        }
    }

    /// From when an element's wait for this node counts; `None` if the node is present. Timers fire
    /// before the commands of an entry.
    fn absent_since(&self, name: &str, submitted: Moment) -> Option<Moment> {
        let node = self.before.nodes().values().find(|node| node.name == name);
        if node.is_some_and(|node| !node.is_lost && node.drain.is_none()) {
            return None;
        }
        Some(self.unavailable.get(name).copied().unwrap_or(submitted))
    }

    /// Whether each node that could run a task has been unavailable for its whole pending timeout.
    fn has_lacked_nodes(&self, spec: &TaskSpec, now: Moment) -> bool {
        let requirements = spec.requirements().unwrap_or_default();
        let mut suitable = self.before.nodes().values().filter(|node| {
            let limit = spec.placement.limit(node.capacity);
            node.accepts(&requirements).is_ok()
                && limit.has_room(Resources::default(), spec.resources)
        });
        let is_long_ago = |since: &Moment| !now.is_early(*since, spec.pending_timeout_ms);
        suitable.all(|node| {
            !node.takes_work() && self.unavailable.get(&node.name).is_none_or(is_long_ago)
        })
    }

    /// Whether running attempts are stopped before their deadline.
    pub(super) fn is_deadline_early(&self, element: Element, now: Moment) -> bool {
        let Some(run) = self.runs.get(&element.run) else { return true };
        let total_ms = run.task(element.task).total_timeout_ms;
        total_ms == 0 || now.is_early(run.submitted, total_ms)
    }

    fn note_failed(&mut self, run: RunId, task: u32, state: TaskState, count: u64) {
        use TaskState::{Canceled, Skipped, Succeeded, UpstreamFailed};
        if matches!(state, Succeeded | Canceled | Skipped | UpstreamFailed) {
            return;
        }
        let Some(run) = self.runs.get_mut(&run) else { return };
        let failed = run.failed.entry(task).or_default();
        *failed += count;
        let failed = *failed;
        if failed > run.failed_max(task) {
            run.given_up.insert(task);
        }
    }

    /// Returns a description if a deadline has passed and elements still wait or run.
    pub(super) fn missed_deadline(&mut self, now: Moment) -> Option<String> {
        while let Some(first) = self.deadlines.first().copied().filter(|d| d.0 <= now.stamp_ms) {
            self.deadlines.pop_first();
            let (at_ms, run_id, task, all) = first;
            let Some(run) = self.state.run(run_id) else { continue };
            let of = &run.tasks[task as usize];
            let array = run.spec.tasks[task as usize].indices();
            let fresh = |ordinal: u32| {
                let element = Element { run: run_id, task, index: array.index(ordinal) };
                !self.placed.contains_key(&element)
            };
            let outlives = if all {
                of.waiting() > 0 || of.live.values().any(|live| live.stop.is_none())
            } else {
                of.queued.iter().chain(of.delayed.iter()).any(fresh)
            };
            if outlives {
                let what = format!("run {run_id}, task {task} outlives its deadline {at_ms}");
                return Some(what);
            }
        }
        None
    }
}

/// Records the elements of a rerun whose results are taken over. Their former failures do not count
/// here.
pub(super) fn taken_over(run: RunId, rerun: &proto::record::Rerun, created: &mut Run) {
    for (task, from) in (0..).zip(&rerun.tasks) {
        let array = created.task(task).indices();
        let repeated: BTreeSet<u32> =
            from.ordinals.iter().flat_map(|range| range.first..=range.last).collect();
        for ordinal in (0..array.count()).filter(|ordinal| !repeated.contains(ordinal)) {
            let element = Element { run, task, index: array.index(ordinal) };
            created.ended.insert(element, TaskState::Succeeded);
        }
    }
}
