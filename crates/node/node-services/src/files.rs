//! Uploads of files, validation of jobs that name them, and downloads of artifacts.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use files::{Entry, Error, Hash, Sink, Source, StoredTree, Tree};
use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use model::{Artifacts, Missing, Refused, TaskFiles};

use super::tasks_to_run::TasksToRun;
use node_cluster::files::{Files, on_thread, to_hashes};

/// When to retry after space has to be freed.
const RETRY_AFTER_NO_SPACE: Duration = Duration::from_secs(60);

/// Stores and reads the files of jobs.
#[derive(Clone)]
pub struct FileService(pub(crate) Arc<Files>);

impl FileService {
    pub(crate) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Files>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Refused> {
        let files = self.0.clone();
        on_thread(move || work(&files)).await.map_err(|error| match error {
            Error::Invalid(why) => Refused::invalid(why),
            Error::Missing => Refused::not_found(Missing::Content, error.to_string()),
            Error::NoSpace(why) => Refused::NoSpace { why, retry_after: RETRY_AFTER_NO_SPACE },
            Error::Unavailable(why) => Refused::unavailable(why),
            Error::Failed(why) => Refused::failed(why),
        })
    }

    /// Those of an owner's chunks that this node lacks.
    pub async fn missing(&self, owner: String, hashes: Vec<Vec<u8>>) -> Result<Vec<Hash>, Refused> {
        self.with(move |files| files.store.upload_for(&owner).missing(&to_hashes(&hashes)?)).await
    }

    /// Frees the room of an owner's refused upload, as [`FileService::missing`] does too.
    pub async fn discard_refused(&self, owner: String) -> Result<(), Refused> {
        self.with(move |files| {
            files.store.discard_refused(&owner);
            Ok(())
        })
        .await
    }

    /// Stores an owner's chunks on this node.
    pub async fn put(&self, owner: String, chunks: Vec<Bytes>) -> Result<(), Refused> {
        if chunks.len() > files::BATCH_CHUNKS_MAX {
            return Err(Refused::invalid("at most 8,192 chunks can be sent at once"));
        }
        self.with(move |files| match files.store.upload_for(&owner).put(chunks) {
            Err(Error::NoSpace(why)) => {
                Err(Error::NoSpace(format!("the upload does not fit: with it, {why}")))
            }
            stored => stored,
        })
        .await
    }

    /// Stores a tree whose files this node has, and returns once enough control nodes have all of it.
    pub async fn keep(&self, owner: String, tree: Tree) -> Result<Hash, Refused> {
        self.with(move |files| {
            let StoredTree { id, own_chunks, .. } = tree.store()?;
            files.store.upload_for(&owner).put(own_chunks.into_values().collect())?;
            files.keep(id).map(|_| id)
        })
        .await
    }

    /// The entries of a tree.
    pub async fn tree(&self, id: Hash) -> Result<Tree, Refused> {
        self.with(move |files| Ok(files.load(id)?.tree)).await
    }

    /// The entry of a tree that this path leads to. It is a link only if the tree lacks its target.
    pub async fn entry(&self, id: Hash, path: Vec<u8>) -> Result<Option<Entry>, Refused> {
        self.with(move |files| {
            let stored = files.load_shared(id)?;
            Ok(stored.tree.follow(&path).or(stored.tree.get(&path)).cloned())
        })
        .await
    }

    /// The entries of a tree, if all of its files can still be read.
    pub async fn whole_tree(&self, id: Hash) -> Result<Tree, Refused> {
        self.with(move |files| {
            let stored = files.load(id)?;
            files.require(stored.all_chunks().into_iter().map(|(hash, _)| hash))?;
            Ok(stored.tree)
        })
        .await
    }

    /// Refuses unless all of these chunks can still be read.
    pub async fn require(&self, chunks: Vec<Hash>) -> Result<(), Refused> {
        self.with(move |files| files.require(chunks)).await
    }

    /// Reads chunks of artifacts that the caller may read, or of their times and modes.
    pub async fn read(&self, of: Artifacts, hashes: Vec<Vec<u8>>) -> Result<Vec<Bytes>, Refused> {
        self.with(move |files| {
            let hashes = to_hashes(&hashes)?;
            for tree in std::iter::once(of.tree).chain(of.attributes) {
                let stored = files.load_shared(tree)?;
                let mut foreign: HashSet<&Hash> = hashes.iter().collect();
                foreign.retain(|hash| !stored.own_chunks.contains_key(*hash));
                for (hash, _) in stored.tree.chunks() {
                    foreign.remove(&hash);
                }
                if foreign.is_empty() {
                    return files.get(&hashes);
                }
            }
            Err(Error::Invalid("a chunk is not part of these artifacts".to_owned()))
        })
        .await
    }

