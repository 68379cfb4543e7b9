//! Finds the disk on which an engine keeps its images.
//!
//! With containerd's image store, which new installations of Docker 29 use, that is not Docker's own directory, and
//! Docker does not name it.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Where the containerd of the machine listens, has its settings, and by default its files.
const SYSTEM_SOCKET: &str = "/run/containerd/containerd.sock";
const SYSTEM_SETTINGS: &str = "/etc/containerd/config.toml";
const SYSTEM_ROOT: &str = "/var/lib/containerd";
/// The database that containerd keeps open, below its root.
const DATABASE: &str = "io.containerd.metadata.v1.bolt/meta.db";

/// A directory on that disk, by the engine's answer to `GET /info`.
pub(super) fn find(info: &Value) -> PathBuf {
    let own = PathBuf::from(info["DockerRootDir"].as_str().unwrap_or("/"));
    let mut status = info["DriverStatus"].as_array().into_iter().flatten();
    if !status.any(|row| row[1] == "io.containerd.snapshotter.v1") {
        return own;
    }

    // Docker names the socket since version 27.
    let socket = info["Containerd"]["Address"].as_str().unwrap_or(SYSTEM_SOCKET);
    if let Some(root) = root_of_process(socket) {
        return root;
    }
    // A containerd that Docker has started itself keeps its files below Docker's.
    if socket.strip_prefix("/var").unwrap_or(socket) != SYSTEM_SOCKET {
        return own;
    }
    root_in_settings(&fs::read_to_string(SYSTEM_SETTINGS).unwrap_or_default()).into()
}

/// The root of the containerd at this socket, however it was configured. Only root may look.
fn root_of_process(socket: &str) -> Option<PathBuf> {
    let stream = UnixStream::connect(socket).ok()?;
    let pid = rustix::net::sockopt::socket_peercred(&stream).ok()?.pid.as_raw_nonzero();
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    let mut files = descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    let database = files.find(|file| file.ends_with(DATABASE))?;
    database.ancestors().nth(2).filter(|root| root.exists()).map(Path::to_owned)
}

/// The value of `root` before the first table.
fn root_in_settings(settings: &str) -> &str {
    let mut top = settings.lines().map(str::trim).take_while(|line| !line.starts_with('['));
    let value = top.find_map(|line| line.strip_prefix("root")?.trim_start().strip_prefix('='));
    value.and_then(|value| value.split(['"', '\'']).nth(1)).unwrap_or(SYSTEM_ROOT)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use serde_json::json;

    use super::*;

    #[test]
    fn with_the_image_store_of_containerd_its_root_is_measured() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap().join("root");
        let socket = dir.path().join("sock");
        let info = |driver_type| {
            json!({
                "DockerRootDir": "/srv/docker",
                "DriverStatus": [["driver-type", driver_type]],
                "Containerd": { "Address": socket },
            })
        };
        assert_eq!(find(&info("io.containerd.snapshotter.v1")), Path::new("/srv/docker"));

        let _listener = UnixListener::bind(&socket).unwrap();
        fs::create_dir_all(root.join(DATABASE).parent().unwrap()).unwrap();
        let _database = fs::File::create(root.join(DATABASE)).unwrap();
        assert_eq!(find(&info("io.containerd.snapshotter.v1")), root);
        assert_eq!(find(&info("other")), Path::new("/srv/docker"));
    }

    #[test]
    fn without_root_the_settings_of_containerd_decide() {
        assert_eq!(root_in_settings("version = 2\n root = '/srv/c' # moved\n"), "/srv/c");
        assert_eq!(root_in_settings("#root = \"/a\"\n[plugins]\nroot = \"/b\""), SYSTEM_ROOT);
    }
}
