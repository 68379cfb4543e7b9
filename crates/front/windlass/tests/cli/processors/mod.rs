//! Nodes that are HTTP services: the script behind a real `busybox httpd`, another cluster, and a mock.

mod mock;
mod routes;

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use serde_json::Value;
use tempfile::TempDir;

use crate::jobs::{done, refused, set_secret};
use crate::node::{CommandOutput, Home, Node, unique_addr, until};

fn contrib(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../contrib/processor").join(name)
}

pub(crate) struct Script {
    dir: TempDir,
    address: SocketAddr,
    httpd: Option<Child>,
}

impl Script {
    pub(crate) fn new() -> Script {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("www/cgi-bin")).unwrap();
        std::os::unix::fs::symlink(contrib("processor"), dir.path().join("www/cgi-bin/processor"))
            .unwrap();
        std::fs::write(dir.path().join("token"), "sesame\n").unwrap();
        let address = TcpListener::bind(unique_addr()).unwrap().local_addr().unwrap();
        let mut script = Script { dir, address, httpd: None };
        script.start();
        script
    }

    fn start(&mut self) {
        // A child of the last server may still have its socket.
        until(|| TcpStream::connect(self.address).err());
        let mut httpd = testkit::needs::command("busybox");
        httpd
            .args(["httpd", "-f", "-h", "www", "-p", &self.address.to_string()])
            .current_dir(&self.dir);
        self.httpd = Some(httpd.env("PROCESSOR_DIR", self.dir.path()).spawn().unwrap());
        until(|| TcpStream::connect(self.address).ok());
    }

    fn stop(&mut self) {
        if let Some(mut httpd) = self.httpd.take() {
            httpd.kill().unwrap();
            httpd.wait().unwrap();
        }
    }

    fn url(&self) -> String {
        format!("http://{}/cgi-bin/processor", self.address)
    }

    pub(crate) fn restart(&mut self) {
        self.stop();
        self.start();
    }

    /// Makes it the node `n1`.
    pub(crate) fn add_to(&self, node: &Node) {
        set_secret(node, "n1", "sesame");
        let add =
            format!("node add {} --name n1 --slots 2 --secret n1 --label site=lab", self.url());
        assert_eq!(done(line(node, &add)), "n1 is ready\n");
    }

    /// Starts a cluster that has it as the node `n1`.
    fn cluster(&self) -> Node {
        let node = Home::new().up();
        self.add_to(&node);
        node
    }

    /// A script that notes its start, and waits for the file `go`.
    fn waiting(&self) -> String {
        format!(
            "cd {}; echo $WINDLASS_ATTEMPT >> starts; echo up; until test -e go; do sleep 0.05; done; echo down; exit 5",
            self.dir.path().display()
        )
    }

    fn go(&self) {
        std::fs::write(self.dir.path().join("go"), "").unwrap();
    }

    fn starts(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("starts")).unwrap()
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        self.stop();
    }
}

fn line(node: &Node, words: &str) -> CommandOutput {
    node.windlass(&words.split(' ').collect::<Vec<_>>())
}

/// Runs a script on `n1`.
fn sh(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags: Vec<_> = flags.split_whitespace().collect();
    node.windlass(&[&["run", "--on", "n1"], &flags[..], &["--", "sh", "-c", script]].concat())
}

fn until_state(node: &Node, state: &str) {
    node.until(&["status", "last", "--json"], |status| status["elements"][0]["state"] == state);
}

fn attempts(node: &Node) -> Vec<Value> {
    node.windlass(&["status", "last", "--json"]).json()["elements"][0]["attempts"]
        .as_array()
        .unwrap()
        .clone()
}

fn conforms(url: &str, token: &str) {
    testkit::needs::programs(&["curl"]);
    let checked =
        Command::new(contrib("conformance")).arg(url).env("TOKEN", token.trim()).output().unwrap();
    let printed = String::from_utf8_lossy(&checked.stdout);
    assert!(checked.status.success() && printed.matches("ok: ").count() == 18, "{printed}");
}

/// What a task on `n1` has in common with any other.
fn runs_tasks(node: &Node) {
    let ran = sh(node, "--env A=ä", "echo $A $WINDLASS_NODE_NAME; echo err >&2; exit 3");
    assert_eq!((ran.0.status.code(), ran.stdout().as_str()), (Some(3), "ä n1\nerr\n"), "{ran}");
    done(sh(node, "--array 1-5", "echo $WINDLASS_INDEX"));
    assert_eq!(done(line(node, "logs --raw last/main[4]")), "4\n");
    assert_eq!(done(sh(node, "", "head -c 3000000 /dev/zero")).len(), 3_000_000);
    assert_eq!(sh(node, "--timeout 300ms", "sleep 600").0.status.code(), Some(124));
    done(sh(node, "-d", "echo up; sleep 600"));
    until(|| (line(node, "logs last").stdout() == "up\n").then_some(()));
    done(line(node, "cancel last"));
    assert_eq!(line(node, "wait last").0.status.code(), Some(143));
}

