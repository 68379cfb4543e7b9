//! The checkpoints of Docker, which calls CRIU by itself.
//!
//! Docker restores only from the directory of a container, so the images are copied there. It cannot leave a container
//! frozen: a dump ends it, and one that cannot be stored is restored in place.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use serde_json::{Value, json};

use super::client::Engine;
use crate::{dump, rootfs, state};

const NAME: &str = "windlass";
/// How long the start of a node waits for its engine.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a dump or a restore may take. A stop does not wait for them.
const TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Where Docker mounts its init.
const INIT_TARGET: &str = "/sbin/docker-init";

impl Engine {
    /// Says why it takes no checkpoints, if that is so.
    pub fn check_checkpoints(&self) -> Result<(), String> {
        let info = self.with_timeout(CHECK_TIMEOUT).call("GET /info", &Value::Null);
        let info = info.map_err(|error| error.to_string())?;
        let root = Path::new(info["DockerRootDir"].as_str().unwrap_or_default()).metadata();
        if info["BuildahVersion"].is_string() {
            Err("its engine is Podman".to_owned())
        } else if info["ExperimentalBuild"] != true {
            Err("Docker was started without `--experimental`".to_owned())
        } else if !root.is_ok_and(|root| root.uid() == 0) {
            Err("Docker does not run as root on this machine".to_owned())
        } else {
            Ok(())
        }
    }
}

/// The checkpoint of one container.
pub(super) struct Checkpoint {
    engine: Engine,
    id: String,
    /// Where the engine has its images.
    pub(super) images: PathBuf,
}

impl Checkpoint {
    pub(super) fn of(engine: &Engine, id: &str) -> Result<Checkpoint, String> {
        let info = engine.call("GET /info", &Value::Null).map_err(|error| error.to_string())?;
        let root = Path::new(info["DockerRootDir"].as_str().ok_or("its engine is not Docker")?);
        let images = root.join(format!("containers/{id}/checkpoints/{NAME}"));
        Ok(Checkpoint { engine: engine.with_timeout(TIMEOUT), id: id.to_owned(), images })
    }

    /// Dumps the container, which ends it. After an error it goes on.
    pub(super) fn create(&self) -> Result<(), String> {
        state::remove_tree(&self.images);
        self.call("checkpoints", &json!({ "CheckpointID": NAME, "Exit": true }))
    }

    /// Gives the engine the images of another container.
    pub(super) fn copy_from(&self, images: &Path) -> io::Result<()> {
        state::make_dir(&self.images)?;
        fs::read_dir(images)?.try_for_each(|entry| {
            let entry = entry?;
            let from = entry.path();
            let to = self.images.join(entry.file_name());
            fs::rename(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop))
        })
    }

    /// Starts the container from its images, and removes them.
    pub(super) fn restore(&self) -> Result<(), String> {
        // containerd refuses images whose hash it has seen: when they were dumped, or in an earlier attempt.
        let _ = fs::write(
            self.images.join("restored-by"),
            format!("{} {:?}", self.id, SystemTime::now()),
        );
        let restored = self.call(&format!("start?checkpoint={NAME}"), &Value::Null);
        state::remove_tree(&self.images);
        restored
    }

    fn call(&self, what: &str, body: &Value) -> Result<(), String> {
        let called = self.engine.call(&format!("POST /containers/{}/{what}", self.id), body);
        called.map(drop).map_err(|error| {
            // The engine only names the log of CRIU.
            let message = error.to_string();
            let log =
                message.split(' ').find(|word| word.starts_with('/') && word.contains(".log"));
            log.and_then(|log| dump::errors_in(Path::new(log.trim_end_matches(':'))))
                .unwrap_or(message)
        })
    }
}

/// CRIU cannot restore a mount whose source is a symbolic link, as Debian's `docker-init` is.
pub(super) fn resolve_mounts(host: &mut Value) {
    let has_init = host["Init"] == true;
    let Some(mounts) = host["Mounts"].as_array_mut() else { return };

    let mut inits = std::env::split_paths(rootfs::PATH).map(|dir| dir.join("docker-init"));
    if has_init && let Some(init) = inits.find(|init| init.is_symlink()) {
        mounts.push(
            json!({ "Type": "bind", "Source": init, "Target": INIT_TARGET, "ReadOnly": true }),
        );
    }

    for mount in mounts.iter_mut().filter(|mount| mount["Type"] == "bind") {
        if let Some(Ok(source)) = mount["Source"].as_str().map(fs::canonicalize) {
            mount["Source"] = source.to_string_lossy().into();
        }
    }
}
