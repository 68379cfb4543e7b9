//! Gets the trees of an attempt from the cluster, and writes them into its directory.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use files::{ChunkReader, Error, Hash, Modes, StoredTree, Tree};
use node_cluster::files::Files;
use proto::job::{Checkpoint, Upload};
use segments::DiskSpace;

/// For how many uploads with a part for each element the list of files stays in memory.
const LISTS_MAX: usize = 8;

/// The way to the files of tasks.
pub(super) struct Uploads {
    files: Arc<Files>,
    /// A directory on the disk that must not fill up.
    work: PathBuf,
    /// The one that was needed last comes last.
    lists: Mutex<VecDeque<(Upload, Arc<Tree>)>>,
}

impl Uploads {
    pub(super) fn new(files: Arc<Files>, work: PathBuf) -> Uploads {
        Uploads { files, work, lists: Mutex::default() }
    }

    /// The files that all elements get, once this node has them.
    pub(super) fn common(&self, uploads: &[Upload]) -> Result<Tree, Error> {
        let mut tree = Tree::default();
        for upload in uploads {
            tree.graft(
                upload.below.as_bytes(),
                &self.tree(upload, |id| self.files.fetch(id))?,
                b"",
            )?;
        }
        Ok(tree)
    }

    /// The files that only one element gets. Their content is not fetched yet.
    pub(super) fn of_element(&self, uploads: &[Upload], index: u32) -> Result<Tree, Error> {
        let mut tree = Tree::default();
        for upload in uploads {
            tree.graft(b"", &self.list(upload)?.below(index.to_string().as_bytes())?, b"")?;
        }
        Ok(tree)
    }

    /// The checkpoint that an attempt starts from; empty for none.
    pub(super) fn checkpoint(&self, checkpoint: &Checkpoint) -> Result<Tree, Error> {
        let Some(from) = checkpoint.from.clone() else { return Ok(Tree::default()) };
        match self.common(&[Upload {
            tree: from.tree,
            attributes: from.attributes,
            ..Upload::default()
        }]) {
            Err(Error::Missing) => {
                Err(Error::Invalid("its checkpoint is no longer stored; `windlass rerun` without `--failed` starts from the beginning".to_owned()))
            }
            fetched => fetched,
        }
    }

    /// Writes a tree into a directory. Content that this node lacks, or has damaged, comes from another.
    pub(super) fn unpack(
        &self,
        tree: &Tree,
        dir: &Path,
        owner: Option<(u32, u32)>,
    ) -> Result<(), Error> {
        files::unpack(tree, dir, owner, Modes::Exact, |hash| {
            let chunk = self.read(hash)?;
            self.check_space(chunk.len() as u64)?;
            Ok(chunk)
        })
    }

    /// The lock is held while a list is read, since the elements of an array all want it at once.
    fn list(&self, upload: &Upload) -> Result<Arc<Tree>, Error> {
        let mut lists = self.lists.lock().unwrap_or_else(PoisonError::into_inner);
        let known =
            lists.iter().position(|(known, _)| known == upload).and_then(|at| lists.remove(at));
        let tree = match known {
            Some((_, tree)) => tree,
            None => Arc::new(self.tree(upload, |id| self.files.load(id))?),
        };
        if lists.len() == LISTS_MAX {
            lists.pop_front();
        }
        lists.push_back((upload.clone(), tree.clone()));
        Ok(tree)
    }

    /// The files of an upload arrive even if their times and modes do not.
    fn tree(
        &self,
        upload: &Upload,
        load: impl Fn(Hash) -> Result<StoredTree, Error>,
    ) -> Result<Tree, Error> {
        let mut stored = load(upload.tree[..].try_into().map_err(|_| Error::Missing)?)?;
        if let Ok(id) = upload.attributes[..].try_into() {
            let fetched = self.files.fetch(id);
            match fetched.and_then(|_| stored.load_attributes(id, |hash| self.read(hash))) {
                Ok(()) => {}
                // A later attempt may get them.
                Err(error @ Error::Unavailable(_)) => return Err(error),
                Err(error) => tracing::warn!(%error, "files arrive without their times and modes"),
            }
        }
        Ok(stored.tree)
    }

    fn read(&self, hash: &Hash) -> Result<Bytes, Error> {
        self.files.store.read(hash).or_else(|_| ChunkReader::one(&*self.files, hash))
    }

    /// The files of one task must not fill the disk. That would degrade the node, which would give the
    /// attempt back, recover, and get it again without end.
    fn check_space(&self, bytes: u64) -> Result<(), Error> {
        let Some(space) = DiskSpace::of(&self.work) else { return Ok(()) };
        let afterwards = DiskSpace { free: space.free.saturating_sub(bytes), ..space };
        if afterwards.is_nearly_full() {
            return Err(Error::NoSpace("they do not fit on the disk of the node".to_owned()));
        }
        Ok(())
    }
}
