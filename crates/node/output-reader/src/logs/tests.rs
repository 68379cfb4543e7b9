//! Tests of reading a run whose attempts ran on several nodes.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use history::{History, Settings};
use model::{ArraySpec, JobSpec, Outcome, TaskSpec, level};
use proto::record::command::Kind;
use proto::record::{self, Batch, Command, Header};
use proto::session::{ToControl, to_control};
use query::{View, Watchers};
use state_machine::State;
use tempfile::TempDir;
use tokio::sync::watch;

use super::reader::ReaderContext;
use super::*;
use crate::tests::{Control, PATIENCE, RUN, Session, Worker, attempt, node, numbered, report};

/// A control node, the workers 2 and 3, and a run with an array of four elements.
struct World {
    state: State,
    history: Arc<History>,
    control: Control,
    views: watch::Sender<Arc<View>>,
    watchers: Arc<Watchers>,
    _dir: TempDir,
}

impl World {
    fn new() -> World {
        let dir = TempDir::new().unwrap();
        let history = Arc::new(History::open(dir.path(), Settings::default()).unwrap());
        let mut world = World {
            state: State::new(),
            history,
            control: Control::new(None),
            views: watch::channel(Arc::new(View::default())).0,
            watchers: Arc::new(Watchers::default()),
            _dir: dir,
        };
        world.apply(Kind::CreateCluster(record::CreateCluster {
            cluster_id: vec![7; 16],
            incarnation: 1,
        }));
        for number in [2, 3] {
            world.apply(Kind::RegisterNode(record::RegisterNode {
                node_id: node(number).to_bytes(),
                name: format!("w{number}"),
                capacity: Some(model::Resources { cpu_milli: 8_000, memory_bytes: 0 }.into()),
                supervisor_id: vec![number; 16],
                lease_ms: 1,
                ..Default::default()
            }));
        }
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.array = Some(ArraySpec { first: 1, last: 4, step: 1, parallel_max: 0 });
        let spec = JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() };
        let job = proto::encode_job(&spec);
        world.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        world
    }

    fn apply(&mut self, kind: Kind) {
        let incarnation = u32::from(self.state.cluster().is_some());
        let header = Some(Header { level: level::HIGHEST, incarnation, ..Default::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        let applied = self.state.apply(self.state.applied() + 1, (0, 0), &batch);
        let refused = matches!(applied.answers[..], [state_machine::Answer::Refused(_)]);
        assert!(!refused, "{:?}", applied.answers);
        let facts = query::facts::facts(&applied.events, 1_000, level::HIGHEST);
        self.history.add([(self.state.applied(), facts)]);
        self.views.send_replace(Arc::new(View { state: self.state.clone(), ..View::default() }));
        self.watchers.notify(RUN);
    }

    /// Places the element with this index on a node.
    fn place(&mut self, on: u8, index: u32) {
        let ordinals = vec![record::Range { first: index - 1, last: index - 1 }];
        let pick =
            record::Pick { run: RUN.0, task: 0, ordinals, prefetched: false, borrows: false };
        let node_id = node(on).to_bytes();
        let picks = vec![pick];
        self.apply(Kind::Place(record::Place { node_id, epoch: 1, picks }));
    }

    /// Commits the outcome of the element with this index.
    fn end(&mut self, on: u8, index: u32, outcome: &Outcome) {
        let outcome = Some(outcome.clone().into());
        let ends = vec![proto::job::AttemptEnd { attempt: Some(attempt(index).into()), outcome }];
        let node_id = node(on).to_bytes();
        self.apply(Kind::Report(record::Report { node_id, epoch: 1, ends, ..Default::default() }));
    }

    fn lose(&mut self, number: u8) {
        let node_id = node(number).to_bytes();
        self.apply(Kind::LoseNode(record::LoseNode { node_id, epoch: 1 }));
    }

    fn read(&self, id: &str, follow: bool) -> Logs {
        self.read_with(id, LogsRequest { follow, ..LogsRequest::default() })
    }

    fn read_with(&self, id: &str, request: LogsRequest) -> Logs {
        let view = self.views.borrow().clone();
        let resolved = query::resolve(&view, &self.history, id).unwrap();
        let context = ReaderContext {
            views: self.views.subscribe(),
            watchers: self.watchers.clone(),
            history: query::HistoryReader::new(self.history.clone()),
            sources: self.control.sources.clone(),
            stopped: std::future::pending().boxed().shared(),
        };
        start(context, resolved, request)
    }
}

/// Reads until the output ends with `end`.
async fn up_to(logs: &mut Logs, end: &str) -> String {
    let mut all = String::new();
    while !all.ends_with(end) {
        let chunk = tokio::time::timeout(PATIENCE, logs.next()).await;
        let chunk = chunk.unwrap_or_else(|_| panic!("waited for {end:?} after {all:?}"));
        all += &shown(&chunk.unwrap().unwrap());
    }
    all
}

async fn rest(logs: &mut Logs) -> String {
    let mut all = String::new();
    while let Some(chunk) = tokio::time::timeout(PATIENCE, logs.next()).await.unwrap() {
        all += &shown(&chunk.unwrap());
    }
    all
}

fn shown(chunk: &Chunk) -> String {
    let text = String::from_utf8(chunk.data.clone()).unwrap();
    if chunk.stream == 3 { format!("{text}\n") } else { text }
}

/// Sends the node's report and waits until it arrives, by which time the tails before it are
/// stored.
async fn reported(session: &mut Session, index: u32, outcome: &Outcome) {
    session.words.send(report(&[(attempt(index), outcome)])).await.unwrap();
    let heard: ToControl = session.hear().await;
    assert!(matches!(heard.kind, Some(to_control::Kind::Report(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn output_of_two_nodes_is_merged_by_time() {
    let mut world = World::new();
    let mut two = Worker::new();
    let mut three = Worker::new();
    let _sessions =
        [Session::open(&two, 2, &world.control), Session::open(&three, 3, &world.control)];
    for (on, index) in [(2, 1), (3, 2), (3, 3)] {
        world.place(on, index);
    }
    two.write(attempt(1), 10, b"a\n");
    three.write(attempt(2), 20, b"b\n");
    two.write(attempt(1), 30_000, b"c\n");
    three.write(attempt(3), 40_000, b"d\n");
    two.write(attempt(1), 60_000, b"e\n");
    assert_eq!(rest(&mut world.read("1", false)).await, "a\nb\nc\nd\ne\n");
    assert_eq!(rest(&mut world.read("1[2-3]", false)).await, "b\nd\n");
    world.end(2, 1, &two.end(attempt(1)));
    two.local.live.forget(&[attempt(1)]);
    world.end(3, 2, &three.end(attempt(2)));
    assert_eq!(rest(&mut world.read("1", false)).await, "a\nb\nc\nd\ne\n", "ended or not");
}

#[tokio::test(flavor = "multi_thread")]
async fn following_includes_nodes_that_are_added_later() {
    let mut world = World::new();
    let mut two = Worker::new();
    let mut three = Worker::new();
    let _sessions =
        [Session::open(&two, 2, &world.control), Session::open(&three, 3, &world.control)];
    world.place(2, 1);
    let mut logs = world.read("1[1-3]", true);
    two.write(attempt(1), 10, b"first\n");
    assert_eq!(up_to(&mut logs, "first\n").await, "first\n");
    world.place(3, 2);
    three.write(attempt(2), 20, b"elsewhere\n");
    assert_eq!(up_to(&mut logs, "elsewhere\n").await, "elsewhere\n");
    // This attempt ends before the reader looks for its node.
    three.write(attempt(3), 30, b"quick\n");
    let quick = three.end(attempt(3));
    three.local.live.forget(&[attempt(3)]);
    two.write(attempt(1), 40, b"last words\n");
    world.end(2, 1, &two.end(attempt(1)));
    world.end(3, 2, &three.end(attempt(2)));
    world.place(3, 3);
    world.end(3, 3, &quick);
    let mut lines: Vec<String> = rest(&mut logs).await.lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["last words", "quick"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_loses_and_duplicates_nothing() {
    for follow in [false, true] {
        let mut world = World::new();
        let mut two = Worker::new();
        let words = numbered(0..100_000);
        for (count, part) in words.chunks(10_000).enumerate() {
            two.write(attempt(1), count as u64 * 100_000, part);
        }
        world.place(2, 1);
        let mut session = Session::open(&two, 2, &world.control);
        let mut logs = world.read("1[1]", follow);
        let mut all = up_to(&mut logs, "\n").await;
        for part in 1..4 {
            while all.len() < part * words.len() / 5 {
                all += &up_to(&mut logs, "\n").await;
            }
            session.disconnect().await;
            session = Session::open(&two, 2, &world.control);
        }
        world.end(2, 1, &two.end(attempt(1)));
        all += &rest(&mut logs).await;
        assert!(all.as_bytes() == words, "{} of {} bytes", all.len(), words.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn for_a_lost_node_tails_and_marks_are_shown() {
    let mut world = World::new();
    let mut two = Worker::new();
    let words = numbered(0..100_000);
    let mut session = Session::open(&two, 2, &world.control);
    (1..=4).for_each(|index| world.place(2, index));
    for (count, part) in words.chunks(50_000).enumerate() {
        two.write(attempt(1), count as u64 * 100_000, part);
    }
    two.write(attempt(2), 7, b"all of it\n");
    two.write(attempt(3), 8, b"half of it\n");
    for index in [1, 2] {
        let outcome = two.end(attempt(index));
        reported(&mut session, index, &outcome).await;
        world.end(2, index, &outcome);
    }
    let mut logs = world.read("1[1-3]", true);
    let followed = up_to(&mut logs, std::str::from_utf8(&words[799_000..]).unwrap()).await;
    assert_eq!(followed.len(), words.len() + "all of it\nhalf of it\n".len());
    session.disconnect().await;
    world.lose(2);
    world.apply(Kind::Cancel(record::Cancel { run: RUN.0, ..Default::default() }));
    let gone = "it was stored on node w2, which is gone]\n";
    // The reader has seen all output of the finished attempts. For the other one nobody knows.
    assert_eq!(rest(&mut logs).await, format!("[windlass: output may be missing here: {gone}"));
    let tail = std::str::from_utf8(&words[words.len() - (64 << 10)..]).unwrap();
    let mark = format!("[windlass: 717 KiB of output missing here: {gone}");
    assert_eq!(rest(&mut world.read("1[1]", false)).await, format!("{mark}{tail}"));
    assert_eq!(
        rest(&mut world.read("1[2]", false)).await,
        "all of it\n",
        "no mark where nothing is missing"
    );
    let marks = rest(&mut world.read("1[3-4]", false)).await;
    assert_eq!(marks, format!("[windlass: output may be missing here: {gone}").repeat(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_does_not_return_in_time_is_named_in_marks() {
    let mut world = World::new();
    let mut two = Worker::new();
    world.place(2, 1);
    world.place(2, 2);
    two.write(attempt(1), 7, b"words\n");
    let outcome = two.end(attempt(1));
    world.end(2, 1, &outcome);
    let begun = std::time::Instant::now();
    let all = rest(&mut world.read("1[1-2]", false)).await;
    let reason = "on node w2, which cannot be reached: it has no session]\n";
    let running = "[windlass: what one attempt has written so far cannot be shown: it lies ";
    let missing = "[windlass: 6 B of output missing here: it was stored ";
    let mut lines: Vec<&str> = all.split_inclusive('\n').collect();
    lines.sort();
    assert_eq!(lines, [format!("{missing}{reason}"), format!("{running}{reason}")]);
    assert!(begun.elapsed() >= Duration::from_secs(4), "it was waited for");
    // When the node returns, all of its output is available.
    let _session = Session::open(&two, 2, &world.control);
    assert_eq!(rest(&mut world.read("1", false)).await, "words\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn output_that_was_handed_over_is_whole_and_in_order_without_its_node() {
    let mut world = World::new();
    let mut two = Worker::new();
    (1..=2).for_each(|index| world.place(2, index));
    let words = numbered(0..100_000);
    for (count, part) in (1..).zip(words.chunks(20_000)) {
        two.write(attempt(1 + count % 2), u64::from(count) * 100_000, part);
    }
    for index in 1..=2 {
        world.end(2, index, &two.end(attempt(index)));
    }
    let sources = world.control.sources.clone();
    let uncopied = |world: &World| {
        crate::Uncopied::find(node(2), &world.views.borrow(), &world.history, &sources)
    };

    let mut left = uncopied(&world);
    assert_eq!(left.latest_run(), Some(RUN));
    assert!(matches!(left.copy(&sources).await, Err(crate::CopyError::Unreachable(_))));
    let session = Session::open(&two, 2, &world.control);
    assert_eq!(left.copy(&sources).await, Ok(()));
    assert_eq!(uncopied(&world).latest_run(), None);

    drop(session);
    world.lose(2);
    assert!(rest(&mut world.read("1", false)).await.as_bytes() == words);
}

#[tokio::test(flavor = "multi_thread")]
async fn output_lost_to_a_full_disk_is_marked_once() {
    let mut world = World::new();
    let mut two = Worker::new();
    let _session = Session::open(&two, 2, &world.control);
    (1..=2).for_each(|index| world.place(2, index));
    let mut followers = [world.read("1[1-2]", true), world.read("1[1-2]", true)];
    two.write(attempt(1), 10, b"some\n");
    let mut some = two.end(attempt(1));
    some.output_bytes = 5 + 2048;
    some.output_dropped_bytes = 2048;
    // Of the second attempt the disk stored nothing, not even its end frame.
    let none =
        Outcome { output: None, output_bytes: 3072, output_dropped_bytes: 3072, ..some.clone() };
    world.end(2, 1, &some);
    world.end(2, 2, &none);
    let mark = |size: &str| {
        format!("[windlass: {size} of output missing here: writing to the disk failed]\n")
    };
    let expected = format!("some\n{}{}", mark("2 KiB"), mark("3 KiB"));
    assert_eq!(rest(&mut world.read("1[1-2]", false)).await, expected);
    for follower in &mut followers {
        assert_eq!(rest(follower).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_readers_share_a_budget_and_delay_no_others() {
    let mut world = World::new();
    let mut two = Worker::new();
    let _session = Session::open(&two, 2, &world.control);
    world.place(2, 1);
    let words = numbered(0..1_000_000);
    for (count, part) in words.chunks(64 << 10).enumerate() {
        two.write(attempt(1), count as u64 * 100_000, part);
    }
    let stopped: Vec<Logs> = (0..40).map(|_| world.read("1[1]", true)).collect();
    // Each chunk has 64 KiB.
    let waiting = || stopped.iter().map(|logs| logs.chunks.len()).sum::<usize>();
    let deadline = std::time::Instant::now() + PATIENCE;
    while stopped.iter().any(|logs| logs.chunks.is_empty()) {
        assert!(std::time::Instant::now() < deadline, "{} wait", waiting());
        tokio::task::yield_now().await;
    }
    assert_eq!(rest(&mut world.read("1[1]", false)).await.len(), words.len());
    assert!(waiting() <= 256 + stopped.len(), "{} wait", waiting());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_end_of_long_output_is_sent_if_no_more_is_wanted() {
    const PART: usize = 40_000;
    let mut world = World::new();
    let mut two = Worker::new();
    let _session = Session::open(&two, 2, &world.control);
    world.place(2, 1);
    two.write_to(attempt(1), segments::Stream::Stderr, 1, b"warning\n");
    let words = numbered(0..500_000);
    for (count, part) in (1..).zip(words.chunks(PART)) {
        two.write(attempt(1), count * 100_000, part);
    }
    let stdout_bytes = (words.len() - PART) as u64;
    let expected = segments::Skipped { position: stdout_bytes + 8, stdout_bytes, stderr_bytes: 8 };

    for has_ended in [false, true] {
        if has_ended {
            world.end(2, 1, &two.end(attempt(1)));
            two.local.live.forget(&[attempt(1)]);
        }
        let read = |start| world.read_with("1[1]", LogsRequest { start, ..Default::default() });

        let mut logs = read(Start::NearEnd(1_000));
        let only = logs.next().await.unwrap().unwrap();
        assert_eq!(only.skipped, Some(expected));
        assert!(words.ends_with(&only.data) && only.data.len() == PART);
        assert_eq!(rest(&mut logs).await, "");

        let mut again = read(Start::At(Arc::new([(attempt(1), expected.position)].into())));
        assert!(rest(&mut again).await.as_bytes() == only.data);
    }
}
