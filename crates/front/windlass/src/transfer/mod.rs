//! Uploads the files of a job, and downloads artifacts.

mod many;
mod per_element;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use bytes::Bytes;
use client::Client;
use client::retry::Retry;
use files::{
    ChunkReader, Error, Hash, HashCache, Modes, Original, Scan, Sink, Source, StoredTree, Tree,
};
pub(crate) use many::download_all;
use model::{JobSpec, Upload};
pub(crate) use per_element::{elements, upload_per_element};
use proto::api::{
    ChunkHashes, Chunks, ElementArtifacts, ListArtifactsRequest, ReadArtifactsRequest,
};
use tonic::{Response, Status};

use crate::failure::Failure;
use crate::show::out;

/// For how many elements it is said what their artifacts lack.
const LEFT_OUT_NOTES_MAX: usize = 3;

/// Calls the node from threads that read and write files.
struct Node {
    client: Mutex<Client>,
    runtime: tokio::runtime::Handle,
    /// What is being done, for messages.
    what: String,
    /// The element whose artifacts are read.
    element: String,
    /// Why the node was given up.
    failure: Mutex<Option<Failure>>,
}

impl Node {
    /// Runs `work` on a thread that may block.
    async fn run<T: Send + 'static>(
        client: &mut Client,
        what: String,
        element: String,
        work: impl FnOnce(&Node) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let runtime = tokio::runtime::Handle::current();
        let node = Node {
            client: client.clone().into(),
            runtime,
            what,
            element,
            failure: Mutex::default(),
        };
        let done = tokio::task::spawn_blocking(move || (work(&node), node)).await;
        let (result, node) =
            done.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));

        // The client may have switched to another node in the meantime.
        *client = node.client.into_inner().unwrap_or_else(PoisonError::into_inner);
        let failure = node.failure.into_inner().unwrap_or_else(PoisonError::into_inner);
        result.map_err(|error| {
            failure.unwrap_or_else(|| Failure::new(format!("cannot {}: {error}", node.what)))
        })
    }

    /// Every call can be repeated, so a node that restarts is waited for.
    fn call<T>(
        &self,
        call: impl AsyncFn(&Client) -> Result<Response<T>, Status>,
    ) -> Result<T, Error> {
        let shared = || self.client.lock().unwrap_or_else(PoisonError::into_inner);
        let mut client = shared().clone();
        let mut backoff = Retry::new();
        loop {
            let status = match self.runtime.block_on(call(&client)) {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) => status,
            };
            // Room for files does not come back within a retry.
            let waited = match status.code() {
                tonic::Code::ResourceExhausted => Err(client.failure(&self.what, &status)),
                _ => self.runtime.block_on(backoff.wait(&mut client, &self.what, &status)),
            };
            if let Err(failure) = waited {
                *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(failure);
                return Err(Error::Unavailable(status.message().to_owned()));
            }
            *shared() = client.clone();
        }
    }
}

impl Sink for Node {
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error> {
        let request = ChunkHashes {
            hashes: hashes.iter().map(Vec::from).collect(),
            owner: crate::user::name(),
        };
        let missing =
            self.call(async |client| client.files().find_missing_chunks(request.clone()).await)?;
        Ok(missing.hashes.into_iter().filter_map(|hash| hash.try_into().ok()).collect())
    }

    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error> {
        let request = Chunks { chunks, owner: crate::user::name() };
        self.call(async |client| client.files().put_chunks(request.clone()).await).map(drop)
    }
}

impl Source for Node {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, Error> {
        let request = ReadArtifactsRequest {
            id: self.element.clone(),
            hashes: hashes.iter().map(Vec::from).collect(),
        };
        Ok(self.call(async |client| client.files().read_artifacts(request.clone()).await)?.chunks)
    }
}

