//! Simulates another machine by a network namespace with its own link.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::remote_client::RemoteClient;
use crate::node::{CommandOutput, Home};

struct Machine {
    name: String,
    /// The address of this machine as seen from there.
    here: String,
    hosts: PathBuf,
}

impl Machine {
    fn new() -> Option<Machine> {
        if !rustix::process::getuid().is_root() {
            return None;
        }
        let pid = std::process::id();
        let name = format!("windlass-{pid}");
        let net = format!("10.{}.{}", 200 + pid / 256 % 50, pid % 256);
        let here = format!("{net}.1");
        let hosts = PathBuf::from(format!("/etc/netns/{name}"));
        let machine = Machine { name, here, hosts };
        let (name, cable) = (&machine.name, format!("wl{pid}"));
        let steps = [
            format!("netns add {name}"),
            format!("link add {cable} type veth peer name eth0 netns {name}"),
            format!("addr add {net}.1/30 dev {cable}"),
            format!("link set {cable} up"),
            format!("-n {name} addr add {net}.2/30 dev eth0"),
            format!("-n {name} link set eth0 up"),
        ];
        // If the first step fails, as in most containers, network namespaces are not available.
        for (number, step) in steps.iter().enumerate() {
            match ip(step) {
                true => {}
                false if number == 0 => return None,
                false => panic!("ip {step}"),
            }
        }
        // The hosts file of the simulated machine.
        fs::create_dir_all(&machine.hosts).unwrap();
        let text = format!("{0} alpha.test\n{0} beta.test\n", machine.here);
        fs::write(machine.hosts.join("hosts"), text).unwrap();
        Some(machine)
    }

    /// Runs a command on the simulated machine.
    fn run(&self, command: &Command) -> CommandOutput {
        let mut there = testkit::wrap(&["ip", "netns", "exec", &self.name], command);
        CommandOutput(there.output().unwrap())
    }
}

fn ip(step: &str) -> bool {
    let done = Command::new("ip").args(step.split(' ')).output();
    done.is_ok_and(|done| done.status.success())
}

impl Drop for Machine {
    fn drop(&mut self) {
        // This removes the link as well.
        ip(&format!("netns del {}", self.name));
        let _ = fs::remove_dir_all(&self.hosts);
    }
}

#[test]
fn a_client_on_another_machine_calls_by_name_and_by_address() {
    let Some(machine) = Machine::new() else {
        return testkit::skip("needs `ip`, and root to create a network namespace");
    };
    let api = format!("{}:0", machine.here);
    let node = Home::new().up_listening_at(&api, &["--api-name", "alpha.test"]);
    let elsewhere = RemoteClient::of(&node);
    let ca = elsewhere.ca();
    let port = super::port(&node);
    let run = ["run", "--ca", &ca, "--", "echo", "hello"];
    for host in ["alpha.test", &machine.here] {
        for addr in [format!("https://{host}:{port}"), format!("{host}:{port}")] {
            let shown = machine.run(&elsewhere.command(&addr, &run));
            assert_eq!(shown.stdout(), "hello\n", "{addr}: {shown}");
        }
    }
    let beta = format!("beta.test:{port}");
    let shown = machine.run(&elsewhere.command(&beta, &["ps", "--ca", &ca])).to_string();
    assert!(shown.contains("is valid for alpha.test, "), "{shown}");
    assert!(
        shown.contains(
            "hint: use one of these names, or start the node with `--api-name beta.test`"
        ),
        "{shown}"
    );
    // TLS is used even without a scheme, and the token is not sent to a server that fails verification.
    let alpha = format!("alpha.test:{port}");
    let shown = machine.run(&elsewhere.command(&alpha, &["ps"])).to_string();
    assert!(shown.contains("is from an unknown authority"), "{shown}");
}
