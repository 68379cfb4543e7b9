//! What a node knows about the images that it has pulled: who may use them, and when they were last used.
//!
//! An image without a record was put into the engine by hand, and serves everybody. So a pull is noted before it
//! begins: between its end and its record, and after a crash in that time, its image must not pass for one of those.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::client::escape;
use super::reference::Reference;
use crate::state::{self, StateDir};

const IMAGES: &str = "images";
const PULLS: &str = "pulls";
/// Who loses a grant to newer ones is checked with the registry again.
const GRANTS_MAX: usize = 1_000;

/// Who has shown that the registry lets them pull an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Grant {
    /// It needs no login.
    Everybody,
    /// Jobs with a secret that has this hash.
    Secret(String),
    /// Tasks of this user. The password does not count, since a credential helper changes it.
    User { uid: u32, name: String },
}

/// An image in the engine.
#[derive(Clone, Debug)]
pub(super) struct Image {
    pub(super) id: String,
    /// Its tags and its digests.
    pub(super) names: Vec<Reference>,
}

/// Whether a task may use an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Granted,
    /// The registry has to be asked.
    Unproven,
    /// The image is being removed.
    Gone,
}

/// The records of a node.
#[derive(Debug)]
pub(super) struct Records {
    state: StateDir,
    /// The ids of the images that are being removed. The lock also makes each change of the files one step.
    removing: Mutex<BTreeSet<String>>,
}

/// The file of an image. Its time of modification is the last use.
#[derive(Default, Serialize, Deserialize)]
struct Record {
    /// Whether a pull of the node is known to have brought it, so that the node may remove it.
    is_own: bool,
    grants: Vec<Grant>,
}

/// The file of a pull that has begun.
#[derive(Serialize, Deserialize)]
struct Begun {
    repository: String,
    /// The ids of the images that the engine had before.
    before: BTreeSet<String>,
}

impl Image {
    /// From the engine's description of it, or its entry in the list of images.
    pub(super) fn of(described: &Value) -> Option<Image> {
        let lists = ["RepoTags", "RepoDigests"].map(|list| described[list].as_array());
        let names = lists.into_iter().flatten().flatten().filter_map(Value::as_str);
        let names = names.map(Reference::parse).collect();
        Some(Image { id: described["Id"].as_str()?.to_owned(), names })
    }

    pub(super) fn is_in(&self, repository: &str) -> bool {
        self.names.iter().any(|name| name.repository == repository)
    }
}

impl Begun {
    fn may_have_brought(&self, image: &Image) -> bool {
        !self.before.contains(&image.id) && image.is_in(&self.repository)
    }
}

impl Records {
    pub(super) fn new(state: StateDir) -> Records {
        Records { state, removing: Mutex::default() }
    }

    /// Whether one of these grants opens the image. If so, that counts as a use.
    pub(super) fn access(&self, image: &Image, grants: &[Grant]) -> io::Result<Access> {
        let removing = self.lock();
        if removing.contains(&image.id) {
            return Ok(Access::Gone);
        }
        let Some(record) = self.record(&image.id)? else {
            let is_pulled = self.may_be_pulled(image, None)?;
            return Ok(if is_pulled { Access::Unproven } else { Access::Granted });
        };
        if !grants.iter().any(|grant| record.grants.contains(grant)) {
            return Ok(Access::Unproven);
        }

        // If this fails, the image is only removed earlier.
        let file = File::open(self.record_path(&image.id));
        let _ = file.and_then(|file| file.set_modified(SystemTime::now()));
        Ok(Access::Granted)
    }

    /// Whether a pull of the node has brought the image.
    pub(super) fn is_own(&self, id: &str) -> io::Result<bool> {
        let _lock = self.lock();
        Ok(self.record(id)?.is_some_and(|record| record.is_own))
    }

    /// Notes that the pull `key` begins, while the engine has the images `present`.
    pub(super) fn begin(&self, key: &str, repository: &str, present: &[Image]) -> io::Result<()> {
        let _lock = self.lock();
        self.record_unclaimed(key, present)?;
        let before = present.iter().map(|image| image.id.clone()).collect();
        write(&self.pull_path(key), &Begun { repository: repository.to_owned(), before })
    }

