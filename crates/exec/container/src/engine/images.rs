//! The images that a node has pulled, and the removal of what it has left in its engine.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use model::NodeId;
use serde_json::{Value, json};

use super::client::{Engine, Error, escape};
use super::reference::Reference;
use super::request::{ATTEMPT_LABEL, NODE_LABEL};
use crate::state::{self, StateDir};

/// An image that was used within this time stays, however full the disk is.
const UNUSED_MIN: Duration = Duration::from_secs(3600);

/// Which image a name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its id in the engine: `sha256:…`.
    pub id: String,
    /// Its digest in the repository of that name: `sha256:…`. `None` for an image that was built or loaded.
    pub digest: Option<String>,
}

/// What a node has in its engine.
#[derive(Debug)]
pub struct Images {
    /// The engine.
    pub engine: Engine,
    state: StateDir,
}

impl Images {
    /// Those of the node with this directory.
    pub fn new(engine: Engine, state: StateDir) -> Images {
        Images { engine, state }
    }

    /// An image if the engine has it, which counts as a use. `is_new` makes the image this node's to remove.
    pub fn find(&self, image: &str, is_new: bool) -> Result<Option<Identity>, Error> {
        // The name of an image has nothing that a path would take for something else.
        let found = self.engine.find(&format!("GET /images/{image}/json"))?.unwrap_or_default();
        let Some(id) = found["Id"].as_str() else {
            return Ok(None);
        };
        let record = self.state.path().join("images").join(escape(id));
        if is_new || record.exists() {
            // Without its record, an image only stays longer.
            let _ = record.parent().map(state::make_dir);
            let mut file = fs::File::options();
            std::os::unix::fs::OpenOptionsExt::mode(&mut file, 0o600)
                .create(true)
                .truncate(true)
                .write(true);
            let _ = file
                .open(record)
                .and_then(|mut file| std::io::Write::write_all(&mut file, id.as_bytes()));
        }
        Ok(Some(Identity { id: id.to_owned(), digest: self.digest(image, &found)? }))
    }

    /// The digest of an inspected image in the repository of the name `image`.
    fn digest(&self, image: &str, inspected: &Value) -> Result<Option<String>, Error> {
        let asked = Reference::parse(image);
        if asked.digest.is_some() {
            return Ok(asked.digest);
        }
        // Podman names what it has built `localhost/NAME`, and lists a digest that no registry has.
        if asked.registry == "localhost" {
            return Ok(None);
        }

        let listed = inspected["RepoDigests"].as_array().into_iter().flatten();
        let digests: Vec<String> = listed
            .filter_map(|name| name.as_str().map(Reference::parse))
            .filter(|name| name.repository == asked.repository)
            .filter_map(|name| name.digest)
            .collect();
        if digests.len() < 2 {
            return Ok(digests.into_iter().next());
        }

        // Podman lists the digest of this platform's manifest beside that of the index, which serves all platforms.
        let own = self.engine.find(&format!("GET /v4.0.0/libpod/images/{image}/json"))?;
        let own = own.unwrap_or_default();
        let preferred = digests.iter().find(|digest| own["Digest"] == **digest);
        Ok(preferred.or(digests.first()).cloned())
    }

    /// Removes the containers of this node that belong to no attempt; returns how many. Notes on an attempt are made
    /// before its container, and removed after it.
    pub fn remove_leftovers(&self, node: NodeId) -> Result<usize, Error> {
        let filter = json!({ "label": [format!("{NODE_LABEL}={node}")] }).to_string();
        let request = format!("GET /containers/json?all=1&filters={}", escape(&filter));
        let listed = self.engine.call(&request, &Value::Null)?;
        let mut removed = 0;
        for container in listed.as_array().into_iter().flatten() {
            let attempt = container["Labels"][ATTEMPT_LABEL].as_str().unwrap_or_default();
            if let Some(id) = container["Id"].as_str()
                && !self.state.named(attempt.to_owned()).path().exists()
            {
                removed += usize::from(self.engine.remove_container(id).is_ok());
            }
        }
        Ok(removed)
    }

    /// While the engine's disk is low, removes the images that this node has pulled, the longest unused first. Returns
    /// their ids.
    pub fn remove_unused(&self) -> Result<Vec<String>, Error> {
        let unused = self.unused(SystemTime::now());
        if unused.is_empty() {
            return Ok(Vec::new());
        }
        let info = self.engine.call("GET /info", &Value::Null)?;
        let disk = Path::new(info["DockerRootDir"].as_str().unwrap_or("/"));
        let needed = unused.into_iter().take_while(|_| state::is_disk_low(disk));
        Ok(needed.filter_map(|record| self.remove(&record)).collect())
    }

    fn unused(&self, now: SystemTime) -> Vec<PathBuf> {
        let records = self.state.list("images");
        let records = records
            .filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path())));
        let mut unused: Vec<_> = records.filter(|(used, _)| *used + UNUSED_MIN < now).collect();
        unused.sort();
        unused.into_iter().map(|(_, record)| record).collect()
    }

    /// The engine refuses while a container uses the image, or while it has several names.
    fn remove(&self, record: &Path) -> Option<String> {
        let id = fs::read_to_string(record).ok()?;
        self.engine.find(&format!("DELETE /images/{}", escape(&id))).ok()?;
        fs::remove_file(record).ok().map(|()| id)
    }
}
