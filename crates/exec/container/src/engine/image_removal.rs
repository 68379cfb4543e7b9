//! Removes images that the node has pulled and no longer uses, when the engine's disk is low or a pull lacks room.
//!
//! It must never force a removal: Podman would remove the image's containers with it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::client::{Engine, Error, escape};
use super::image_disk;
use super::image_records::Records;
use crate::state;

/// An image that was used within this time stays on a disk that is merely low.
const UNUSED_MIN: Duration = Duration::from_secs(3600);
/// An image that was used within this time stays even if a pull lacks room: its attempt may have no container yet.
pub const UNUSED_MIN_FOR_PULL: Duration = Duration::from_secs(120);

/// The removal of a node's images.
pub(super) struct Removal<'a> {
    pub(super) engine: &'a Engine,
    pub(super) records: &'a Records,
}

impl Removal<'_> {
    /// Removes images while the disk is low, and returns their ids.
    pub(super) fn while_disk_is_low(&self) -> Result<Vec<String>, Error> {
        if self.records.unused_for(UNUSED_MIN).is_empty() {
            return Ok(Vec::new());
        }
        let disk = self.disk()?;
        self.remove_while(UNUSED_MIN, || state::is_disk_low(&disk))
    }

    /// Removes images for a pull that has lacked room, and returns their ids.
    ///
    /// Nobody knows what an image needs once it is unpacked. So the free space is doubled and a tenth of the disk added,
    /// which takes few tries and keeps most images.
    pub(super) fn for_pull(&self) -> Result<Vec<String>, Error> {
        let disk = self.disk()?;
        let goal = free_share(&disk) * 2.0 + 0.1;
        self.remove_while(UNUSED_MIN_FOR_PULL, || free_share(&disk) < goal)
    }

    fn disk(&self) -> Result<PathBuf, Error> {
        Ok(image_disk::find(&self.engine.call("GET /info", &Value::Null)?))
    }

    /// The longest unused image goes first.
    fn remove_while(
        &self,
        age: Duration,
        is_needed: impl Fn() -> bool,
    ) -> Result<Vec<String>, Error> {
        if !is_needed() {
            return Ok(Vec::new());
        }
        let containers = self.engine.call("GET /containers/json?all=1", &Value::Null)?;
        let has_container = |id: &str| {
            containers.as_array().into_iter().flatten().any(|container| container["ImageID"] == id)
        };

        let mut removed = Vec::new();
        for id in self.records.unused_for(age).into_iter().take_while(|_| is_needed()) {
            if !has_container(&id) && self.records.remove(&id, age, || self.remove(&id).is_ok()) {
                removed.push(id);
            }
        }
        Ok(removed)
    }

    /// Engines refuse to remove an image by its id while it has several names, so those go first.
    fn remove(&self, id: &str) -> Result<(), Error> {
        let id = escape(id);
        let Some(image) = self.engine.find(&format!("GET /images/{id}/json"))? else {
            return Ok(());
        };
        let lists = ["RepoTags", "RepoDigests"].map(|list| image[list].as_array());
        for name in lists.into_iter().flatten().flatten().filter_map(Value::as_str) {
            // A digest may have gone with its tag. Whatever else is wrong, the last call reports.
            let _ = self.engine.find(&format!("DELETE /images/{name}"));
        }
        self.engine.find(&format!("DELETE /images/{id}")).map(drop)
    }
}

/// The part of a disk that is free; none if it cannot be measured.
fn free_share(path: &Path) -> f64 {
    rustix::fs::statvfs(path).map_or(0.0, |disk| disk.f_bavail as f64 / disk.f_blocks.max(1) as f64)
}
