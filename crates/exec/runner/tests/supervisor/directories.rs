//! Directories that hang, fail or are missing: the node finds them, gives up the starts that need them, and recovers.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use model::{Ending, FaultKind, NotStarted, StopCause, TaskSpec, UnfitFor, Volume};
use proto::supervisor::from_supervisor::Kind as Event;
use testkit::Mount;

use super::support::*;

/// What the supervisor has last reported, with the missing directories.
fn reports(node: &Node) -> Vec<(FaultKind, UnfitFor)> {
    let last = node.received.iter().rev().find_map(|event| match event {
        Event::Condition(condition) => Some(condition.node_condition()),
        _ => None,
    });
    last.unwrap_or_default().reports().map(|fault| (fault.kind, fault.unfit_for.clone())).collect()
}

fn in_directory(cwd: &str) -> TaskSpec {
    TaskSpec { cwd: cwd.to_owned(), ..task(&["true"]) }
}

fn with_output(path: &str, command: &[&str]) -> TaskSpec {
    let mut spec = task(command);
    spec.process.output.stdout = path.to_owned();
    spec
}

fn with_volume(path: &str) -> TaskSpec {
    let mut spec = task(&["true"]);
    spec.container.rootfs = "/".to_owned();
    spec.container.volumes = vec![Volume::parse(&format!("{path}:/data")).unwrap()];
    spec
}

/// Runs a script among the mounts of the node.
fn among_mounts(node: &Node, script: &str, stdin: impl Into<Stdio>) {
    let mut command = Command::new("nsenter");
    command.args(["--mount", "--target", &node.supervisor.id().to_string(), "sh", "-c", script]);
    assert!(command.stdin(stdin).status().unwrap().success(), "{script}");
}

/// Gives the node a home whose server never answers. When the file is closed, the home returns errors instead.
fn hanging_home(node: &Node) -> (String, File) {
    testkit::needs::that(Path::new("/dev/fuse").exists(), "needs `/dev/fuse`");
    let home = node.path("home").display().to_string();
    fs::create_dir_all(format!("{home}/ann")).unwrap();
    let server = File::options().read(true).write(true).open("/dev/fuse").unwrap();
    let options = "fd=0,rootmode=40000,user_id=0,group_id=0";
    let mount = format!("mount -i -t fuse -o {options} none {home}");
    among_mounts(node, &mount, server.try_clone().unwrap());
    (home, server)
}

#[track_caller]
fn check_recovers(node: &mut Node, home: &str, index: u32) {
    among_mounts(node, &format!("umount --lazy --no-canonicalize {home}"), Stdio::null());
    node.receive_until("it has recovered", |node| reports(node).is_empty());
    let outcome = node.run(&in_directory(&format!("{home}/ann")), index);
    assert_eq!(outcome.ending, Ending::Exited { code: 0 });
}

#[test]
fn starts_in_a_home_that_hangs_are_given_up_while_other_tasks_go_on() {
    let mut node = Node::with_own_mounts();
    let (home, server) = hanging_home(&node);
    let at_home = TaskSpec { timeout_ms: 100, ..in_directory(&format!("{home}/ann")) };
    node.start(&at_home, &Vec::from_iter(1..=12));
    node.start(&with_output(&format!("{home}/bob/out"), &["true"]), &[13]);
    node.start(&task(&[&format!("{home}/eve/program")]), &[14]);
    node.start(&with_volume(&format!("{home}/joe")), &[15]);
    assert_eq!(node.run(&task(&["true"]), 20).ending, Ending::Exited { code: 0 });

    for index in 1..=15 {
        let outcome = node.end(index);
        assert!(outcome.is_unreachable() && outcome.is_transient(), "{outcome:?}");
        assert!(outcome.started_us == 0 && !node.started.contains_key(&attempt(index)));
    }
    assert_eq!(reports(&node), [(FaultKind::DirectoryHangs, UnfitFor::Directory(home.clone()))]);
    let why = format!("its node cannot reach `{home}`: a directory does not respond");
    assert_eq!(node.run(&at_home, 21).describe(), why);

    drop(server);
    check_recovers(&mut node, &home, 22);
}

