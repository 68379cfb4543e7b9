//! A machine that executes random commands and is checked after each of them.

use std::collections::{BTreeMap, BTreeSet};

use model::{Actor, OnLost, RunId, TickRecord, level};
use proto::record::{self, Batch, Command, Header, LeaderClock, command::Kind};
use state_machine::snapshot::{Reader, encode};
use state_machine::{Action, Answer, Assigned, Event, RaisedAlert, State, Timer};

use crate::naive;
use crate::reruns::Checkpoints;
use crate::steps::{
    Step, cancel, create_token, drain, end_recovery, hold, keep, lose, pin_image, place, recover,
    register, reject_unplaceable, release, remove, report, rerun, rerun_from_checkpoints,
    rerun_into_file, resume, revoke_token, set_condition, set_member, set_member_key, set_priority,
    submit, update_run, with_old_key,
};
use crate::store::{Store, created};

#[derive(Default)]
pub(crate) struct World {
    pub(crate) state: State,
    pub(crate) index: u64,
    pub(crate) batches: Vec<Batch>,
    /// The number of elements of each run.
    pub(crate) runs: BTreeMap<RunId, u32>,
    /// The number of elements that reruns have carried over.
    pub(crate) carried_over: u64,
    pub(crate) time_ms: u64,
    /// What the next batch says about the leader's clock.
    pub(crate) clock: LeaderClock,
    pub(crate) ended: BTreeSet<(RunId, u32)>,
    pub(crate) store: Store,
    pub(crate) checkpoints: Checkpoints,
    /// The latest rerun that was given the output file of each ordinal.
    pub(crate) writers: BTreeMap<u32, RunId>,
    /// The number of audited changes by action.
    pub(crate) changes: BTreeMap<Action, u64>,
    pub(crate) fences: BTreeMap<(RunId, u32), (u64, u32)>,
    /// The images that each run had after the last batch.
    pub(crate) images: BTreeMap<RunId, Vec<model::PinnedImage>>,
    /// The number of runs that ticks and alerts have started.
    pub(crate) unsubmitted: u64,
    pub(crate) ledger: Vec<TickRecord>,
    pub(crate) alerts: Vec<RaisedAlert>,
    /// What happened in the last batch.
    pub(crate) events: Vec<Event>,
}

impl World {
    pub(crate) fn apply(&mut self, kind: Kind, leader: (u64, u64)) -> Vec<Answer> {
        let answers = self.apply_at(level::HIGHEST, kind, leader);
        naive::check_allocation(&self.state);
        answers
    }

    /// Applies a command as a binary of this level would have written it.
    pub(crate) fn apply_at(&mut self, level: u32, kind: Kind, leader: (u64, u64)) -> Vec<Answer> {
        self.index += 1;
        self.time_ms += 1;
        let incarnation = self.state.cluster().map_or(0, |c| u32::from(c.incarnation));
        let header = Header {
            leader_term: leader.0,
            leader_node: leader.1,
            level,
            incarnation,
            time_ms: self.time_ms,
            number: self.index,
            clock: (level >= level::CLOCKS).then(|| LeaderClock {
                shifts: self.state.cluster_time().shifts,
                has_leapt: std::mem::take(&mut self.clock.has_leapt),
                ..self.clock
            }),
        };
        let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
        let bytes = state_machine::encode(&batch);
        let batch = state_machine::decode(self.index, &bytes).unwrap();
        let applied = self.state.apply(self.index, (1, 1), &batch);
        let kind = batch.commands[0].kind.as_ref().unwrap();
        self.store.execute(kind, &applied.events, &self.state);
        self.checkpoints.check(kind, &applied.events, &self.state);
        if self.index.is_multiple_of(5) {
            self.store.check(&self.state);
        }
        self.batches.push(batch);
        self.events.clone_from(&applied.events);
        for event in applied.events {
            self.check_event(event);
        }
        self.check_images();
        self.check_snapshot();
        naive::check(&self.state);
        let broken = self.state.check_invariants();
        assert!(broken.is_empty(), "after {:?}: {broken:#?}", self.batches.last());
        applied.answers
    }

    /// Lets a new leader start with a clock that is so far ahead of the last stamp.
    pub(crate) fn leap(&mut self, by_ms: u64) {
        self.time_ms += by_ms;
        self.clock.has_leapt = true;
        self.apply(Kind::AdvanceTime(record::AdvanceTime::default()), (1, 1));
    }

