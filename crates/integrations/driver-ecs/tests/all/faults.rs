//! What becomes of attempts when requests are lost, late or throttled, and when the leader changes.
//!
//! The tests block while they wait for the mock, so their followers need threads of their own.

use std::time::Instant;

use model::{ClusterId, Ending, NotStarted, StopCause};
use task_driver::{Driver, Job, Pruning, job_id};
use testkit::ecs::Fault::{
    Delay, Deny, LoseAnswer, LoseRequest, NoRoom, OverQuota, Throttle, ThrottledByEc2,
};
use testkit::ecs::{Ecs, IDLE_IMAGE};
use testkit::until;

use crate::support::{Leader, NODE, attempt, client, client_of, sh};

const ENDLESS: &str = "exec sleep 600";

#[tokio::test(flavor = "multi_thread")]
async fn each_attempt_runs_once_whatever_is_lost_or_throttled() {
    let ecs = Ecs::start();
    ecs.fail_always("RunTask", &[Some(LoseAnswer), Some(Throttle), Some(LoseRequest), None]);
    ecs.fail_always("DescribeTasks", &[Some(Throttle), Some(LoseRequest), None]);
    ecs.fail_next("RegisterTaskDefinition", &[Throttle]);
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&sh("exit 3"), 1..=10);
    for _ in 1..=10 {
        assert_eq!(leader.end().await.ending, Ending::Exited { code: 3 });
    }
    assert_eq!((ecs.tasks().len(), ecs.requests("RegisterTaskDefinition")), (10, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_that_shows_late_is_neither_lost_nor_started_again_by_the_next_leader() {
    let ecs = Ecs::start();
    ecs.lag(true);
    for adopted in [0, 1] {
        let (mut leader, before) =
            (Leader::after(&ecs.url, adopted, 0).await, ecs.requests("Describe"));
        leader.start(&sh("exit 3"), 1..=1);
        until("it is denied", || ecs.requests("Describe") >= before + 3);
        if adopted == 1 {
            ecs.lag(false);
            assert_eq!(leader.end().await.ending, Ending::Exited { code: 3 });
        }
    }
    assert_eq!((ecs.tasks().len(), ecs.requests("RunTask")), (1, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_arrives_after_its_cancel_starts_nothing() {
    let ecs = Ecs::start();
    ecs.fail_always("RunTask", &[Some(Delay)]);
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&sh(ENDLESS), 1..=1);
    leader.silent().await;
    leader.stop(1, StopCause::Cancel);
    until("it asks for something else", || ecs.requests("RegisterTaskDefinition") == 2);
    ecs.fail_always("RunTask", &[]);
    assert_eq!(leader.end().await.ending, Ending::NotStarted(NotStarted::Withdrawn));
    ecs.deliver();
    assert_eq!(ecs.tasks().len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_stops_a_task_of_which_no_answer_has_told() {
    let ecs = Ecs::start();
    ecs.lag(true);
    ecs.fail_always("RunTask", &[Some(LoseAnswer)]);
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&sh(ENDLESS), 1..=1);
    leader.silent().await;
    leader.stop(1, StopCause::Cancel);
    until("it asks for something else", || ecs.requests("RegisterTaskDefinition") == 2);
    ecs.fail_always("RunTask", &[]);
    until("a stop comes too early", || ecs.requests("StopTask") > 1);
    ecs.lag(false);
    let outcome = leader.end().await;
    assert_eq!(
        (outcome.stopped, outcome.ending),
        (Some(StopCause::Cancel), Ending::Exited { code: 143 })
    );
    assert_eq!((ecs.tasks().len(), ecs.running()), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_hour_tasks_are_only_looked_for_and_one_that_is_forgotten_needs_a_cancel() {
    let ecs = Ecs::start();
    let (driver, id) = (client(&ecs.url, 1, |_| ()), |index| job_id(NODE, attempt(index)));
    for (index, script) in [(3, "true"), (1, "exit 3"), (2, ENDLESS)] {
        assert_eq!(driver.start(&Job::new(id(index), sh(script).command)).await.unwrap(), None);
        if index == 3 {
            until("it has ended", || ecs.running() == 0);
            ecs.forget();
        }
    }
    until("the short one has ended", || ecs.running() == 1);
    let mut leader = Leader::after(&ecs.url, 3, 60).await;
    leader.start(&sh("exit 3"), 1..=1);
    assert_eq!(leader.end().await.ending, Ending::Exited { code: 3 });
    leader.start(&sh(ENDLESS), 2..=2);
    leader.started().await;
    // Its timeout would allow a retry, so it proves nothing.
    leader.start(&model::TaskSpec { start_timeout_ms: 1, ..sh("true") }, 3..=3);
    assert!(leader.silent().await.contains("`windlass cancel` gives that attempt up"));
    let lists = ecs.requests("ListTasks");
    until("it is still looked for", || ecs.requests("ListTasks") >= lists + 2);
    leader.stop(3, StopCause::Cancel);
    let outcome = leader.end().await;
    assert_eq!((outcome.stopped, outcome.ending), (Some(StopCause::Cancel), Ending::Gone));
    assert_eq!(ecs.requests("RunTask"), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_that_an_earlier_leader_has_stopped_is_no_success() {
    let ecs = Ecs::start();
    let task = sh("trap 'exit 0' TERM; echo up; while sleep 0.05; do :; done");
    let (driver, job) =
        (client(&ecs.url, 1, |_| ()), Job::new(job_id(NODE, attempt(1)), task.command.clone()));
    driver.start(&job).await.unwrap();
    while driver.log(&job.id, None, 0).await.unwrap().is_empty() {}
    assert!(driver.kill(&job).await.unwrap());
    let mut leader = Leader::after(&ecs.url, 1, 0).await;
    leader.start(&task, 1..=1);
    assert_eq!(leader.end().await.ending, Ending::Gone);
    assert_eq!(ecs.tasks()[0]["containers"][0]["exitCode"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_says_why() {
    let ecs = Ecs::start();
    ecs.fail_next("RunTask", &[Deny]);
    let mut leader = Leader::new(&ecs.url).await;
    let long = "x".repeat(8192);
    for (index, script, why) in [
        (1, "true", "the credentials lack a permission for ecs:RunTask"),
        (2, &long, "characters as JSON, and ECS takes 8192"),
    ] {
        leader.start(&sh(script), index..=index);
        let outcome = leader.end().await;
        assert!(outcome.describe().contains(why) && !outcome.is_transient(), "{outcome:?}");
    }
    assert_eq!(ecs.requests("RunTask"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_could_not_stop_its_tasks_is_refused() {
    let ecs = Ecs::start();
    ecs.fail_next("StopTask", &[Deny]);
    let driver = client(&ecs.url, 1, |_| ());
    assert!(driver.check().await.unwrap_err().to_string().contains("permission for ecs:StopTask"));
    driver.check().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn without_room_an_element_is_put_back_and_the_node_takes_no_more_than_it_runs() {
    let ecs = Ecs::start();
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&sh(ENDLESS), 1..=1);
    leader.started().await;
    ecs.fail_next("RunTask", &[NoRoom, OverQuota, ThrottledByEc2]);
    for (index, said) in (2..).zip(["RESOURCE:MEMORY", "vCPUs", "RequestLimitExceeded"]) {
        leader.start(&sh("true"), index..=index);
        let crowding = leader.crowded().await;
        assert!(crowding.tasks_max == 1 && crowding.why.contains(said), "{crowding:?}");
        assert_eq!(leader.end().await.ending, Ending::NotStarted(NotStarted::Withdrawn));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_request_at_a_full_quota_waits_for_room_on_a_node_that_answers() {
    let ecs = Ecs::start();
    ecs.fail_next("RunTask", &[LoseRequest, OverQuota, OverQuota]);
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&sh("exit 3"), 1..=1);
    leader.silent().await;
    leader.answers().await;
    assert_eq!(leader.end().await.ending, Ending::Exited { code: 3 });
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_stops_only_what_this_cluster_has_started_and_no_longer_wants() {
    let ecs = Ecs::start();
    let idle = |ecs: &mut proto::job::Ecs| ecs.default_image = IDLE_IMAGE.into();
    let (old, new) = (client(&ecs.url, 1, idle), client(&ecs.url, 2, idle));
    let stranger = client_of(ClusterId(uuid::Uuid::from_u128(9)), &ecs.url, 1, idle);
    // More than a page.
    let strays = (0..99).map(|number| (&old, number.to_string()));
    let others = [(&old, "kept"), (&new, "kept"), (&new, "ended"), (&stranger, "a")];
    for (driver, id) in strays.chain(others.map(|(driver, id)| (driver, id.to_owned()))) {
        driver.start(&Job::new(id, Vec::new())).await.unwrap();
    }
    let pruner = client(&ecs.url, 2, idle);
    let prune = || Pruning {
        wanted: Box::pin(async { Ok(["kept".to_owned()].into()) }),
        is_thorough: true,
    };
    assert_eq!(pruner.prune(prune()).await.unwrap(), 101);
    while pruner.prune(prune()).await.unwrap() > 0 {}
    let running = ecs.tasks().into_iter().filter(|task| task["lastStatus"] == "RUNNING");
    let running: Vec<_> = running.map(|task| task["startedBy"].clone()).collect();
    assert_eq!(running, ["windlass-2-kept", "windlass-1-a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requests_for_running_tasks_are_shared_and_paced() {
    let ecs = Ecs::start();
    let mut task = sh("");
    task.container.image = IDLE_IMAGE.into();
    let began = Instant::now();
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&task, 1..=150);
    for _ in 1..=150 {
        leader.started().await;
    }
    ecs.interrupt("SpotInterruption");
    for _ in 1..=150 {
        assert!(leader.end().await.describe().starts_with("interrupted: SpotInterruption"));
    }
    // A stall only allows more.
    let reads = ecs.requests("DescribeTasks") + ecs.requests("ListTasks");
    let seconds = began.elapsed().as_secs_f64();
    assert!(reads as f64 <= 1.0 + 5.0 * seconds && reads < 250, "{reads} in {seconds} s");
    assert_eq!(ecs.requests("RunTask"), 150);
}

#[tokio::test(flavor = "multi_thread")]
async fn output_is_read_from_any_offset_also_when_its_task_is_forgotten() {
    let ecs = Ecs::start();
    let mut leader = Leader::new(&ecs.url).await;
    leader.start(&sh("seq 3500"), 1..=1);
    let arn = leader.end().await.remote.id.clone();
    ecs.forget();
    ecs.fail_always("GetLogEvents", &[None, None, Some(Throttle)]);
    let all: String = (1..=3500).map(|number| format!("{number}\n")).collect();
    let driver = client(&ecs.url, 2, |_| ());
    for offset in [9000, 0, all.len(), 3893] {
        let mut read = Vec::new();
        loop {
            match driver.log("", Some(&arn), (offset + read.len()) as u64).await.unwrap() {
                part if part.is_empty() => break,
                part => read.extend(part),
            }
        }
        assert!(read == all.as_bytes()[offset..], "from {offset}");
    }
}
