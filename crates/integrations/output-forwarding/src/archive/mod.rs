//! Places that store output as objects, from which it can be read back: a bucket or a directory.
//!
//! ```text
//! CLUSTER/RUN/NODE/TIME.jsonl
//! ```
//!
//! An object has what one node has sent of one run at one time, and never changes. Its name sorts after
//! those of earlier ones, so a reader needs no index: it lists a prefix, and drops by their positions
//! the records that were sent twice.

mod bucket;
mod directory;
mod record;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

pub(crate) use bucket::Bucket;
use futures::stream::{self, BoxStream, StreamExt as _};
use model::{ClusterId, NodeId, RunId};
use segments::Entry;
use system::blocking::blocking;

use crate::names::Names;
use crate::parcel::{Failure, Origin, Parcel};

const EXTENSION: &str = ".jsonl";
/// How many objects a reader fetches ahead.
const FETCHED_AT_ONCE: usize = 4;
/// How many objects a run may have on one node: a month of the shortest usual pause.
const OBJECTS_MAX: usize = 3_000_000;

/// A bucket or a directory. Cheap to clone.
#[derive(Clone)]
pub struct Archive(Arc<Place>);

enum Place {
    Bucket(Bucket),
    Directory(PathBuf),
}

/// An object for each run, with this time in its name.
pub(crate) fn encode(
    entries: &[Entry],
    origin: &Origin,
    names: &Names,
    time_us: u64,
) -> Vec<Parcel> {
    let mut bodies: BTreeMap<RunId, Vec<u8>> = BTreeMap::new();
    for entry in entries {
        let body = bodies.entry(entry.chunk.attempt.element.run).or_default();
        record::write(entry, origin, &names.of(entry.chunk.attempt), body);
    }
    let parcel = |(run, body)| {
        let name = object(&folder(origin.cluster, run, origin.node), time_us);
        Parcel { name, body, ..Parcel::default() }
    };
    bodies.into_iter().map(parcel).collect()
}

fn folder(cluster: ClusterId, run: RunId, node: NodeId) -> String {
    format!("{cluster}/{run}/{node}/")
}

fn object(folder: &str, time_us: u64) -> String {
    format!("{folder}{time_us:016}{EXTENSION}")
}

/// The time in the last part of a name; `None` if it is not that of an object.
fn time_us(name: &str) -> Option<u64> {
    name.strip_suffix(EXTENSION).filter(|digits| digits.len() == 16)?.parse().ok()
}

impl Archive {
    pub(crate) fn bucket(bucket: Bucket) -> Archive {
        Archive(Arc::new(Place::Bucket(bucket)))
    }

    pub(crate) fn directory(path: PathBuf) -> Archive {
        Archive(Arc::new(Place::Directory(path)))
    }

    /// All that a node has forwarded of a run, object by object, in the order in which it was sent.
    /// Entries may be repeated or missing. An error is a text for users.
    pub async fn read(
        &self,
        cluster: ClusterId,
        run: RunId,
        node: NodeId,
    ) -> BoxStream<'static, Result<Vec<Entry>, String>> {
        let archive = self.clone();
        let folder = folder(cluster, run, node);
        let listed = match &*self.0 {
            Place::Bucket(bucket) => bucket.list(&folder).await,
            Place::Directory(root) => on_disk(root, &folder, directory::list).await,
        };
        let mut times = match listed {
            Ok(times) => times,
            Err(why) => return stream::iter([Err(why)]).boxed(),
        };
        times.sort_unstable();
        let get = move |time_us| archive.clone().get(object(&folder, time_us));
        stream::iter(times).map(get).buffered(FETCHED_AT_ONCE).boxed()
    }

    async fn get(self, name: String) -> Result<Vec<Entry>, String> {
        let body = match &*self.0 {
            Place::Bucket(bucket) => bucket.get(&name).await?,
            Place::Directory(root) => on_disk(root, &name, directory::get).await?,
        };
        blocking(move || record::read(&body)).await.map_err(|error| error.to_string())
    }

    pub(crate) async fn send(&self, parcel: &Parcel) -> Result<(), Failure> {
        let body = parcel.body.clone();
        let sent = match &*self.0 {
            Place::Bucket(bucket) => bucket.put(&parcel.name, body).await,
            Place::Directory(root) => {
                on_disk(root, &parcel.name, move |root, name| directory::put(root, name, &body))
                    .await
            }
        };
        sent.map_err(Failure::new)
    }
}

async fn on_disk<T: Send + 'static>(
    root: &std::path::Path,
    name: &str,
    work: impl FnOnce(&std::path::Path, &str) -> std::io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let path = root.to_owned();
    let name = name.to_owned();
    let done = blocking(move || work(&path, &name)).await.unwrap_or_else(|error| Err(error.into()));
    done.map_err(|error| format!("cannot use `{}`: {error}", root.display()))
}
