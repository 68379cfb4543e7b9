//! Images, run by Podman.

use std::os::unix::process::CommandExt;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::node::{Home, NOBODY};

/// Its own limits are above those that some machines allow.
const SETTINGS: &str = r#"
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
runtime = "runc"
"#;

const KIND: &str = "--image tool --network none";

/// A Podman of the test's own that has the image `tool`.
pub(super) struct Podman {
    dir: TempDir,
    is_rootless: bool,
    service: Option<Child>,
}

impl Podman {
    fn start(is_rootless: bool) -> Podman {
        Podman::start_in(tempfile::tempdir().unwrap(), is_rootless)
    }

    /// `dir` may have its storage in `root`, its `registries.conf` in `registries`, and is then its home.
    pub(super) fn start_in(dir: TempDir, is_rootless: bool) -> Podman {
        testkit::needs::root();
        testkit::needs::programs(&["podman", "catatonit", "newuidmap"]);
        let mut podman = Podman { dir, is_rootless, service: None };
        let dir = podman.dir.path();
        make_root(&dir.join("image"));
        fs::write(dir.join("settings"), SETTINGS).unwrap();
        for name in ["etc/cdi", "work"] {
            fs::create_dir_all(dir.join(name)).unwrap();
        }
        let device = json!({ "path": "/dev/nvidia0", "hostPath": "/dev/zero" });
        let devices = [json!({ "name": "0", "containerEdits": { "deviceNodes": [device] } })];
        let described =
            json!({ "cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "devices": devices });
        fs::write(dir.join("etc/cdi/nvidia.json"), described.to_string()).unwrap();
        std::os::unix::fs::chown(dir, is_rootless.then_some(NOBODY), None).unwrap();
        assert!(podman.spawn(&["import", "image.tar", "tool"]).wait().unwrap().success());
        podman.start_service();
        podman
    }

    fn start_service(&mut self) {
        let socket = self.socket();
        let _ = fs::remove_file(&socket);
        self.service =
            Some(self.spawn(&["system", "service", "--time=0", &format!("unix://{socket}")]));
        until(|| std::os::unix::net::UnixStream::connect(&socket).ok());
    }

    pub(super) fn socket(&self) -> String {
        self.dir.path().join("sock").display().to_string()
    }

    fn spawn(&self, args: &[&str]) -> Child {
        let dir = self.dir.path();
        let mut command = Command::new(if self.is_rootless { "podman" } else { "unshare" });
        if self.is_rootless {
            command.uid(NOBODY).gid(NOBODY).env("HOME", dir).env("XDG_RUNTIME_DIR", dir);
        } else {
            // It looks for descriptions of devices only in places that belong to the machine.
            let script = r#"mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work etc /etc && exec podman "$@""#;
            command.args(["--mount", "sh", "-c", script, "sh"]);
        }
        for name in ["root", "runroot", "tmpdir"] {
            command.arg(format!("--{name}")).arg(dir.join(name));
        }
        command.arg("--storage-driver=vfs").args(args).current_dir(dir).process_group(0);
        command.env("CONTAINERS_CONF", dir.join("settings"));
        if dir.join("registries").exists() {
            command.env("CONTAINERS_REGISTRIES_CONF", dir.join("registries"));
            command.env("HOME", dir);
        }
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    }

    fn kill_service(&mut self) {
        if let Some(mut service) = self.service.take() {
            let _ = kill_process_group(Pid::from_child(&service), Signal::KILL);
            let _ = service.wait();
        }
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        self.kill_service();
        // Without root, a process stays to keep its namespaces.
        let pause =
            fs::read_to_string(self.dir.path().join("tmpdir/pause.pid")).unwrap_or_default();
        if let Some(pid) = pause.trim().parse().ok().and_then(Pid::from_raw) {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

#[test]
fn podman_runs_a_task_once_and_stops_it() {
    let mut podman = Podman::start(false);
    let node = Home::new().up_with(&["--container-engine", &podman.socket()]);
    let ran = sh(&node, KIND, "echo once; exit 3");
    assert_eq!((ran.0.status.code(), ran.stdout().as_str()), (Some(3), "once\n"), "{ran}");
    files_and_results_come_back(&node, KIND);
    a_stop_ends_all_of_it(&node, KIND);
    let changes = [r#"--change=ENTRYPOINT ["echo"]"#, "--change=STOPSIGNAL SIGUSR1"];
    let import = [&["import"], &changes[..], &["image.tar", "picky"]].concat();
    assert!(podman.spawn(&import).wait().unwrap().success());
    a_script_runs_and_gets_the_stop_signal_of_its_image(&node);
    an_exit_without_the_engine_counts(&node, KIND, |is_up| {
        if is_up { podman.start_service() } else { podman.kill_service() }
    });
    let service = Pid::from_child(podman.service.as_ref().unwrap());
    an_exit_without_the_engine_counts(&node, KIND, |is_up| {
        kill_process(service, if is_up { Signal::CONT } else { Signal::STOP }).unwrap();
    });
}

#[test]
fn podman_keeps_the_image_of_a_run() {
    let podman = Podman::start(false);
    let node = Home::new().up_with(&["--container-engine", &podman.socket()]);
    super::pinned::a_built_image_stays(
        &node,
        &format!("{KIND} --pull never"),
        "image.tar",
        |args| {
            assert!(podman.spawn(args).wait().unwrap().success(), "{args:?}");
        },
    );
}

#[test]
fn podman_passes_a_gpu_by_its_cdi_name_or_refuses_the_task() {
    let podman = Podman::start(false);
    let node =
        Home::new().up_with(&["--container-engine", &podman.socket(), "--resource", "gpu=2"]);
    let kind = format!("{KIND} --reserve gpu=1");
    write(&node, "in", "input\n");
    let flags = format!(
        "{kind} --stdin=in --ulimit nofile=77 --ulimit nproc=4096 --container-user app --cwd /new --env A=b=c"
    );
    let script = "ls /dev/nvidia*; cat; ulimit -n; id -u; echo $PWD $A; echo $$ | grep -cx 1; grep -c : /proc/net/dev";
    assert_eq!(done(sh(&node, &flags, script)), "/dev/nvidia0\ninput\n77\n700\n/new b=c\n0\n1\n");
    files_and_results_come_back(&node, &kind);
    let limited = format!("{kind} --memory-max 32M --pids-max 50 --cpus-max 0.5");
    let script = "cd /sys/fs/cgroup; cat memory.max pids.max cpu.max memory/memory.limit_in_bytes pids/pids.max cpu/cpu.cfs_quota_us";
    let shown = sh(&node, &limited, script);
    assert!(shown.stdout().starts_with("33554432\n50\n50000"), "{shown}");
    refused(sh(&node, &format!("{KIND} --reserve gpu=2"), "true"), "nvidia-ctk cdi generate");
}

#[test]
fn a_rootless_podman_writes_as_the_nodes_user_and_admits_the_limits_that_it_drops() {
    let mut podman = Podman::start(true);
    let node = Home::new().up_as_nobody(&["--container-engine", &podman.socket()]);
    let says = |shown: CommandOutput, text: &str| {
        let shown = shown.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(shown.contains(text), "{shown}");
    };
    says(
        sh(&node, &format!("{KIND} --cpus-max 0.5"), "true"),
        "limits of cpu are not enforced on node alpha: its container engine",
    );
    let usage = attempts(&node)[0]["outcome"]["usage"].clone();
    assert_eq!(usage["unenforced"], json!(["cpu"]));
    let reason = "its container engine is rootless";
    until(|| node.windlass(&["node", "status"]).stdout().contains(reason).then_some(()));
    says(
        node.windlass(&["node", "status"]),
        &format!("with images memory, pids; not cpu, io: {reason}"),
    );
    let grow = "x=x; for n in 1 2 3 4 5 6 7 8 9 10 11 12 13; do x=$x$x$x$x; done; sleep 600; :";
    says(sh(&node, &format!("{KIND} --memory-max 32M"), grow), "out of memory (limit 32 MiB)");
    done(sh(&node, &format!("-d {KIND} --cpus-max 1 --enforce required"), "true"));
    says(node.windlass(&["why", "last"]), "cannot enforce its limits of cpu: its container engine");
    done(node.windlass(&["cancel", "last"]));
    files_and_results_come_back(&node, KIND);
    signals_reach_the_program_of_a_script(&node, KIND);

    let mark = start_stubborn(&node, &format!("{KIND} --grace 0s"));
    let notes = node.home().path().join("data/containers/attempts");
    until(|| fs::read_dir(&notes).unwrap().flatten().find(|dir| dir.path().join("init").exists()));
    podman.kill_service();
    done(node.windlass(&["cancel", "last"]));
    node.windlass(&["wait", "last"]);
    assert_eq!(processes_with(&mark), [0; 0], "it has no cgroup, and is killed without its engine");
}

#[test]
fn a_node_without_root_reaches_the_processes_and_files_of_root_through_podman() {
    let podman = Podman::start(false);
    fs::set_permissions(podman.dir.path(), fs::Permissions::from_mode(0o711)).unwrap();
    std::os::unix::fs::chown(podman.socket(), Some(NOBODY), None).unwrap();
    let node = Home::new().up_as_nobody(&["--container-engine", &podman.socket()]);
    signals_reach_the_program_of_a_script(&node, KIND);
    private_files_of_other_users_are_kept(&node, KIND);
    files_of_other_users_are_removed(&node, KIND);
}
