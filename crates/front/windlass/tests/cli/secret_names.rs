//! Every way to inspect a job shows the names of its secrets, but never their values.

use std::fmt::Debug;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use prost::Message;
use proto::api::windlass_client::WindlassClient;
use proto::api::{
    AuditRequest, EventsRequest, GetRunRequest, ListElementsRequest, ListRunsRequest, LogsRequest,
    SubmitRequest, WaitRequest, WhyRequest,
};
use proto::job::{Job, Secret, Task};
use serde_json::json;
use tonic::Streaming;

use crate::grpc::{Client, connected};
use crate::node::Home;
use crate::secrets::{SECRET, VerboseNode};
use crate::tokens::holding;

/// The secret as plain text, as base64, and as Rust's `Debug` prints bytes.
fn forms() -> [String; 3] {
    let base64 = "bWFya2VyLW9mLWEtc2VjcmV0LTVkMWM5M"; // Without the end, which depends on what follows.
    [SECRET.to_owned(), base64.to_owned(), format!("{:?}", SECRET.as_bytes())]
}

fn check(what: &str, shown: &str) {
    for form in forms() {
        let form = form.trim_matches(['[', ']']);
        assert!(!shown.contains(form), "{what} shows the secret: {shown}");
    }
}

fn check_debug(what: &str, shown: &impl Debug) {
    check(what, &format!("{shown:?}"));
}

/// Collects all messages of a finite stream.
async fn check_stream<T: Debug>(what: &str, mut messages: Streaming<T>) {
    while let Some(message) = messages.message().await.unwrap() {
        check_debug(what, &message);
    }
}

