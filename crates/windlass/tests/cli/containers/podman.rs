//! Images, run by Podman.

use std::process::{Child, Stdio};

use super::*;
use crate::node::Home;

/// Its own limits are above those that some machines allow.
const SETTINGS: &str = r#"
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
runtime = "runc"
"#;

struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn podman_runs_a_task_once_and_stops_it() {
    let dir = tempfile::tempdir().unwrap();
    make_root(&dir.path().join("image"));
    fs::write(dir.path().join("settings"), SETTINGS).unwrap();
    let podman = |args: &[&str]| {
        let mut command = Command::new("podman");
        for name in ["root", "runroot", "tmpdir"] {
            command.arg(format!("--{name}")).arg(dir.path().join(name));
        }
        command.arg("--storage-driver=vfs").args(args).current_dir(&dir);
        command.env("CONTAINERS_CONF", dir.path().join("settings"));
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    assert!(podman(&["import", "image.tar", "tool"]).wait().unwrap().success());
    let socket = dir.path().join("sock").display().to_string();
    let _service = Service(podman(&["system", "service", "--time=0", &format!("unix://{socket}")]));
    until(|| std::os::unix::net::UnixStream::connect(&socket).ok());

    let (node, kind) =
        (Home::new().up_with(&["--container-engine", &socket]), "--image tool --network none");
    let ran = sh(&node, kind, "echo once; exit 3");
    assert_eq!((ran.0.status.code(), ran.stdout().as_str()), (Some(3), "once\n"), "{ran}");
    files_and_results_come_back(&node, kind);
    a_stop_ends_all_of_it(&node, kind);
}
