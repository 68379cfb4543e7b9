//! Tests of queries on a state and a history created for them.

use history::{AttemptFact, Fact, History, RunFilter, Settings, StateSet};
use model::{
    Actor, ArraySpec, Cause, Ending, Fence, JobSpec, NodeId, Outcome, RangeSet, Refused, RunId,
    TaskSpec, TaskState, level,
};
use proto::record::command::Kind;
use proto::record::{self, Batch, Command, Header};
use state_machine::State;

use super::*;
use crate::view::View;

/// A cluster of one node.
pub(crate) struct World {
    state: State,
    pub(crate) history: History,
    _dir: tempfile::TempDir,
    index: u64,
    /// The time of the next batches.
    pub(crate) time_ms: u64,
}

fn spec(count: u32) -> JobSpec {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.array = Some(ArraySpec { first: 1, last: 2 * count, step: 2, parallel_max: 0 });
    JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() }
}

impl World {
    pub(crate) fn new() -> World {
        let dir = tempfile::tempdir().unwrap();
        let history = History::open(dir.path(), Settings::default()).unwrap();
        let mut world = World { state: State::new(), history, _dir: dir, index: 0, time_ms: 0 };
        world.apply(Kind::CreateCluster(record::CreateCluster {
            cluster_id: vec![7; 16],
            incarnation: 1,
        }));
        world.apply(Kind::RegisterNode(record::RegisterNode {
            node_id: vec![1; 16],
            capacity: Some(model::Resources { cpu_milli: 4_000_000, memory_bytes: 0 }.into()),
            supervisor_id: vec![2; 16],
            ..Default::default()
        }));
        world
    }

    pub(crate) fn apply(&mut self, kind: Kind) {
        let incarnation = u32::from(self.state.cluster().is_some());
        let header = Some(Header {
            level: level::HIGHEST,
            incarnation,
            time_ms: self.time_ms,
            ..Default::default()
        });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        let applied = self.state.apply(self.state.applied() + 1, (0, 0), &batch);
        assert!(
            !matches!(applied.answers[..], [state_machine::Answer::Refused(_)]),
            "{:?}",
            applied.answers
        );
        let facts = crate::facts::facts(&applied.events, 1_000, level::HIGHEST);
        self.history.add([(self.state.applied(), facts)]);
    }

    pub(crate) fn submit(&mut self, spec: &JobSpec) {
        let job = proto::encode_job(spec);
        self.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    }

    /// Registers a job with the rights of the token or the person that has this id.
    pub(crate) fn register_as(&mut self, author: &str, definition: &model::JobDefinition) {
        let job = record::JobToApply {
            definition: proto::encode_definition(definition),
            digest: vec![0; 16],
            if_version: None,
        };
        self.apply(Kind::ApplyJobs(record::ApplyJobs {
            jobs: vec![job],
            from: Some(record::RequestSource { token: author.to_owned(), ..Default::default() }),
            ..Default::default()
        }));
    }

    pub(crate) fn place(&mut self, run: u64, first: u32, last: u32) {
        let ordinals = vec![record::Range { first, last }];
        let pick = record::Pick { run, task: 0, ordinals, prefetched: false, borrows: false };
        self.apply(Kind::Place(record::Place {
            node_id: vec![1; 16],
            epoch: 1,
            picks: vec![pick],
        }));
    }

    fn cancel(&mut self, run: u64, first: u32, last: u32) {
        let ordinals = vec![record::Range { first, last }];
        self.apply(Kind::Cancel(record::Cancel { run, ordinals, ..Default::default() }));
    }

    /// Reports the end of an attempt.
    pub(crate) fn end(&mut self, run: u64, ordinal: u32, code: i32) {
        self.end_with(run, ordinal, Outcome::from_ending(Ending::Exited { code }));
    }

    pub(crate) fn end_with(&mut self, run: u64, ordinal: u32, outcome: Outcome) {
        let live = self.state.run(RunId(run)).unwrap().tasks[0].live[&ordinal].clone();
        let attempt =
            self.state.run(RunId(run)).unwrap().attempt(RunId(run), 0, ordinal, live.number);
        let ended =
            proto::job::AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
        self.apply(Kind::Report(record::Report {
            node_id: vec![1; 16],
            epoch: 1,
            ends: vec![ended],
            ..Default::default()
        }));
    }

