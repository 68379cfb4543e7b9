//! A node with only the worker role: it forwards requests to a control node with the permissions of their sender, and
//! can be stopped like any other node.

use std::path::{Path, PathBuf};
use std::process::Output;

use testkit::{text, until};

use crate::harness::{Harness, LEASE, Node};

/// Creates an API token and writes it to a file.
fn create_token(harness: &Harness, at: &Node, name: &str, role: &str) -> PathBuf {
    let create_token =
        harness.ask(at, &["token", "create", name, "--role", role, "--run-as=@node"]);
    assert!(create_token.status.success(), "{}", text(&create_token.stderr));
    let file = harness.path(&format!("{name}.token"));
    std::fs::write(&file, create_token.stdout).unwrap();
    file
}

fn ask(harness: &Harness, node: &Node, token: &Path, words: &[&str]) -> Output {
    let at = words.iter().position(|word| *word == "--").unwrap_or(words.len());
    let file = ["--token-file", token.to_str().unwrap()];
    harness.ask(node, &[&words[..at], &file, &words[at..]].concat())
}

/// Sends a request without a body; returns the status and the complete response.
fn send(node: &Node, head: &str, token: &Path) -> (u16, String) {
    send_with(node, head, &std::fs::read_to_string(token).unwrap(), "")
}

fn send_with(node: &Node, head: &str, token: &str, body: &str) -> (u16, String) {
    use std::io::{Read, Write};
    let api = node.api();
    let mut stream = std::net::TcpStream::connect(api).unwrap();
    let (head, token) = (head.replace("HOST", api), token.trim());
    write!(stream, "{head}authorization: Bearer {token}\r\nconnection: close\r\n\r\n{body}")
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    (answer[9..12].parse().unwrap(), answer)
}

#[test]
pub(crate) fn requests_are_forwarded_with_the_permissions_of_their_sender() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let w = harness.join("w", &a, "worker");
    let ann = create_token(&harness, &a, "ann", "submitter");

    let script = "echo on $WINDLASS_NODE_NAME; echo $0 >&2; exit 3";
    let words = ["run", "--array", "1-4", "--cpus", "1", "--", "sh", "-c", script, "oh"];
    let run = ask(&harness, &w, &ann, &words);
    let (shown, stderr) = (text(&run.stdout), text(&run.stderr));
    assert_eq!(run.status.code(), Some(3), "{shown}{stderr}");
    assert_eq!((shown.lines().count(), stderr.matches("oh").count()), (4, 4), "{shown}{stderr}");
    let again = ask(&harness, &w, &ann, &["logs", "1"]);
    assert_eq!(text(&again.stdout).lines().count(), 4, "{}", text(&again.stderr));
    // Uploads and event streams pass through as well.
    std::fs::write(harness.path("items"), "x\ny\n").unwrap();
    let items = format!("{}", harness.path("items").display());
    let listed = ask(&harness, &w, &ann, &["run", "--each-line", &items, "--", "echo"]);
    assert!(listed.status.success(), "{}", text(&listed.stderr));

    let (status, answer) = send(&w, "GET /v1/runs/1 HTTP/1.1\r\nhost: HOST\r\n", &ann);
    assert!(status == 200 && answer.contains("\"failed\""), "{answer}");
    let (status, _) = send(&w, "GET /v1/runs/77 HTTP/1.1\r\nhost: HOST\r\n", &ann);
    assert_eq!(status, 404, "the error of the control node");

    // The worker applies the same restrictions.
    let refused = ask(&harness, &w, &ann, &["node", "drain", "a", "--reason", "x"]);
    assert!(text(&refused.stderr).contains("the role operator is required"), "{refused:?}");
    // The audit log contains the client address reported by the worker, not the one claimed by the client.
    let job = r#"{"name":"forged","tasks":[{"name":"main","command":["true"]}]}"#;
    let length = job.len();
    let (status, answer) = send_with(
        &w,
        &format!(
            "POST /v1/runs HTTP/1.1\r\nhost: HOST\r\nwindlass-from: 9.9.9.9:9\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n"
        ),
        &std::fs::read_to_string(&ann).unwrap(),
        job,
    );
    assert!(status == 200 || status == 201, "{answer}");
    let audit = text(&harness.ask(&a, &["audit", "--json"]).stdout);
    let through = format!("through node {}", w.ready["node_id"].as_str().unwrap());
    assert!(audit.contains("forged") || audit.matches(&through).count() == 3, "{audit}");
    assert!(audit.contains(&through) && !audit.contains("9.9.9.9"), "{audit}");
}