    /// Notes that the pull `key` has brought an image, and returns whether the grant was accepted.
    ///
    /// Docker completes the pull of a digest that it knows without asking the registry, whatever the repository. So such
    /// a pull proves nothing about an image that another pull has brought.
    pub(super) fn complete(
        &self,
        key: &str,
        image: &Image,
        grant: Option<Grant>,
        is_by_digest: bool,
    ) -> io::Result<bool> {
        let _lock = self.lock();
        let begun: Option<Begun> = read(&self.pull_path(key))?;
        let is_new = begun.is_none_or(|begun| !begun.before.contains(&image.id));
        let record = self.record(&image.id)?;
        let is_of_other_pull = record.is_some() || self.may_be_pulled(image, Some(key))?;
        let is_proof = !(is_by_digest && is_of_other_pull);

        if is_new || is_of_other_pull {
            let mut record = record.unwrap_or_default();
            record.is_own |= is_new;
            if is_proof {
                record.add(grant);
            }
            write(&self.record_path(&image.id), &record)?;
        }
        self.remove_pull(key);
        Ok(is_proof)
    }

    /// Notes that a pull is over without a known result. What it may have brought serves nobody without a check.
    pub(super) fn abandon(&self, key: &str, present: &[Image]) -> io::Result<()> {
        let _lock = self.lock();
        self.record_unclaimed(key, present)?;
        self.remove_pull(key);
        Ok(())
    }

    /// Notes that the registry has confirmed a grant.
    pub(super) fn grant(&self, id: &str, grant: Option<Grant>) -> io::Result<()> {
        let _lock = self.lock();
        let mut record = self.record(id)?.unwrap_or_default();
        record.add(grant);
        write(&self.record_path(id), &record)
    }

    /// The keys of the pulls that began at least this long ago.
    pub(super) fn pulls_older_than(&self, age: Duration) -> Vec<String> {
        self.older_than(PULLS, age)
    }

    /// The ids of the node's own images that have not been used for this long, the longest unused first.
    pub(super) fn unused_for(&self, age: Duration) -> Vec<String> {
        let ids = self.older_than(IMAGES, age).into_iter().map(|name| name.replace("%3A", ":"));
        ids.filter(|id| self.record(id).ok().flatten().is_some_and(|record| record.is_own))
            .collect()
    }

