//! The keyspace, read by the real clients of etcd: ranges, refusals, tokens and TLS.

mod etcdctl;
mod watches;

use std::process::Command;

use etcdctl::{Etcdctl, decoded, value};
use serde_json::json;

use crate::jobs::{done, refused};
use crate::node::{CommandOutput, Home, Node, until};
use crate::secured::certificate_files;

const KEYSPACE: [&str; 2] = ["--keyspace", "127.0.0.1:0"];

fn up(flags: &[&str]) -> Node {
    Home::new().up_with(&[&KEYSPACE, flags].concat())
}

#[track_caller]
fn windlass(node: &Node, line: &str) -> String {
    done(node.windlass(&line.split(' ').collect::<Vec<_>>()))
}

#[test]
fn ranges_show_elements_and_nodes_in_the_words_of_rest() {
    let node = up(&[]);
    let ctl = Etcdctl::of(&node);
    windlass(&node, "run -- true");
    let (ended, before) = ctl.get("--prefix /task/");
    let shown = &node.windlass(&["status", "1", "--json"]).json()["elements"][0];
    let uuid = shown["uuid"].as_str().unwrap();
    let expected = json!({
        "id": "1/main", "uuid": uuid, "run": 1, "task": "main", "index": 0, "state": "succeeded",
        "attempt": shown["attempts"][0], "because": null,
    });
    assert_eq!(ended.values().map(value).collect::<Vec<_>>(), [expected.clone(), expected]);
    assert!(ended.keys().last().unwrap().starts_with("/task/status/complete/"), "{ended:?}");
    assert_eq!(ctl.get(&format!("/task/{uuid}")).0.len(), 1);
    let alpha = format!("/node/{}", node.node_id().unwrap());
    assert_eq!(value(&ctl.get("--prefix /node/").0[&alpha])["name"], "alpha");

    windlass(&node, "run -d --array 1-1000000%2 -- sleep 600");
    let running = format!("--prefix /task/status/running/{}/", node.node_id().unwrap());
    until(|| {
        ctl.get(&running).0.values().filter(|kv| value(kv)["state"] == "running").count() == 2
    });
    let last = ctl.json("get --prefix /task/status/queued/ --limit 2 --order DESCEND");
    assert_eq!((&last["count"], &last["more"]), (&json!(999_998), &json!(true)));
    assert_eq!(value(&last["kvs"][0])["id"], "2/main[1000000]");
    let bare = ctl.json("get --prefix /task/ --limit 1 --keys-only");
    assert_eq!(decoded(&bare["kvs"][0]["value"]), "");
    refused(ctl.run("get --prefix /task/"), "hint: page");

    assert_eq!(ctl.get(&format!("--prefix /task/ --rev {before}")).0, ended);
    refused(ctl.run("get /task/ --rev 999999"), "is a future revision");
}

#[test]
fn the_endpoint_describes_itself_and_refuses_writes() {
    let node = up(&[]);
    let ctl = Etcdctl::of(&node);
    done(ctl.run("endpoint health"));
    let status = &ctl.json("endpoint status")[0]["Status"];
    assert_eq!(status["leader"], status["header"]["member_id"]);
    let member = &ctl.json("member list")["members"][0];
    assert_eq!((&member["name"], &member["ID"]), (&json!("alpha"), &status["leader"]));
    assert_eq!(member["clientURLs"][0], node.ready["keyspace"]);
    for write in ["put a b", "del --prefix /", "compact 1", "lease grant 5"] {
        refused(ctl.run(write), "is read only");
    }
}

#[test]
fn only_a_valid_token_reads_and_a_watch_ends_with_it() {
    let node = up(&[]);
    for line in ["get --prefix /", "member list"] {
        refused(Etcdctl::with(&node, None).run(line), "the token is missing");
        refused(Etcdctl::with(&node, Some("wrong")).run(line), "authentication failed");
    }
    crate::jobs::apply(&node, "{name: a, tasks: [{script: 'true'}]}");
    for flags in ["own --role viewer --details own", "one --role submitter --job a"] {
        let narrowed = windlass(&node, &format!("token create {flags}"));
        refused(
            Etcdctl::with(&node, Some(narrowed.trim())).run("get --prefix /"),
            "this token is restricted",
        );
    }
    let token = windlass(&node, "token create reader --role viewer");
    let ctl = Etcdctl::with(&node, Some(token.trim()));
    let mut watch = ctl.watch("/node/", 0);
    until(|| !watch.responses().is_empty());
    windlass(&node, "token revoke reader");
    until(|| watch.process.try_wait().unwrap());
    refused(ctl.run("get --prefix /"), "authentication failed");
}

#[test]
fn flags_that_cannot_work_are_refused() {
    let home = Home::new();
    let up = |flags: &[&str]| home.windlass(&[&["up", "--api", "127.0.0.1:0"], flags].concat());
    refused(up(&["--keyspace", "2379"]), "with a port");
    refused(up(&["--keyspace-keep", "1m"]), "needs `--keyspace`");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    refused(up(&["--keyspace", &taken.local_addr().unwrap().to_string()]), "choose another");
}

#[test]
fn python_reads_and_watches_over_tls() {
    const SCRIPT: &str = "
import etcd3, json, sys
client = etcd3.client('localhost', int(sys.argv[1]), ca_cert='api.crt', user='me', password=sys.argv[2])
print([json.loads(value)['name'] for value, _ in client.get_prefix('/node/')])
events, cancel = client.watch_prefix('/task/status/complete/', start_revision=1)
print(json.loads(next(events).value)['state'])
cancel()";
    let (certificate, key) = certificate_files::made(&["localhost", "127.0.0.1"], 4000);
    let home = certificate_files::with(&certificate, &key);
    let node = home.up_with(&[&KEYSPACE[..], &certificate_files::FLAGS].concat());
    windlass(&node, "run -- true");
    let url = node.ready["keyspace"].as_str().unwrap();
    let port = url.strip_prefix("https://127.0.0.1:").unwrap();
    let mut python = Command::new(testkit::needs::python("etcd3"));
    python.env_clear().args(["-c", SCRIPT, port, node.token().trim()]);
    let shown = CommandOutput(python.current_dir(node.home().path()).output().unwrap());
    assert_eq!(done(shown), "['alpha']\nsucceeded\n");

    let mut ctl = Etcdctl::of(&node);
    ctl.flags.push(format!("--cacert={}", node.home().path().join("api.crt").display()));
    assert_eq!(ctl.get("--prefix /node/").0.len(), 1);
}