    /// Adds the end of an element to history only, which may be newer than the state.
    fn tell(&mut self, run: u64, ordinal: u32, code: i32) {
        let outcome = Outcome::from_ending(Ending::Exited { code });
        let state = outcome.state(&[]);
        let fact = AttemptFact {
            run: RunId(run),
            task: 0,
            ordinal,
            number: 1,
            fence: Fence(1),
            node: NodeId::from_bytes(&[1; 16]).unwrap(),
            placed_ms: 5,
            outcome,
            occupancy: Default::default(),
            because: None,
            state,
        };
        self.index = self.index.max(1_000_000) + 1;
        self.history.add([(self.index, vec![Fact::Attempt(fact)])]);
    }

    /// Restores a snapshot of this cluster into an empty directory. Snapshots of the first release
    /// (`tells` is false) contain only the state.
    fn restored(&self, tells: bool) -> World {
        let ended = |run, task| {
            tells.then(|| snapshot::unsuccessful(&self.history, &self.state, run, task))?
        };
        let mut reader = state_machine::snapshot::Reader::new();
        state_machine::snapshot::encode_with_unsuccessful(&self.state, &ended)
            .for_each(|piece| reader.push(&piece).unwrap());
        let (state, ended) = reader.finish_with_unsuccessful().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let history = History::open(dir.path(), Settings::default()).unwrap();
        let mut rest = record::SnapshotHistory::default();
        for piece in snapshot::history(&self.history, &self.state).filter(|_| tells) {
            rest.attempts.extend(piece.attempts);
            rest.children.extend(piece.children);
        }
        history.add([(state.applied(), snapshot::facts(&state, ended, rest))]);
        World { state, history, _dir: dir, index: 0, time_ms: 0 }
    }

    pub(crate) fn view(&self) -> View {
        View { state: self.state.clone(), ..View::default() }
    }

    fn resolve(&self, text: &str) -> Resolved {
        resolve(&self.view(), &self.history, text).unwrap()
    }

    /// The index and state of each element shown.
    fn shown(&self, text: &str, limit: usize) -> Vec<(u32, TaskState)> {
        let detail = detail(&self.view(), &self.history, &self.resolve(text), &[], limit);
        detail.elements.iter().map(|status| (status.element.index, status.state)).collect()
    }
}

use TaskState::{Canceled, Failed, Queued, Scheduled, Succeeded};

#[test]
fn queued_elements_are_listed_last() {
    let mut world = World::new();
    world.submit(&spec(10));
    world.place(1, 2, 3);
    world.cancel(1, 5, 7);
    world.tell(1, 0, 3);
    let told = [
        (1, Failed),
        (5, Scheduled),
        (7, Scheduled),
        (11, Canceled),
        (13, Canceled),
        (15, Canceled),
    ];
    let waiting = [(3, Queued), (9, Queued), (17, Queued), (19, Queued)];
    let all: Vec<_> = told.into_iter().chain(waiting).collect();
    for limit in 0..=11 {
        assert_eq!(world.shown("1", limit), all[..limit.min(10)], "{limit}");
    }
    assert_eq!(
        world.shown("1/main[5-9,13]", 9),
        [(5, Scheduled), (7, Scheduled), (13, Canceled), (9, Queued)]
    );
    world.history.flush().unwrap();
    assert_eq!(world.shown("1", 11), all);
}

#[test]
fn progress_counts_elements_neither_queued_nor_placed() {
    let mut world = World::new();
    world.submit(&spec(10));
    world.place(1, 2, 3);
    world.cancel(1, 5, 7);
    let check = |ordinals: RangeSet, ended| {
        let tasks = vec![(0, ordinals.clone())];
        let resolved = Resolved { tasks, whole: false, ..world.resolve("1") };
        let expected = Progress { ended, total: ordinals.len(), is_done: ended == ordinals.len() };
        assert_eq!(progress(&world.view(), &resolved), expected, "{ordinals}");
    };
    check(RangeSet::from_iter([0..=9]), 3);
    check(RangeSet::from_iter([0..=1, 3..=5, 7..=8]), 2);
    check(RangeSet::from_iter([5..=7]), 3);
    check(RangeSet::from_iter([2..=3]), 0);
    let whole = progress(&world.view(), &world.resolve("1"));
    assert_eq!(whole, Progress { ended: 3, total: 10, is_done: false });
}

