//! Nodes whose API is called from other machines: TLS with certificates of one authority.

use std::path::{Path, PathBuf};
use std::process::Output;

use testkit::{text, until};

use crate::harness::{Harness, Node};

fn port(node: &Node) -> &str {
    node.api().rsplit_once(':').unwrap().1
}

/// Starts or joins a cluster with a node that listens at all addresses.
fn start_on_all_addresses(harness: &Harness, name: &'static str, words: &[&str]) -> Node {
    let words = [words, &["--peer", "127.0.0.1:0", "--api", "0.0.0.0:0"]].concat();
    let node = harness.start(name, &words);
    assert_eq!(node.ready["tls"], true, "{}", node.ready);
    node
}

/// Runs a command without the files of the nodes' user, as on another machine.
fn run_elsewhere(harness: &Harness, token: &str, words: &[&str]) -> Output {
    let mut command = harness.windlass();
    command.env("XDG_STATE_HOME", harness.path("elsewhere")).env("WINDLASS_TOKEN", token);
    command.args(words).output().unwrap()
}

#[test]
pub(crate) fn one_ca_file_is_valid_for_all_nodes() {
    let harness = Harness::new();
    let a = start_on_all_addresses(&harness, "a", &["up"]);
    let token = harness.token(&a, &["--roles", "control,worker"]);
    let peer = a.ready["peer"].as_str().unwrap();
    let b = start_on_all_addresses(&harness, "b", &["join", peer, "--token", &token]);

    let ca = harness.ask(&a, &["cluster", "ca"]);
    assert!(ca.status.success(), "{}", text(&ca.stderr));
    assert_eq!(
        ca.stdout,
        harness.ask(&b, &["cluster", "ca"]).stdout,
        "all nodes have the same authority"
    );
    let file = harness.path("cluster.crt");
    std::fs::write(&file, &ca.stdout).unwrap();
    let file = file.to_str().unwrap();
    let made =
        harness.ask(&b, &["token", "create", "laptop", "--role", "submitter", "--run-as=@node"]);
    let token = text(&made.stdout).trim().to_owned();
    harness.catch_up(&a);

    for node in [&a, &b] {
        let url = format!("https://127.0.0.1:{}", port(node));
        let run = ["run", "-N", &url, "--ca", file, "--", "echo", "hello"];
        let ran = run_elsewhere(&harness, &token, &run);
        assert_eq!(text(&ran.stdout), "hello\n", "{}: {}", node.name, text(&ran.stderr));
        let refused = run_elsewhere(&harness, &token, &["ps", "-N", &url]);
        let stderr = text(&refused.stderr);
        assert!(stderr.contains("is from an unknown authority"), "{stderr}");
    }
    // The peer certificates have the same authority, but contain no names, so clients reject them.
    for node in [&a, &b] {
        let url = format!("https://{}", node.ready["peer"].as_str().unwrap());
        let refused = run_elsewhere(&harness, &token, &["ps", "-N", &url, "--ca", file]);
        assert_eq!(refused.status.code(), Some(3), "{}", text(&refused.stdout));
        assert!(text(&refused.stderr).contains("not for `127.0.0.1`"), "{}", text(&refused.stderr));
    }
}

#[test]
pub(crate) fn a_revoked_token_is_soon_rejected_by_all_nodes() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    let made = harness.ask(&b, &["token", "create", "ci", "--role", "viewer"]);
    let token = text(&made.stdout).trim().to_owned();
    let ps = |node: &Node| run_elsewhere(&harness, &token, &["ps", "-N", node.api()]);
    for node in [&a, &b] {
        until("the token is known", || ps(node).status.success().then_some(()));
    }
    let revoked = harness.ask(&a, &["token", "revoke", "ci", "--reason", "it was in a log"]);
    assert!(revoked.status.success(), "{}", text(&revoked.stderr));
    assert!(text(&ps(&a).stderr).contains("revoked"), "immediately at the node that revoked it");
    until("the token is refused", || text(&ps(&b).stderr).contains("revoked").then_some(()));
}

/// All files below a node's directory as text.
fn files(dir: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut left = vec![dir.to_owned()];
    while let Some(dir) = left.pop() {
        for entry in std::fs::read_dir(&dir).unwrap() {
            let entry = entry.unwrap();
            let path = entry.path();
            let kind = entry.file_type().unwrap();
            if kind.is_dir() {
                left.push(path);
            } else if kind.is_file() {
                match std::fs::read(&path) {
                    // The running node has renamed a temporary file.
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                    read => found.push((path, text(&read.unwrap()))),
                }
            }
        }
    }
    found
}