    /// Shifts the time, and goes on from there with a clock that agrees with it.
    pub(crate) fn shift(&mut self, by_ms: i64) {
        let to_ms = (self.time_ms + 1).saturating_add_signed(by_ms).max(1);
        self.apply(Kind::ShiftTime(record::ShiftTime { to_ms, ..Default::default() }), (1, 1));
        self.time_ms = to_ms;
        self.clock = LeaderClock::default();
    }

    /// A task has one image, which never changes.
    fn check_images(&mut self) {
        for id in self.state.runs().ids() {
            let Some(run) = self.state.runs().get_if_decoded(id) else { continue };
            let before = self.images.insert(id, run.spec.images.clone()).unwrap_or_default();
            for image in before.iter().chain(&run.spec.images) {
                let id_of = |task| run.spec.pinned_image(task).map(|pinned| &pinned.id);
                assert!(image.tasks.iter().all(|task| id_of(task) == Some(&image.id)), "{image:?}");
            }
        }
    }

    /// A state restored from a snapshot equals the original.
    fn check_snapshot(&self) {
        if !self.index.is_multiple_of(7) {
            return;
        }
        let read = restored(&self.state, 1 + self.index as usize % 50);
        assert_eq!(read.check_invariants(), Vec::<String>::new());
        assert_eq!(rendered(&read), rendered(&self.state));
    }

    fn check_event(&mut self, event: Event) {
        match event {
            Event::Changed(change) => {
                *self.changes.entry(change.action).or_default() += 1;
            }
            Event::RunCreated { run } => self.check_created(run),
            Event::Tick(record) | Event::PausedRange(record) => self.ledger.push(*record),
            Event::Alert(alert) => self.alerts.push(*alert),
            Event::NodeVoided { node, epoch } => {
                let incarnation = self.state.cluster().unwrap().incarnation;
                assert!(self.state.node(node).unwrap().is_lost);
                assert_eq!(
                    epoch >> 32,
                    u64::from(incarnation) - 1,
                    "incarnations have separate ranges of epochs"
                );
            }
            Event::Assigned { node, run, items, fence, .. } => {
                assert!(!self.state.is_recovering(), "nothing is placed in a recovery");
                let (on, placed) = (self.state.node(node).unwrap(), self.state.run(run).unwrap());
                let is_last_attempt = |event: &Event| {
                    matches!(event, Event::AttemptEnded(end)
                        if (end.node, end.attempt.element.run) == (node, run) && end.outcome.is_checkpointed())
                };
                if !self.events.iter().any(is_last_attempt) {
                    assert!(on.takes_work() || on.rebooted_by().is_some_and(|by| by.run == run));
                    assert!(placed.held.is_none(), "nothing of a held run is placed");
                    for (task, spec) in placed.tasks.iter().zip(&placed.spec.tasks) {
                        let most = spec.indices().parallel_max() as usize;
                        assert!(
                            most == 0 || task.live.len() <= most,
                            "the limit of an array holds"
                        );
                    }
                    let constraints = &placed.spec.tasks[0].nodes.constraints;
                    assert!(
                        constraints.is_empty() || on.labels.contains_key("disk"),
                        "constraints hold"
                    );
                }
                for (index, number) in items {
                    let before = self.fences.insert((run, index), (fence.0, number));
                    let (old_fence, old_number) = before.unwrap_or_default();
                    assert!(old_fence < fence.0, "fences grow");
                    assert_eq!(old_number + 1, number, "attempts count from 1");
                }
            }
            Event::NodeLost { node, epoch } => self.check_lost(node, epoch),
            Event::NodeDrained { node } => {
                assert!(self.state.drain(node).is_some());
                assert!(self.state.node(node).is_none_or(|node| node.assigned.is_empty()));
            }
            Event::NodeRemoved { node, .. } => {
                assert!(self.state.node(node).is_none(), "it was removed");
            }
            Event::AttemptEnded(end) if end.state.is_some() => {
                let element = (end.attempt.element.run, end.ordinal);
                assert!(self.ended.insert(element), "an element ends once");
            }
            Event::ElementsEnded { run, ordinals, because, .. } => {
                for ordinal in ordinals.iter() {
                    let placed = self.fences.contains_key(&(run, 5 + 3 * ordinal));
                    assert!(
                        because.actor != Actor::Placement || !placed,
                        "it had been placed before"
                    );
                    assert!(self.ended.insert((run, ordinal)), "an element ends once");
                }
            }
            Event::RunEnded { run, last, .. } => {
                let count = self.runs[&run];
                assert!((0..count).all(|ordinal| self.ended.contains(&(run, ordinal))));
                assert_eq!(last.tasks[0].ended_count(), u64::from(count));
            }
            _ => {}
        }
    }

