//! Worlds in which long attempts outlast outages: their tasks, operators and checks, and the
//! extensions of the modelled supervisor.
//!
//! The usual invariants show an attempt that is given up too early, but only if a long outage follows
//! the mistake. So the state is also compared with what each supervisor keeps to.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Actor, Attempt, Extension, JobSpec, LEASE_MARGIN_MS, StopCause, lease_kill_ms, lease_term_ms,
};
use proto::job::Extensions;
use proto::record::{Batch, ConfirmOff, SetOutlastMax, command::Kind};
use state_machine::{Assigned, State};

use super::event::{Event, ExtensionEnd, NodeEvent};
use super::process::Process;
use super::request::ClientRequest;
use super::task::{Behaviour, OnSigterm};
use super::{MS, SECOND, World, fields, note};

/// The extensions that a supervisor keeps to.
#[derive(Debug, Default)]
pub(super) struct Extended {
    pub(super) version: u64,
    pub(super) attempts: BTreeMap<Attempt, Extension>,
}

impl World {
    /// Makes many tasks long, and gives some their own time.
    pub(super) fn add_long_tasks(&mut self, job: &mut JobSpec) {
        let max_ms = self.profile.outlast_max_ms;
        if max_ms == 0 {
            return;
        }
        for task in &mut job.tasks {
            if self.rng.chance(500) {
                task.command =
                    Behaviour::simple((8 * SECOND, 30 * SECOND), OnSigterm::Ignores).command();
                task.timeout_ms *= 5;
            }
            if self.rng.chance(500) {
                task.outlast_ms = Some(self.rng.below(2 * max_ms));
            }
        }
    }

    /// Submits a long task that fits on every node. Few of the random ones run for long enough.
    fn submit_long_task(&mut self) {
        let behaviour = Behaviour::simple((20 * SECOND, 40 * SECOND), OnSigterm::Ignores);
        let mut task = fields::task("long".to_owned(), behaviour.command());
        if self.rng.chance(700) {
            task.outlast_ms = Some(2 * self.profile.outlast_max_ms);
        }

        let job = fields::job(vec![task]);
        let (key, payload) = self.new_key();
        self.request(ClientRequest::Submit { key, payload, job, rerun: None });
    }

    /// Keeps long tasks coming. Sometimes changes the maximum, confirms that machines are off, or stops
    /// all control parts.
    pub(super) fn disrupt_long_tasks(&mut self, node: usize) {
        let max_ms = self.profile.outlast_max_ms;
        if max_ms == 0 {
            return;
        }
        if self.extended_processes().count() < 2 * self.profile.nodes {
            self.submit_long_task();
        }
        match self.rng.below(24) {
            0..4 => {
                // A snapshot does not cover a maximum that is raised later.
                let quarters = if self.profile.forgets { 1 } else { self.rng.below(8) };
                let set = SetOutlastMax { max_ms: max_ms * quarters / 4, ..Default::default() };
                self.request(ClientRequest::Unmarked(Kind::SetOutlastMax(set)));
            }
            4..8 => self.switch_off(node),
            8..12 => {
                let current = self.incarnations.current();
                if self.nodes.iter().all(|node| node.incarnation == current) {
                    let confirm = ConfirmOff { epoch: current.into(), ..Default::default() };
                    self.request(ClientRequest::Unmarked(Kind::ConfirmOff(confirm)));
                }
            }
            12 => {
                let lasts_us = self.rng.below(max_ms * MS);
                for host in 0..self.hosts.len() {
                    self.crash_control(host, lasts_us);
                }
            }
            _ => {}
        }
    }

    /// Cuts the power of a lost node, and confirms that. The node may be back before the request.
    fn switch_off(&mut self, node: usize) {
        let lost = self.oracle.state.node(self.nodes[node].id).filter(|lost| lost.is_lost);
        let Some(lost) = lost.filter(|_| !self.is_cloned(node)) else { return };
        let confirm =
            ConfirmOff { node_id: lost.id.to_bytes(), epoch: lost.epoch, ..Default::default() };
        self.reboot(node);
        self.request(ClientRequest::Unmarked(Kind::ConfirmOff(confirm)));
    }