#[test]
fn secrets_are_encrypted_on_disk_and_workers_have_no_key() {
    const SECRET: &str = "eight-blue-herons-5b0a";
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control");
    let _w = harness.join("w", &a, "worker");
    until("it is ready", || {
        let nodes = harness.json(&a, &["node", "ls"])?;
        let nodes = nodes["nodes"].as_array()?.clone();
        nodes.iter().any(|node| node["name"] == "w" && node["state"] == "ready").then_some(())
    });
    // More elements than one node can run. The exit code proves that the value has arrived.
    let script = "sleep 0.5; test ${#KEY} = 22 && echo on $WINDLASS_NODE_NAME";
    let api = b.api();
    let mut run = harness.windlass();
    let words = ["run", "-N", api, "--secret-env", "KEY", "--array", "1-4", "--cpus", "1"];
    let run = run.args(words).args(["--", "sh", "-c", script]).env("KEY", SECRET).output().unwrap();
    let shown = text(&run.stdout);
    assert!(run.status.success() && shown.contains("on w"), "{shown}{}", text(&run.stderr));
    for name in ["a", "b", "w"] {
        let files = files(&harness.path(name));
        for (path, read) in &files {
            assert!(!read.contains(SECRET), "{}", path.display());
        }
        let keys = |file: &str| files.iter().any(|(path, _)| path.ends_with(file));
        for file in ["secrets.key", "peer/authority.key"] {
            assert_eq!(keys(file), name != "w", "{file} of {name}");
        }
        // Make sure that the search works.
        let found = files.iter().any(|(_, read)| read.contains("sleep 0.5"));
        assert_eq!(found, name != "w", "{name}");
    }
}

#[test]
pub(crate) fn a_cluster_restored_without_its_authority_rejects_old_nodes() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let _w = harness.join("w", &a, "worker");
    let before = harness.ask(&a, &["cluster", "ca"]).stdout;
    let snapshot = harness.path("cluster.snap");
    let snapshot = snapshot.to_str().unwrap();
    let peer = a.ready["peer"].as_str().unwrap();
    for words in [&["cluster", "snapshot", "save", snapshot][..], &["down"]] {
        let done = harness.ask(&a, words);
        assert!(done.status.success(), "{}", text(&done.stderr));
    }
    let mut restore = harness.windlass();
    restore.args(["cluster", "snapshot", "restore", snapshot, "--data-dir"]);
    let restored = restore.arg(harness.path("r")).output().unwrap();
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    // At the address where the worker expects a control node.
    let r = harness.start("r", &["up", "--peer", peer]);
    until("the worker of before is refused", || {
        harness.log("r").contains("a peer is refused").then_some(())
    });
    assert_ne!(harness.ask(&r, &["cluster", "ca"]).stdout, before);
    let status = harness.json(&r, &["cluster", "status"]).unwrap();
    assert_eq!(status["members"].as_array().unwrap().len(), 1, "{status}");
    // A control node is told at once, since no peer would ever answer it.
    let mut old = harness.windlass();
    old.args(["join", peer, "--token", &harness.token(&r, &[]), "--api", "127.0.0.1:0"]);
    let refused = old.arg("--data-dir").arg(harness.path("a")).output().unwrap();
    assert!(text(&refused.stderr).contains("a new certificate authority"), "{refused:?}");
    assert!(!harness.path("a").join("joined.yaml").exists(), "a refusal changes no settings");
    // It can join again with a new token and an empty directory.
    let _again = harness.join("again", &r, "worker");
}

#[test]
pub(crate) fn a_worker_rejoins_a_restored_cluster_and_stops_old_tasks() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let (peer, snapshot) = (a.ready["peer"].as_str().unwrap(), harness.path("cluster.snap"));
    let (snapshot, pid) = (snapshot.to_str().unwrap(), harness.path("pid"));
    let saved = harness.ask(&a, &["cluster", "snapshot", "save", snapshot]);
    assert!(saved.status.success(), "{}", text(&saved.stderr));
    // A worker that is not in the snapshot needs a token.
    let mut w = harness.join("w", &a, "worker");
    // The restored cluster will not know these tasks. Both nodes are full, so at least one of the four runs on the
    // worker.
    let script = "test $WINDLASS_NODE_NAME = w && echo $$ > $0; exec sleep 600";
    let file = pid.to_str().unwrap();
    let words = ["run", "-d", "--array", "1-4", "--cpus", "1", "--", "sh", "-c", script, file];
    assert!(harness.ask(&a, &words).status.success());
    let task = until("it runs something", || {
        std::fs::read_to_string(&pid).ok().and_then(|text| text.trim().parse::<u32>().ok())
    });
    assert!(harness.ask(&a, &["down"]).status.success());
    let mut restore = harness.windlass();
    restore.args(["cluster", "snapshot", "restore", snapshot, "--replace", "--data-dir"]);
    assert!(restore.arg(a.dir()).status().unwrap().success());
    let a = harness.start("a", &["up", "--peer", peer]);
    // Members of the old incarnation are rejected during the TLS handshake, before they learn about the new one.
    let log = harness.log("a");
    let at = |what: &str| log.rfind(what).unwrap_or_else(|| panic!("no `{what}` in {log}"));
    assert!(at("peers are listened to") > at("incarnation=2"), "{log}");

    w.stop();
    let token = harness.token(&a, &["--roles", "worker"]);
    let words = ["join", peer, "--token", &token];
    let id = w.ready["node_id"].clone();
    w.replace_daemon(harness.start("w", &words));
    assert_eq!(w.ready["node_id"], id, "it keeps its identity");
    let is_ready = || {
        let nodes = harness.json(&a, &["node", "ls"])?;
        let nodes = nodes["nodes"].as_array()?.clone();
        nodes.iter().any(|node| node["name"] == "w" && node["state"] == "ready").then_some(())
    };
    until("it is in the cluster again", is_ready);
    assert!(!Path::new(&format!("/proc/{task}")).exists(), "its old tasks have been stopped");
    assert!(w.dir().join("before-2/output").exists());
    // The same command restarts it, although the token has been used and the node is already a member.
    w.stop();
    w.replace_daemon(harness.start("w", &words));
    until("it is in the cluster still", is_ready);
}

