//! `run --port` and `port-forward`. The tests of containers check the same for theirs.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::jobs::{done, refused};
use crate::node::{CommandOutput, Home, Node, until};

/// Sends back what it gets, and `end` after that.
const ECHO: &str = "
import socketserver, sys
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(65536): self.request.sendall(data)
        self.request.sendall(b'end')
socketserver.ThreadingTCPServer.request_queue_size = 200
socketserver.ThreadingTCPServer(('127.0.0.1', int(sys.argv[1])), Echo).serve_forever()";

struct Forward {
    child: Child,
    address: String,
}

impl Forward {
    fn start(mut command: Command) -> Forward {
        let (mut child, mut line) =
            (command.arg("--json").stdout(Stdio::piped()).spawn().unwrap(), String::new());
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let address =
            serde_json::from_str::<Value>(&line).unwrap()["address"].as_str().unwrap().to_owned();
        Forward { child, address }
    }

    /// All that comes back for `sent`.
    fn ask(&self, sent: &[u8]) -> Vec<u8> {
        let (stream, mut answer) = (TcpStream::connect(&self.address).unwrap(), Vec::new());
        std::thread::scope(|scope| {
            scope.spawn(|| {
                (&stream).write_all(sent).and_then(|()| stream.shutdown(Shutdown::Write))
            });
            let _ = (&stream).read_to_end(&mut answer);
        });
        answer
    }

