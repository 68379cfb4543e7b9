//! What is checked in the step that commits a child, or a job that has come in parts.

use model::{JobSpec, Parent, RunId, TaskSpec};
use proto::record::{self, command::Kind};
use state_machine::{Answer, Refusal, State};

use super::run::execute;
use crate::steps::{place, register, report};
use crate::world::restored;

fn job() -> JobSpec {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.graph.children = true;
    task.retries.attempts = 1;
    JobSpec {
        namespace: "default".into(),
        owner: "ann".into(),
        tasks: vec![task],
        ..JobSpec::default()
    }
}

fn submit(job: &JobSpec) -> Kind {
    Kind::SubmitJob(record::SubmitJob { job: proto::encode_job(job), ..Default::default() })
}

fn answer(state: &mut State, kind: Kind) -> Answer {
    execute(state, kind).answers.remove(0)
}

#[test]
fn only_the_current_attempt_submits_a_child_which_borrows_its_cpu() {
    let mut state = crate::new_cluster().state;
    answer(&mut state, register(0, 0, 1));
    answer(&mut state, submit(&job()));
    let placing = place(&state, 0, 0, 1, false, false).unwrap();
    answer(&mut state, placing);
    let run = state.run(RunId(1)).unwrap();
    let parent =
        Parent { attempt: run.attempt(RunId(1), 0, 0, 1), fence: run.tasks[0].live[&0].fence };
    let mut child = job();
    child.graph.parent = Some(parent);
    assert!(matches!(answer(&mut state, submit(&child)), Answer::Submitted { .. }));

    for (borrows, count) in [(false, 0), (true, 1)] {
        let Some(Kind::Place(mut placing)) = place(&state, 0, 0, 1, false, false) else { panic!() };
        placing.picks[0].borrows = borrows;
        assert_eq!(answer(&mut state, Kind::Place(placing)), Answer::Placed { count });
    }
    let mut state = restored(&state, 64);
    let failure = report(&state, 0, 0, 3, false).unwrap();
    answer(&mut state, failure);
    assert!(
        state.run(RunId(2)).unwrap().canceled.is_some(),
        "a child without a name ends with the attempt"
    );
    assert_eq!(answer(&mut state, submit(&child)), Answer::Refused(Refusal::ParentEnded));
}

#[test]
fn the_parts_of_a_job_survive_a_snapshot_and_are_used_once() {
    let mut state = crate::new_cluster().state;
    let (job, mut staged) = (job(), record::StagedTasks { id: 7, parts: 0 });
    for part in proto::encode_job(&job).chunks(10) {
        let stage = record::StageTasks { before: Some(staged), part: part.to_vec().into() };
        assert_eq!(answer(&mut state, Kind::StageTasks(stage)), Answer::Done);
        staged.parts += 1;
        state = restored(&state, 64);
    }
    let head = proto::encode_head(&job).into();
    let submit = Kind::SubmitJob(record::SubmitJob {
        job: head,
        staged: Some(staged),
        ..Default::default()
    });
    answer(&mut state, submit.clone());
    assert_eq!(state.run(RunId(1)).unwrap().spec.tasks, job.tasks);
    assert!(matches!(answer(&mut state, submit), Answer::Refused(_)));
}

#[test]
fn only_the_tasks_are_taken_from_what_is_staged() {
    let mut state = crate::new_cluster().state;
    let job = model::JobSpec { name: "large".to_owned(), ..job() };
    let tasks = model::JobSpec { tasks: job.tasks.clone(), ..Default::default() };
    let staged = |parts| Some(record::StagedTasks { id: 7, parts });
    let stage = record::StageTasks { before: staged(0), part: proto::encode_job(&tasks) };
    answer(&mut state, Kind::StageTasks(stage));
    let head = proto::encode_head(&job).into();
    let submit = record::SubmitJob { job: head, staged: staged(1), ..Default::default() };
    answer(&mut state, Kind::SubmitJob(submit));
    assert_eq!(*restored(&state, 64).run(RunId(1)).unwrap().spec, job);
}