/// Gives each upload of a job its tree, and sends what the node lacks unless it is a `dry_run`.
/// Relative paths start at `base`. Returns the files that it has read.
pub(crate) async fn upload(
    client: &mut Client,
    job: &mut JobSpec,
    base: &Path,
    dry_run: bool,
) -> Result<Vec<Original>, Failure> {
    let mut originals = Vec::new();
    for task in &mut job.tasks {
        originals.extend(upload_per_element(client, task, &[], base, dry_run).await?);
    }

    let mut trees: BTreeMap<String, (Hash, Hash)> = BTreeMap::new();
    for task in job.tasks.iter_mut().filter(|task| !task.files.uploads.is_empty()) {
        let source = |upload: &Upload| Some(base.join(Upload::parts(&upload.path).ok()?.0));
        let sources = Vec::from_iter(task.files.uploads.iter().filter_map(source));
        for upload in task.files.uploads.iter_mut().filter(|upload| upload.tree.is_none()) {
            if !trees.contains_key(&upload.path) {
                let (ids, read) = upload_path(client, upload, &sources, base, dry_run).await?;
                originals.extend(read);
                trees.insert(upload.path.clone(), ids);
            }

            let (tree, attributes) = trees[&upload.path];
            upload.tree = Some(tree);
            upload.attributes = Some(attributes);
        }
    }
    Ok(originals)
}

/// Scans one upload, and sends it unless it is a `dry_run`. Returns the ids of its tree and of its
/// attributes, and its files. `sources` are the paths of all uploads of its task.
async fn upload_path(
    client: &mut Client,
    upload: &Upload,
    sources: &[PathBuf],
    base: &Path,
    dry_run: bool,
) -> Result<((Hash, Hash), Vec<Original>), Failure> {
    let (path, to) =
        Upload::parts(&upload.path).map_err(|invalid| Failure::usage(invalid.to_string()))?;
    let what = format!("upload `{path}`");
    let named = path;
    let path = base.join(path);

    let cache = hash_cache(&path);
    let scanned = Scan::upload_cached(&path, &to, cache.as_ref())
        .and_then(|scan| Ok((scan.attributes()?, scan)));
    let (attributes, mut scan) = scanned.map_err(|error| match error {
        Error::Invalid(_) if path.is_dir() => Failure::usage(format!("cannot {what}: {error}"))
            .hint("leave files out with a `.windlassignore` in that directory"),
        error => Failure::usage(format!("cannot {what}: {error}")),
    })?;
    if path.is_dir() {
        for source in sources.iter().filter(|source| **source != path) {
            scan.ignored.except(source);
        }
    }
    note_ignored(named, &scan);
    if let Some(cache) = &cache {
        cache.save();
    }

    let ids = (scan.stored.id, attributes.stored.id);
    let originals = scan.stored.tree.originals(&path, &to);
    if !dry_run {
        let push = move |node: &Node| {
            for scan in [scan, attributes] {
                files::push(&scan.stored, |hash, size| scan.read(hash, size), node)?;
            }
            Ok(())
        };
        let pushed = Node::run(client, what, String::new(), push).await;
        // The cause may be a file that has changed and kept its times.
        if pushed.is_err()
            && let Some(cache) = &cache
        {
            cache.discard();
        }
        pushed?;
    }
    Ok((ids, originals))
}

/// The hashes from earlier uploads of this path, unless the user has no directory for caches.
fn hash_cache(upload: &Path) -> Option<HashCache> {
    let dir = crate::dirs::cache_dir()?.join("hashes");
    // A cache inside of the upload would change it each time.
    if dir.starts_with(upload.canonicalize().ok()?) {
        return None;
    }
    Some(HashCache::open(&dir, upload, SystemTime::now()))
}

/// Says what stays behind.
fn note_ignored(path: &str, scan: &Scan) {
    if let Some(summary) = scan.ignored.summary() {
        out::note(format!(
            "the upload of `{path}` leaves out {summary}; see `windlass help files`"
        ));
    }
    if let Some(why) = &scan.ignored.git_failure {
        out::note(format!(
            "the upload of `{path}` may lack tracked files that match a `.gitignore`, since git does not list them: {why}"
        ));
    }
}