#[test]
pub(crate) fn requests_without_a_token_are_rejected() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let w = harness.join("w", &a, "worker");
    let ann = create_token(&harness, &a, "ann", "viewer");
    // Requests are forwarded on a connection with the node's certificate, but must not gain its permissions.
    for call in ["Forward", "Renew", "Session", "KeepTails"] {
        let head = format!(
            "POST /windlass.peer.v1.Peer/{call} HTTP/1.1\r\nhost: HOST\r\ncontent-length: 0\r\n"
        );
        let (status, answer) = send_with(&w, &head, "x", "");
        assert_eq!(status, 401, "{answer}");
        let (status, answer) = send(&w, &head, &ann);
        assert_eq!(status, 404, "{answer}");
    }
    for head in [
        "CONNECT 127.0.0.1:7400 HTTP/1.1\r\nhost: HOST\r\n",
        "OPTIONS * HTTP/1.1\r\nhost: HOST\r\n",
        "GET /metrics HTTP/1.1\r\nhost: HOST\r\n",
    ] {
        assert_eq!(send_with(&w, head, "x", "").0, 403, "{head}");
    }
    let (status, answer) = send(&w, "GET /v1/runs HTTP/1.1\r\nhost: HOST\r\n", &ann);
    assert!(status == 200 && !answer.contains("windlass-known"), "{answer}");
}

#[test]
pub(crate) fn node_tokens_are_local_and_web_pages_are_rejected() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let w = harness.join("w", &a, "worker");
    let [of_a, of_w] = [&a, &w].map(|node| node.dir().join("token"));
    let refused = harness.ask(&w, &["ps"]);
    assert!(
        text(&refused.stderr).contains("its own token is valid only for local commands"),
        "{refused:?}"
    );
    for (node, token) in [(&w, &of_a), (&a, &of_w)] {
        let refused = ask(&harness, node, token, &["ps"]);
        assert!(text(&refused.stderr).contains("does not accept the token"), "{refused:?}");
    }
    let own = harness.ask(&w, &["version", "--json"]);
    assert!(text(&own.stdout).contains("\"node\": \"w\""), "{own:?}");
    let examined = harness.ask(&w, &["doctor"]);
    assert!(text(&examined.stdout).contains("shows only this machine"), "{examined:?}");
    assert_eq!(examined.status.code(), Some(1));
    let admin = create_token(&harness, &a, "root", "admin");
    for (head, status) in [
        ("GET /v1/runs HTTP/1.1\r\nhost: HOST\r\n", 200),
        ("GET /v1/runs HTTP/1.1\r\nhost: evil.example:7400\r\n", 403),
        ("GET /v1/runs HTTP/1.1\r\nhost: HOST\r\norigin: http://evil.example\r\n", 403),
        ("GET /v1/runs HTTP/1.1\r\nhost: HOST\r\nsec-fetch-site: cross-site\r\n", 403),
        ("POST /v1/node/down HTTP/1.1\r\nhost: HOST\r\ncontent-length: 0\r\n", 403),
        ("POST //v1/node/down HTTP/1.1\r\nhost: HOST\r\ncontent-length: 0\r\n", 404),
        ("POST /v1/node//down HTTP/1.1\r\nhost: HOST\r\ncontent-length: 0\r\n", 404),
        ("POST /v1/node/%64own HTTP/1.1\r\nhost: HOST\r\ncontent-length: 0\r\n", 404),
    ] {
        assert_eq!(send(&w, head, &admin).0, status, "{head}");
    }
    let (status, answer) = send(&w, "GET /readyz HTTP/1.1\r\nhost: HOST\r\n", &of_w);
    assert!(status == 200 && answer.ends_with("ready\n"), "{answer}");
    for node in [&a, &w] {
        let without_token = ureq::get(format!("http://{}/healthz", node.api())).call();
        assert_eq!(without_token.unwrap().status(), 200);
    }
}