    fn until_it_echoes(&self) {
        until(|| (self.ask(b"a") == b"aend").then_some(()));
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn with_token(node: &Node, token: &str, words: &[&str]) -> Command {
    let mut command = node.command(words);
    command.env("WINDLASS_TOKEN", token.trim());
    command
}

const RUN_ECHO: [&str; 8] = ["run", "-d", "--port", "--", "python3", "-c", ECHO, "{port}"];

pub(crate) fn a_port_inside_is_reached(node: &Node, kind: &str) {
    let flags: Vec<_> = kind.split_whitespace().collect();
    let serve = ["--", "sh", "-c", "while :; do echo inside | nc -l -p {port}; done"];
    done(
        node.windlass(
            &[&["run", "-d", "--port", "--network", "none"], &flags[..], &serve].concat(),
        ),
    );
    let forward = Forward::start(node.command(&["port-forward", "last"]));
    until(|| {
        let mut line = String::new();
        let _ = BufReader::new(TcpStream::connect(&forward.address).unwrap()).read_line(&mut line);
        (line == "inside\n").then_some(())
    });
    done(node.windlass(&["cancel", "last"]));
    node.windlass(&["wait", "last"]);
}

#[test]
fn each_attempt_has_a_port_of_its_own_if_it_asks() {
    let node = Home::new().up();
    let script = "test {port} = $WINDLASS_PORT && test $URL = h:$WINDLASS_PORT && echo {port}; until [ -e go ]; do sleep 0.05; done";
    let flags = ["run", "-d", "--port", "--array=1-8", "--cpus=0.1", "--env=URL=h:{port}"];
    done(node.windlass(&[&flags[..], &["--", "sh", "-c", script]].concat()));
    let ports =
        || node.windlass(&["logs", "--raw", "1"]).stdout().lines().map(str::to_owned).collect();
    until(|| Some(ports()).filter(|ports: &std::collections::BTreeSet<_>| ports.len() == 8));
    assert_eq!(done(node.windlass(&["run", "--cpus=0.1", "--", "echo", "{port}"])), "{port}\n");
    refused(node.windlass(&["run", "--port", "--matrix=port=1,2", "--", "true"]), "--port: ");
}

#[test]
fn connections_pass_side_by_side_whatever_others_do() {
    let node = Home::new().up();
    done(node.windlass(&RUN_ECHO));
    let mut forward = Forward::start(node.command(&["port-forward", "1"]));
    forward.until_it_echoes();
    // They write until all buffers on the way are full, and never read.
    let _stuck: Vec<_> = std::thread::scope(|scope| {
        let fill = || {
            let mut stream = TcpStream::connect(&forward.address).unwrap();
            stream.set_write_timeout(Some(std::time::Duration::from_millis(500))).unwrap();
            while stream.write_all(&[0; 64 << 10]).is_ok() {}
            stream
        };
        [(); 3].map(|()| scope.spawn(fill)).map(|thread| thread.join().unwrap()).into()
    });
    std::thread::scope(|scope| {
        for number in 0..80 {
            let (forward, sent) =
                (&forward, vec![number; if number == 0 { 5 << 20 } else { 1000 }]);
            scope.spawn(move || assert!(forward.ask(&sent) == [&sent[..], b"end"].concat()));
        }
    });
    let changes = node.windlass(&["audit", "--json"]).json()["changes"].take();
    let forwards = changes.as_array().unwrap().iter().filter(|one| one["action"] == "port-forward");
    assert_eq!(forwards.map(|one| one["on"].as_str().unwrap()).collect::<Vec<_>>(), ["1/main#1"]);

    let mut piped = node.command(&["port-forward", "--stdio", "1"]);
    let mut piped = piped.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    piped.stdin.take().unwrap().write_all(b"ssh ").unwrap();
    assert_eq!(piped.wait_with_output().unwrap().stdout, b"ssh end");
    done(node.windlass(&["cancel", "1"]));
    assert!(forward.child.wait().unwrap().success(), "it ends with its task");
}

#[test]
fn it_waits_for_the_start_and_says_what_is_missing() {
    let node = Home::new().up();
    done(node.windlass(&[&["run", "--not-before=1s"], &RUN_ECHO[1..]].concat()));
    Forward::start(node.command(&["port-forward", "1"])).until_it_echoes();
    done(node.windlass(&["run", "-d", "--", "sleep", "600"]));
    let unused = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let early = Forward::start(node.command(&["port-forward", "2", &unused.port().to_string()]));
    assert_ne!(early.address, unused.to_string(), "the task could not listen there any more");
    refused(node.windlass(&["port-forward", "2"]), "without `--port`");
    refused(node.windlass(&["port-forward", "--stdio", "2", "1"]), "nothing listens at its port 1");
    done(node.windlass(&["cancel", "2"]));
    node.windlass(&["wait", "2"]);
    refused(node.windlass(&["port-forward", "2", "80"]), "nothing of");
}

#[test]
fn it_is_for_the_owner_and_for_those_who_may_exec_and_ends_with_that_right() {
    let node = Home::new().up();
    let token = |name: &str, flags: &[&str]| {
        done(node.windlass(&[&["token", "create", name], flags].concat()))
    };
    let own = token("own", &["--role=submitter", "--run-as=@node"]);
    done(CommandOutput(with_token(&node, &own, &RUN_ECHO).output().unwrap()));
    for (name, flags, why) in [
        ("viewer", &["--role=viewer", "--owner=own"][..], "the role submitter is required"),
        ("other", &["--role=submitter", "--run-as=@node", "--allow-exec"], "another user's task"),
        ("ops", &["--role=operator", "--run-as=@node"], "--allow-exec"),
        ("as-other", &["--role=submitter", "--owner=own", "--run-as=nobody"], "node's own user"),
    ] {
        refused(
            CommandOutput(
                with_token(&node, &token(name, flags), &["port-forward", "1"]).output().unwrap(),
            ),
            why,
        );
    }
    let admin = token("root", &["--role=operator", "--run-as=@node", "--allow-exec"]);
    Forward::start(with_token(&node, &admin, &["port-forward", "1"])).until_it_echoes();
    let mut forward = Forward::start(with_token(&node, &own, &["port-forward", "1"]));
    let (mut open, mut byte) = (TcpStream::connect(&forward.address).unwrap(), [0]);
    open.write_all(b"x").and_then(|()| open.read_exact(&mut byte)).unwrap();
    done(node.windlass(&["token", "revoke", "own"]));
    assert!(open.read_exact(&mut byte).is_err());
    assert!(!forward.child.wait().unwrap().success());
}

#[test]
fn a_request_of_rest_is_a_connection_for_the_owner() {
    let node = Home::new().up();
    let token = |name| {
        done(node.windlass(&["token", "create", name, "--role", "submitter", "--run-as=@node"]))
    };
    let (ann, bob) = (token("ann"), token("bob"));
    done(CommandOutput(with_token(&node, &ann, &RUN_ECHO).output().unwrap()));
    let send = |token: &str| {
        let mut curl = Command::new("curl");
        curl.args([
            "-s",
            "--noproxy",
            "*",
            "--data-binary",
            "hello ",
            "--oauth2-bearer",
            token.trim(),
        ]);
        curl.arg(format!("http://{}/v1/runs/1/forward", node.api()));
        testkit::text(&curl.output().unwrap().stdout)
    };
    until(|| (send(&ann) == "hello end").then_some(()));
    assert!(send(&bob).contains("forward a port of another user's task"));
    assert!(done(node.windlass(&["audit"])).contains("port-forward"));
}

#[test]
fn the_server_of_the_task_is_found_at_another_address_of_its_node() {
    let node = Home::new().up();
    let server = ECHO.replace("127.0.0.1", "127.0.1.1");
    done(node.windlass(&["run", "-d", "--port", "--", "python3", "-c", &server, "{port}"]));
    Forward::start(node.command(&["port-forward", "1"])).until_it_echoes();
}
