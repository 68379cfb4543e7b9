//! `file://`, and what is the same for all destinations: the status, gaps, and reading back.

use std::path::{Path, PathBuf};

use super::*;

/// The URL of the directory `archive`, which does not exist yet.
fn url(harness: &Harness) -> String {
    format!("file://{}?every=100ms", harness.path("archive").display())
}

/// All files below a directory, sorted.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut all: Vec<_> =
        entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    all.sort();
    all
}

fn objects(harness: &Harness, run: &str) -> Vec<PathBuf> {
    let is_of_run = |path: &PathBuf| path.ancestors().nth(2).unwrap().ends_with(run);
    let is_whole = |path: &PathBuf| path.extension().unwrap() == "jsonl";
    files(&harness.path("archive")).into_iter().filter(is_of_run).filter(is_whole).collect()
}

fn records(harness: &Harness, run: &str) -> Vec<Value> {
    let all: String =
        objects(harness, run).iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    all.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn data(records: &[Value]) -> String {
    records.iter().map(|record| record["data"].as_str().unwrap()).collect()
}

fn metric(node: &Node, name: &str) -> u64 {
    let all = node.call("GET", "/metrics", None, &[]).body_mut().read_to_string().unwrap();
    let value = all.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().parse().unwrap()
}

#[test]
pub(crate) fn output_waits_for_a_receiver_that_is_gone_and_what_is_dropped_meanwhile_is_marked() {
    let harness = Harness::new();
    let mut a = start(&harness, &url(&harness));
    let small = run(&harness, &a, &["--name", "nightly", "--array", "7"], "echo oh >&2");
    status(&harness, &a, "a", is_failing);
    let large = run(&harness, &a, &[], "seq 500000");
    status(&harness, &a, "a", |status| status["behind_bytes"].as_u64() > Some(3_000_000));
    let page = text(&harness.ask(&a, &["node", "status"]).stdout);
    assert!(page.contains(" MiB behind; cannot use") && page.contains("create it"), "{page}");
    assert!(metric(&a, "windlass_forwarding_behind_bytes") > 3_000_000);
    assert_eq!(metric(&a, "windlass_forwarding_failing"), 1);

    a.stop();
    fs::remove_dir_all(a.dir().join("output/own")).unwrap();
    fs::create_dir(harness.path("archive")).unwrap();
    a.replace_daemon(start(&harness, &url(&harness)));
    assert_eq!(status(&harness, &a, "a", is_up_to_date)["gaps"], 1);
    let [record] = &records(&harness, &small)[..] else { panic!("one record") };
    let fields = ["run", "job", "task", "index", "attempt", "node", "stream", "data"];
    let fields = fields.map(|field| record[field].to_string()).join(" ");
    assert_eq!(fields, r#"1 "nightly" "main" 7 1 "a" "stderr" "oh\n""#);
    let all = records(&harness, &large);
    let (mark, kept) = all.split_last().unwrap();
    assert!(data(kept) == numbers(500_000)[..1 << 20]);
    assert_eq!(mark["missing"], numbers(500_000).len() - (1 << 20));

    a.kill();
    a.replace_daemon(start(&harness, &url(&harness)));
    run(&harness, &a, &[], "echo later");
    status(&harness, &a, "a", is_up_to_date);
    assert_eq!(records(&harness, &large).len(), all.len(), "nothing is sent again");
    assert_eq!(metric(&a, "windlass_forwarding_gaps"), 1);
}

#[test]
pub(crate) fn a_node_is_behind_from_the_end_of_a_task_and_sends_the_rest_when_it_stops() {
    let harness = Harness::new();
    fs::create_dir(harness.path("archive")).unwrap();
    let mut a = start(&harness, &url(&harness).replace("100ms", "10m"));
    status(&harness, &a, "a", is_up_to_date);
    let run = run(&harness, &a, &[], "echo last");
    assert!(!is_up_to_date(&status(&harness, &a, "a", |_| true)));
    a.stop();
    assert_eq!(data(&records(&harness, &run)), "last\n");
}

#[test]
pub(crate) fn the_output_of_a_node_that_is_gone_is_read_back() {
    let harness = Harness::new();
    fs::create_dir(harness.path("archive")).unwrap();
    let a = start(&harness, &url(&harness));
    let mut w = join(&harness, &a, &url(&harness));
    let ended = run(&harness, &a, &ON_WORKER, "seq 500000; echo oh >&2");
    let flags = [&ON_WORKER[..], &["--on-lost", "fail"]].concat();
    let lost = submit(&harness, &a, &flags, "echo so far; sleep 600");
    until("it is forwarded", || !records(&harness, &lost).is_empty());
    status(&harness, &a, "w", is_up_to_date);
    w.end();

    let partial_logs = |words: &[&str]| {
        let shown = harness.ask(&a, &[&["logs"], words].concat());
        assert_eq!(shown.status.code(), Some(1), "{shown:?}");
        (testkit::text(&shown.stdout), testkit::text(&shown.stderr))
    };

    let (stdout, stderr) = partial_logs(&["-f", &lost]);
    assert!(stdout == "so far\n" && stderr.contains("may be missing"), "{stdout}{stderr}");
    assert!(logs(&harness, &a, &[&ended]) == (numbers(500_000), "oh\n".to_owned()));
    assert_eq!(logs(&harness, &a, &["--stderr", &ended]), (String::new(), "oh\n".to_owned()));
    // This is what the dashboard reads.
    let path = format!("/v1/runs/{ended}/output");
    let body = a.call("GET", &path, None, &[]).body_mut().read_to_string().unwrap();
    assert!(body.contains("123456") && !body.contains("[windlass"), "{body:.300}");

    fs::remove_file(&objects(&harness, &ended)[0]).unwrap();
    let (stdout, stderr) = partial_logs(&[&ended]);
    assert!(stdout.ends_with("500000\n") && numbers(500_000).ends_with(&stdout));
    assert!(stderr.contains("missing here: its forwarded copy lacks it"), "{stderr}");
    fs::remove_dir_all(harness.path("archive")).unwrap();
    let (stdout, stderr) = partial_logs(&[&ended]);
    assert!(stdout.ends_with("500000\n") && stderr.contains("copy cannot be read"), "{stderr}");
}

#[test]
pub(crate) fn output_that_its_node_has_dropped_is_read_back() {
    let harness = Harness::new();
    fs::create_dir(harness.path("archive")).unwrap();
    let a = start(&harness, &url(&harness));
    let many = run(&harness, &a, &["--array", "1-20"], "echo $WINDLASS_INDEX");
    // Each of an attempt's own files has 10 MiB.
    let script = "seq 1700000; until [ -e $0/go ]; do sleep 0.02; done; echo end";
    let large = submit(&harness, &a, &[], script);
    let own = a.dir().join("output/own");
    until("it has two files", || files(&own).len() == 2);
    status(&harness, &a, "a", |status| {
        is_up_to_date(status) && data(&records(&harness, &large)).ends_with("\n1700000\n")
    });
    fs::remove_file(&files(&own)[0]).unwrap();

    let mut follower = harness.windlass();
    follower.args(["logs", "-f", "-N", a.api(), &large]);
    let followed = harness.path("followed");
    let mut follower = follower.stdout(fs::File::create(&followed).unwrap()).spawn().unwrap();
    let printed = numbers(1_700_000);
    until("it has caught up", || fs::metadata(&followed).unwrap().len() >= printed.len() as u64);
    fs::write(harness.path("go"), "").unwrap();
    assert!(follower.wait().unwrap().success());
    let all = printed + "end\n";
    assert!(fs::read_to_string(followed).unwrap() == all);

    status(&harness, &a, "a", is_up_to_date);
    let before = logs(&harness, &a, &[&many]);
    fs::remove_file(a.dir().join("output/00000001.seg")).unwrap();
    assert!(logs(&harness, &a, &[&large]) == (all, String::new()));
    let sorted = |(stdout, stderr): (String, String)| {
        (stdout.lines().map(String::from).collect::<std::collections::BTreeSet<_>>(), stderr)
    };
    assert_eq!(sorted(logs(&harness, &a, &[&many])), sorted(before));
    assert_eq!(logs(&harness, &a, &[&format!("{many}[7]")]).0, "[7] 7\n");
}

#[test]
fn a_url_with_a_password_is_refused_and_not_repeated() {
    let harness = Harness::new();
    let words = ["up", "--api", "127.0.0.1:0", "--forward", "otlp+http://ann:hidden@127.0.0.1:9"];
    let up = harness.windlass().args(words).arg("--data-dir").arg(harness.path("a")).output();
    let (up, advice) = (up.unwrap(), "name a file");
    let message = text(&up.stderr);
    assert!(message.contains(advice) && !message.contains("hidden"), "{message}");
    assert_eq!(up.status.code(), Some(2));
}
