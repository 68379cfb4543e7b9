//! What clients do when another user has the port of a node, or runs the node.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Child, Stdio};

use super::*;
use crate::python_package::with_package;

const NOBODY: u32 = 65_534;

/// Reports that it listens, and then how many bytes each connection has brought.
const LISTENER: &str = "
import socket, sys
host, port = sys.argv[1].split(':')
server = socket.create_server((host, int(port)))
print('listening', flush=True)
while True:
    with server.accept()[0] as peer:
        print(len(peer.recv(65536)), flush=True)
";

/// A program of the user `nobody` at the address of a node that has crashed.
struct Stranger(Child);

impl Drop for Stranger {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn no_token_goes_to_whoever_has_the_port_after_a_crash() {
    testkit::needs::root();
    let (node, other) = (Home::new().up_at(testkit::unique_addr()), Home::new());
    // Installing the package takes seconds, and a client waits only half a minute for its node.
    let pythons = [with_package(node.home()), with_package(&other)];
    let api = node.api().to_owned();
    let mut waiting = node.command(&["run", "--", "sh", "-c", ": > begun; sleep 600"]);
    let mut waiting = waiting.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    testkit::until("the task runs", || node.home().path().join("begun").exists());
    let home = node.crash();

    let heard = home.path().join("heard");
    let mut listener = testkit::needs::command("python3");
    listener.args(["-c", LISTENER, &api]).current_dir("/").env("PATH", "/usr/bin:/bin");
    listener.uid(NOBODY).gid(NOBODY).stdout(fs::File::create(&heard).unwrap());
    let stranger = Stranger(listener.spawn().unwrap());
    // The first connection is that of the waiting `run`.
    testkit::until("a connection", || fs::read_to_string(&heard).unwrap().lines().count() > 1);

    let why = "the port belongs to `nobody`";
    refused(home.windlass(&["ps", "-N", &api]), why);
    refused(home.windlass(&["down", "--data-dir", "data"]), why);

    // Another user of this machine has only a login there.
    let logins = other.path().join("state/windlass/logins");
    fs::create_dir_all(&logins).unwrap();
    fs::write(logins.join(format!("{}.token", api.replace(':', "_"))), "windlass-sso-a").unwrap();
    refused(other.windlass(&["ps", "-N", &api]), why);
    let script = format!("import windlass; windlass.Client('{api}').run(1)");
    for mut python in pythons {
        refused(CommandOutput(python.args(["-c", &script]).output().unwrap()), why);
    }

    drop(stranger);
    let heard = fs::read_to_string(&heard).unwrap();
    assert!(heard.lines().skip(1).all(|bytes| bytes == "0"), "{heard}");

    // The client that has waited still finds its node when that is back.
    let node = home.up_at(api.parse().unwrap());
    done(node.windlass(&["cancel", "1"]));
    assert_ne!(waiting.wait().unwrap().code(), Some(client::failure::exit::UNREACHABLE.into()));
}

#[test]
fn the_node_of_another_user_gets_its_own_token_but_not_the_crontab_of_root() {
    let node = Home::new().up_as_nobody(&[]);
    let crontab = "7 3 29 2 * true\n";
    write(&node, "crontab", crontab);
    let take_over = node.windlass(&["import", "crontab", "crontab", "--take-over"]);
    refused(take_over, "runs as `nobody`, so it cannot start jobs as `root`");
    assert_eq!(crate::jobs::read(&node, "crontab"), crontab);
}
