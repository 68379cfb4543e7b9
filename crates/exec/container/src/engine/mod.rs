//! Containers of an engine that speaks Docker's API on a Unix socket, as Docker and Podman do.

mod api_version;
mod checkpoint;
mod client;
mod create;
mod enter;
mod health;
mod image_disk;
mod image_records;
mod image_removal;
mod images;
mod kernel_log;
mod libpod;
mod logins;
mod parts;
mod progress;
mod pull;
mod pull_failure;
mod reclaim;
mod request;
mod rights;
mod session;
mod signaling;
mod stop_signal;
mod streams;
mod terminal;
mod traits;
mod unlock;
mod usage;

use std::path::{Path, PathBuf};

pub use client::{Engine, Error};
pub(crate) use enter::enter;
pub use image_removal::UNUSED_MIN_FOR_PULL;
pub use images::{Fetch, Identity, Images, Step};
pub use logins::{Requester, TaskUser};
pub use pull::Patience;
pub use pull_failure::{Failure, FailureKind, PullError};
pub use reference::Reference;

use model::job::image_reference as reference;
use rustix::fs::{Access, access};
pub(crate) use session::run;
pub use traits::{enforcement, measured};

/// The usual sockets, below `/run` or the same directory of a user.
const NAMES: [&str; 2] = ["docker.sock", "podman/podman.sock"];

/// The socket of this machine's engine, if there is one that this user may call.
pub fn find() -> Option<PathBuf> {
    let named = std::env::var("DOCKER_HOST").ok();
    let named = named.as_deref().and_then(|host| host.strip_prefix("unix://")).map(PathBuf::from);
    let dirs =
        std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from).into_iter().chain(["/run".into()]);
    let usual = dirs.flat_map(|dir| NAMES.map(|name| dir.join(name)));
    named.into_iter().chain(usual).find(|socket| access(socket, Access::WRITE_OK).is_ok())
}

/// The kind of engine that a socket is named after.
pub fn kind(socket: &Path) -> &'static str {
    if socket.to_string_lossy().contains("podman") { "podman" } else { "docker" }
}

/// Whether a socket is that of the machine's own engine, which runs as root and may be started by the first call.
pub fn is_of_system(socket: &Path) -> bool {
    let within = socket.strip_prefix("/run").or_else(|_| socket.strip_prefix("/var/run"));
    within.is_ok_and(|within| NAMES.iter().any(|name| within == Path::new(name)))
}
