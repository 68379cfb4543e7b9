//! The options of a task's process.

use model::job::ExpectedFile;
use model::{Ending, NotStarted, Outcome, ProcessOptions, RawWord, TaskSpec, Ulimit};
use proto::supervisor::to_supervisor::Kind as Request;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use segments::{Store, Stream};

use super::support::*;

/// What an attempt has written to its standard output. It must succeed, and write nothing else.
#[track_caller]
fn stdout(node: &mut Node, index: u32) -> Vec<u8> {
    let outcome = node.end(index);
    assert_eq!(outcome.ending, Ending::Exited { code: 0 });
    let store = Store::open(node.path("output"));
    let extents = store.ended(outcome.output.unwrap()).unwrap();
    let mut written = Vec::new();
    for chunk in store.read(attempt(index), &extents).map(Result::unwrap) {
        assert_eq!(chunk.stream, Stream::Stdout, "{}", String::from_utf8_lossy(&chunk.data));
        written.extend(chunk.data);
    }
    written
}

#[test]
fn umask_nice_value_and_limits_are_those_of_the_task() {
    let mut node = Node::new();
    let ulimits = ["nofile=300:400", "cpu=1000:2000"];
    let mut spec = shell("umask; nice; ulimit -S -n; ulimit -H -n; ulimit -S -t; ulimit -H -t");
    spec.process = ProcessOptions {
        umask: Some(0o027),
        nice: Some(19),
        ulimits: ulimits.map(|text| Ulimit::parse(text).unwrap()).to_vec(),
        ..ProcessOptions::default()
    }
    .into();
    node.start(&spec, &[1]);
    let found = String::from_utf8(stdout(&mut node, 1)).unwrap();
    assert_eq!(found, "0027\n19\n300\n400\n1000\n2000\n");
}

#[test]
fn a_task_does_not_start_with_a_stale_copy_of_its_script() {
    let mut node = Node::new();
    let script = node.path("t.sh");
    std::fs::write(&script, "old").unwrap();
    let future_ms = system::now_ms() + 60_000;

    let cases = [
        ("t.sh", "old", future_ms, "", false),
        ("t.sh", "new", future_ms, "", true),
        ("t.sh", "new", future_ms, "log", true),
        ("t.sh", "new", 1, "", false),
        ("missing", "new", future_ms, "", false),
    ];
    for (index, (path, content, since_ms, output, is_stale)) in (1..).zip(cases) {
        let mut spec = shell("true");
        spec.cwd = script.parent().unwrap().display().to_string();
        spec.process.output.stdout = output.to_owned();
        let digest = ExpectedFile::digest_with(ExpectedFile::EMPTY, content.as_bytes());
        spec.process.expected_files = vec![ExpectedFile { path: path.into(), digest, since_ms }];

        let outcome = node.run(&spec, index);
        assert_eq!(outcome.describe().contains("`--upload`"), is_stale, "{index}: {outcome:?}");
        assert_eq!(outcome.ending == Ending::Exited { code: 0 }, !is_stale, "{index}: {outcome:?}");
    }
}

/// Runs an attempt as a user without special rights.
#[track_caller]
fn run_without_rights(node: &mut Node, spec: &TaskSpec, index: u32) -> Outcome {
    let mut start = node.start_message(spec, &[index]);
    if rustix::process::getuid().is_root() {
        start.run_as = "nobody".into();
    }
    node.send(Request::Start(start));
    node.end(index)
}