#[test]
pub(crate) fn the_cluster_knows_the_api_addresses_of_its_nodes() {
    let harness = Harness::new();
    let named = ["up", "--api-name", "alpha.example"];
    let a = start_on_all_addresses(&harness, "a", &named);
    let token = harness.token(&a, &["--roles", "control,worker"]);
    let peer = a.ready["peer"].as_str().unwrap();
    let b = start_on_all_addresses(&harness, "b", &["join", peer, "--token", &token]);
    let c = harness.join("c", &a, "control,worker");
    let api_address = |name: &str| {
        let cluster = harness.json(&c, &["cluster", "status"])?;
        let members = cluster["members"].as_array()?.clone();
        let member = members.into_iter().find(|member| member["name"] == name)?;
        Some(member["api_address"].clone())
    };
    let at = |name: &str, address: String| {
        until(&format!("{name} is called at {address}"), || {
            (api_address(name)? == address.as_str()).then_some(())
        });
    };
    at("a", format!("alpha.example:{}", port(&a)));
    // The local address of its connection to the node it joined through.
    at("b", format!("127.0.0.1:{}", port(&b)));
    assert_eq!(api_address("c"), Some(serde_json::Value::Null), "it only listens on loopback");
}

#[test]
pub(crate) fn a_redirecting_node_only_answers_requests_about_itself() {
    let harness = Harness::new();
    let a =
        start_on_all_addresses(&harness, "a", &["up", "--redirect", "--api-name", "alpha.example"]);
    let token = harness.token(&a, &["--roles", "control,worker"]);
    let peer = a.ready["peer"].as_str().unwrap();
    let words = ["join", peer, "--token", &token, "--peer", "127.0.0.1:0", "--redirect"];
    let b = harness.start("b", &words);
    let api = b.api();
    let made = harness.ask(&b, &["token", "create", "ann", "--role", "viewer"]);
    let made = text(&made.stdout).trim().to_owned();
    let own = std::fs::read_to_string(b.dir().join("token")).unwrap().trim().to_owned();
    let leader = format!("https://alpha.example:{}", port(&a));
    let ask_by = |token: &str, method: &str, path: &str, header: Option<&str>| {
        let request = ureq::http::Request::builder().method(method);
        let request = request.uri(format!("http://{api}{path}"));
        let request = request.header("authorization", format!("Bearer {token}"));
        let request = match header {
            Some(header) => request.header("windlass-redirect", header),
            None => request,
        };
        let request = request.body(());
        let agent = ureq::Agent::config_builder().max_redirects(0).http_status_as_error(false);
        let answer = ureq::Agent::from(agent.build()).run(request.unwrap()).unwrap();
        let to = answer.headers().get("location").map(|to| to.to_str().unwrap().to_owned());
        (answer.status().as_u16(), to)
    };
    let ask = |method: &str, path: &str, header| ask_by(&made, method, path, header);
    until("it knows where the leader is called", || {
        let at = Some(format!("{leader}/v1/runs?limit=3"));
        (ask("GET", "/v1/runs?limit=3", None) == (302, at)).then_some(())
    });
    let at = Some(format!("{leader}/v1/runs/7/cancel"));
    assert_eq!(ask("POST", "/v1/runs/7/cancel", None), (307, at));
    assert_eq!(ask("GET", "/v1/runs", Some("false")), (200, None));
    for of_b in ["/v1/version", "/metrics", "/readyz"] {
        assert_eq!(ask("GET", of_b, Some("true")), (200, None), "{of_b}");
    }
    // The token of a data directory is only valid at its own node, so its requests are not redirected.
    assert_eq!(ask_by(&own, "GET", "/v1/runs", None), (200, None));
    // Commands use gRPC, which is forwarded instead.
    assert!(harness.ask(&b, &["run", "--", "true"]).status.success());
}

#[test]
fn a_redirected_join_token_is_not_repeated_on_stderr() {
    let harness = Harness::new();
    let first = harness.start_first("a");
    let made = harness.ask(&first, &["cluster", "token"]);
    let (token, hint) = (text(&made.stdout), text(&made.stderr));
    assert!(token.starts_with("wlj_"), "{hint}");
    assert!(hint.contains("--token @FILE") && !hint.contains(token.trim()), "{hint}");
}
