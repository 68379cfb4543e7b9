//! Tasks that wait while attempts are preempted.

use super::*;

#[test]
fn a_task_that_waits_for_the_victims_of_another_names_that_one() {
    let mut world = World::new(&[4]);
    world.submit(TaskSpec { priority: 20, preemptible: true, ..task(2000) });
    world.place();
    world.report(1, None);
    world.conditions.now_ms += 3_600_000;

    let mut urgent = TaskSpec { priority: 90, ..task(2000) };
    urgent.placement.headroom_percent = 50;
    world.submit(urgent);
    world.submit(task(1000));
    let plan = crate::sharing::plan(&world.view, world.conditions.now_ms);
    let [preempt] = &plan.preempted[..] else { panic!("{plan:?}") };
    world.apply(Kind::Preempt(preempt.clone()));

    assert!(world.codes("2").1.contains(&Preempts));
    let why = world.why("3");
    let kept = why[0].reasons.iter().find(|reason| reason.code == KeptFree);
    let text = kept.map(|reason| reason.text.as_str());
    assert_eq!(text, Some("resources on node n0 are reserved for run 2"), "{why:#?}");
}