#[test]
pub(crate) fn its_own_token_can_stop_it_and_its_tasks_move() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let mut w = harness.join("w", &a, "worker");
    let admin = create_token(&harness, &a, "root", "admin");
    let script = "echo $WINDLASS_NODE_NAME; test $WINDLASS_NODE_NAME = a || exec sleep 600";
    let words = ["run", "--detach", "--array", "1-4", "--cpus", "1", "--", "sh", "-c", script];
    assert!(harness.ask(&a, &words).status.success());
    until("it has tasks", || {
        let nodes = harness.json(&a, &["node", "ls"])?;
        let nodes = nodes["nodes"].as_array()?.clone();
        let w = nodes.iter().find(|node| node["name"] == "w")?;
        (w["running"].as_u64()? > 0).then_some(())
    });
    let refused = ask(&harness, &w, &admin, &["down"]);
    assert!(text(&refused.stderr).contains("with its own token only"), "{refused:?}");
    let down = harness.ask(&w, &["down", "--reason", "it is sold"]);
    let stderr = text(&down.stderr);
    assert!(down.status.success() && stderr.contains("node w is down"), "{stderr}");
    assert!(w.exits_cleanly(), "{}", harness.log("w"));
    until("its tasks have ended elsewhere", || {
        let waited = harness.ask(&a, &["wait", "last"]);
        waited.status.success().then_some(())
    });
    assert!(harness.log("w").contains("it is sold"), "{}", harness.log("w"));
}

#[test]
pub(crate) fn it_switches_to_another_control_node() {
    let harness = Harness::new();
    let [mut leader, other, third] = harness.three();
    let w = harness.join("w", &other, "worker");
    let ann = create_token(&harness, &other, "ann", "submitter");
    // The worker may forward to any of them.
    harness.catch_up(&leader);
    harness.catch_up(&third);
    let hello = |word: &str| ask(&harness, &w, &ann, &["run", "--", "echo", word]);
    assert_eq!(text(&hello("before").stdout), "before\n");
    leader.end();
    until("a command through it is done again", || {
        (text(&hello("after").stdout) == "after\n").then_some(())
    });
}

#[test]
pub(crate) fn the_leader_measures_leases() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let _worker = harness.join("w", &a, "worker");
    let token = a.dir().join("token");
    let value = |text: &str, metric: &str| -> f64 {
        let line = text.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' '));
        line.unwrap_or_else(|| panic!("`{metric}` is missing in\n{text}")).parse().unwrap()
    };
    let metrics = until("heartbeats are acknowledged", || {
        let (status, metrics) = send(&a, "GET /metrics HTTP/1.1\r\nhost: HOST\r\n", &token);
        assert_eq!(status, 200, "{metrics}");
        let acknowledged = value(&metrics, "windlass_heartbeats_acknowledged_total");
        (acknowledged >= 3.0).then_some(metrics)
    });
    // The only voter needs no lease for its own tasks.
    assert_eq!(value(&metrics, "windlass_nodes_leased"), 1.0, "{metrics}");
    assert!(value(&metrics, "windlass_lease_confirmations_total") >= 1.0, "{metrics}");
    assert_eq!(value(&metrics, "windlass_lease_confirmation_failures_total"), 0.0, "{metrics}");
    let oldest = value(&metrics, "windlass_oldest_heartbeat_seconds");
    assert!(oldest > 0.0 && oldest < LEASE.as_secs_f64(), "{metrics}");
}