#[test]
fn a_held_run_says_who_holds_it() {
    let mut world = World::new();
    world.submit(&spec(2));
    let held = |world: &World| {
        detail(&world.view(), &world.history, &world.resolve("1"), &[], 0).summary.held
    };
    assert_eq!(held(&world), None);
    let because = Cause::new(Actor::parse("user:ann"), "after the backup");
    let hold = record::HoldRun { run: 1, because: Some(because.clone().into()), from: None };
    world.apply(Kind::HoldRun(hold));
    assert_eq!(held(&world), Some(because.into()));
    world.apply(Kind::ReleaseRun(record::ReleaseRun { run: 1, ..Default::default() }));
    assert_eq!(held(&world), None);
}

#[test]
fn only_whole_runs_that_have_not_ended_can_be_held() {
    let mut world = World::new();
    world.submit(&spec(2));
    world.submit(&spec(1));
    world.cancel(2, 0, 0);
    let hold = |id: &str| world.resolve(id).active_run("hold");
    assert_eq!(hold("1"), Ok(RunId(1)));
    for part in ["1/main", "1/main[1]", "1#1"] {
        assert!(matches!(hold(part), Err(Refused::Invalid(_))), "{part}");
    }
    assert!(matches!(hold("2"), Err(Refused::Conflict(_))));
}

#[test]
fn a_selection_ends_like_its_first_failure() {
    let mut world = World::new();
    world.submit(&spec(10));
    world.place(1, 0, 9);
    [0, 0, 3, 0, 4].into_iter().zip(0..).for_each(|(code, ordinal)| world.tell(1, ordinal, code));
    let check = |text: &str, code, words: &str| {
        let end = end(&world.view(), &world.history, &world.resolve(text));
        assert_eq!((end.exit_code, end.summary.as_str()), (code, words), "{text}");
    };
    check("1/main[1,3,7]", 0, "succeeded");
    check("1/main[1-9]", 3, "failed: exit code 3");
    check("1/main[7-9]", 4, "failed: exit code 4");
}

#[test]
fn queries_do_not_depend_on_the_array_size() {
    let mut world = World::new();
    world.submit(&spec(10_000_000));
    world.place(1, 9_000_000, 9_000_001);
    world.cancel(1, 0, 4_999_999);
    let begun = std::time::Instant::now();
    for _ in 0..100 {
        assert_eq!(world.shown("1", 2), [(1, Canceled), (3, Canceled)]);
        assert_eq!(world.shown("1/main[18000001]", 2), [(18_000_001, Scheduled)]);
        let resolved = world.resolve("1/main[3-19999999]");
        let expected = Progress { ended: 4_999_999, total: 9_999_999, is_done: false };
        assert_eq!(progress(&world.view(), &resolved), expected);
        let end = end(&world.view(), &world.history, &world.resolve("1/main[1-1001]"));
        assert_eq!((end.exit_code, end.summary.as_str()), (130, "canceled: before it started"));
    }
    // Examining each element would take a hundred times as long.
    assert!(begun.elapsed() < std::time::Duration::from_secs(60), "{:?}", begun.elapsed());
}

#[test]
fn pages_contain_active_and_finished_runs() {
    let mut world = World::new();
    for n in 1..=30u32 {
        let mut job = spec(2);
        job.name = if n % 2 == 0 { "even".into() } else { String::new() };
        job.labels = vec![("n".into(), (n % 5).to_string())];
        world.submit(&job);
        if n % 3 == 0 {
            world.cancel(u64::from(n), 0, 1);
        }
    }
    let list = |filter: &RunFilter, all| {
        let mut found = Vec::new();
        let mut before = RunId(u64::MAX);
        loop {
            let page = runs(&world.view(), &world.history, filter, all, before, 4);
            assert!(page.runs.len() <= 4);
            found.extend(page.runs.iter().map(|run| run.run));
            match page.next {
                Some(next) => before = next,
                None => return found,
            }
        }
    };
    let check = |filter: RunFilter, all, wants: &dyn Fn(u64) -> bool| {
        let expected: Vec<u64> = (1..=30).rev().filter(|n| wants(*n)).collect();
        assert_eq!(list(&filter, all), expected, "{filter:?}");
    };
    let any = RunFilter::default;
    check(any(), true, &|_| true);
    check(any(), false, &|n| n % 3 > 0);
    check(RunFilter { name: Some("even".into()), ..any() }, true, &|n| n % 2 == 0);
    check(RunFilter { labels: vec![("n".into(), "1".into())], ..any() }, true, &|n| n % 5 == 1);
    let states = StateSet::from_iter([Canceled]);
    check(RunFilter { states, ..any() }, true, &|n| n % 3 == 0);
    let states = StateSet::from_iter([Queued]);
    check(RunFilter { states, ..any() }, true, &|n| n % 3 > 0);
    check(RunFilter { exit_code: Some(130), ..any() }, true, &|n| n % 3 == 0);
    check(RunFilter { owner: Some("bob".into()), ..any() }, true, &|_| false);
    let ended = world.resolve("even");
    assert_eq!((ended.run, ended.spec.name.as_str()), (RunId(30), "even"));
    let summary = detail(&world.view(), &world.history, &ended, &[], 0).summary;
    assert_eq!(
        (summary.state.parse(), summary.exit_code, summary.elements),
        (Ok(Canceled), Some(130), 2)
    );
}

