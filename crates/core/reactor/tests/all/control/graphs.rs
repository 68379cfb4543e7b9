//! The tasks that a report releases are placed without a commit of their own.

use model::{Attempt, Element, Ending, Outcome};
use proto::session::Report;

use super::*;

#[test]
fn what_a_dozen_ends_release_is_placed_in_their_batch() {
    const PARENTS: u32 = 12;
    let task = |at: u32| {
        let mut task = TaskSpec { name: format!("t{at}"), ..TaskSpec::new(vec!["true".into()]) };
        task.resources.cpu_milli = 10;
        if at >= PARENTS {
            task.graph.needs = vec![format!("t{}", at % PARENTS)].into();
        }
        task
    };
    let tasks = (0..3 * PARENTS).map(task).collect();
    let job =
        proto::encode_job(&JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() });
    let mut world = World::with_node();
    let command = Kind::SubmitJob(record::SubmitJob { job, ..Default::default() });
    world.handle(Event::Request { id: 1, command });
    world.commit();

    let end = |task| AttemptEnd {
        attempt: Some(
            Attempt { element: Element { run: RunId(1), task, index: 0 }, number: 1 }.into(),
        ),
        outcome: Some(Outcome::from_ending(Ending::Exited { code: 0 }).into()),
    };
    let report = Report { number: 1, starts: Vec::new(), ends: (0..PARENTS).map(end).collect() };
    world.say(1, to_control::Kind::Report(report));
    assert_eq!(world.commands.last(), Some(&(2, 2)), "the report, and where the children go");
    world.commit();
    let placed = world.state().run(RunId(1)).map(|run| run.counts()[&model::TaskState::Scheduled]);
    assert_eq!((placed, world.plans), (Some(24), 0));
}