    /// Gives a supervisor these extensions, unless it has later ones. Returns its version.
    pub(super) fn set_extensions(&mut self, node: usize, extensions: Extensions) -> u64 {
        let Some(supervisor) = &mut self.nodes[node].supervisor else { return 0 };
        if extensions.version <= supervisor.extended.version {
            return supervisor.extended.version;
        }

        let attempts = extensions.attempts.iter().filter_map(|one| {
            let extension = Extension { outlast_ms: one.outlast_ms, grace_ms: one.grace_ms };
            Some((Attempt::from(one.attempt?), extension))
        });
        supervisor.extended =
            Extended { version: extensions.version, attempts: attempts.collect() };
        let (id, lease) = (supervisor.id, supervisor.lease);
        note!(self, "node {node}: {extensions:?}");
        self.watch_lease(node, id, lease);
        self.check_waits();
        self.perhaps_cut_off(node, &extensions);
        extensions.version
    }

    /// Sometimes cuts off a node that has just received extensions, until shortly after its loss or
    /// until they have expired. Outages at random times rarely meet an attempt with an extension.
    fn perhaps_cut_off(&mut self, node: usize, extensions: &Extensions) {
        let longest_ms = extensions.attempts.iter().map(|one| one.outlast_ms).max().unwrap_or(0);
        if !self.hostile || longest_ms < 2 * LEASE_MARGIN_MS || self.rng.chance(500) {
            return;
        }

        let lost_ms = if self.rng.chance(600) {
            self.rng.below(longest_ms / 4)
        } else {
            self.rng.within(longest_ms, 2 * longest_ms)
        };
        self.cut_off_for(node, (self.profile.lease_ms + LEASE_MARGIN_MS + lost_ms) * MS);
    }

    /// Schedules the ends of the extensions of a supervisor whose lease is ending.
    pub(super) fn watch_extensions(&mut self, node: usize) {
        let Some(of) = &self.nodes[node].supervisor else { return };
        let (supervisor, lease, version) = (of.id, of.lease, of.extended.version);
        let deadline_ms = lease.deadline_ms;
        for (attempt, extension) in of.extended.attempts.clone() {
            let stop_ms = deadline_ms - lease_term_ms(lease.lease_ms) + extension.outlast_ms;
            let kill_ms = deadline_ms - lease_kill_ms(lease.lease_ms) + extension.total_ms();
            for (at_ms, kills) in [(stop_ms, false), (kill_ms, true)] {
                let end = ExtensionEnd { supervisor, deadline_ms, version, attempt, kills };
                let at_us = self.nodes[node].world_us(at_ms);
                self.at(at_us, Event::Node(NodeEvent::ExtensionEnds { node, end }));
            }
        }
    }

    pub(super) fn extension_ends(&mut self, node: usize, end: ExtensionEnd) {
        let Some(supervisor) = &self.nodes[node].supervisor else { return };
        let is_current = supervisor.id == end.supervisor
            && supervisor.lease.deadline_ms == end.deadline_ms
            && supervisor.extended.version == end.version;
        let Some(pid) = supervisor.pid_of(end.attempt).filter(|_| is_current) else { return };
        self.terminate(pid, StopCause::Lease);
        if end.kills {
            self.kill(pid);
        }
    }

    /// The running processes that have an extension.
    fn extended_processes(&self) -> impl Iterator<Item = (&Process, Extension)> {
        self.processes.live().filter_map(|process| {
            let supervisor = self.nodes[process.node].supervisor.as_ref()?;
            supervisor.pid_of(process.attempt)?;
            Some((process, *supervisor.extended.attempts.get(&process.attempt)?))
        })
    }

    /// Checks that a loss or a recovery would wait for each extension, even with a slow clock.
    fn check_waits(&mut self) {
        let state = &self.oracle.state;
        let uncovered = self.extended_processes().find(|(process, extension)| {
            let wait_ms = wait_ms(state, process.attempt).unwrap_or(0);
            let wait_ms = wait_ms.min(state.wait_after_recovery_ms());
            process.fence.incarnation() == self.incarnations.current()
                && wait_ms * 15 < extension.total_ms() * 16
        });
        if let Some((process, extension)) = uncovered {
            self.broken(format!("{} has {extension:?}, but a shorter wait", process.attempt));
        }
    }