    fn check_created(&mut self, run: RunId) {
        let made = created(run, &self.events, &self.state);
        let count = made.spec.tasks[0].indices().count();
        assert_eq!(self.runs.insert(run, count), None, "run numbers are unique");
        if made.spec.source.is_some() {
            self.unsubmitted += 1;
            return;
        }
        let task = &made.tasks[0];
        let waits = |ordinal| task.queued.contains(ordinal) || task.blocked.contains(ordinal);
        for ordinal in (0..count).filter(|ordinal| !waits(*ordinal)) {
            assert!(made.rerun_of.is_some(), "only a rerun carries elements over");
            self.ended.insert((run, ordinal));
            self.carried_over += 1;
        }

        if made.rerun_of.is_some() && made.spec.tasks[0].process.output.has_any() {
            for ordinal in (0..count).filter(|ordinal| waits(*ordinal)) {
                let earlier = self.writers.insert(ordinal, run);
                let is_free = earlier.is_none_or(|other| self.ended.contains(&(other, ordinal)));
                assert!(is_free, "two reruns write the file of ordinal {ordinal} at once");
            }
        }
    }

    fn check_lost(&self, node: model::NodeId, epoch: u64) {
        let node = self.state.node(node).unwrap();
        let recovered = self.state.cluster().unwrap().incarnation > 1;
        assert!(node.is_lost && node.epoch == epoch);
        assert!(node.lease_ms > 0 || recovered);
        let waits = |at: &Assigned| {
            let run = self.state.run(at.run).unwrap();
            run.spec.tasks[at.task as usize].reboots()
                || run.spec.tasks[at.task as usize].on_lost == OnLost::Wait
        };
        assert!(node.assigned.values().all(waits), "only tasks that wait for the node stay");
    }

    pub(crate) fn step(&mut self, step: Step) {
        let kind = match step {
            Step::Register { node, supervisor, cpus } => Some(register(node, supervisor, cpus)),
            Step::Lose { node, stale } => lose(&self.state, node, stale),
            Step::SetMember => Some(set_member(3, false)),
            Step::SetMemberKey { key, old_key } => {
                Some(set_member_key(3, key, old_key.map(with_old_key)))
            }
            Step::Drain { node, wait_ms } => Some(drain(node, wait_ms)),
            Step::Resume { node } => Some(resume(node)),
            Step::SetCondition { node, is_degraded } => {
                Some(set_condition(&self.state, node, is_degraded))
            }
            Step::Remove { node, force, stale } => Some(remove(&self.state, node, force, stale)),
            Step::Submit { elements, cpus, key, flavor } => {
                Some(submit(elements, cpus, key, flavor))
            }
            Step::Place { node, skip, count, prefetched, stale } => {
                place(&self.state, node, skip, count, prefetched, stale)
            }
            Step::RejectUnplaceable { skip, first, last } => {
                reject_unplaceable(&self.state, skip, first, last)
            }
            Step::Report { node, which, how, stale } => {
                report(&self.state, node, which, how, stale)
            }
            Step::Cancel { run, first, last } => Some(cancel(&self.state, run, first, last)),
            Step::Move { run, to } => Some(crate::steps::move_all(&self.state, run, to)),
            Step::Hold { run } => Some(hold(&self.state, run)),
            Step::Release { run } => Some(release(&self.state, run)),
            Step::Keep { run, undo } => Some(keep(&self.state, run, undo)),
            Step::UpdateRun { run, timeout_s, most, after } => {
                Some(update_run(&self.state, run, timeout_s, most, after))
            }
            Step::PinImage { node, which, version } => pin_image(&self.state, node, which, version),
            Step::SetPriority { run, priority } => Some(set_priority(&self.state, run, priority)),
            Step::Leap { ms } => return self.leap(ms.into()),
            Step::Shift { ms } => return self.shift(ms.into()),
            Step::Wait { ms } => {
                self.time_ms += u64::from(ms);
                Some(Kind::AdvanceTime(record::AdvanceTime::default()))
            }
            Step::Rerun { elements, first, last } => Some(rerun(elements, first, last)),
            Step::RerunIntoFile { first, count } => Some(rerun_into_file(first, count)),
            Step::RerunFromCheckpoints { elements, first, flavor, stored } => {
                Some(rerun_from_checkpoints(elements, first, flavor, stored))
            }
            Step::CreateToken { which, lasts_ms } => Some(create_token(which, lasts_ms)),
            Step::RevokeToken { which } => Some(revoke_token(which)),
            Step::Recover { last_run, above } => Some(recover(&self.state, last_run, above)),
            Step::EndRecovery { stale } => Some(end_recovery(&self.state, stale)),
            Step::ForeignLeader => {
                let before = format!("{:?}", self.state.runs());
                assert!(self.apply(submit(1, 1, 0, 0), (9, 9)).is_empty());
                assert_eq!(
                    before,
                    format!("{:?}", self.state.runs()),
                    "the whole batch is refused"
                );
                None
            }
        };
        if let Some(kind) = kind {
            self.apply(kind, (1, 1));
        }
    }

