//! Runs a graph in the state machine and in the reference, and compares them after each command.

use model::{ArraySpec, JobSpec, RangeSet, RunId, TaskSpec, TaskState, level};
use proto::record::{self, Batch, Command, Header, command::Kind};
use state_machine::{Answer, Event, State, TaskResults};

use super::reference::{Reference, Stage, Task, is_failure};
use crate::steps::{place, register, report};
use crate::world::{rendered, restored};

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Place(u8),
    End {
        which: u8,
        how: u8,
    },
    Approve(usize),
    CancelElement {
        task: usize,
        at: usize,
    },
    Cancel {
        force: bool,
    },
    LoseSupervisor,
    Snapshot,
    /// Lets the backoffs pass.
    Wait,
}

pub(super) struct GraphRun {
    state: State,
    reference: Reference,
    /// The task of the reference at each position of the job, and the reverse.
    order: Vec<usize>,
    /// The final state of each element according to the events.
    ends: Vec<Vec<Option<TaskState>>>,
    supervisor: u8,
    is_canceled: bool,
}

fn spec(at: usize, task: &Task) -> TaskSpec {
    let mut spec = TaskSpec { name: format!("t{at}"), ..TaskSpec::new(vec!["true".into()]) };
    let last = task.elements as u32 * 2;
    spec.array =
        (task.elements > 1).then_some(ArraySpec { first: 2, last, step: 2, parallel_max: 0 });
    spec.retries.attempts = task.retries;
    spec.retries.base_ms = 0;
    spec.losses_max = 1;
    let need = |(parent, is_element_wise): &(usize, bool)| {
        format!("t{parent}{}", if *is_element_wise { "[*]" } else { "" })
    };
    let graph = &mut *spec.graph;
    graph.needs = task.parents.iter().map(need).collect::<Vec<_>>().into();
    graph.rule = task.rule;
    graph.allow_failure = task.allow_failure;
    graph.is_finally = task.is_finally;
    graph.approval = task.needs_approval.then(Box::default);
    graph.condition = task
        .only_after
        .map(|of| format!("${{tasks.t{of}.state}} == succeeded"))
        .unwrap_or_default();
    spec
}

/// Applies a command, and checks the invariants.
pub(crate) fn execute(state: &mut State, kind: Kind) -> state_machine::Applied {
    let index = state.applied() + 1;
    let header = Header {
        leader_term: 1,
        leader_node: 1,
        level: level::HIGHEST,
        incarnation: 1,
        time_ms: index * 100,
        number: index,
        clock: None,
    };
    let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
    let applied = state.apply(index, (1, 1), &batch);
    assert_eq!(state.check_invariants(), Vec::<String>::new());
    applied
}

impl GraphRun {
    /// With `is_reversed`, the job has its tasks before their parents.
    pub(super) fn submit(tasks: Vec<Task>, is_reversed: bool) -> GraphRun {
        let mut order: Vec<usize> = (0..tasks.len()).collect();
        if is_reversed {
            order[..tasks.iter().filter(|task| !task.is_finally).count()].reverse();
        }
        let state = crate::new_cluster().state;
        let reference = Reference::new(tasks);
        let mut run = GraphRun {
            state,
            reference,
            order,
            ends: Vec::new(),
            supervisor: 0,
            is_canceled: false,
        };
        execute(&mut run.state, register(0, 0, 100));
        run.begin(None);
        run
    }

    fn begin(&mut self, rerun: Option<record::Rerun>) {
        let tasks = self.order.iter().map(|at| spec(*at, &self.reference.tasks[*at])).collect();
        let job = JobSpec {
            namespace: "default".into(),
            owner: "ann".into(),
            tasks,
            ..JobSpec::default()
        };
        assert_eq!(job.faults(), []);
        let end = |stage: &Stage| if let Stage::Ended(state) = stage { Some(*state) } else { None };
        self.ends =
            self.reference.stages.iter().map(|stages| stages.iter().map(end).collect()).collect();
        self.is_canceled = false;
        let submit =
            record::SubmitJob { job: proto::encode_job(&job), rerun, ..Default::default() };
        let answer = self.apply(Kind::SubmitJob(submit));
        assert!(matches!(answer, Answer::Submitted { .. }), "{answer:?}");
    }

    pub(super) fn rerun_from(&mut self, task: usize) {
        self.reference = self.reference.rerun_from(task % self.order.len());
        let task = |at: &usize| {
            let Some(ends) = self.reference.ends(*at, None) else {
                let last = self.reference.tasks[*at].elements as u32 - 1;
                return record::RerunTask {
                    ordinals: vec![record::Range { first: 0, last }],
                    ..Default::default()
                };
            };
            let (mut results, mut counts) =
                (TaskResults::default(), std::collections::BTreeMap::new());
            for (state, ordinal) in ends.into_iter().zip(0u32..) {
                results.add_ends(&RangeSet::from_iter([ordinal]), state);
                *counts.entry(state.to_string()).or_default() += 1;
            }
            let carried_over = counts
                .into_iter()
                .map(|(state, count)| record::StateCount { state, count })
                .collect();
            record::RerunTask {
                carried_over,
                results: Some(results.to_message()),
                ..Default::default()
            }
        };
        let tasks = self.order.iter().map(task).collect();
        self.begin(Some(record::Rerun { of: self.id().0, tasks }));
    }