    /// Checks that an absence ends no extension before its wait has really passed.
    fn check_wait_for_lost_nodes(&mut self, before: &State, batch: &Batch) {
        // Other commands may end the wait early.
        let only_notes =
            batch.commands.iter().all(|command| matches!(command.kind, Some(Kind::NoteAbsence(_))));

        for (id, old) in before.nodes() {
            let Some(new) = self.oracle.state.node(*id).filter(|new| new.is_lost) else { continue };
            if new.epoch != old.epoch {
                self.lost_us.insert(*id, self.now_us);
            }
            let Some(lost_us) = self.lost_us.get(id) else { continue };
            let absent_ms = (self.now_us - lost_us).div_ceil(MS);
            let early = old.extensions.granted.iter().find(|(seq, granted)| {
                let may_run = old.assigned.get(*seq).is_some_and(|at| !has_succeeded(before, at));
                may_run && granted.wait_ms > absent_ms && !new.assigned.contains_key(*seq)
            });
            if only_notes && let Some((_, granted)) = early {
                self.broken(format!("{granted:?} is given up after {absent_ms} ms"));
            }
        }
    }

    /// Checks that a recovery has lasted as long as extensions may, unless an operator ends the wait.
    fn check_wait_of_recovery(&mut self, before: &State, batch: &Batch) {
        let has_ended = before.is_recovering() && !self.oracle.state.is_recovering();
        let is_confirmed =
            batch.commands.iter().any(|command| matches!(command.kind, Some(Kind::ConfirmOff(_))));
        if !has_ended || is_confirmed {
            return;
        }

        let wait_ms = self.profile.lease_ms + LEASE_MARGIN_MS + before.outlast().recovery_wait_ms;
        let lasted_ms = (self.now_us - self.incarnations.began_us).div_ceil(MS);
        if lasted_ms < wait_ms {
            self.broken(format!("a recovery ends after {lasted_ms} of {wait_ms} ms"));
        }
    }

    /// Checks a committed batch, and counts what became of attempts with an extension.
    pub(super) fn check_outages(
        &mut self,
        before: &State,
        batch: &Batch,
        events: &[state_machine::Event],
    ) {
        if self.profile.outlast_max_ms == 0 {
            return;
        }
        self.check_waits();
        self.check_wait_for_lost_nodes(before, batch);
        self.check_wait_of_recovery(before, batch);

        let mut kinds = batch.commands.iter().map(|command| &command.kind);
        let sets_max = kinds.any(|kind| matches!(kind, Some(Kind::SetOutlastMax(_))));
        if !sets_max && self.oracle.state.wait_after_recovery_ms() > before.wait_after_recovery_ms()
        {
            self.broken("an earlier snapshot does not cover an extension".to_owned());
        }

        let mut returned = BTreeSet::new();
        for event in events {
            match event {
                state_machine::Event::NodeRegistered { node, .. } => {
                    returned.extend(before.node(*node).filter(|of| of.is_lost).map(|of| of.id));
                }
                state_machine::Event::AttemptEnded(ended) => {
                    let is_lost =
                        ended.because.as_ref().is_some_and(|of| of.actor == Actor::NodeLost);
                    self.given_up += u64::from(is_lost && wait_ms(before, ended.attempt).is_some());
                }
                _ => {}
            }
        }
        let outlasted = self.extended_processes().filter(|(process, _)| {
            process.stop.is_none() && returned.contains(&self.nodes[process.node].id)
        });
        self.outlasted += outlasted.count() as u64;
    }
}

/// How long the state would wait for an attempt after the loss of its node.
fn wait_ms(state: &State, attempt: Attempt) -> Option<u64> {
    let run = state.run(attempt.element.run)?;
    let task = attempt.element.task as usize;
    let ordinal = run.spec.tasks[task].indices().ordinal(attempt.element.index)?;
    let live = run.tasks[task].live.get(&ordinal).filter(|live| live.number == attempt.number)?;
    Some(state.node(live.node)?.extensions.granted.get(&live.seq)?.wait_ms)
}

/// Whether it is a member of a gang that only waits for the others, and so ends with them.
fn has_succeeded(state: &State, at: &Assigned) -> bool {
    let Some(run) = state.run(at.run) else { return false };
    let live = run.tasks[at.task as usize].live.get(&at.ordinal);
    live.is_some_and(|live| live.succeeded.is_some())
}