    /// Calls `remove` if the image is still unused, and hides the image meanwhile. `remove` returns whether the image is
    /// gone; only then does its record go too.
    pub(super) fn remove(&self, id: &str, age: Duration, remove: impl FnOnce() -> bool) -> bool {
        let path = self.record_path(id);
        {
            let mut removing = self.lock();
            if modified_before(&path, age).is_none() || !removing.insert(id.to_owned()) {
                return false;
            }
        }

        let is_gone = remove();

        let mut removing = self.lock();
        removing.remove(id);
        // A pull may have brought the image back meanwhile.
        if is_gone && modified_before(&path, age).is_some() {
            let _ = fs::remove_file(path);
        }
        is_gone
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.removing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, id: &str) -> io::Result<Option<Record>> {
        match read(&self.record_path(id)) {
            // Up to 0.3.0, the file had only the id, and nothing tells whether the image is private.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Ok(Some(Record { is_own: true, grants: Vec::new() }))
            }
            read => read,
        }
    }

    /// Whether a pull that has not been completed, other than `except`, may have brought the image.
    fn may_be_pulled(&self, image: &Image, except: Option<&str>) -> io::Result<bool> {
        for key in self.file_names(PULLS).filter(|key| Some(key.as_str()) != except) {
            let begun: Option<Begun> = read(&self.pull_path(&key))?;
            if begun.is_some_and(|begun| begun.may_have_brought(image)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Gives a record without grants to each image that the pull `key` may have brought.
    fn record_unclaimed(&self, key: &str, present: &[Image]) -> io::Result<()> {
        let Some(begun) = read::<Begun>(&self.pull_path(key))? else { return Ok(()) };
        for image in present.iter().filter(|image| begun.may_have_brought(image)) {
            if self.record(&image.id)?.is_none() {
                write(&self.record_path(&image.id), &Record::default())?;
            }
        }
        Ok(())
    }

    fn remove_pull(&self, key: &str) {
        // A file that stays only causes checks.
        let _ = fs::remove_file(self.pull_path(key));
    }

    fn older_than(&self, dir: &str, age: Duration) -> Vec<String> {
        let path = self.state.path().join(dir);
        let mut old: Vec<(SystemTime, String)> = self
            .file_names(dir)
            .filter_map(|name| Some((modified_before(&path.join(&name), age)?, name)))
            .collect();
        old.sort();
        old.into_iter().map(|(_, name)| name).collect()
    }

    /// The files in a directory, without those that were not written to their end.
    fn file_names(&self, dir: &str) -> impl Iterator<Item = String> {
        let names = self.state.list(dir).filter_map(|entry| entry.file_name().into_string().ok());
        names.filter(|name| !name.ends_with(".new"))
    }

    fn record_path(&self, id: &str) -> PathBuf {
        self.state.path().join(IMAGES).join(escape(id))
    }

    fn pull_path(&self, key: &str) -> PathBuf {
        self.state.path().join(PULLS).join(key)
    }
}

impl Record {
    fn add(&mut self, grant: Option<Grant>) {
        let Some(grant) = grant.filter(|grant| !self.grants.contains(grant)) else { return };
        self.grants.insert(0, grant);
        self.grants.truncate(GRANTS_MAX);
    }
}

/// When a file was modified, if that is at least `age` ago.
fn modified_before(path: &Path, age: Duration) -> Option<SystemTime> {
    let modified = path.metadata().and_then(|file| file.modified()).ok()?;
    (modified.elapsed().unwrap_or_default() >= age).then_some(modified)
}

fn read<T: serde::de::DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let parsed = serde_json::from_slice(&bytes);
    parsed.map(Some).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

fn write(path: &Path, content: &impl Serialize) -> io::Result<()> {
    state::make_dir(path.parent().expect("it is in a directory"))?;
    system::durable::write(path, &serde_json::to_vec(content)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPOSITORY: &str = "a.example/tool";

    fn image(id: &str) -> Image {
        Image { id: format!("sha256:{id}"), names: vec![Reference::parse("a.example/tool:1")] }
    }

    fn secret(hash: &str) -> Grant {
        Grant::Secret(hash.to_owned())
    }

    /// The records in `dir`, as a node finds them that has just started.
    fn open(dir: &tempfile::TempDir) -> Records {
        Records::new(StateDir::within(dir.path()))
    }

    fn serves(records: &Records, id: &str, hash: &str) -> bool {
        records.access(&image(id), &[secret(hash), Grant::Everybody]).unwrap() == Access::Granted
    }

    #[test]
    fn an_image_serves_nobody_between_its_pull_and_its_record() {
        let dir = tempfile::tempdir().unwrap();
        open(&dir).begin("ann", REPOSITORY, &[image("loaded")]).unwrap();
        let records = open(&dir);
        assert!(serves(&records, "loaded", "bob") && !serves(&records, "new", "bob"));

        let present = [image("loaded"), image("new")];
        records.begin("ann", REPOSITORY, &present).unwrap();
        assert!(!serves(&records, "new", "bob"), "another try forgets nothing");
        records.abandon("ann", &present).unwrap();
        assert!(serves(&records, "loaded", "bob") && !serves(&records, "new", "bob"));
        assert!(records.pulls_older_than(Duration::ZERO).is_empty());
    }

    #[test]
    fn the_pull_of_a_digest_proves_nothing_about_the_image_of_another_pull() {
        let dir = tempfile::tempdir().unwrap();
        let records = open(&dir);
        let pull = |key, grant, is_by_digest| {
            records.begin(key, "a.example/other", &[]).unwrap();
            records.complete(key, &image("new"), Some(grant), is_by_digest).unwrap()
        };
        records.begin("ann", REPOSITORY, &[]).unwrap();
        assert!(!pull("bob", Grant::Everybody, true));
        assert!(records.complete("ann", &image("new"), Some(secret("ann")), false).unwrap());
        assert!(!pull("bob", Grant::Everybody, true));
        assert!(serves(&records, "new", "ann") && !serves(&records, "new", "bob"));
        assert!(pull("bob", Grant::Everybody, false) && serves(&records, "new", "bob"));
    }

    #[test]
    fn a_pull_does_not_claim_an_image_that_was_put_there_by_hand() {
        let dir = tempfile::tempdir().unwrap();
        let records = open(&dir);
        records.begin("ann", REPOSITORY, &[image("loaded")]).unwrap();
        records.complete("ann", &image("loaded"), Some(secret("ann")), false).unwrap();
        assert!(serves(&records, "loaded", "bob") && records.unused_for(Duration::ZERO).is_empty());
    }

    #[test]
    fn an_image_of_an_earlier_release_is_checked_once_and_stays_removable() {
        let dir = tempfile::tempdir().unwrap();
        let records = open(&dir);
        state::make_dir(&dir.path().join("containers/images")).unwrap();
        fs::write(dir.path().join("containers/images/sha256%3Aold"), "sha256:old").unwrap();
        assert!(!serves(&records, "old", "ann"));
        records.grant("sha256:old", Some(secret("ann"))).unwrap();
        assert!(serves(&records, "old", "ann"));
        assert_eq!(records.unused_for(Duration::ZERO), ["sha256:old"]);

        assert!(!records.remove("sha256:old", Duration::ZERO, || serves(&records, "old", "ann")));
        assert!(!serves(&records, "old", "bob"), "an image that stays keeps its record");
    }
}