#[test]
fn the_script_conforms() {
    let script = Script::new();
    conforms(&script.url(), "sesame");
}

#[test]
fn a_node_conforms() {
    let node = Home::new().up();
    conforms(&format!("http://{}/processor", node.api()), &node.token());
}

#[test]
fn a_processor_is_a_node_for_the_tasks_that_it_supports() {
    let script = Script::new();
    let node = script.cluster();
    runs_tasks(&node);
    refused(
        line(&node, &format!("node add {} --name n2", script.url())),
        "status 401: the token is missing",
    );
    refused(
        line(&node, &format!("node add {}-x --name n2 --secret n1", script.url())),
        "no processor answers",
    );
    refused(
        line(&node, &format!("node add {} --name alpha --secret n1", script.url())),
        "there is a node `alpha` already",
    );
    refused(line(&node, "secret rm n1"), "is the token of node `n1`");
    for (flags, need) in [
        ("--run-as nobody", "`--run-as`"),
        ("--secret n1", "secrets"),
        ("--memory-max 1G", "limits"),
        ("--get out", "files"),
    ] {
        refused(
            sh(&node, &format!("--memory 0 {flags}"), "true"),
            &format!("do not support {need};"),
        );
    }
    done(line(&node, "node drain alpha"));
    done(line(&node, "run -d --run-as nobody -- true"));
    assert!(done(line(&node, "why last")).contains("node n1 does not support `--run-as`"));
    assert_eq!(
        done(line(&node, "run --constraint site=lab -- printenv WINDLASS_NODE_NAME")),
        "n1\n"
    );
    let masked = "umask 077; windlass run -- printenv WINDLASS_NODE_NAME";
    assert_eq!(done(crate::caller::bash(&node, masked)), "n1\n");
    done(line(&node, "node resume alpha"));
    let masked =
        "umask 002; windlass run --on n1 -- true && umask 077 && windlass run -- sh -c umask";
    assert_eq!(done(crate::caller::bash(&node, masked)), "0077\n");
    testkit::needs::root();
    let mixed = "run --raw --cwd / --run-as nobody --placement spread --array 1-6 -- id -un";
    assert_eq!(done(line(&node, mixed)), "nobody\n".repeat(6));
    done(line(&node, "node drain n1"));
    done(line(&node, "node rm n1"));
    let node = node.crash().up();
    assert!(!done(line(&node, "node ls")).contains("n1"));
    assert!(done(line(&node, "audit")).contains("add-node"));
}

#[test]
fn a_job_outlives_its_cluster_and_nothing_replaces_it_while_its_processor_is_silent() {
    let mut script = Script::new();
    let node = script.cluster();
    done(sh(&node, "-d", &script.waiting()));
    until_state(&node, "running");
    let node = node.crash().up_with(&["--lease", "1s"]);
    until_state(&node, "running");
    script.stop();
    until_state(&node, "unknown");
    // The reason depends on whether a request was under way.
    let why = done(line(&node, "why last"));
    assert!(why.contains("it may be running on the processor n1, but "), "{why}");
    refused(line(&node, "node rm n1"), "tasks are placed there");
    // Longer than a lease.
    done(line(&node, "run --on alpha -- sleep 4"));
    script.go();
    script.start();
    assert_eq!(line(&node, "wait 1").0.status.code(), Some(5));
    assert_eq!(
        (script.starts().as_str(), done(line(&node, "logs 1")).as_str()),
        ("1\n", "up\ndown\n")
    );

    std::fs::remove_file(script.dir.path().join("go")).unwrap();
    done(sh(&node, "-d", &script.waiting()));
    until_state(&node, "running");
    script.stop();
    until_state(&node, "unknown");
    script.go();
    done(line(&node, "node rm n1 --force -y"));
    assert_eq!(attempts(&node)[0]["state"], "lost");
}

#[test]
fn a_processor_that_is_down_gets_no_work() {
    let mut script = Script::new();
    let node = script.cluster();
    script.stop();
    let node = node.crash().up();
    node.until(&["node", "ls", "--json"], |nodes| nodes.to_string().contains(r#":"degraded""#));

    done(sh(&node, "-d", "true"));
    let why = done(line(&node, "why last"));
    assert!(why.contains("node n1 takes no work"), "{why}");

    script.start();
    until_state(&node, "succeeded");
    assert_eq!(attempts(&node).len(), 1);
}

#[test]
fn a_cluster_is_a_processor_of_another() {
    testkit::needs::root();
    let (outer, inner) = (Home::new().up(), Home::new().up_as("inner", "2", &[]));
    set_secret(
        &outer,
        "inner",
        &done(line(&inner, "token create outer --role submitter --run-as nobody")),
    );
    done(line(
        &outer,
        &format!("node add http://{}/processor --name n1 --slots 3 --secret inner", inner.api()),
    ));
    runs_tasks(&outer);
    assert_eq!(done(sh(&outer, "", "id -un")), "nobody\n");
}
