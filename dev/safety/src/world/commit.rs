//! Applies each durable entry to the oracle, and checks what it has changed.

use std::collections::BTreeMap;

use model::{
    Actor, Attempt, Element, Ending, NodeId, OnLost, RangeSet, Resources, RunId, StopCause,
};
use model::{Outcome, SupervisorId, TaskState};
use proto::record::{Batch, Rerun, command::Kind};
use state_machine::{Action, Answer, AttemptEnded, Event};

use super::clock::Moment;
use super::features::Committed;
use super::journal::Entry;
use super::oracle::Run;
use super::process::Process;
use super::{World, note, request, retry_checks};

impl World {
    /// Applies an entry that has just become durable.
    pub(super) fn commit(&mut self, index: u64, entry: &Entry) {
        if entry.record.is_empty() {
            return self.oracle.state.skip_entry(index);
        }
        let batch = match state_machine::decode(index, &entry.record) {
            Ok(batch) => batch,
            Err(error) => return self.broken(format!("entry {index}: {error}")),
        };
        let registers = self.registers(entry, &batch);
        let time_ms = self.oracle.state.time_ms();
        let before = self.oracle.state.clone();
        self.oracle.before = before.clone();
        let applied = self.oracle.state.apply(index, entry.leader, &batch);
        if self.oracle.state.time_ms() < time_ms {
            self.broken(format!("entry {index} decreases the time"));
        }
        let header = batch.header.unwrap_or_default();
        let made_by = (header.leader_term, header.leader_node);
        if made_by != entry.leader && applied.refused.is_none() {
            self.broken(format!("entry {index} is applied, but its batch is of another leader"));
        }
        if applied.refused.is_some() {
            return;
        }
        let Some(now) = self.clock.sealed(made_by, header.number) else {
            return self.broken(format!("entry {index}: no control part has made its batch"));
        };
        let mut shifts_ms = applied.answers.iter().filter_map(|answer| match answer {
            Answer::TimeShifted { by_ms } => Some(*by_ms),
            _ => None,
        });
        let shifted_ms: i64 = shifts_ms.clone().sum();
        let mut now = now.stamped(self.oracle.state.time_ms().saturating_add_signed(-shifted_ms));
        self.check_time(now);
        let reruns = reruns(&batch, &applied.answers);
        for event in &applied.events {
            if matches!(event, state_machine::Event::Changed(change) if change.action == Action::ResetTime)
            {
                let by_ms = shifts_ms.next().unwrap_or_default();
                note!(self, "the time is shifted by {by_ms} ms");
                self.oracle.shift(by_ms);
                now = now.stamped(now.stamp_ms.saturating_add_signed(by_ms));
            }
            self.apply_event(event, &applied.events, &registers, &reruns, now);
        }
        self.oracle.note_unavailable(now);
        self.check_sharing(&batch, &applied.events);
        self.check_features(Committed { before: &before, batch: &batch, events: &applied.events });
        self.check_outages(&before, &batch, &applied.events);
        self.check_ticks(made_by, &batch, &applied);
        let missed = [
            self.oracle.missed_deadline(now),
            self.oracle.missed_drain(now),
            self.oracle.left_after_recovery(),
            self.oracle.stalled_graph(&applied.events),
        ];
        missed.into_iter().flatten().for_each(|what| self.broken(what));
        self.check_commands(&batch, &applied.answers);
        for node in self.oracle.state.nodes().values() {
            if !node.capacity.has_room(Resources::default(), node.allocated) {
                self.broken.get_or_insert(format!("node {} is overcommitted", node.name));
            }
        }
        if let Some(what) = self.oracle.state.check_invariants().into_iter().next() {
            self.broken(format!("invariant after entry {index}: {what}"));
        }
        self.perhaps_save(index);
    }

    /// Checks the answers to the requests of clients in a batch.
    fn check_commands(&mut self, batch: &Batch, answers: &[Answer]) {
        let kinds = batch.commands.iter().filter_map(|command| command.kind.as_ref());
        for (kind, answer) in kinds.zip(answers) {
            if let Some(id) = request::request_id(kind) {
                self.oracle.applied.insert(id);
                if self.oracle.reported_undone.contains(&id) {
                    self.broken(format!(
                        "request {id} is applied although its client was told otherwise"
                    ));
                }
            }
            self.oracle.canceled(kind, answer);
            if let Some(what) = self.oracle.submitted(kind, answer) {
                self.broken(what);
            }
        }
    }