#[test]
fn a_task_gets_no_more_than_its_user_may_have() {
    let mut node = Node::new();
    // Tasks inherit these limits, and only root can exceed them.
    for resource in [Resource::Core, Resource::Nice] {
        let none = Rlimit { current: Some(0), maximum: Some(0) };
        prlimit(Pid::from_raw(node.supervisor.id() as i32), resource, none).unwrap();
    }
    let mut high = task(&["true"]);
    high.process.ulimits = vec![Ulimit::parse("core=0:1").unwrap()];
    let mut urgent = task(&["true"]);
    urgent.process.nice = Some(-1);
    for (spec, index, option) in [(high, 1, "ulimit `core`"), (urgent, 2, "nice value")] {
        let outcome = run_without_rights(&mut node, &spec, index);
        let Ending::NotStarted(NotStarted::Refused(why)) = &outcome.ending else {
            panic!("{outcome:?}")
        };
        assert!(why.contains(option), "{why}");
    }
    assert!(node.started.is_empty(), "neither was ever started");
}

#[test]
fn merged_output_keeps_its_order() {
    let mut node = Node::new();
    let mut spec =
        shell("i=0; while [ $i -lt 300 ]; do echo $i; i=$((i+1)); echo $i >&2; i=$((i+1)); done");
    spec.process.merge_output = true;
    node.start(&spec, &[1]);
    let expected: String = (0..300).map(|number| format!("{number}\n")).collect();
    assert_eq!(String::from_utf8(stdout(&mut node, 1)).unwrap(), expected);
}

#[test]
fn each_attempt_reads_all_of_the_standard_input() {
    let mut node = Node::new();
    let content = b"first\n\0\xff last".to_vec();
    // No attempt can change it for the others.
    let mut spec = shell("(echo changed > /proc/self/fd/0) 2> /dev/null; cat");
    spec.process.stdin = Some([7; 32]);
    let mut start = node.start_message(&spec, &[1, 2, 3]);
    start.stdin = Some(content.clone());
    node.send(Request::Start(start));
    for index in [1, 2, 3] {
        assert_eq!(stdout(&mut node, index), content, "attempt {index}");
    }
}

#[test]
fn without_its_standard_input_an_attempt_does_not_start() {
    let mut node = Node::new();
    let mut spec = task(&["cat"]);
    spec.process.stdin = Some([7; 32]);
    let outcome = node.run(&spec, 1);
    assert!(outcome.is_transient(), "{outcome:?}");
}

#[test]
fn a_text_in_the_command_is_replaced_by_item_or_index() {
    let mut node = Node::new();
    let mut spec = task(&["printf", "%s", "<{}-{}>"]);
    spec.process.replace = "{}".into();
    let mut start = node.start_message(&spec, &[1, 2]);
    start.items[0].item = Some("two  words".into());
    node.send(Request::Start(start));
    assert_eq!(stdout(&mut node, 1), b"<two  words-two  words>");
    assert_eq!(stdout(&mut node, 2), b"<2-2>");
}

#[test]
fn the_program_can_depend_on_the_item() {
    let mut node = Node::new();
    let mut spec = task(&["{}f", "found"]);
    spec.process.replace = "{}".into();
    let mut start = node.start_message(&spec, &[1, 2]);
    start.items[0].item = Some("print".into());
    node.send(Request::Start(start));
    assert_eq!(stdout(&mut node, 1), b"found");
    let Ending::NotStarted(NotStarted::NotFound(why)) = node.end(2).ending else {
        panic!("{:?}", node.ended)
    };
    assert!(why.contains("`2f`"), "{why}");
}

#[test]
fn items_and_words_that_are_not_utf8_arrive_unchanged() {
    let mut node = Node::new();
    let script = "printf '%s|' \"$1\" \"$WINDLASS_ITEM\"";
    let mut spec = task(&["sh", "-c", script, "sh", "caf\u{fffd} {}"]);
    spec.process.replace = "{}".into();
    spec.process.raw_words = vec![RawWord { position: 4, bytes: b"caf\xe9 {}".to_vec() }];
    let mut start = node.start_message(&spec, &[1]);
    start.items[0].item = Some(b"\xff\n\xfe".to_vec());
    node.send(Request::Start(start));
    assert_eq!(stdout(&mut node, 1), b"caf\xe9 \xff\n\xfe|\xff\n\xfe|");
}
