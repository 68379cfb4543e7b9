//! Every task has an expected run time, and may pass a reservation by it.

use model::TimeBasis;
use reactor::placement::estimate;

use super::*;

/// One of four CPUs is taken by a task without a timeout that has run for an hour, and run 2 waits for all.
fn beside_a_service() -> World {
    let mut world = World::new(&[4]);
    world.submit("ops", task(1));
    world.place();
    world.pass(3600);
    world.submit("ann", task(4));
    assert_eq!((world.place(), world.reserved()), (vec![], Some(2)));
    world
}

fn guess_s(world: &World, run: u64) -> (u64, TimeBasis) {
    let guess = estimate::run_time(&world.state, &world.run(run), (RunId(run), 0)).unwrap();
    (guess.ms / SECOND, guess.basis)
}

#[test]
fn a_guess_comes_from_the_task_then_from_its_owner_and_is_never_above_the_timeout() {
    let mut world = World::new(&[1]);
    let first = world.submit("bob", task(9));
    assert_eq!(guess_s(&world, first), (10, TimeBasis::Default));
    for seconds in [500, 70, 40] {
        world.teach("bob", seconds);
    }
    assert_eq!(guess_s(&world, first), (70, TimeBasis::Owner));
    let short = world.submit("bob", limited(9, 30));
    assert_eq!(guess_s(&world, short), (30, TimeBasis::Timeout));
    let sweep = world.submit("bob", array(3, task(1)));
    world.place();
    world.pass(5);
    world.end(sweep);
    world.restart();
    assert_eq!(guess_s(&world, sweep), (5, TimeBasis::Task));
}

#[test]
fn a_timeout_is_believed_unless_earlier_attempts_had_a_similar_one() {
    let mut world = World::new(&[1]);
    let [hour, day] = [3600, 86_400].map(|seconds| world.submit("bob", limited(9, seconds)));
    assert_eq!(guess_s(&world, hour), (3600, TimeBasis::Timeout));
    world.teach("bob", 5);
    assert_eq!(guess_s(&world, hour), (3600, TimeBasis::Timeout));

    world.teach_with("bob", limited(0, 3000), 70);
    world.restart();
    assert_eq!(guess_s(&world, hour), (70, TimeBasis::Owner));
    assert_eq!(guess_s(&world, day), (86_400, TimeBasis::Timeout));
}

#[test]
fn a_long_run_of_a_job_does_not_pass_after_short_trials() {
    let mut world = beside_a_service();
    let submit = |world: &mut World, timeout_s| {
        let (name, owner) = ("train".to_owned(), "bob".to_owned());
        let tasks = vec![limited(1, timeout_s)];
        world.submit_job(JobSpec { name, owner, tasks, ..JobSpec::default() }).unwrap()
    };
    let trial = submit(&mut world, 60);
    assert_eq!(world.place(), [trial]);
    world.pass(5);
    world.end(trial);

    let [long, again] = [172_800, 60].map(|timeout_s| submit(&mut world, timeout_s));
    assert_eq!(guess_s(&world, long), (172_800, TimeBasis::Timeout));
    assert_eq!(guess_s(&world, again), (5, TimeBasis::Task));
    assert_eq!(world.place(), [again]);
}

#[test]
fn a_believed_timeout_does_not_hide_a_task_with_a_guess() {
    let mut world = beside_a_service();
    world.submit("bob", limited(1, 7200));
    let untimed = world.submit("bob", task(1));
    assert_eq!(world.place(), [untimed]);
}

#[test]
fn the_default_timeout_of_a_quota_is_not_believed() {
    let mut world = beside_a_service();
    world.set_quota("bob", Quota { max_time_ms: Some(86_400 * SECOND), ..Quota::default() });
    let untimed = world.submit("bob", task(1));
    assert_eq!(world.place(), [untimed]);
}

#[test]
fn a_lower_priority_passes_only_by_its_timeout() {
    let mut world = beside_a_service();
    world.teach_with("bob", limited(0, 7200), 5);
    let low = |task| TaskSpec { priority: 49, ..task };
    world.submit("bob", low(task(1)));
    world.submit("bob", low(limited(1, 7200)));
    let timed = world.submit("bob", low(limited(1, 1800)));
    let equal = world.submit("bob", limited(1, 7200));
    assert_eq!(world.place(), [timed, equal]);
    assert_eq!(world.expected(2).takes_guesses_from, Some(50));
}