    /// Returns the supervisors that the batch registers in place of earlier ones, and checks that
    /// they are newer.
    fn registers(&mut self, entry: &Entry, batch: &Batch) -> BTreeMap<NodeId, SupervisorId> {
        let made_by = batch.header.map(|header| (header.leader_term, header.leader_node));
        let made_by = made_by.unwrap_or_default();
        let mut registers = BTreeMap::new();
        for command in &batch.commands {
            let Some(Kind::RegisterNode(register)) = &command.kind else { continue };
            let id = NodeId::from_bytes(&register.node_id).unwrap_or_default();
            if self.oracle.state.node(id).is_some_and(|node| register.hello < node.hello) {
                continue; // It will be refused.
            }
            let new = SupervisorId::from_bytes(&register.supervisor_id).unwrap_or_default();
            let old = registers.get(&id).copied();
            let old = old.or_else(|| self.oracle.state.node(id).map(|node| node.supervisor));
            let Some(old) = old.filter(|old| *old != new) else { continue };
            registers.entry(id).or_insert(new);
            let machine = self.machine_of(id, new);
            if machine != self.machine_of(id, old) {
                self.takeovers += 1;
                continue;
            }
            let lives = machine.map(|machine| &self.nodes[machine].supervisors);
            let at = |id| lives.and_then(|lives| lives.iter().position(|life| *life == id));
            if made_by == entry.leader && at(new) < at(old) {
                self.broken(format!("supervisor {new} is registered after {old}, which is newer"));
            }
        }
        registers
    }

    /// Checks that something of this run may be placed on the node now.
    fn check_node(&mut self, node: NodeId, run: RunId) {
        self.check_processor(node, run);
        if self.is_placed_too_early() {
            self.broken(format!("run {run} is placed while a former incarnation may run"));
        }
        if self.oracle.drained.contains(&node) {
            self.broken(format!("run {run} is placed on {node}, which is drained"));
        }
    }

    /// Records an event of a committed entry and checks it.
    fn apply_event(
        &mut self,
        event: &Event,
        all: &[Event],
        registers: &BTreeMap<NodeId, SupervisorId>,
        reruns: &BTreeMap<RunId, &Rerun>,
        now: Moment,
    ) {
        let broken = match event {
            Event::RunCreated { run } => self.run_created(*run, all, reruns.get(run).copied(), now),
            Event::Assigned { node, run, task, items, fence, .. } => {
                if !self.continues_in_place(event, all) {
                    self.check_node(*node, *run);
                }
                items.iter().find_map(|&(index, number)| {
                    let element = Element { run: *run, task: *task, index };
                    let attempt = Attempt { element, number };
                    let broken = self.oracle.assigned(attempt, fence.incarnation());
                    let broken = broken.or_else(|| self.oracle.placed_against_rule(element));
                    broken.or_else(|| self.oracle.note_placed(attempt, now))
                })
            }
            Event::AttemptEnded(ended) => self.attempt_ended(ended, registers, now),
            Event::ElementsEnded { run, task, ordinals, state, because } => {
                self.elements_ended(*run, *task, ordinals, *state, &because.actor, now)
            }
            Event::RunEnded { run, .. } => {
                self.oracle.run_ends(*run);
                None
            }
            Event::Stop { node, attempts, cause: StopCause::Drain } => {
                self.oracle.interrupted.extend(attempts);
                self.oracle.is_drain_early(*node, now)
            }
            Event::Stop {
                attempts,
                cause: StopCause::Preemption | StopCause::Gang | StopCause::Checkpoint,
                ..
            } => {
                self.oracle.interrupted.extend(attempts);
                None
            }
            Event::Stop { attempts, cause: StopCause::Requeue, .. } => {
                self.oracle.interrupted.extend(attempts);
                self.oracle.requeued.extend(attempts);
                None
            }
            Event::Signal { attempts, .. } => {
                self.oracle.signaled.extend(attempts);
                None
            }
            Event::Stop { attempts, cause, .. } => {
                let early = |attempt: &&Attempt| {
                    *cause == StopCause::Deadline
                        && self.oracle.is_deadline_early(attempt.element, now)
                };
                let early = attempts.iter().find(early);
                for attempt in attempts {
                    if let Some(run) = self.oracle.runs.get_mut(&attempt.element.run) {
                        run.stopping.insert(attempt.element);
                    }
                }
                early.map(|attempt| format!("{attempt} is stopped before its deadline"))
            }
            Event::NodeLost { node, epoch } => {
                note!(self, "oracle: node {node} is lost, epoch {epoch}");
                self.lost += 1;
                None
            }
            Event::NodeDraining { node } => self.oracle.drained.replace(*node).and(None),
            Event::NodeResumed { node } | Event::NodeRemoved { node, .. } => {
                self.oracle.drained.remove(node);
                None
            }
            Event::NodeRegistered { .. }
            | Event::NodeVoided { .. }
            | Event::NodeDrained { .. }
            | Event::Withdraw { .. }
            | Event::TimeoutSet { .. }
            | Event::PickRefused { .. }
            | Event::Started { .. }
            | Event::Job(_)
            | Event::Tick(_)
            | Event::PausedTick(_)
            | Event::PausedRange(_)
            | Event::Alert(_)
            | Event::Purge(_)
            | Event::Marked(_)
            | Event::Changed(_) => None,
        };
        if let Some(what) = broken {
            self.broken(what);
        }
    }