    /// Runs everything to its end: nothing may get stuck or lost.
    pub(crate) fn finish(&mut self) {
        if self.state.is_rehearsal() {
            self.apply(recover(&self.state, 0, 1), (1, 1));
        }
        for node in 0..2 {
            self.apply(register(node, 200 + node, 3), (1, 1));
        }
        self.apply(end_recovery(&self.state, false), (1, 1));
        let runs: Vec<u64> = self.state.runs().ids().map(|run| run.0).collect();
        for run in runs {
            let release = record::ReleaseRun { run, ..Default::default() };
            self.apply(Kind::ReleaseRun(release), (1, 1));
        }
        for node in 0..3 {
            self.apply(resume(node), (1, 1));
            self.apply(set_condition(&self.state, node, false), (1, 1));
        }
        for at in 0..10_000 {
            if self.state.runs().is_empty() {
                break;
            }
            for node in 0..3 {
                while let Some(kind) = report(&self.state, node, 0, 1, false) {
                    self.apply(kind, (1, 1));
                }
            }
            // Some tasks fit only on the second node.
            match place(&self.state, (at % 2) as u8, (at / 2) as u8, 1, false, false) {
                Some(kind) => _ = self.apply(kind, (1, 1)),
                None => self.step(Step::Wait { ms: 100 }),
            }
        }
        self.store.check(&self.state);
        let is_of_task = |timer: &Timer| matches!(timer, Timer::Task { .. });
        let outlived = self.state.timers().iter().any(|(timer, _)| is_of_task(timer));
        assert!(!outlived, "a timer outlived its run");
        let count = |action| self.changes.get(&action).copied().unwrap_or_default();
        let submitted = count(Action::Submit) + count(Action::Rerun);
        assert_eq!(submitted + self.unsubmitted, self.runs.len() as u64);
        let gone = count(Action::RevokeToken) + count(Action::ExpireToken);
        assert_eq!(count(Action::CreateToken), gone + self.state.tokens().len() as u64);
        assert!(self.state.runs().is_empty(), "some elements never ended: {:?}", self.state.runs());
        let all: u32 = self.runs.values().sum();
        assert_eq!(self.ended.len() as u32, all, "every element has ended");
    }
}

/// Restores the state from a snapshot that is read in chunks of `piece` bytes.
pub(crate) fn restored(state: &State, piece: usize) -> State {
    let mut reader = Reader::new();
    for part in
        encode(state).flat_map(|bytes| bytes.chunks(piece).map(Vec::from).collect::<Vec<_>>())
    {
        reader.push(&part).unwrap();
    }
    reader.finish().unwrap()
}

/// The debug output of the state, without a field that is only a lower bound and may differ after a
/// snapshot.
pub(crate) fn rendered(state: &State) -> String {
    let text = format!("{state:?}");
    let mut plain = String::new();
    for (at, part) in text.split("prefetched_seq_min: ").enumerate() {
        let rest =
            if at == 0 { part } else { part.trim_start_matches(|c: char| c.is_ascii_digit()) };
        plain.push_str(rest);
    }
    plain
}
