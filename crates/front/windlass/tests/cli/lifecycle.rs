//! Starting and stopping a node: `up`, its errors, signals and `down`.

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::node::{Filtered as _, Home, exists, filters, runs, until};

#[test]
fn a_node_prints_its_address() {
    let node = Home::new().up();
    node.filters().bind(|| {
        insta::assert_snapshot!(node.stdout(), @r"
    node alpha is ready
      api  [API]
      data  [DIR]/data

    next: windlass run -N [API] -- echo hello
    ")
    });
    assert_eq!(node.ready["data_dir"], node.home().path().join("data").to_str().unwrap());
    let state = node.home().path().join("state/windlass/nodes");
    let files: Vec<_> = std::fs::read_dir(&state).unwrap().map(|file| file.unwrap()).collect();
    assert_eq!(files.len(), 1);
    assert_eq!(files[0].metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(state.metadata().unwrap().permissions().mode() & 0o777, 0o700);
}

#[test]
fn the_data_directory_is_private() {
    let home = Home::new();
    let data = home.path().join("data");
    // Directories that already exist with other modes, as on a volume.
    for dir in ["", "history", "blobs"] {
        std::fs::create_dir_all(data.join(dir)).unwrap();
        std::fs::set_permissions(data.join(dir), PermissionsExt::from_mode(0o755)).unwrap();
    }
    let node = home.up();
    assert!(node.windlass(&["run", "--", "echo", "hello"]).0.status.success());
    let mut names = Vec::new();
    for file in std::fs::read_dir(&data).unwrap() {
        let file = file.unwrap();
        let mode = file.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{:?} has the mode {mode:o}", file.path());
        names.push(file.file_name().into_string().unwrap());
    }
    for name in ["journal", "history", "output", "blobs", "token", "secrets.key"] {
        assert!(names.iter().any(|found| found == name), "{name} in {names:?}");
    }
}

#[test]
fn systemd_is_notified_of_start_and_stop() {
    let home = Home::new();
    let path = home.path().join("notify");
    let socket = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
    let args = ["up", "--data-dir", "data", "--api", "127.0.0.1:0", "--ready-file", "ready"];
    let mut node = home.command(&args).env("NOTIFY_SOCKET", &path).spawn().unwrap();
    let hear = || {
        let mut buffer = [0; 256];
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).trim().to_owned()
    };
    assert_eq!(hear(), "READY=1");
    assert!(home.path().join("ready").exists());
    let pid = rustix::process::Pid::from_raw(node.id() as i32).unwrap();
    rustix::process::kill_process(pid, Signal::TERM).unwrap();
    assert_eq!(hear(), "STOPPING=1");
    assert!(node.wait().unwrap().success());
}

#[test]
fn a_second_node_on_the_same_directory_is_refused() {
    let node = Home::new().up();
    check!(node, ["up", "--data-dir", "data", "--api", "127.0.0.1:0"], @r"
    exit code: 1
    --- stderr ---
    error: the data directory `[DIR]/data` is in use by the node with pid [PID]
    hint: use that node, end it with `windlass down`, or name another directory with `--data-dir`
    ");
    let pid = node.ready["pid"].to_string();
    let shown = node.windlass(&["up", "--data-dir", "data", "--api", node.api()]).to_string();
    assert!(shown.contains(&pid), "the directory is reported rather than the port: {shown}");
}

#[test]
fn a_busy_port_is_reported() {
    let node = Home::new().up();
    check!(node, ["up", "--data-dir", "other", "--api", node.api()], @r"
    exit code: 1
    --- stderr ---
    error: cannot listen at [API]: another program uses this address
    hint: `ss -ltnp` shows which program; to start beside it, use any free port: `--api 127.0.0.1:0`
    ");
    assert!(!exists(node.home().path().join("other/ready")));
}

#[test]
fn an_unusable_directory_is_reported() {
    let home = Home::new();
    std::fs::write(home.path().join("file"), "").unwrap();
    let shown = home.windlass(&["up", "--data-dir", "file/data", "--api", "127.0.0.1:0"]);
    filters(&home, "127.0.0.1:0").bind(|| insta::assert_snapshot!(shown, @r"
    exit code: 1
    --- stderr ---
    error: cannot use the data directory `[DIR]/file/data`: cannot create it: Not a directory (os error 20)
    hint: make it writable for this user, or name another one with `--data-dir`
    "));
    let shown = home.windlass(&["up", "--data-dir", "/proc/data", "--api", "127.0.0.1:0"]);
    assert_eq!(shown.0.status.code(), Some(1));
}

#[test]
fn tasks_continue_across_a_restart() {
    let mut node = Home::new().up();
    node.windlass(&["run", "-d", "--", "sleep", "600"]);
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["state"] == "running");
    node.signal(Signal::INT);
    let (code, stderr) = node.ended();
    let pid = node.supervisor_pid();
    node.filters().bind(|| insta::assert_snapshot!(stderr, @r"windlass: 1 task continues without the node; `windlass up` on the same directory takes it over, and `windlass down` then stops it"));
    assert_eq!(code, Some(0));
    assert!(runs(pid), "the task kept running under its supervisor");
    let pointers = node.home().path().join("state/windlass/nodes");
    assert_eq!(std::fs::read_dir(pointers).unwrap().count(), 0);

    let node = node.into_home().up();
    assert_eq!(node.ready["supervisor_pid"].as_u64(), Some(pid), "the task was adopted");
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["state"] == "running");
}

/// `docker stop` ends a pid namespace, and with its first process all others.
#[test]
fn stopping_a_container_honors_the_grace_period() {
    let home = Home::new();
    let node = home.command(&["up", "--data-dir", "data", "--api", "127.0.0.1:0"]);
    let mut container = Command::new("unshare");
    container.args(["--pid", "--fork", "--kill-child", "--mount-proc"]);
    if !rustix::process::geteuid().is_root() {
        container.args(["--user", "--map-root-user"]);
    }
    container.arg(node.get_program()).args(node.get_args()).args(["--ready-file", "ready"]);
    let variables = node.get_envs().filter_map(|(name, value)| Some((name, value?)));
    container.env_clear().envs(variables).current_dir(home.path()).stdout(Stdio::null());
    let mut container = container.spawn().unwrap();
    let ready = until(|| std::fs::read_to_string(home.path().join("ready")).ok());
    let api = serde_json::from_str::<serde_json::Value>(&ready).unwrap()["api"].clone();
    let script = "trap 'sleep 0.3; echo ended >> notes; exit 0' TERM; echo started >> notes; while :; do sleep 0.1; done";
    let run = ["run", "-d", "-N", api.as_str().unwrap(), "--", "sh", "-c", script];
    assert!(home.windlass(&run).0.status.success());
    let notes = || std::fs::read_to_string(home.path().join("notes")).ok();
    until(|| notes().filter(|notes| notes == "started\n"));

    let children = format!("/proc/{0}/task/{0}/children", container.id());
    let first = std::fs::read_to_string(children).unwrap().trim().parse().unwrap();
    kill_process(Pid::from_raw(first).unwrap(), Signal::TERM).unwrap();
    assert!(container.wait().unwrap().success());
    assert_eq!(notes().unwrap(), "started\nended\n", "it had its grace period");
    let node = home.up();
    node.until(&["status", "--json", "1"], |run| run["run"]["counts"]["running"] == 1);
}

#[test]
fn down_finds_a_node_by_its_directory() {
    let mut node = Home::new().up();
    let down = node.home().windlass(&["down", "--data-dir", "data"]);
    assert!(down.0.status.success(), "{down}");
    assert_eq!(node.ended().0, Some(0));
    let again = node.home().windlass(&["down", "--data-dir", "data"]);
    assert_eq!(again.0.status.code(), Some(3), "{again}");
}

#[test]
fn down_ends_the_node_and_its_tasks() {
    let mut node = Home::new().up();
    node.windlass(&["run", "-d", "--array", "1-2", "--", "sleep", "600"]);
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["counts"]["running"] == 2);
    check!(node, ["down"], @r"
    exit code: 0
    --- stderr ---
    windlass: left: 1/main[1] running [TOOK]
    windlass: left: 1/main[2] running [TOOK]
    windlass: node alpha is down; 2 tasks were stopped; the next `windlass up` starts what may run again
    ");
    let (code, stderr) = node.ended();
    assert_eq!((code, stderr.as_str()), (Some(0), ""));
    for process in ["pid", "supervisor_pid"] {
        assert!(!runs(node.ready[process].as_u64().unwrap()), "{process} is still running");
    }
    check!(node, ["ps"], @r"
    exit code: 3
    --- stderr ---
    error: no node answers at [API]: connection refused
    hint: start one with `windlass up`, or name another with `--node ADDR`
    ");
    node.into_home();
}

#[test]
fn sigterm_exits_cleanly() {
    let mut node = Home::new().up();
    node.signal(Signal::TERM);
    let (code, stderr) = node.ended();
    assert_eq!((code, stderr.as_str()), (Some(0), ""));
    node.into_home();
}

#[test]
fn tasks_stopped_by_down_follow_the_on_lost_policy() {
    let mut node = Home::new().up();
    node.windlass(&["run", "-d", "--", "sleep", "600"]);
    node.windlass(&["run", "-d", "--on-lost", "fail", "--", "sleep", "600"]);
    node.until(&["ps", "--json"], |runs| runs["runs"][1]["state"] == "running");
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["state"] == "running");
    node.windlass(&["down"]);
    node.ended();
    let node = node.into_home().up();
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["state"] == "running");
    let first = node.windlass(&["status", "--json", "1"]).json();
    let attempts = first["elements"][0]["attempts"].as_array().unwrap();
    let states: Vec<_> =
        attempts.iter().map(|a| (a["number"].clone(), a["state"].clone())).collect();
    assert_eq!(states, [(1.into(), "lost".into()), (2.into(), "running".into())]);
    let second = node.windlass(&["status", "--json", "2"]).json();
    assert_eq!(second["run"]["state"], "lost");
}

#[test]
fn a_node_that_starts_with_another_name_says_so() {
    let mut node = Home::new().up_as("alpha", "1", &[]).crash().up_as("beta", "1", &[]);
    node.windlass(&["down"]);
    let (_, log) = node.ended();
    assert!(log.contains("start it with `--name alpha`"), "{log}");
}