#[test]
fn a_rerun_includes_carried_over_results() {
    let mut world = World::new();
    world.submit(&spec(4));
    world.place(1, 0, 1);
    world.cancel(1, 2, 3);
    world.end(1, 0, 0);
    world.end(1, 1, 3);
    let ordinals = vec![record::Range { first: 1, last: 2 }];
    let taken = |state: TaskState| record::StateCount { state: state.name().into(), count: 1 };
    let failure = record::Failure { ordinal: 3, exit_code: 130, summary: "canceled".into() };
    let taken = vec![taken(Succeeded), taken(Canceled)];
    let task = record::RerunTask {
        ordinals,
        carried_over: taken,
        failure: Some(failure),
        ..Default::default()
    };
    let rerun = Some(record::Rerun { of: 1, tasks: vec![task] });
    let job = proto::encode_job(&spec(4));
    world.apply(Kind::SubmitJob(record::SubmitJob { job, rerun, ..Default::default() }));
    assert_eq!(world.shown("2", 9), [(1, Succeeded), (7, Canceled), (3, Queued), (5, Queued)]);
    world.place(2, 1, 2);
    world.end(2, 1, 0);
    assert_eq!(
        world.shown("2", 9),
        [(1, Succeeded), (3, Succeeded), (5, Scheduled), (7, Canceled)]
    );
    world.end(2, 2, 0);
    let all = [(1, Succeeded), (3, Succeeded), (5, Succeeded), (7, Canceled)];
    assert_eq!(world.shown("2", 9), all);
    let check = |text: &str, code| {
        assert_eq!(
            end(&world.view(), &world.history, &world.resolve(text)).exit_code,
            code,
            "{text}"
        );
    };
    check("2/main[1-5]", 0);
    check("2/main[7]", 130);
    check("1/main[1-5]", 3);
}

#[test]
fn failed_elements_are_still_failed_after_a_restore() {
    let mut world = World::new();
    world.submit(&spec(6));
    world.place(1, 0, 3);
    world.cancel(1, 5, 5);
    world.end(1, 0, 0);
    world.end(1, 1, 3);
    world.end(1, 2, 4);
    let all = world.shown("1", 9);
    assert_eq!(all[..3], [(1, Succeeded), (3, Failed), (5, Failed)]);
    let mut restored = world.restored(true);
    assert_eq!(restored.shown("1", 9), all);
    let code =
        |world: &World, text| end(&world.view(), &world.history, &world.resolve(text)).exit_code;
    assert_eq!(code(&restored, "1/main[5]"), 4, "its attempt is told as it was");
    // The restored records are still valid after the run has ended.
    restored.end(1, 3, 0);
    restored.place(1, 4, 4);
    restored.end(1, 4, 0);
    assert!(restored.state.run(RunId(1)).is_none());
    let failed = StateSet::UNSUCCESSFUL;
    let all = RangeSet::from_iter([0..=5]);
    let found = restored.history.elements(RunId(1), 0, &all, failed);
    assert_eq!(found.map(|told| told.first()).collect::<Vec<_>>(), [1, 2, 5]);
}

