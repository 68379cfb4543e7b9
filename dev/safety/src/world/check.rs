//! Invariants of running processes, of answers to clients, and of the final state.

use std::collections::{BTreeMap, BTreeSet};

use model::{Attempt, Fence, Outcome, Resources, StopCause};
use reactor::control::{RequestId, Unavailable};
use state_machine::{Answer, State};

use super::World;
use super::request::ClientRequest;
use super::snapshot::comparable;

/// States are compared at every multiple of this index.
const COMPARED_EVERY: u64 = 31;
/// How many states to remember.
const COMPARED_MAX: usize = 64;

impl World {
    /// Checks a process before it starts: its attempt must be committed for this node and must not
    /// have ended.
    pub(super) fn check_start(&mut self, node: usize, attempt: Attempt, fence: Fence) {
        let element = attempt.element;
        let state = &self.oracle_of(fence).state;
        let placed = state.run(element.run).and_then(|run| {
            let ordinal = run.spec.tasks[element.task as usize].indices().ordinal(element.index)?;
            run.tasks[element.task as usize].live.get(&ordinal).cloned()
        });
        let id = self.nodes[node].id;
        let holds = placed.as_ref().is_some_and(|live| {
            (live.number, live.node, live.fence) == (attempt.number, id, fence)
        });
        if !holds {
            self.broken(format!("{attempt} starts on node {node}, but committed is {placed:?}"));
        }
        if fence.incarnation() != self.nodes[node].incarnation {
            self.broken(format!("{attempt} with fence {fence} starts in another incarnation"));
        }
        if self.processes.past_outcome(attempt, fence.incarnation()).is_some() {
            self.broken(format!("{attempt} starts a second time"));
        }
        let before = self.processes.note_fence(element, fence);
        if before.is_some_and(|before| before >= fence) {
            self.broken(format!("{attempt} starts with fence {fence} after {before:?}"));
        }
    }

    /// Checks all running processes, including those without a supervisor.
    pub(super) fn check_processes(&mut self) {
        let mut elements = BTreeSet::new();
        let mut used: BTreeMap<usize, Resources> = BTreeMap::new();
        let mut of_task: BTreeMap<_, u32> = BTreeMap::new();
        let mut broken = None;
        for process in self.processes.live() {
            let element = process.attempt.element;
            let counts = !self.outlives_its_lease(process);
            if counts && !elements.insert(element) {
                broken = Some(format!("two processes of {element:?} live at once"));
            }
            let used = used.entry(process.node).or_default();
            used.add(process.wants);
            if !self.nodes[process.node].capacity.has_room(Resources::default(), *used) {
                broken = Some(format!("node {} runs more than it has", process.node));
            }
            let count = of_task.entry((element.run, element.task)).or_default();
            *count += u32::from(counts);
            let run = self.oracle.state.run(element.run);
            let most =
                run.map_or(0, |run| run.spec.tasks[element.task as usize].indices().parallel_max());
            if most > 0 && *count > most {
                broken = Some(format!("more than {most} processes of {element:?}'s task live"));
            }
        }
        if let Some(what) = broken {
            self.broken(what);
        }
    }

    /// Compares the state of a control part with that of the others at the same index.
    pub(super) fn compare(&mut self, host: usize, state: &State) {
        let index = state.applied();
        if self.hosts.len() == 1 || !index.is_multiple_of(COMPARED_EVERY) {
            return;
        }
        let is = comparable(state);
        let was = self.compared.entry(index).or_insert_with(|| is.clone());
        if *was != is {
            self.broken(format!("host {host} has another state at {index} than another host"));
        }
        while self.compared.len() > COMPARED_MAX {
            self.compared.pop_first();
        }
    }

    /// Checks an answer to a client: a confirmed request must be durable, and a refused one must
    /// never be applied.
    pub(super) fn check_answer(&mut self, id: RequestId, answer: &Result<Answer, Unavailable>) {
        if self.clients.open.get(&id).is_some_and(ClientRequest::has_no_mark) {
            return;
        }
        let applied = self.oracle.is_applied(id);
        match answer {
            Ok(answer) => {
                let made = match answer {
                    Answer::Submitted { run, .. } => self.oracle.has_run(*run),
                    _ => true,
                };
                if !applied || !made {
                    self.broken(format!("request {id} is answered {answer:?} and not durable"));
                }
            }
            Err(Unavailable::OutcomeUnknown) => {}
            Err(why) => {
                self.oracle.reported_undone.insert(id);
                if applied {
                    self.broken(format!("request {id} is applied, but answered {why:?}"));
                }
            }
        }
    }

    /// Checks that an end is recorded correctly before the supervisor forgets it.
    pub(super) fn check_forgotten(
        &mut self,
        attempt: Attempt,
        fence: Fence,
        outcome: Option<&Outcome>,
    ) {
        let oracle = self.oracle_of(fence);
        let as_reported = |outcome: &Outcome| Outcome {
            stopped: outcome.stopped.map(StopCause::for_node),
            ..outcome.clone()
        };
        let recorded = oracle.outcome(attempt).map(as_reported);
        let lost = oracle.lost_with_node.contains(&attempt);
        if outcome.is_none() || (recorded.as_ref() != outcome && !lost) {
            let what = format!("{attempt} is forgotten as {outcome:?}, recorded is {recorded:?}");
            self.broken(what);
        }
    }

    /// Checks the final state, after everything has ended.
    pub(super) fn check_end(&mut self) -> Result<(), String> {
        let unfinished = self.oracle.unfinished();
        if !unfinished.is_empty() {
            return Err(format!("at the end: runs {unfinished:?} have unfinished elements"));
        }
        for host in &self.hosts {
            let control = host.control.as_ref().ok_or("at the end: a control part is dead")?;
            if comparable(control.state()) != comparable(&self.oracle.state) {
                return Err(
                    "at the end: a control part's state is not what the journal makes".into()
                );
            }
        }
        let assigned = self.oracle.state.nodes().values().map(|node| node.assigned.len()).sum();
        match assigned {
            0usize => Ok(()),
            count => Err(format!("at the end: {count} attempts are still placed")),
        }
    }
}
