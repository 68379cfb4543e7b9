//! What a node needs from its machine: its files outside the data directory, its log, and systemd's
//! watchdog.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use testkit::{Daemon, PATIENCE, find};

use crate::node::{Home, join};

#[test]
fn the_published_token_and_the_ready_file_are_written_again() {
    let node = Home::new().up();
    fs::remove_dir_all(node.home().path().join("state")).unwrap();
    fs::remove_file(node.dir().with_extension("ready")).unwrap();
    find(|| node.windlass(&["run", "--", "true"]).0.status.success());
    assert_eq!(find(|| node.read_ready()), node.ready);
}

#[test]
fn lines_are_dropped_and_counted_while_the_log_has_no_reader() {
    let home = Home::new();
    let pipe = home.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    // Opened for writing too, so that this does not wait for the other end.
    let open = || File::options().read(true).write(true).open(&pipe).unwrap();
    let reader = open();
    let up = home.command(&["up", "--api", "127.0.0.1:0", "--log", "node=debug,windlass=warn"]);
    let mut up = testkit::wrap(&["sh", "-c", "exec \"$0\" \"$@\" 2>\"$HOME/pipe\""], &up);
    let node = Daemon::start(home.path().join("data"), &mut up);
    let run =
        || assert!(home.windlass(&["-N", node.api(), "run", "--", "true"]).0.status.success());
    let metrics = || {
        let request = ureq::get(format!("http://{}/metrics", node.api()));
        let response = request.header("authorization", format!("Bearer {}", node.token())).call();
        response.unwrap().body_mut().read_to_string().unwrap()
    };
    let none_dropped = "windlass_log_dropped_lines_total 0\n";
    assert!(metrics().contains(none_dropped));

    drop(reader);
    run();
    find(|| !metrics().contains(none_dropped));

    let mut lines = BufReader::new(open()).lines();
    let says_so = std::thread::spawn(move || {
        lines.any(|line| line.unwrap().contains("lines of the log were dropped"))
    });
    run();
    find(|| says_so.is_finished());
}

#[test]
fn the_watchdog_is_notified_also_without_a_leader() {
    let leader = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let path = leader.home().path().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(PATIENCE)).unwrap();
    let variables = format!("export NOTIFY_SOCKET={} WATCHDOG_USEC=1000000", path.display());
    let mut worker = join(&leader, &variables, "worker", &[]);
    let _home = leader.crash();

    // More than the socket can have kept from before.
    let mut notifications = 0;
    while notifications < 30 {
        let mut message = [0; 64];
        let length = systemd.recv(&mut message).unwrap();
        notifications += usize::from(message[..length].starts_with(b"WATCHDOG=1"));
    }
    worker.power_off().unwrap();
}