#[test]
fn a_restored_rerun_includes_carried_over_results() {
    let mut world = World::new();
    world.submit(&spec(3));
    world.place(1, 0, 2);
    (0..3).for_each(|ordinal| world.end(1, ordinal, ordinal as i32));
    let ordinals = vec![record::Range { first: 1, last: 1 }];
    let taken = |state: TaskState| record::StateCount { state: state.name().into(), count: 1 };
    let taken = vec![taken(Succeeded), taken(Failed)];
    let task =
        record::RerunTask { ordinals, carried_over: taken, failure: None, ..Default::default() };
    let rerun = Some(record::Rerun { of: 1, tasks: vec![task] });
    let job = proto::encode_job(&spec(3));
    world.apply(Kind::SubmitJob(record::SubmitJob { job, rerun, ..Default::default() }));
    let all = [(1, Succeeded), (5, Failed), (3, Queued)];
    assert_eq!(world.shown("2", 9), all);
    assert_eq!(world.restored(true).shown("2", 9), all);
}

#[test]
fn a_snapshot_of_the_first_release_contains_one_failure() {
    let mut world = World::new();
    world.submit(&spec(3));
    world.place(1, 0, 1);
    world.end(1, 0, 0);
    world.end(1, 1, 3);
    let all = [(1, Succeeded), (3, Failed), (5, Queued)];
    assert_eq!(world.restored(false).shown("1", 9), all);
}

#[test]
fn last_resolves_to_the_latest_existing_run() {
    let mut world = World::new();
    let last = |world: &World| {
        let owner = model::Observer { owner: spec(1).owner, ..Default::default() };
        let wanted = model::RunSelector::Last;
        let found = crate::own::latest_of(
            &world.view(),
            &world.history,
            &owner,
            &wanted,
            model::Purpose::Look,
        );
        found.map(|run| run.0).ok()
    };
    assert_eq!(last(&world), None);
    world.submit(&spec(1));
    world.submit(&spec(1));
    assert_eq!(last(&world), Some(2));
    let how = "restore".to_owned();
    let recover = record::Recover { incarnation: 2, last_run: 1_000, how, ..Default::default() };
    world.apply(Kind::Recover(recover));
    assert_eq!(world.state.last_run(), RunId(1_000));
    assert_eq!(last(&world), Some(2), "a restore leaves numbers out");
}

#[test]
fn damaged_records_are_reported_and_hide_no_others() {
    let mut world = World::new();
    world.submit(&spec(5_000));
    world.place(1, 0, 4_999);
    (0..5_000).for_each(|ordinal| world.tell(1, ordinal, i32::from(ordinal == 4_998)));
    world.history.flush().unwrap();
    let dir = world._dir.path();
    let mut paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let part = paths.find(|path| path.is_file()).unwrap();
    let mut bytes = std::fs::read(&part).unwrap();
    bytes[300] ^= 1; // In the first block of attempts, after its header.
    std::fs::write(&part, bytes).unwrap();
    let status = |text: &str| {
        // The state no longer contains the run.
        let resolved = world.resolve(text);
        let detail = detail(
            &View::default(),
            &world.history,
            &Resolved { ended: Some(head()), ..resolved },
            &[],
            10,
        );
        detail.elements
    };
    let damaged = &status("1/main[1]")[0];
    assert_eq!(damaged.state, TaskState::Unknown);
    assert!(damaged.because.as_ref().unwrap().reason.contains("damaged"), "{damaged:?}");
    assert_eq!(status("1/main[9999]")[0].state, Succeeded);
    let resolved = Resolved { ended: Some(head()), ..world.resolve("1/main[1-9999]") };
    let ended = end(&View::default(), &world.history, &resolved);
    assert_eq!((ended.exit_code, ended.summary.as_str()), (1, "failed: exit code 1"));
    let resolved = Resolved { ended: Some(head()), ..world.resolve("1/main[1-9]") };
    let ended = end(&View::default(), &world.history, &resolved);
    assert_eq!(ended.exit_code, 0, "no element of that block failed, as its header says");
}

fn head() -> history::RunHead {
    let mut world = World::new();
    world.submit(&spec(1));
    world.cancel(1, 0, 0);
    match world.history.head(RunId(1)) {
        history::Lookup::Found(head) => head,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_summary_truncates_a_long_command() {
    let mut job = spec(1);
    job.tasks[0].command = vec!["sh".into(), "x".repeat(1_000), "y".into()];
    let shown = crate::facts::command(&job);
    assert_eq!((shown.chars().count(), &shown[..5]), (200, "sh xx"));
    assert!(shown.ends_with('…'), "{shown}");
}
