//! Tests that every explanation has a reason and says what would change it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::Settings;
use model::{
    Actor, ArraySpec, Cause, Ending, JobSpec, NodeId, Outcome, Resources, RunId, StopCause,
    TaskSpec, TaskState, level,
};
use proto::record::command::Kind;
use proto::record::{self, Batch, Command, Header};
use reactor::control::Connection;
use state_machine::State;

use super::super::resolve::resolve;
use super::*;

mod failing_nodes;
mod faults;
mod images;
mod locks;
mod mass_silence;
mod parents;
mod planner;
mod pools;
mod preemption;
mod queue;
mod usage;

/// A cluster in which some nodes may be disconnected.
struct World {
    view: View,
    history: History,
    conditions: NodeConditions,
    _dir: tempfile::TempDir,
}

/// No real node has the id 0, which the templates of pools have.
fn id(node: u8) -> Vec<u8> {
    vec![node + 1; 16]
}

fn task(cpu_milli: u64) -> TaskSpec {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.resources = Resources { cpu_milli, memory_bytes: 0 };
    task
}

fn array(cpu_milli: u64, last: u32, parallel_max: u32) -> TaskSpec {
    let array = Some(ArraySpec { first: 1, last, step: 1, parallel_max });
    TaskSpec { array, ..task(cpu_milli) }
}

impl World {
    /// Creates nodes with these numbers of CPUs.
    fn new(nodes: &[u64]) -> World {
        let dir = tempfile::tempdir().unwrap();
        let history = History::open(dir.path(), Settings::default()).unwrap();
        let conditions = NodeConditions { now_ms: 1_000, ..NodeConditions::default() };
        let mut world = World { view: View::default(), history, conditions, _dir: dir };
        world.apply(Kind::CreateCluster(record::CreateCluster {
            cluster_id: vec![7; 16],
            incarnation: 1,
        }));
        for (at, cpus) in nodes.iter().enumerate() {
            world.register(at as u8, *cpus);
        }
        world
    }

    fn register(&mut self, node: u8, cpus: u64) {
        self.register_with(node, Resources { cpu_milli: cpus * 1000, memory_bytes: 0 });
    }

    fn register_with(&mut self, node: u8, capacity: Resources) {
        self.apply(Kind::RegisterNode(record::RegisterNode {
            node_id: id(node),
            name: format!("n{node}"),
            capacity: Some(capacity.into()),
            supervisor_id: vec![2; 16],
            boot_id: "first".into(),
            ..Default::default()
        }));
        self.ready(node, true);
    }

    fn ready(&mut self, node: u8, ready: bool) {
        let node = NodeId::from_bytes(&id(node)).unwrap();
        let connection = Connection { ready, ..Connection::default() };
        self.view.connections.insert(node, connection);
    }