    /// Records a new run.
    fn run_created(
        &mut self,
        run: RunId,
        events: &[Event],
        rerun: Option<&Rerun>,
        now: Moment,
    ) -> Option<String> {
        // The run of a tick may be replaced within its own batch.
        let ended = events.iter().find_map(|event| match event {
            Event::RunEnded { run: ended, last, .. } if *ended == run => Some(last.spec.clone()),
            _ => None,
        });
        let Some(spec) = self.oracle.state.run(run).map(|made| made.spec.clone()).or(ended) else {
            return Some(format!("run {run} was created but does not exist"));
        };
        let mut made = Run::new(spec, now);
        if let Some(rerun) = rerun {
            retry_checks::taken_over(run, rerun, &mut made);
        }
        let before = self.oracle.runs.insert(run, made);
        if let Some(parent) = self.oracle.parent_of(run) {
            parent.children.insert(run);
        }
        self.oracle.note_deadlines(run);
        let again = before.is_some() || self.was_used_before(run);
        again.then(|| format!("run {run} is created twice"))
    }

    /// Records and checks the end of an attempt.
    fn attempt_ended(
        &mut self,
        ended: &AttemptEnded,
        registers: &BTreeMap<NodeId, SupervisorId>,
        now: Moment,
    ) -> Option<String> {
        self.check_ended(ended, registers);
        let actor = ended.because.as_ref().map(|because| &because.actor);
        if matches!(actor, Some(Actor::NodeLost | Actor::NodeRemoved)) {
            self.oracle.lost_with_node.insert(ended.attempt);
        }
        let outcome = self.own_outcome(ended);
        self.oracle.outcomes.insert(ended.attempt, outcome);
        let broken = self.oracle.note_end(ended, now);
        if let Some(what) = broken {
            self.broken(what);
        }
        ended.state.and_then(|state| self.oracle.element_ends(ended.attempt.element, state))
    }

    /// Records and checks the end of waiting elements.
    fn elements_ended(
        &mut self,
        run: RunId,
        task: u32,
        ordinals: &RangeSet,
        state: TaskState,
        actor: &Actor,
        now: Moment,
    ) -> Option<String> {
        let array = self.oracle.runs[&run].spec.tasks[task as usize].indices();
        let elements = ordinals.iter().map(|ordinal| array.index(ordinal));
        let elements = elements.map(|index| Element { run, task, index });
        let elements: Vec<Element> = elements.collect();
        let oracle = &mut self.oracle;
        let broken = oracle.note_waiting_ended(&elements, state, actor, now);
        let ended = elements.into_iter().filter_map(|e| oracle.element_ends(e, state));
        ended.collect::<Vec<_>>().into_iter().next().or(broken)
    }

