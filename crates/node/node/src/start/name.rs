//! The name of a node that was given none.
//!
//! It is the host name at the first start. Host names change, as with DHCP or in a new container, and jobs that name
//! the node would not find it any more.

use std::path::Path;

use system::durable;

const FILE: &str = "name";

/// The name that the node of this directory was called after its host; `None` before its first start.
pub(super) fn stored(data_dir: &Path) -> Option<String> {
    let text = std::fs::read_to_string(data_dir.join(FILE)).ok()?;
    Some(text.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Stores that name. A full disk must not keep the node from starting.
pub(super) fn store(data_dir: &Path, name: &str) {
    if stored(data_dir).as_deref() == Some(name) {
        return;
    }
    if let Err(error) = durable::write(&data_dir.join(FILE), format!("{name}\n").as_bytes()) {
        tracing::warn!(%error, "the node's name cannot be saved, so it follows the host name");
    }
}