    fn apply(&mut self, kind: Kind) {
        let state: &mut State = &mut self.view.state;
        let incarnation = u32::from(state.cluster().is_some());
        let time_ms = self.conditions.now_ms;
        let header =
            Some(Header { level: level::HIGHEST, incarnation, time_ms, ..Default::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        let applied = state.apply(state.applied() + 1, (0, 0), &batch);
        let refused = matches!(applied.answers[..], [state_machine::Answer::Refused(_)]);
        assert!(!refused, "{:?}", applied.answers);
        let facts = crate::facts::facts(&applied.events, time_ms, level::HIGHEST);
        self.history.add([(self.view.state.applied(), facts)]);
    }

    fn submit(&mut self, task: TaskSpec) {
        self.submit_as("ann", task);
    }

    fn submit_as(&mut self, owner: &str, task: TaskSpec) {
        let spec = JobSpec { owner: owner.into(), tasks: vec![task], ..JobSpec::default() };
        let job = proto::encode_job(&spec);
        self.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    }

    /// The current plan.
    /// `prefetched` is how many elements each node may get in advance.
    fn plan(&self, prefetched: u64) -> Vec<record::Place> {
        let ready = self.view.state.nodes().keys().filter(|id| self.view.is_ready(**id));
        let room = reactor::placement::PlacementInput::of(ready.map(|id| (*id, prefetched)));
        reactor::placement::plan(&self.view.state, &room).places
    }

    fn place(&mut self) {
        self.place_with(0);
    }

    fn place_with(&mut self, prefetched: u64) {
        for place in self.plan(prefetched) {
            self.apply(Kind::Place(place));
        }
    }

    /// Reports the start or the end of the first active attempt of a run.
    fn report(&mut self, run: u64, outcome: Option<Outcome>) {
        let of = self.view.state.run(RunId(run)).unwrap();
        let (ordinal, live) = of.tasks[0].live.get_min().unwrap();
        let attempt = Some(of.attempt(RunId(run), 0, *ordinal, live.number).into());
        let mut report =
            record::Report { node_id: live.node.to_bytes(), epoch: 1, ..Default::default() };
        match outcome {
            None => report.starts.push(proto::job::AttemptStart {
                attempt,
                started_us: 1_500_000,
                has_printed: false,
            }),
            Some(outcome) => {
                let outcome = Some(outcome.into());
                report.ends.push(proto::job::AttemptEnd { attempt, outcome });
            }
        }
        self.apply(Kind::Report(report));
    }

    fn cancel(&mut self, run: u64) {
        let because = Some(Cause::new(Actor::parse("user:ann"), "no longer needed").into());
        self.apply(Kind::Cancel(record::Cancel { run, because, ..Default::default() }));
    }

    /// Explains what `text` selects, and checks what must hold for all explanations.
    fn why(&self, text: &str) -> Vec<Why> {
        let resolved = resolve(&self.view, &self.history, text).unwrap();
        let answers = why(&self.view, &self.history, &resolved, &self.conditions);
        let selected: u64 = resolved.tasks.iter().map(|(_, ordinals)| ordinals.len()).sum();
        let actual: u64 = answers.iter().map(|answer| answer.count).sum();
        assert_eq!(actual, selected, "every element has one answer: {answers:#?}");
        for answer in &answers {
            assert!(!answer.reasons.is_empty(), "{answer:?}");
            for reason in &answer.reasons {
                assert!(reason.text.len() > 10 && !reason.text.contains("pending"), "{reason:?}");
                assert!(reason.change.len() > 10, "{reason:?}");
            }
        }
        answers
    }

    /// The state and reason codes of a single group.
    fn codes(&self, text: &str) -> (TaskState, Vec<ReasonCode>) {
        let answers = self.why(text);
        let [answer] = &answers[..] else { panic!("{answers:#?}") };
        (answer.state, answer.reasons.iter().map(|reason| reason.code).collect())
    }
}

use ReasonCode::*;
use TaskState::{Canceled, Failed, Queued, Running, Scheduled, Succeeded, TimedOut, Unknown};

fn exited(code: i32) -> Option<Outcome> {
    Some(Outcome::from_ending(Ending::Exited { code }))
}

#[test]
fn no_node_is_blamed_while_the_journal_is_away() {
    let mut world = World::new(&[1]);
    world.submit(task(1000));
    world.ready(0, false);
    assert!(world.why("1")[0].reasons[0].change.starts_with("start `windlass up` or the service"));
    world.conditions.journal_outage = Some("etcd does not answer".into());
    assert!(world.why("1")[0].reasons[0].change.ends_with("etcd does not answer"));
}

#[test]
fn a_node_that_the_task_excludes_need_not_be_started() {
    let mut world = World::new(&[1, 1]);
    let mut named = task(1000);
    named.nodes.names = vec!["n0".into()];
    world.submit(named);
    world.ready(0, false);
    world.ready(1, false);
    let why = world.why("1");
    let code_of = |node: &str| why[0].reasons.iter().find(|one| one.node == node).unwrap().code;
    assert_eq!([code_of("n0"), code_of("n1")], [NodeNotReady, NodeExcluded]);
}

#[test]
fn a_task_whose_node_was_removed_says_so() {
    let mut world = World::new(&[1, 1]);
    let mut named = task(1000);
    named.nodes.names = vec!["n0".into()];
    world.submit(named);
    let removal = record::RemoveNode { node_id: id(0), force: true, ..Default::default() };
    world.apply(Kind::RemoveNode(removal));
    assert_eq!(world.codes("1"), (Queued, vec![NoNode, NodeExcluded]));
    let reason = &world.why("1")[0].reasons[0];
    assert_eq!(reason.text, "it may run only on n0, and the cluster has no such node");
}

#[test]
fn start_delay_is_explained_with_its_time_left() {
    let mut world = World::new(&[1]);
    let mut spec = JobSpec { tasks: vec![task(1_000)], ..JobSpec::default() };
    spec.graph.start_delay_ms = 7_200_000;
    let job = proto::encode_job(&spec);
    world.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    world.conditions.now_ms += 1_800_000;

    let reason = &world.why("1")[0].reasons[0];
    assert!(reason.text.ends_with("02:00:01 UTC, 2h after its submission"), "{reason:?}");
    assert_eq!(reason.change, "that is in 1h 30m");
}

#[test]
fn a_drained_node_is_reported_with_the_actor() {
    let mut world = World::new(&[2]);
    world.submit(task(1000));
    world.place();
    let because = Some(Cause::new(Actor::parse("user:ann"), "disk").into());
    let drain =
        record::DrainNode { node_id: id(0), wait_ms: Some(60_000), because, ..Default::default() };
    world.apply(Kind::DrainNode(drain));
    world.submit(task(1000));
    let why = world.why("2");
    let reason = &why[0].reasons[0];
    assert_eq!(reason.code, ReasonCode::NodeDrained, "{why:?}");
    assert_eq!(reason.text, "node n0 takes no work: it is drained by user:ann: disk");
    assert_eq!(reason.change, "`windlass node resume n0` returns it to service");
    assert!(world.plan(0).is_empty());
    world.report(1, None);
    let why = world.why("1");
    let reason = &why[0].reasons[0];
    assert!(reason.text.ends_with("; the node is drained by user:ann: disk"), "{reason:?}");
    assert!(reason.change.ends_with("; the drain of its node stops it in 1m 0s"), "{reason:?}");
    assert_eq!(reason.until_ms, 61_000);
}

#[test]
fn a_queued_element_lists_all_obstacles() {
    let mut world = World::new(&[]);
    world.submit(task(1_000));
    assert_eq!(world.codes("1"), (Queued, vec![NoNode]));
    world.register(1, 2);
    assert_eq!(world.codes("1"), (Queued, vec![BeingPlaced]));
    world.place();
    world.submit(task(2_000));
    assert_eq!(world.codes("2"), (Queued, vec![NoRoom]));
    let answers = world.why("2");
    let expected = answers[0].expected.clone().unwrap();
    assert_eq!((expected.end_ms - expected.start_ms, &*expected.end_basis), (10_000, "default"));
    assert!(expected.start_text.contains("it waits for the end of run 1, guessed"), "{expected:?}");
    let reason = &answers[0].reasons[0];
    assert!(reason.text.contains("needs 2; 1 of 2 free"), "{}", reason.text);
    assert_eq!((reason.holders[0].run, reason.holders[0].elements), (RunId(1), 1));
    world.register(2, 1);
    world.ready(1, false);
    world.submit(task(2_000));
    assert_eq!(world.codes("3"), (Queued, vec![NodeNotReady, NodeTooSmall]));
    world.conditions.full_disk = Some("/data".into());
    world.conditions.closing = true;
    let all = vec![DiskReserve, GoingDown, NodeNotReady, NodeTooSmall];
    assert_eq!(world.codes("2"), (Queued, all));
}

#[test]
fn a_queued_element_lists_missing_headroom() {
    let mut world = World::new(&[4]);
    let roomy = |cpu_milli, placement: &str| {
        let placement = model::Placement::parse(placement).unwrap();
        TaskSpec { placement, ..task(cpu_milli) }
    };
    world.submit(task(2_000));
    world.place();
    world.submit(roomy(2_000, "spread,headroom=25%"));
    assert_eq!(world.codes("2"), (Queued, vec![Headroom]));
    let reason = world.why("2")[0].reasons[0].clone();
    assert!(
        reason.text.contains("would not keep 25% free: the task needs cpus 2, the node has cpus 4")
    );
    assert_eq!((reason.node.as_str(), reason.holders[0].run), ("n0", RunId(1)));
    world.submit(roomy(2_000, "spread,headroom=51%"));
    assert_eq!(world.codes("3"), (Queued, vec![NodeTooSmall]));
    world.submit(roomy(1_000, "spread,headroom=25%"));
    assert_eq!(world.codes("4"), (Queued, vec![BeingPlaced]));
}

#[test]
fn a_full_disk_is_named_also_while_the_node_is_busy() {
    let mut world = World::new(&[4]);
    let node = NodeId::from_bytes(&id(0)).unwrap();
    world.view.connections.get_mut(&node).unwrap().limits.free_disk_percent = Some(10);
    world.submit(task(4_000));
    world.place();
    let placement = model::Placement::parse("spread,headroom=25%,count=disk").unwrap();
    world.submit(TaskSpec { placement, ..task(1_000) });
    let text = &world.why("2")[0].reasons[0].text;
    assert!(text.ends_with("; also, only 10% of its disk is free, not 25%"), "{text}");
    assert_eq!(world.codes("2"), (Queued, vec![NoRoom]));
}

#[test]
fn a_queued_element_lists_prefetched_elements_before_it() {
    let mut world = World::new(&[2]);
    world.submit(task(2_000));
    world.place();
    world.submit(array(1_000, 3, 0));
    let ordinals = vec![record::Range { first: 0, last: 2 }];
    let picks = vec![record::Pick { run: 2, task: 0, ordinals, prefetched: true, borrows: false }];
    world.apply(Kind::Place(record::Place { node_id: id(0), epoch: 1, picks }));
    world.submit(task(1_000));
    assert_eq!(world.codes("3"), (Queued, vec![NoRoom, Behind]));
    let reason = world.why("3")[0].reasons[1].clone();
    assert_eq!((reason.node.as_str(), reason.holders[0].run), ("n0", RunId(2)));
    assert_eq!(
        (reason.holders[0].elements, reason.holders[0].reserved.resources.cpu_milli),
        (3, 3_000)
    );
    assert!(
        reason.text.starts_with("3 elements that are already waiting on node n0"),
        "{}",
        reason.text
    );
    // When the first element ends, two of them get its resources and one is left waiting.
    world.report(1, exited(0));
    let reason = world.why("3")[0].reasons[1].clone();
    assert_eq!(reason.holders[0].elements, 1);
    assert!(
        reason.text.starts_with("1 element that is already waiting on node n0"),
        "{}",
        reason.text
    );
    // Another node has enough free resources, so this one does not matter.
    world.register(1, 1);
    assert_eq!(world.codes("3"), (Queued, vec![BeingPlaced]));
}

#[test]
fn a_million_elements_form_a_few_groups() {
    let mut world = World::new(&[4]);
    world.submit(array(1_000, 1_000_000, 3));
    world.place();
    let answers = world.why("1");
    let actual: Vec<_> = answers.iter().map(|a| (a.state, a.count, a.id.as_str())).collect();
    assert_eq!(actual, [(Scheduled, 3, "1/main[1-3]"), (Queued, 999_997, "1/main[4-1000000]")]);
    assert_eq!(answers[1].reasons[0].code, ArrayLimit);
    assert_eq!(world.codes("1/main[500-600]"), (Queued, vec![ArrayLimit]));
}

#[test]
fn an_overdue_start_does_not_count_as_running() {
    let mut world = World::new(&[4]);
    let node = NodeId::from_bytes(&id(0)).unwrap();
    world.submit(array(0, 3, 0));
    world.place();
    assert_eq!(world.view.overdue(node, 2_000), 0, "it may start any moment");
    world.report(1, None);
    world.conditions.now_ms = 13_000;
    assert_eq!(world.view.overdue(node, 13_000), 2);
    let hangs = &world.why("1/main[2]")[0].reasons[0];
    assert!(hangs.change.contains("working directory"), "{hangs:?}");

    world.view.connections[&node].limits.tasks_max = 1;
    let waits = &world.why("1/main[2]")[0].reasons[0];
    assert!(waits.text.contains("not started it for 12.0s: the node may have"), "{waits:?}");
    assert!(waits.text.ends_with("(running tasks: 1)"), "{waits:?}");
    assert!(waits.change.starts_with("a task on that node ends"), "{waits:?}");
}

#[test]
fn a_queued_element_lists_a_node_at_its_task_limit() {
    let mut world = World::new(&[2]);
    world.submit(task(0));
    world.place();
    let node = NodeId::from_bytes(&id(0)).unwrap();
    world.view.connections[&node].limits.tasks_max = 1;
    world.submit(task(0));
    assert_eq!(world.codes("2"), (Queued, vec![NoRoom]));
    let reason = &world.why("2")[0].reasons[0];
    assert!(reason.text.starts_with("node n0 runs 1 task, and its limits of"), "{}", reason.text);
    assert_eq!(reason.holders[0].run, RunId(1));
}

#[test]
fn placed_elements_are_explained() {
    let mut world = World::new(&[1]);
    world.submit(task(1_000));
    world.place();
    assert_eq!(world.codes("1"), (Scheduled, vec![Starting]));
    let ordinals = vec![record::Range { first: 0, last: 0 }];
    world.submit(task(1_000));
    let picks = vec![record::Pick { run: 2, task: 0, ordinals, prefetched: true, borrows: false }];
    world.apply(Kind::Place(record::Place { node_id: id(0), epoch: 1, picks }));
    assert_eq!(world.codes("2"), (Scheduled, vec![WaitsForSeat]));
    // Memory is omitted because the task requests none.
    assert!(world.why("2")[0].reasons[0].text.ends_with("waits there for cpus 1"));
    assert_eq!(world.why("2")[0].reasons[0].holders[0].run, RunId(1));
    world.conditions.now_ms = 4_500;
    world.report(1, None);
    assert_eq!(world.codes("1"), (Running, vec![Runs]));
    let answer = &world.why("1")[0];
    assert_eq!((answer.since_ms, answer.attempts.len()), (1_500, 1));
    assert!(answer.reasons[0].text.contains("node n0 for 3.0s"), "{answer:?}");
    assert!(answer.reasons[0].change.contains("`windlass cancel 1` ends it"), "{answer:?}");
    world.cancel(1);
    assert_eq!(world.codes("1"), (TaskState::Stopping, vec![Stopping]));
    assert!(world.why("1")[0].reasons[0].text.contains("by user:ann: no longer needed"));
    assert_eq!(world.why("1")[0].since_ms, 0, "its start is not the start of the stop");
    world.ready(0, false);
    assert_eq!(world.codes("1"), (Unknown, vec![NodeSilent]));
    assert!(world.why("1")[0].reasons[0].text.contains("is back (canceled by user:ann"));
    assert_eq!(world.codes("2"), (Scheduled, vec![WaitsForSeat]));
}

#[test]
fn the_way_to_end_an_unlimited_wait_is_named() {
    let mut world = World::new(&[1]);
    world.submit(TaskSpec { on_lost: model::OnLost::Wait, ..task(1) });
    world.place();
    world.report(1, None);
    world.ready(0, false);
    assert!(world.why("1")[0].reasons[0].change.contains("confirm-off n0"));
}

#[test]
fn a_timeout_that_has_passed_is_named() {
    let mut world = World::new(&[1]);
    world.submit(TaskSpec { timeout_ms: 2_000, ..task(1_000) });
    world.place();
    world.report(1, None);
    let has_passed = |world: &World| world.why("1")[0].reasons[0].text.ends_with("2.0s has passed");
    assert!(!has_passed(&world));
    world.conditions.now_ms += 7_000;
    assert!(has_passed(&world));
}

#[test]
fn the_wait_for_a_reboot_names_a_timeout_only_while_there_is_one() {
    let mut world = World::new(&[1]);
    let each_node = Some(Box::new(model::EachNode { reboots: true, ..Default::default() }));
    world.submit(TaskSpec { timeout_ms: 60_000, each_node, ..task(1_000) });
    world.place();
    world.report(1, None);
    world.report(1, exited(0));
    let names_timeout = |world: &World| world.why("1")[0].reasons[0].change.contains("timeout");
    assert!(names_timeout(&world));

    let because = Some(Cause::new(Actor::parse("user:ann"), "").into());
    let none = record::SetTimeout { run: 1, may_raise: true, because, ..Default::default() };
    world.apply(Kind::SetTimeout(none));
    assert_eq!(world.codes("1").1, [WaitsForReboot]);
    assert!(!names_timeout(&world));
}

#[test]
fn a_backoff_is_explained() {
    let mut world = World::new(&[1]);
    let mut flaky = task(1_000);
    flaky.retries.attempts = 1;
    world.submit(flaky);
    world.place();
    world.report(1, exited(3));
    assert_eq!(world.codes("1"), (Queued, vec![Backoff]));
    let reason = world.why("1")[0].reasons[0].clone();
    assert!(reason.until_ms > 5_000, "{reason:?}");
    assert!(reason.text.contains("before attempt 2: the first failed on node n0;"), "{reason:?}");
    world.conditions.now_ms = 60_000;
    world.apply(Kind::AdvanceTime(record::AdvanceTime::default()));
    world.place();
    world.report(1, exited(3));
    assert_eq!(world.codes("1"), (Failed, vec![Ended]));
    let answer = &world.why("1")[0];
    assert_eq!(answer.attempts.len(), 2);
    let text = &answer.reasons[0].text;
    assert!(text.contains("exit code 3") && text.contains("allows 1 retry"), "{text}");
}

#[test]
fn a_loss_is_explained_by_its_own_rule_and_without_a_run_time() {
    for (spec, rule) in [
        (TaskSpec { on_lost: model::OnLost::Fail, ..task(1_000) }, "`--on-lost requeue`"),
        (TaskSpec { at_most_once: true, ..task(1_000) }, "at most once"),
        (TaskSpec { losses_max: 0, ..task(1_000) }, "`losses_max` is 0"),
    ] {
        let mut world = World::new(&[1]);
        world.submit(spec);
        world.place();
        world.report(1, Some(Outcome { started_us: 1, ..Outcome::from_ending(Ending::Gone) }));
        let text = &world.why("1")[0].reasons[0].text;
        assert!(text.ends_with(rule) && text.contains("on node n0;"), "{text}");
    }
}

#[test]
fn attempt_lost_to_a_shutdown_is_counted() {
    let mut world = World::new(&[1]);
    world.submit(task(1_000));
    world.place();
    let killed = Outcome::from_ending(Ending::Signaled { signal: 15 });
    world.report(1, Some(Outcome { stopped: Some(StopCause::Down), ..killed }));
    world.place();
    world.report(1, None);

    let text = &world.why("1")[0].reasons[0].text;
    assert!(text.contains("as attempt 2 (0 failed, 1 lost before)"), "{text}");
}

#[test]
fn every_outcome_is_explained() {
    let check = |outcome: Outcome, on_lost, state: TaskState, words: &str| {
        let mut world = World::new(&[1]);
        world.submit(TaskSpec { on_lost, ..task(1_000) });
        world.place();
        world.report(1, Some(outcome));
        assert_eq!(world.codes("1"), (state, vec![Ended]));
        let text = world.why("1")[0].reasons[0].text.clone();
        assert!(text.contains(words), "{text}");
    };
    let from_ending = Outcome::from_ending;
    let again = model::OnLost::Requeue;
    check(from_ending(Ending::Exited { code: 0 }), again, Succeeded, "exit code 0 on node n0");
    check(from_ending(Ending::Signaled { signal: 9 }), again, Failed, "SIGKILL");
    let stopped = Some(StopCause::Timeout);
    let ended = Outcome { stopped, ..from_ending(Ending::Signaled { signal: 15 }) };
    check(ended, again, TimedOut, "; it ran longer than its timeout; the job allows no retry");
    check(from_ending(Ending::Gone), model::OnLost::Fail, TaskState::Lost, "nobody saw");
    let missing = model::NotStarted::NotFound("no such file".into());
    check(from_ending(Ending::NotStarted(missing)), again, TaskState::Dead, "no such file");
    let mut world = World::new(&[1]);
    world.submit(array(1_000, 10, 0));
    world.cancel(1);
    assert_eq!(world.codes("1"), (Canceled, vec![Ended]));
    assert!(world.why("1")[0].reasons[0].text.contains("user:ann: no longer needed"));
}

#[test]
fn failures_of_an_array_are_grouped_by_kind() {
    let mut world = World::new(&[10]);
    world.submit(array(1_000, 10, 0));
    world.place();
    for code in [0, 3, 0, 0, 4, 0, 3, 0, 0, 0] {
        world.report(1, exited(code));
    }
    let answers = world.why("1");
    let actual: Vec<_> = answers.iter().map(|a| (a.state, a.id.as_str())).collect();
    let rest = (Succeeded, "1/main[1,3-4,6,8-10]");
    assert_eq!(actual, [(Failed, "1/main[2,7]"), (Failed, "1/main[5]"), rest]);
}

#[test]
fn typical_times_come_from_similar_runs() {
    let mut world = World::new(&[1]);
    for run in 1..=5 {
        world.submit(task(1_000));
        world.place();
        let ended_us = 1_000_000 + run * 2_000_000;
        let ran = Outcome { started_us: 1_000_000, ended_us, ..exited(0).unwrap() };
        world.report(run, Some(ran));
        world.conditions.now_ms += 1_000;
    }
    world.submit(task(1_000));
    world.place();
    world.submit(task(1_000));
    let usual = world.why("7")[0].usual.unwrap();
    assert_eq!((usual.attempts, usual.run_ms), (5, 6_000));
    assert_eq!(usual.wait_ms, Some(0), "nothing stands before it");
}

#[test]
fn a_drained_node_that_is_off_has_to_be_started_too() {
    let mut world = World::new(&[1]);
    world.submit(task(1000));
    world.apply(Kind::DrainNode(record::DrainNode { node_id: id(0), ..Default::default() }));
    world.ready(0, false);
    assert_eq!(
        world.why("1")[0].reasons[0].change,
        "start `windlass up` or the service on n0 again, then `windlass node resume n0`"
    );
}

#[test]
fn an_element_of_a_drained_node_that_is_off_says_so_too() {
    let mut world = World::new(&[1]);
    let each_node = Some(Box::new(model::EachNode { wait_ms: 60_000, ..Default::default() }));
    world.submit(TaskSpec { each_node, ..task(1000) });
    world.apply(Kind::DrainNode(record::DrainNode { node_id: id(0), ..Default::default() }));
    world.ready(0, false);
    let change = &world.why("1")[0].reasons[0].change;
    assert!(change.starts_with("start `windlass up` or the service on n0 again"), "{change}");
}
