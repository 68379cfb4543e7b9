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

/// Run 1 fills the only node and is being stopped for run 2, while run 3 waits too.
fn during_a_grace_period() -> World {
    let mut world = World::new(&[2]);
    world.submit(TaskSpec { priority: 20, preemptible: true, timeout_ms: 7_200_000, ..task(2000) });
    world.place();
    world.report(1, None);
    world.conditions.now_ms += 3_600_000;

    world.submit(TaskSpec { priority: 90, ..task(2000) });
    world.submit(task(2000));
    let plan = crate::sharing::plan(&world.view, world.conditions.now_ms);
    world.apply(Kind::Preempt(plan.preempted[0].clone()));
    world
}

#[test]
fn a_victim_is_named_with_who_gets_its_room() {
    let mut world = during_a_grace_period();
    let of_room = |world: &World| {
        let reasons = world.why("3").remove(0).reasons;
        reasons.into_iter().find(|reason| reason.code == NoRoom).unwrap().text
    };
    let text = of_room(&world);
    assert!(
        text.ends_with(
            "run 1 is being stopped for run 2, which has a higher priority and gets the room first"
        ),
        "{text}"
    );

    world.cancel(2);
    let text = of_room(&world);
    assert!(
        text.ends_with("run 1 is being stopped for run 2, which no longer needs the room"),
        "{text}"
    );
}

#[test]
fn a_victim_is_not_said_to_end_by_its_timeout() {
    let world = during_a_grace_period();
    let answers = format!("{:#?}", ["1", "2", "3"].map(|run| world.why(run)));
    assert!(
        !answers.contains("by its timeout") && answers.contains("which is being stopped"),
        "{answers}"
    );
}
