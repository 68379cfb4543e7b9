//! Finds and pulls the images of a node, and removes what the node has left in its engine.
//!
//! It must never give an image that was pulled with a login to a task that could not have pulled it
//! (`docs/adr/0069-private-images.md`).

use std::io;
use std::time::Duration;

use model::{NodeId, Pull};
use serde_json::{Value, json};

use super::client::{Engine, Error, escape};
use super::image_records::{Access, Image, Records};
use super::image_removal::Removal;
use super::logins::Requester;
use super::pull::{Patience, Remote};
use super::pull_failure::{Failure, FailureKind};
use super::reference::Reference;
use super::request::{ATTEMPT_LABEL, NODE_LABEL};
use crate::state::StateDir;

/// An engine may complete a pull after its client has gone, but not this long after its start.
const PULL_AGE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Which image a name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its id in the engine: `sha256:…`.
    pub id: String,
    /// Its digest in the repository of that name: `sha256:…`. `None` for an image that was built or loaded.
    pub digest: Option<String>,
}

/// What has to be done before a task has its image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing.
    Use(Identity),
    /// A request to the registry.
    Fetch(Fetch),
}

/// A request to a registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// What is asked for.
    pub name: Reference,
    /// The image, if the engine has it, and the registry only has to confirm that the task may use it.
    present: Option<Identity>,
    /// The name of the note of this pull.
    key: String,
}

/// What a node has in its engine.
#[derive(Debug)]
pub struct Images {
    /// The engine.
    pub engine: Engine,
    state: StateDir,
    records: Records,
}

impl Images {
    /// Those of the node with this directory.
    pub fn new(engine: Engine, state: StateDir) -> Images {
        Images { engine, records: Records::new(state.clone()), state }
    }

    /// Looks for an image in the engine. This never waits for a registry or for a pull.
    pub fn look(&self, image: &str, policy: Pull, requester: &Requester) -> Result<Step, Failure> {
        let name = Reference::parse(image);
        let fetch =
            |name, present| Ok(Step::Fetch(Fetch { name, present, key: requester.key(image) }));
        // A digest or an id cannot move, so `always` has nothing to bring for them.
        let is_tag = name.digest.is_none() && !Reference::is_id(image);
        if is_tag && policy == Pull::Always {
            return fetch(name, None);
        }

        let Some((found, access)) = self.find(image, &name, requester)? else {
            let absent = |why| Failure::new(FailureKind::NoSuchImage, why);
            if Reference::is_id(image) {
                return Err(absent("the image is not on the node, and an id cannot be pulled"));
            }
            if policy == Pull::Never {
                return Err(absent("the image is not on the node, and `pull` is `never`"));
            }
            return fetch(name, None);
        };

        let identity = self.identity(&name, &found)?;
        if access == Access::Granted {
            return Ok(Step::Use(identity));
        }
        // Only the job says which registry its secret is for, so an id cannot be checked.
        let Some(digest) = identity.digest.clone() else {
            let why = "access is denied; the image may be private, so name it as its registry does";
            return Err(Failure::new(FailureKind::Denied, why));
        };
        // The registry may have dropped the digest that the tag had.
        if is_tag && policy == Pull::Missing {
            return fetch(name, None);
        }
        fetch(Reference { digest: Some(digest), ..name }, Some(identity))
    }

    /// Whether the node has pulled the image with this id. Any other was built, loaded or pulled by somebody else.
    pub fn has_pulled(&self, id: &str) -> Result<bool, Failure> {
        self.records.is_own(id).map_err(unnoted)
    }