    fn id(&self) -> RunId {
        self.state.last_run()
    }

    pub(super) fn step(&mut self, step: Step) {
        let run = self.id().0;
        if self.state.runs().is_empty() {
            return;
        }
        let kind = match step {
            Step::Place(skip) => place(&self.state, 0, skip, 1 + skip % 2, false, false),
            Step::End { which, how } => report(&self.state, 0, which, how, false),
            Step::Approve(task) => return self.approve(task % self.order.len()),
            Step::CancelElement { task, at } => {
                let task = task % self.order.len();
                self.reference.cancel(|of, _, ordinal| (of, ordinal) == (task, at));
                let ordinals = vec![record::Range { first: at as u32, last: at as u32 }];
                let task = Some(self.order[task] as u32);
                Some(Kind::Cancel(record::Cancel { run, task, ordinals, ..Default::default() }))
            }
            Step::Cancel { force } => {
                self.is_canceled = true;
                self.reference.cancel(|_, task, _| force || !task.is_finally);
                Some(Kind::Cancel(record::Cancel { run, force, ..Default::default() }))
            }
            Step::LoseSupervisor => {
                self.supervisor += 1;
                Some(register(0, self.supervisor, 100))
            }
            Step::Wait => Some(Kind::AdvanceTime(record::AdvanceTime::default())),
            Step::Snapshot => {
                let read = restored(&self.state, 64);
                assert_eq!(rendered(&read), rendered(&self.state));
                self.state = read;
                None
            }
        };
        kind.map(|kind| self.apply(kind));
    }

    /// An approval is accepted if the rule of an element holds, and refused if that of none ever has.
    fn approve(&mut self, task: usize) {
        let mut approved = self.reference.clone();
        approved.approved[task] = true;
        approved.evaluate();
        let is_awaited = approved.stages[task] != self.reference.stages[task];
        let is_asked = self
            .state
            .run(self.id())
            .is_some_and(|run| run.awaits_approval(self.order[task] as u32));
        assert!(is_asked || !is_awaited, "t{task} waits for a person, who is not asked");
        self.reference.approved[task] |= is_asked;
        let approve = record::Approve {
            run: self.id().0,
            task: self.order[task] as u32,
            ..Default::default()
        };
        let answer = self.apply(Kind::Approve(approve));
        assert_eq!(answer == Answer::Done, self.reference.approved[task], "{answer:?}");
    }

    /// Lets everything succeed that is left. Nothing may wait for ever.
    pub(super) fn finish(&mut self) {
        for round in 0..400 {
            self.step(Step::Approve(round));
            self.step(Step::Wait);
            self.step(Step::Place(0));
            self.step(Step::End { which: 0, how: 1 });
        }
        assert!(self.state.runs().is_empty(), "{:?}", self.reference);
    }

    fn apply(&mut self, kind: Kind) -> Answer {
        let mut applied = execute(&mut self.state, kind);
        for event in &applied.events {
            match event {
                Event::AttemptEnded(end) => {
                    if let Some(state) = end.state {
                        self.note_end(end.attempt.element.task, end.ordinal, state);
                    }
                }
                Event::ElementsEnded { task, ordinals, state, .. } => {
                    for ordinal in ordinals.iter() {
                        self.note_end(*task, ordinal, *state);
                    }
                }
                _ => {}
            }
        }
        self.reference.evaluate();
        self.compare();
        for event in &applied.events {
            if let Event::RunEnded { last, .. } = event {
                self.check_result(last.verdict().state);
            }
        }
        applied.answers.remove(0)
    }

    /// The reference takes the end of an element only if it has released that element itself.
    fn note_end(&mut self, position: u32, ordinal: u32, state: TaskState) {
        let (task, at) = (self.order[position as usize], ordinal as usize);
        assert_eq!(self.ends[task][at].replace(state), None, "an element ends once");
        let stage = &mut self.reference.stages[task][at];
        if *stage == Stage::Released {
            *stage = Stage::Ended(state);
        }
    }

    fn compare(&self) {
        let run = self.state.run(self.id());
        let stage = |task: usize, at: usize| {
            let is_blocked =
                |run: &state_machine::Run| run.tasks[self.order[task]].blocked.contains(at as u32);
            match self.ends[task][at] {
                Some(state) => Stage::Ended(state),
                None if run.as_deref().is_some_and(is_blocked) => Stage::Waiting,
                None => Stage::Released,
            }
        };
        let of_task = |task: usize| (0..self.ends[task].len()).map(|at| stage(task, at)).collect();
        let stages: Vec<Vec<Stage>> = (0..self.order.len()).map(of_task).collect();
        assert_eq!(stages, self.reference.stages);
        assert_eq!(
            run.is_none(),
            self.ends.iter().flatten().all(Option::is_some),
            "it ends with its last element"
        );
    }

    fn check_result(&self, state: TaskState) {
        let has_failed = self.reference.tasks.iter().zip(&self.ends).any(|(task, ends)| {
            let counts = |end: &TaskState| {
                !task.allow_failure || (self.is_canceled && *end == TaskState::Canceled)
            };
            ends.iter().flatten().any(|end| is_failure(*end) && counts(end))
        });
        assert_eq!(state != TaskState::Succeeded, has_failed, "{state}: {:?}", self.reference);
    }
}