    /// Reads all chunks of these artifacts, and of their times and modes, as far as they are stored and fit into one
    /// response.
    pub async fn read_whole(&self, all: Vec<Artifacts>) -> Result<Vec<Bytes>, Refused> {
        self.with(move |files| {
            let mut chunks = Vec::new();
            let mut bytes = 0;
            for id in all.iter().flat_map(|of| std::iter::once(of.tree).chain(of.attributes)) {
                let Ok(stored) = files.load(id) else { continue };
                let content = Vec::from_iter(stored.tree.chunks().map(|(hash, _)| hash));
                let needed = stored.all_chunks();
                bytes += stored.tree.size().1 as usize
                    + stored.own_chunks.values().map(Bytes::len).sum::<usize>();
                if bytes > files::BATCH_BYTES
                    || chunks.len() + needed.len() > files::BATCH_CHUNKS_MAX
                {
                    break;
                }
                chunks.extend(stored.own_chunks.into_values());
                chunks.extend(files.get(&content).unwrap_or_default());
            }
            Ok(chunks)
        })
        .await
    }

    /// Reads a chunk that [`FileService::entry`] has named.
    pub async fn chunk(&self, hash: Hash) -> Result<Bytes, Refused> {
        self.with(move |files| files::ChunkReader::one(&**files, &hash)).await
    }

    /// Validates the uploads of a job, and returns once enough control nodes have them. `at` is the
    /// start of the job's fields in faults.
    pub(crate) async fn keep_uploads(
        &self,
        tasks: TasksToRun<'_>,
        at: &str,
    ) -> Result<(), Refused> {
        let mut faults = self.faults(tasks).await?;
        for fault in &mut faults {
            fault.field.insert_str(0, at);
        }
        if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
    }

    /// Waits until a majority of the voters has the times and modes of a job's uploads. Returns those
    /// that the job has to do without: they are no longer stored, or the cluster's `level` is too low.
    pub(crate) async fn keep_attributes(
        &self,
        to_run: TasksToRun<'_>,
    ) -> Result<BTreeSet<Hash>, Refused> {
        let mut wanted = BTreeMap::new();
        for upload in to_run.iter().flat_map(|(_, task)| &task.files.uploads) {
            if let Some(hashes) = upload.tree.zip(upload.attributes) {
                wanted.entry(hashes).or_insert_with(|| upload.path.clone());
            }
        }
        if wanted.is_empty() {
            return Ok(BTreeSet::new());
        }

        self.with(move |files| {
            let mut gone = BTreeSet::new();
            for ((tree, id), path) in wanted {
                let read = |hash: &Hash| files::ChunkReader::one(&**files, hash);
                match files.load(tree)?.load_attributes(id, read).and_then(|()| files.keep(id)) {
                    Ok(_) => {}
                    Err(Error::Missing) => _ = gone.insert(id),
                    Err(Error::Invalid(why)) => {
                        return Err(Error::Invalid(format!(
                            "cannot use the upload `{path}`: {why}"
                        )));
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(gone)
        })
        .await
    }

    async fn faults(&self, to_run: TasksToRun<'_>) -> Result<Vec<Fault>, Refused> {
        let spec = to_run.spec;
        let mut seen = BTreeSet::new();
        let mut tasks = Vec::new();
        let mut faults = Vec::new();
        for (at, task) in to_run.iter() {
            let Some(TaskFiles { uploads, artifacts, .. }) = task.files.get() else { continue };
            if !uploads.is_empty() && seen.insert(uploads) {
                let with_kind =
                    |upload: &model::Upload| (upload.clone(), task.is_per_element(upload));
                let uploads = Vec::from_iter(uploads.iter().map(with_kind));
                tasks.push((format!("{}.files", spec.task_field(at)), uploads));
            }
            let mut patterns = artifacts.iter().map(|wanted| files::pattern(wanted)).enumerate();
            let invalid = patterns.find_map(|(position, parsed)| Some((position, parsed.err()?)));
            if let Some((position, error)) = invalid {
                faults.push(Fault {
                    field: format!(
                        "{}.{}",
                        spec.task_field(at),
                        task.files.artifact_field(position)
                    ),
                    problem: error.to_string(),
                });
            }
        }

        faults.truncate(FAULTS_MAX);
        if tasks.is_empty() || !faults.is_empty() {
            return Ok(faults);
        }

        self.with(move |files| {
            let mut kept = BTreeMap::new();
            for (field, uploads) in tasks {
                match keep_task_uploads(files, &uploads, &mut kept) {
                    Err(Error::Invalid(problem)) => return Ok(vec![Fault { field, problem }]),
                    checked => checked?,
                }
            }
            Ok(Vec::new())
        })
        .await
    }
}

/// Keeps the uploads of one task, and checks that those which are not per element fit into one directory. `kept` has
/// the results for the trees of earlier tasks.
fn keep_task_uploads(
    files: &Arc<Files>,
    uploads: &[(model::Upload, bool)],
    kept: &mut BTreeMap<Hash, Result<Arc<StoredTree>, Error>>,
) -> Result<(), Error> {
    let mut all = Tree::default();
    for (upload, is_per_element) in uploads {
        let path = &upload.path;
        let id = upload.tree.ok_or_else(|| {
            Error::Invalid(format!("`{path}` has no `tree`; upload it with `POST /v1/files` first"))
        })?;

        match kept.entry(id).or_insert_with(|| files.keep(id)) {
            Ok(_) if *is_per_element => {}
            Ok(stored) => all.graft(b"", &stored.tree, b"")?,
            Err(Error::Missing) => {
                return Err(Error::Invalid(format!(
                    "`{path}` is not stored, or no longer; upload it again"
                )));
            }
            Err(error) => return Err(error.clone()),
        }
    }
    Ok(())
}