#[test]
fn a_home_that_returns_errors_is_a_fault_of_the_node() {
    for needing in [in_directory, with_volume, |path: &str| with_output(path, &["true"])] {
        let mut node = Node::with_own_mounts();
        let (home, _) = hanging_home(&node);
        assert!(node.run(&needing(&format!("{home}/ann")), 1).is_unreachable());
        assert_eq!(
            reports(&node),
            [(FaultKind::DirectoryFails, UnfitFor::Directory(home.clone()))]
        );
        check_recovers(&mut node, &home, 2);
    }
}

#[test]
fn a_missing_directory_is_reported_before_the_end_and_until_it_exists() {
    let mut node = Node::new();
    let path = node.path("ann").display().to_string();
    let spec = in_directory(&format!("{path}/work"));
    assert!(node.run(&spec, 1).lacks_directory());
    let position =
        |is_wanted: fn(&Event) -> bool| node.received.iter().position(is_wanted).unwrap();
    assert!(
        position(|it| matches!(it, Event::Condition(_)))
            < position(|it| matches!(it, Event::Ended(_)))
    );
    let missing = UnfitFor::MissingDirectory { path, is_unmounted: false };
    assert_eq!(reports(&node), [(FaultKind::DirectoryMissing, missing)]);

    fs::create_dir_all(&spec.cwd).unwrap();
    assert_eq!(node.run(&spec, 2).ending, Ending::Exited { code: 0 });
    node.receive_until("it is found", |node| reports(node).is_empty());
}

#[test]
fn the_missing_directory_of_an_output_file_is_reported_up_to_its_first_placeholder() {
    let mut node = Node::new();
    let top = node.path("").display().to_string();
    assert!(node.run(&with_output(&format!("{top}of-%u/out"), &["true"]), 1).lacks_directory());
    assert_eq!(reports(&node), []);

    let outcome = node.run(&with_output(&format!("{top}logs/%j.out"), &["true"]), 2);
    assert!(outcome.lacks_directory() && outcome.describe().contains("logs/%j.out"), "{outcome:?}");
    let missing = UnfitFor::MissingDirectory { path: format!("{top}logs"), is_unmounted: false };
    assert_eq!(reports(&node), [(FaultKind::DirectoryMissing, missing)]);
}

#[test]
fn a_lack_of_permission_is_no_fault() {
    testkit::needs::root();
    let mut node = Node::new();
    let closed = node.path("closed");
    fs::create_dir(&closed).unwrap();
    fs::set_permissions(&closed, std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();

    let mut start = node.start_message(&in_directory(&format!("{}/none", closed.display())), &[1]);
    start.run_as = "nobody".to_owned();
    let (uid, gid) = (65_534, 65_534);
    start.user = Some(proto::supervisor::User { uid, gid, ..Default::default() });
    node.send(proto::supervisor::to_supervisor::Kind::Start(start));
    assert!(node.end(1).describe().contains("Permission denied"));
    assert_eq!(reports(&node), []);
}

#[test]
fn a_start_that_outlasts_its_attempt_in_the_kernel_never_reaches_its_command() {
    let dir = tempfile::tempdir().unwrap();
    let top = dir.path().join("disk");
    let disk = Mount::ext4(&top, 8);
    let mut node = Node::new();
    let ran = node.path("ran");
    let output = format!("{}/out", top.display());

    let frozen = disk.freeze();
    node.start(&with_output(&output, &["touch", ran.to_str().unwrap()]), &[1]);
    let procs = node.base().unwrap().join("1/cgroup.procs");
    let mut pid = 0;
    wait_until("it is blocked", || {
        pid = fs::read_to_string(&procs).unwrap_or_default().trim().parse().unwrap_or(0);
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        stat.contains("(task-prologue) D")
    });
    node.stop(1, StopCause::Drain);
    assert_eq!(node.end(1).ending, Ending::NotStarted(NotStarted::Withdrawn));
    assert!(is_alive(pid) && node.started.is_empty());

    drop(frozen);
    wait_until("it is gone", || !is_alive(pid));
    assert!(!ran.exists());
}