/// Uploads directories, and files with their content and whether they are executable. Returns their tree.
pub(crate) async fn upload_entries<'a>(
    client: &mut Client,
    what: String,
    entries: impl Iterator<Item = (&'a str, Option<(&'a [u8], bool)>)>,
) -> Result<Hash, Failure> {
    let invalid = |error| Failure::usage(format!("cannot {what}: {error}"));
    let mut tree = Tree::default();
    let mut contents = BTreeMap::new();
    for (path, file) in entries {
        let entry = file.map_or(files::Entry::Dir, |(content, is_executable)| {
            let parts = || content.chunks(files::CHUNK_BYTES);
            let chunks: Vec<_> = parts().map(files::hash).collect();
            contents.extend(chunks.iter().copied().zip(parts().map(Bytes::copy_from_slice)));
            files::Entry::File { is_executable, bytes: content.len() as u64, chunks }
        });
        tree.insert(path.as_bytes(), entry).map_err(invalid)?;
    }
    let stored = tree.store().map_err(invalid)?;
    contents.extend(stored.own_chunks.clone());
    let push = move |node: &Node| {
        let read = |hash: &Hash, _| contents.get(hash).cloned().ok_or(Error::Missing);
        files::push(&stored, read, node).map(|_| stored.id)
    };
    Node::run(client, what, String::new(), push).await
}

/// The selected elements that have left artifacts. Says what those lack.
pub(crate) async fn list(
    client: &mut Client,
    id: &str,
    with_files: bool,
) -> Result<proto::api::ListArtifactsResponse, Failure> {
    let mut backoff = Retry::new();
    loop {
        match client
            .files()
            .list_artifacts(ListArtifactsRequest { id: id.to_owned(), with_files })
            .await
        {
            Ok(answer) => {
                note_left_out(&answer.get_ref().elements);
                return Ok(answer.into_inner());
            }
            Err(status) => {
                backoff.wait(client, &format!("list the artifacts of `{id}`"), &status).await?
            }
        }
    }
}

fn note_left_out(elements: &[ElementArtifacts]) {
    let mut lacking = elements.iter().filter(|element| !element.left_out.is_empty());
    for ElementArtifacts { id, left_out, .. } in lacking.by_ref().take(LEFT_OUT_NOTES_MAX) {
        out::note(format!("left out of the artifacts of `{id}`: {left_out}"));
    }
    if let more @ 1.. = lacking.count() {
        out::note(format!("and of {more} more; `windlass status ID` shows it for each element"));
    }
}

/// Downloads artifacts of an element. `place` says which parts go into which directories. Returns
/// the number of files and their size. Chunks that are `held` are not asked for.
async fn download(
    client: &mut Client,
    element: &ElementArtifacts,
    held: Arc<HashMap<Hash, Bytes>>,
    place: impl FnOnce(Tree) -> Result<Vec<(PathBuf, Tree)>, Error> + Send + 'static,
) -> Result<(u64, u64), Failure> {
    let artifacts =
        element.artifacts.clone().and_then(|left| model::Artifacts::try_from(left).ok());
    let what = format!("get the artifacts of `{}`", element.id);

    Node::run(client, what, element.id.clone(), move |node| {
        let model::Artifacts { tree, attributes, .. } = artifacts.ok_or(Error::Missing)?;
        let source = many::HeldOrNode { held: &held, node };
        let mut all = StoredTree::load(tree, |hash| ChunkReader::one(&source, hash))?;
        if let Some(id) = attributes
            && all.load_attributes(id, |hash| ChunkReader::one(&source, hash)).is_err()
        {
            node.failure.lock().unwrap_or_else(PoisonError::into_inner).take();
            out::note(format!(
                "the times and modes of the artifacts of `{}` are not available",
                node.element
            ));
        }

        let mut files = 0;
        let mut bytes = 0;
        for (dir, tree) in place(all.tree)? {
            if tree.entries().next().is_none() {
                continue;
            }

            let made = std::fs::create_dir_all(&dir);
            made.map_err(|error| {
                Error::Failed(format!("cannot make `{}`: {error}", dir.display()))
            })?;
            let mut reader = ChunkReader::new(&tree, &source);
            files::unpack(&tree, &dir, None, Modes::Masked, |hash| reader.read(hash))?;

            let (new_files, new_bytes) = tree.size();
            files += new_files;
            bytes += new_bytes;
        }
        Ok((files, bytes))
    })
    .await
}