#[test]
fn a_lower_priority_takes_no_lock_or_quota_by_a_guess() {
    for has_quota in [true, false] {
        let mut world = World::new(&[8]);
        let lock = record::SetLock { name: "db".to_owned(), size: 4, ..Default::default() };
        world.apply(Kind::SetLock(lock));
        if has_quota {
            world.set_quota("ann", cpus(4));
        }
        let using = |count: u64, priority| {
            let mut task = TaskSpec { priority, ..task(count) };
            if !has_quota {
                task.locks = [("db".to_owned(), count)].into_iter().collect();
            }
            task
        };
        world.submit("ann", using(1, 50));
        world.place();
        world.pass(3600);
        world.submit("ann", using(4, 50));
        world.pass(60);

        world.submit("ann", using(1, 49));
        let equal = world.submit("ann", using(1, 50));
        assert_eq!(world.place(), [equal]);
    }
}

#[test]
fn a_guess_counts_the_time_before_a_checkpoint() {
    let mut world = World::new(&[1]);
    world.teach("ann", 100);
    let long = world.submit("ann", with_checkpoints(task(1)));
    world.place();
    world.pass(60);
    world.checkpoint(long);
    world.place();
    let waiting = world.submit("ann", task(1));
    assert_eq!(world.expected(waiting).at_ms - world.now_ms, 40 * SECOND);
}

#[test]
fn a_task_that_never_ends_does_not_close_its_node_to_short_ones() {
    let mut world = beside_a_service();
    for _ in 0..50 {
        let tick = world.submit("bob", task(1));
        assert_eq!(world.place(), [tick]);
        world.pass(60);
        world.end(tick);
    }
    assert_eq!(world.end(1), [2]);
}

#[test]
fn a_task_that_is_known_to_be_long_does_not_pass() {
    let mut world = World::new(&[4]);
    world.teach("bob", 7200);
    world.submit("ops", task(1));
    world.place();
    world.pass(3600);
    world.submit("ann", task(4));
    world.submit("bob", task(1));
    assert_eq!(world.place(), NONE);
}

#[test]
fn shells_and_notebooks_pass_only_by_their_timeout() {
    for is_shell in [true, false] {
        let mut world = beside_a_service();
        let mut interactive = task(1);
        interactive.process.terminal = is_shell;
        interactive.process.port = !is_shell;
        world.submit("bob", interactive.clone());
        world.submit("bob", TaskSpec { timeout_ms: 7200 * SECOND, ..interactive.clone() });
        let timed = world.submit("bob", TaskSpec { timeout_ms: 1800 * SECOND, ..interactive });
        let batch = world.submit("bob", task(1));
        assert_eq!(guess_s(&world, timed), (1800, TimeBasis::Timeout));
        assert_eq!(world.place(), [timed, batch]);

        world.end(1);
        assert_eq!(world.expected(2).at_ms - world.now_ms, 1800 * SECOND);
    }
}

#[test]
fn shells_polls_and_watches_leave_the_guess_of_their_owner_alone() {
    let changes: [fn(&mut JobSpec); 3] = [
        |job| job.tasks[0].process.terminal = true,
        |job| job.tasks[0].poll_ms = SECOND,
        |job| job.labels = vec![(model::definition::LOOK_LABEL.to_owned(), "inbox".to_owned())],
    ];
    for change in changes {
        let mut world = World::new(&[1]);
        world.teach("bob", 70);
        let mut job =
            JobSpec { owner: "bob".to_owned(), tasks: vec![task(1)], ..JobSpec::default() };
        change(&mut job);
        let run = world.submit_job(job).unwrap();
        assert_eq!(world.place(), [run]);
        world.pass(500);
        world.end(run);

        let next = world.submit("bob", task(1));
        assert_eq!(guess_s(&world, next), (70, TimeBasis::Owner));
    }
}

#[test]
fn with_guesses_off_only_a_timeout_passes() {
    let mut world = beside_a_service();
    world.set_shares(record::SetShares { guesses: Some(false), ..Default::default() });
    world.submit("bob", task(1));
    let timed = world.submit("bob", limited(1, 60));
    assert_eq!(world.place(), [timed]);
}

