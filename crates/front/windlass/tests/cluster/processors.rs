//! A processor while its cluster loses its leader.

use std::net::{TcpListener, TcpStream};
use std::process::Child;

use testkit::{PATIENCE, text, until};

use crate::harness::Harness;

struct Httpd(Child);

impl Drop for Httpd {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
pub(crate) fn the_next_leader_takes_over_the_jobs_of_a_processor() {
    let harness = Harness::with_lease(PATIENCE);
    let mut nodes = Vec::from(harness.three());
    let (dir, script) = (
        harness.path("processor"),
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../../contrib/processor/processor"),
    );
    std::fs::create_dir_all(dir.join("www/cgi-bin")).unwrap();
    std::os::unix::fs::symlink(script, dir.join("www/cgi-bin/processor")).unwrap();
    std::fs::write(dir.join("token"), "").unwrap();
    // No other test listens at this host, so the port stays free.
    let address = TcpListener::bind("127.0.21.1:0").unwrap().local_addr().unwrap().to_string();
    let mut httpd = testkit::needs::command("busybox");
    httpd
        .args(["httpd", "-f", "-h", "www", "-p", &address])
        .current_dir(&dir)
        .env("PROCESSOR_DIR", &dir);
    let _httpd = Httpd(httpd.spawn().unwrap());
    until("it listens", || TcpStream::connect(&address).ok());
    let url = format!("http://{address}/cgi-bin/processor");
    harness.json(&nodes[1], &["node", "add", &url, "--name", "n1", "--slots", "4"]).unwrap();

    let task = format!(
        "cd {}; echo $WINDLASS_INDEX >> starts; echo up; until test $WINDLASS_INDEX -lt 4 -o -e go; do sleep 0.05; done",
        dir.display()
    );
    let submitted = harness
        .ask(&nodes[2], &["run", "-d", "--on", "n1", "--array", "1-12", "--", "sh", "-c", &task]);
    assert!(submitted.status.success(), "{}", text(&submitted.stderr));
    let starts = || std::fs::read_to_string(dir.join("starts")).unwrap_or_default();
    until("all slots are taken", || (starts().lines().count() == 7).then_some(()));
    let leader = harness.leader(&nodes[0], 3);
    nodes.remove(nodes.iter().position(|node| node.name == leader).unwrap()).kill();
    std::fs::write(dir.join("go"), "").unwrap();
    until("another one leads", || (harness.leader(&nodes[0], 3) != leader).then_some(()));
    assert!(harness.ask(&nodes[0], &["wait", "1"]).status.success());
    let mut started: Vec<u32> = starts().lines().map(|index| index.parse().unwrap()).collect();
    started.sort();
    assert_eq!(started, Vec::from_iter(1..=12));
    for node in &nodes {
        assert_eq!(text(&harness.ask(node, &["logs", "--raw", "1"]).stdout), "up\n".repeat(12));
    }
}