/// The complete response with its head.
fn http(node: &VerboseNode, request: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(node.api()).unwrap();
    let (api, token, length) = (node.api(), node.token(), body.len());
    write!(
        stream,
        "{request} HTTP/1.1\r\nhost: {api}\r\nauthorization: Bearer {token}\r\ncontent-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
    .unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    let answer = String::from_utf8_lossy(&answer).into_owned();
    check(request, &answer);
    answer
}

fn metric(node: &VerboseNode, name: &str) -> u64 {
    let text = http(node, "GET /metrics", "");
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.map_or(0, |value| value.trim().parse().unwrap())
}

#[tokio::test]
async fn secrets_are_shown_by_name_only() {
    let node = VerboseNode::start(Home::new(), "log", "1B");
    let mut grpc = WindlassClient::new(connected(node.api(), &node.token()).await);
    submit_runs(&node, &mut grpc).await;
    submit_invalid_jobs(&node, &mut grpc).await;
    for run in 1..=4 {
        show_run(&node, &mut grpc, run).await;
    }
    show_lists(&node, &mut grpc).await;
    search_files(node);
}

fn task_with_secret() -> Task {
    let secret = Secret { name: "KEY".into(), value: SECRET.into(), ..Default::default() };
    Task { command: vec!["true".into()], secrets: vec![secret], ..Default::default() }
}

/// Submits runs by command line, REST and gRPC. The first one has ended, the second one is running, the others are
/// queued.
async fn submit_runs(node: &VerboseNode, grpc: &mut Client) {
    std::fs::write(node.file("from-file"), SECRET).unwrap();
    let both = ["--secret-env", "KEY", "--secret-file", "FILE_KEY=from-file"];
    let run = |args: &[&str]| {
        let shown = node.windlass(&[&["run"], &both[..], args].concat());
        check("run", &shown.to_string());
    };
    run(&[
        "--name",
        "ended",
        "--label",
        "a=b",
        "--",
        "sh",
        "-c",
        "test -n \"$KEY$FILE_KEY\"; exit 3",
    ]);
    run(&["-d", "--cpus", "4", "--", "sleep", "1000"]);
    let job = json!({ "tasks": [{ "command": ["true"], "secrets": { "KEY": SECRET } }] });
    let queued = http(node, "POST /v1/runs", &job.to_string());
    assert!(queued.contains("\"run\":3"), "{queued}");
    let job =
        Some(Job { tasks: vec![task_with_secret()], ..Default::default() }.encode_to_vec().into());
    let submitted = grpc.submit(SubmitRequest { job, ..Default::default() }).await.unwrap();
    assert_eq!(submitted.into_inner().run, 4);
    std::fs::remove_file(node.file("from-file")).unwrap();
}

/// Error messages must not repeat the value.
async fn submit_invalid_jobs(node: &VerboseNode, grpc: &mut Client) {
    for task in [
        json!({ "command": ["true"], "secrets": { "NO=NAME": SECRET } }),
        json!({ "command": ["true"], "secrets": SECRET }),
        json!({ "command": ["true"], "secrets": { "KEY": [SECRET] } }),
        json!({ "command": ["true"], "secrets": { "KEY": { "value": SECRET } } }),
        json!({ "command": ["true"], "env": { "KEY": "x" }, "secrets": { "KEY": SECRET } }),
        json!({ "command": [], "secrets": { "KEY": format!("{SECRET}\0") } }),
    ] {
        let refused = http(node, "POST /v1/runs", &json!({ "tasks": [task] }).to_string());
        assert!(refused.starts_with("HTTP/1.1 422"), "{task}: {refused}");
    }
    let invalid = Task { command: Vec::new(), ..task_with_secret() };
    let job = Some(Job { tasks: vec![invalid], ..Default::default() }.encode_to_vec().into());
    let refused = grpc.submit(SubmitRequest { job, ..Default::default() }).await.unwrap_err();
    check_debug("a refusal of gRPC", &refused);
}

/// Checks every way to show one run.
async fn show_run(node: &VerboseNode, grpc: &mut Client, run: u64) {
    let get = |part: &str| http(node, &format!("GET /v1/runs/{run}{part}"), "");
    for part in ["", "/tasks"] {
        assert!(get(part).contains("\"secrets\":{"), "the name is shown");
        assert_eq!(get(part).contains("\"FILE_KEY\":null"), run < 3);
    }
    for part in ["/elements", "/tasks/main/elements/0", "/why", "/output", "/wait?timeout=0"] {
        assert!(get(part).starts_with("HTTP/1.1 200"), "{part}");
    }
    get("/events?follow=false&after=1");
    let id = run.to_string();
    let shown = grpc.get_run(GetRunRequest { id: id.clone(), ..Default::default() }).await;
    let shown = shown.unwrap().into_inner();
    assert_eq!(shown.job.as_ref().unwrap().tasks[0].secrets.last().unwrap().value, b"");
    check_debug("GetRun", &shown);
    let request = ListElementsRequest { id: id.clone(), ..Default::default() };
    check_debug("ListElements", &grpc.list_elements(request).await.unwrap());
    check_debug("Why", &grpc.why(WhyRequest { id: id.clone() }).await.unwrap());
    let request = LogsRequest { id: id.clone(), ..Default::default() };
    check_stream("Logs", grpc.logs(request).await.unwrap().into_inner()).await;
    if run > 2 {
        return; // The command line shows what gRPC returns.
    }
    for args in [&["status"][..], &["why"], &["events", "--run"], &["logs"]] {
        let shown = node.windlass(&[args, &[&id]].concat()).to_string();
        check(args[0], &shown);
        assert!(args[0] != "status" || shown.contains("KEY"), "{shown}");
    }
    for args in [&["status", "--json"][..], &["why", "--json"], &["events", "--json", "--run"]] {
        check(args[0], &node.windlass(&[args, &[&id]].concat()).to_string());
    }
}

/// Checks what lists several runs, events or nodes.
async fn show_lists(node: &VerboseNode, grpc: &mut Client) {
    for path in [
        "/v1/runs?all=true",
        "/v1/events?follow=false&after=1",
        "/v1/audit",
        "/v1/nodes",
        "/v1/cluster",
    ] {
        assert!(http(node, &format!("GET {path}"), "").starts_with("HTTP/1.1 200"), "{path}");
    }
    check_debug(
        "ListRuns",
        &grpc.list_runs(ListRunsRequest { all: true, ..Default::default() }).await,
    );
    check_debug("Audit", &grpc.audit(AuditRequest::default()).await.unwrap());
    let events = EventsRequest { kept: true, ..Default::default() };
    check_stream("Events", grpc.events(events).await.unwrap().into_inner()).await;
    check_stream(
        "Wait",
        grpc.wait(WaitRequest { ids: vec!["1".into()] }).await.unwrap().into_inner(),
    )
    .await;
    for args in ["history", "history --json", "audit", "audit --json", "ps --all", "ps --json"] {
        let args: Vec<_> = args.split(' ').collect();
        check(args[0], &node.windlass(&args).to_string());
    }
}

/// Searches the files of the node and its log, once a snapshot of the active runs is on disk.
fn search_files(node: VerboseNode) {
    let applied = metric(&node, "windlass_applied_index");
    assert!(applied > 0, "the metric exists");
    let deadline = Instant::now() + Duration::from_secs(60);
    while metric(&node, "windlass_snapshot_index") < applied {
        assert!(Instant::now() < deadline, "no snapshot was taken");
        node.windlass(&["token", "create", "t", "--role", "viewer"]);
        node.windlass(&["token", "revoke", "t"]);
    }
    let home = node.crash();
    let home = VerboseNode::up(home, "log-2").down();
    for form in forms() {
        assert_eq!(holding(&home.path(), &form), Vec::<String>::new());
    }
    let named = holding(&home.path().join("data"), "FILE_KEY");
    assert!(!named.is_empty(), "the search finds what is there");
    let log = std::fs::read_to_string(home.path().join("log")).unwrap();
    assert!(log.contains("TRACE"), "it logs everything");
}