#[test]
fn after_three_wrong_guesses_only_timeouts_pass() {
    let mut world = World::new(&[4]);
    world.teach("slow", 100_000);
    let mut blocker = world.submit("ops", task(1));
    world.place();
    world.pass(3600);
    let wide = world.submit("ann", task(4));
    world.place();
    // A guess is judged when another task could pass.
    world.submit("slow", task(1));
    for owner in ["bob", "cy", "fay"] {
        world.pass(20);
        let passing = world.submit(owner, task(1));
        assert_eq!(world.place(), [passing]);
        world.pass(100);
        assert_eq!(world.end(blocker), NONE);
        blocker = passing;
    }
    world.restart();
    assert_eq!(world.state.sharing().reservations()[0].strict_ms, 10 * SECOND);
    world.submit("dee", task(1));
    let timed = world.submit("eve", limited(1, 5));
    assert_eq!(world.place(), [timed]);
    world.end(timed);
    assert_eq!(world.end(blocker), [wide]);
}

#[test]
fn a_start_is_promised_only_if_timeouts_give_it_within_ten_minutes() {
    for (timeout_s, is_promised) in [(600, true), (601, false)] {
        let mut world = World::new(&[4]);
        world.teach_with("ops", limited(0, timeout_s), 300);
        world.submit("ops", limited(3, timeout_s));
        world.place();
        let wide = world.submit("ann", task(4));
        world.submit("bob", task(1));
        assert_eq!(world.place().is_empty(), is_promised);
        let expected = world.expected(wide);
        let (wait_s, basis) =
            if is_promised { (600, TimeBasis::Timeout) } else { (300, TimeBasis::Owner) };
        assert_eq!(
            (expected.is_certain, expected.at_ms - world.now_ms),
            (is_promised, wait_s * SECOND)
        );
        assert_eq!(expected.waits_for, Some((basis, RunId(2))));
    }
}

#[test]
fn shorter_tasks_do_not_take_kept_room_from_an_older_one_for_ever() {
    start_an_older_task_beside_a_stream(0, 0, &task(1));
}

#[test]
fn an_overtaken_task_does_not_wait_to_be_prefetched_on_a_reserved_node() {
    start_an_older_task_beside_a_stream(0, 8, &task(1));
}

#[test]
fn tasks_with_a_lock_do_not_take_kept_room_from_an_older_one_for_ever() {
    let mut locking = task(1);
    locking.locks = [("db".to_owned(), 1)].into_iter().collect();
    start_an_older_task_beside_a_stream(3, 0, &locking);
}

/// The stream of short tasks keeps a backlog of this length.
fn start_an_older_task_beside_a_stream(backlog: usize, prefetched_max: u64, short: &TaskSpec) {
    let mut world = World::new(&[2]);
    let lock = record::SetLock { name: "db".to_owned(), size: 2, ..Default::default() };
    world.apply(Kind::SetLock(lock));
    world.set_shares(record::SetShares { fair_share: Some(false), ..Default::default() });
    world.teach("bob", 20);
    world.submit("ops", task(1));
    world.place();
    world.pass(3600);
    world.submit("ann", task(2));
    world.place();
    world.input = input(1, prefetched_max);
    let older = world.submit("bob", task(1));
    (0..backlog).for_each(|_| _ = world.submit("cy", short.clone()));
    let mut running = 0;
    for _ in 0..30 {
        world.submit("cy", short.clone());
        running = world.end(running)[0];
        if running == older {
            return;
        }
        world.pass(2);
    }
    panic!("it is still passed after three times its run time");
}

#[test]
fn a_higher_priority_that_overtakes_is_no_wrong_guess() {
    let urgent = || TaskSpec { priority: 80, ..task(1) };
    let mut world = World::new(&[2]);
    let mut running = world.submit("bob", urgent());
    world.place();
    let wide = world.submit("ann", task(2));
    world.submit("cy", task(2));
    for _ in 0..5 {
        world.place();
        world.pass(1);
        let next = world.submit("bob", urgent());
        assert_eq!(world.place(), [next]);
        world.pass(1);
        world.end(std::mem::replace(&mut running, next));
    }
    let reservation = world.state.sharing().reservation((RunId(wide), 0)).unwrap();
    assert_eq!(reservation.wrong_guesses, 0);
}