    /// Pulls an image, or has the registry confirm that the task may use it. Only one call at a time may have the same
    /// [`Requester::key`].
    pub fn fetch(
        &self,
        fetch: &Fetch,
        requester: &Requester,
        patience: Patience,
        report: &dyn Fn(String),
    ) -> Result<Identity, Failure> {
        let is_podman = self.is_podman()?;
        let remote = Remote { engine: &self.engine, is_podman, name: &fetch.name, patience };
        if let Some(present) = &fetch.present {
            // The digest comes from the node's copy, and would help to get at a private image.
            let digest = fetch.name.digest.as_deref().unwrap_or(&present.id);
            let checked = self.check_access(&remote, &present.id, requester);
            checked.map_err(|failure| {
                Failure::new(failure.kind, failure.message.replace(digest, "…"))
            })?;
            return Ok(present.clone());
        }

        // Each round removes an image, so they end.
        loop {
            let failure = match self.pull(&remote, &fetch.key, requester, report) {
                Err(failure) if failure.kind == FailureKind::NoRoom => failure,
                result => return result,
            };
            report("it removes unused images to make room".to_owned());
            if !self.removal().for_pull()?.is_empty() {
                continue;
            }
            if self.records.unused_for(Duration::ZERO).is_empty() {
                return Err(failure);
            }
            return Err(Failure { kind: FailureKind::NoRoomYet, ..failure });
        }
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
    /// their ids. It also closes the notes of pulls that were cut off long ago.
    pub fn remove_unused(&self) -> Result<Vec<String>, Error> {
        for key in self.records.pulls_older_than(PULL_AGE_MAX) {
            // The next call tries again.
            let _ = self.records.abandon(&key, &self.list()?);
        }
        self.removal().while_disk_is_low()
    }

    /// The engine's traits say so too, but Podman needs seconds for them.
    fn is_podman(&self) -> Result<bool, Error> {
        match self.engine.open("GET /v4.0.0/libpod/_ping", "", &Value::Null) {
            Err(Error::Refused { status: ..500, .. }) => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    fn removal(&self) -> Removal<'_> {
        Removal { engine: &self.engine, records: &self.records }
    }

    /// The image that the engine has for `image`, which was parsed to `name`, and whether the task may use it.
    fn find(
        &self,
        image: &str,
        name: &Reference,
        requester: &Requester,
    ) -> Result<Option<(Image, Access)>, Failure> {
        // The name of an image has nothing that a path would take for something else.
        let described = self.engine.find(&format!("GET /images/{image}/json"))?;
        let Some(found) = described.as_ref().and_then(Image::of) else { return Ok(None) };
        let access = self.records.access(&found, &requester.grants(&found.id)).map_err(unnoted)?;

        // For `tool`, Podman also finds `any.example/private/tool`, which must not hide the image that is meant.
        let is_namesake = !found.is_in(&name.repository) && !found.id.contains(image);
        match access {
            Access::Gone => Ok(None),
            Access::Unproven if is_namesake && image != name.in_full() => {
                self.find(&name.in_full(), name, requester)
            }
            _ => Ok(Some((found, access))),
        }
    }

    fn list(&self) -> Result<Vec<Image>, Error> {
        let listed = self.engine.call("GET /images/json?digests=1", &Value::Null)?;
        Ok(listed.as_array().into_iter().flatten().filter_map(Image::of).collect())
    }

    fn pull(
        &self,
        remote: &Remote<'_>,
        key: &str,
        requester: &Requester,
        report: &dyn Fn(String),
    ) -> Result<Identity, Failure> {
        let name = remote.name;
        self.records.begin(key, &name.repository, &self.list()?).map_err(unnoted)?;

        let pulled =
            requester.with_login(name, remote.is_podman, |login| remote.pull(login, report));
        let (image, login) = pulled.inspect_err(|failure| {
            // After other failures the engine may still be pulling, so the note stays.
            if matches!(failure.kind, FailureKind::NoSuchImage | FailureKind::Denied)
                && let Ok(present) = self.list()
            {
                let _ = self.records.abandon(key, &present);
            }
        })?;

        let grant = requester.grant(&login, &image.id);
        if !self.records.complete(key, &image, grant, name.digest.is_some()).map_err(unnoted)? {
            self.check_access(remote, &image.id, requester)?;
        }
        Ok(self.identity(name, &image)?)
    }

    fn check_access(
        &self,
        remote: &Remote<'_>,
        id: &str,
        requester: &Requester,
    ) -> Result<(), Failure> {
        let ((), login) = requester
            .with_login(remote.name, remote.is_podman, |login| remote.check_access(login))?;
        self.records.grant(id, requester.grant(&login, id)).map_err(unnoted)
    }

    fn identity(&self, name: &Reference, image: &Image) -> Result<Identity, Error> {
        Ok(Identity { id: image.id.clone(), digest: self.digest(name, image)? })
    }

    /// The digest of an image in the repository of `name`.
    fn digest(&self, name: &Reference, image: &Image) -> Result<Option<String>, Error> {
        if name.digest.is_some() {
            return Ok(name.digest.clone());
        }
        // Podman names what it has built `localhost/NAME`, and lists a digest that no registry has.
        if name.registry == "localhost" {
            return Ok(None);
        }

        let names = image.names.iter().filter(|known| known.repository == name.repository);
        let digests: Vec<&String> = names.filter_map(|known| known.digest.as_ref()).collect();
        if digests.len() < 2 || !self.is_podman()? {
            return Ok(digests.first().copied().cloned());
        }

        // Podman lists the digest of this platform's manifest beside that of the index, which serves all platforms.
        let request = format!("GET /v4.0.0/libpod/images/{}/json", escape(&image.id));
        let own = self.engine.find(&request)?.unwrap_or_default();
        let preferred = digests.iter().find(|digest| own["Digest"] == ***digest);
        Ok(preferred.or(digests.first()).copied().cloned())
    }
}

fn unnoted(error: io::Error) -> Failure {
    Failure::new(
        FailureKind::Unclear,
        format!("the node cannot keep its records of images: {error}"),
    )
}
