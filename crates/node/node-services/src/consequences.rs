//! What a cancel would bring about. It is applied to a copy of the state, so the rules are those of the real one.

use std::collections::BTreeSet;

use model::job::graph::Decision;
use model::{Attempt, Ending, NodeId, Outcome, ParentEnd, RunId, StopCause, TaskState};
use proto::record::{self, Batch, Command, Header, command::Kind};
use state_machine::{Applied, Event, Run, State};

/// What ends because of a cancel, apart from the elements that it names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Consequences {
    /// The child runs that are canceled with them, at any depth.
    pub children: BTreeSet<RunId>,
    /// The tasks of the same run that need them, and of which elements can then no longer start.
    pub tasks: BTreeSet<String>,
    /// The same for other runs that wait for it, directly or not.
    pub runs: BTreeSet<RunId>,
}

/// Applies commands to a copy of the state, without letting time pass.
pub(crate) fn try_out(copy: &mut State, commands: impl IntoIterator<Item = Kind>) -> Applied {
    let header = Header {
        level: copy.level(),
        incarnation: copy.cluster().map_or(0, |cluster| cluster.incarnation.into()),
        time_ms: copy.time_ms(),
        ..Header::default()
    };
    let commands = commands.into_iter().map(|kind| Command { kind: Some(kind) }).collect();
    copy.apply(copy.applied() + 1, (0, 0), &Batch { header: Some(header), commands })
}

/// What follows from these cancels in one run, once the nodes have stopped the attempts.
pub(crate) fn of_cancel(state: &State, id: RunId, cancels: Vec<record::Cancel>) -> Consequences {
    let mut found = Consequences::default();
    let Some(own) = state.run(id) else { return found };

    let mut copy = state.clone();
    let mut commands = Vec::from_iter(cancels.into_iter().map(Kind::Cancel));
    let mut touched = BTreeSet::from([id]);
    let mut canceled = BTreeSet::new();
    while !commands.is_empty() {
        for event in try_out(&mut copy, std::mem::take(&mut commands)).events {
            match event {
                Event::Stop { node, attempts, cause: StopCause::Cancel } => {
                    touched.extend(attempts.iter().map(|attempt| attempt.element.run));
                    commands.extend(report_stopped(&copy, node, attempts));
                }
                Event::ElementsEnded { run, task, state: ended_as, .. } => {
                    touched.insert(run);
                    if !matches!(ended_as, TaskState::UpstreamFailed | TaskState::Skipped) {
                        continue;
                    }
                    if run == id {
                        found.tasks.insert(own.spec.tasks[task as usize].name.clone());
                    } else {
                        found.runs.insert(run);
                    }
                }
                Event::RunEnded { run, last, .. } if last.canceled.is_some() => {
                    canceled.insert(run);
                }
                _ => {}
            }
        }
    }

    let live = touched.iter().filter_map(|run| Some((*run, copy.run(*run)?)));
    let mut failing = BTreeSet::new();
    for (run, live) in live {
        if live.canceled.is_some() {
            canceled.insert(run);
        }
        if live.verdict().state.is_unsuccessful() {
            failing.insert(run);
        }
    }
    add_later_followers(&copy, failing, &mut found.runs);

    let is_child = |run: &Run| run.canceled.is_none() && run.spec.graph.parent.is_some();
    canceled.retain(|run| *run != id && state.run(*run).is_some_and(|run| is_child(&run)));
    found.runs.retain(|run| !canceled.contains(run) && state.runs().contains(*run));
    Consequences { children: canceled, ..found }
}

/// What a node reports when it has canceled these attempts.
fn report_stopped(state: &State, node: NodeId, attempts: Vec<Attempt>) -> Option<Kind> {
    let killed = Outcome::from_ending(Ending::Signaled { signal: 15 });
    let outcome = Outcome { stopped: Some(StopCause::Cancel), ..killed };
    let end = |attempt: Attempt| proto::job::AttemptEnd {
        attempt: Some(attempt.into()),
        outcome: Some(outcome.clone().into()),
    };
    Some(Kind::Report(record::Report {
        node_id: node.to_bytes(),
        epoch: state.node(node)?.epoch,
        starts: Vec::new(),
        ends: attempts.into_iter().map(end).collect(),
    }))
}

/// Adds the runs that give up when the `failing` ones end. Those still have other tasks to finish, such as `finally`.
fn add_later_followers(state: &State, mut failing: BTreeSet<RunId>, all: &mut BTreeSet<RunId>) {
    let has_started = |id| state.run(id).is_some_and(|run| run.started_us > 0);
    let mut known = 0;
    while failing.len() > known {
        known = failing.len();
        for (id, run) in state.runs().graphs() {
            if run.graph.as_ref().is_none_or(|graph| graph.begun_ms.is_some()) {
                continue;
            }
            for after in run.spec.graph.after.iter().filter(|after| !after.is_element_wise()) {
                if !failing.contains(&after.run) || (after.or_start && has_started(after.run)) {
                    continue;
                }
                if after.is_broken_by(ParentEnd::Failed) {
                    all.insert(id);
                }
                if after.decide(ParentEnd::Failed) == Decision::Fail {
                    failing.insert(id);
                }
            }
        }
    }
}