    /// A recorded outcome, with a checkpoint only if its attempt has stored that.
    fn own_outcome(&self, ended: &AttemptEnded) -> Outcome {
        let mut outcome = ended.outcome.clone();
        if self.passes_on_checkpoint(ended) {
            outcome.results.checkpoint = None;
        }
        outcome
    }

    /// Checks the recorded end of an attempt against what happened to its process.
    fn check_ended(&mut self, ended: &AttemptEnded, registers: &BTreeMap<NodeId, SupervisorId>) {
        let AttemptEnded { attempt, node, outcome, .. } = ended;
        let of_element = |process: &&Process| process.attempt.element == attempt.element;
        if self.processes.live().filter(of_element).any(|process| !self.is_forgotten(process)) {
            return self.broken(format!("{attempt} is recorded as ended while its process lives"));
        }
        let placed = self.oracle.placed.get(&attempt.element).copied();
        let Some((_, of)) = placed.filter(|(number, _)| *number == attempt.number) else {
            return self.broken(format!("{attempt} is recorded as ended and is not the latest"));
        };
        let spec = self.oracle.runs.get(&attempt.element.run).map(|run| run.spec.clone());
        let task = spec.as_ref().map(|spec| &spec.tasks[attempt.element.task as usize]);
        let is_of = |actor: Actor| ended.because.as_ref().is_some_and(|of| of.actor == actor);
        let with_node = is_of(Actor::NodeLost);
        let by_loss = outcome.stopped == Some(StopCause::Lease) || with_node;
        let is_off = ended.because.as_ref().is_some_and(|of| of.reason.ends_with("is off"));
        if by_loss && !is_off && task.is_some_and(|task| task.on_lost == OnLost::Wait) {
            return self.broken(format!("{attempt} was given up although it waits for its node"));
        }
        let past_outcome = self.processes.past_outcome(*attempt, of);
        let stopped = outcome.stopped.map(StopCause::for_node);
        let outcome = &Outcome { stopped, ..self.own_outcome(ended) };
        let stopped = outcome.stopped == Some(StopCause::Drain) && past_outcome.is_some();
        if stopped && !self.oracle.interrupted.contains(attempt) {
            return self.broken(format!("{attempt} ran and was stopped before it had to"));
        }
        let fair = match outcome.ending {
            Ending::Gone => {
                let was_known = registers.get(node).is_some_and(|supervisor| {
                    let machine = self.machine_of(*node, *supervisor);
                    machine.is_some_and(|at| self.nodes[at].knew_end(*supervisor, *attempt))
                });
                // A member that has succeeded is still needed, in case its gang has to run again.
                let has_waited =
                    task.zip(past_outcome.and_then(Option::as_ref)).is_some_and(|(task, own)| {
                        task.gang.is_some()
                            && own.state(&task.success_codes) == Some(TaskState::Succeeded)
                    });
                if was_known && !has_waited && !with_node && !is_of(Actor::NodeRemoved) {
                    let what = format!("{attempt} is recorded as gone, but its end was found");
                    return self.broken(what);
                }
                true
            }
            Ending::NotStarted(_) => past_outcome.is_none(),
            _ => past_outcome == Some(&Some(outcome.clone())),
        };
        if !fair {
            self.broken(format!(
                "{attempt} is recorded as {outcome:?}, but it was {past_outcome:?}"
            ));
        }
    }
}

/// The runs that a batch creates as reruns.
fn reruns<'a>(batch: &'a Batch, answers: &[Answer]) -> BTreeMap<RunId, &'a Rerun> {
    let kinds = batch.commands.iter().filter_map(|command| command.kind.as_ref());
    let reruns = kinds.zip(answers).filter_map(|(kind, answer)| match (kind, answer) {
        (Kind::SubmitJob(submit), Answer::Submitted { run, already_existed: false }) => {
            Some((*run, submit.rerun.as_ref()?))
        }
        _ => None,
    });
    reruns.collect()
}
