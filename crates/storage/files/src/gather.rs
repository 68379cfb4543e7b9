//! Gathers uploads from many places into one tree, with a directory for each element.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use bytes::Bytes;

use crate::chunk::Hash;
use crate::error::Error;
use crate::originals::Original;
use crate::parallel;
use crate::scan::Scan;
use crate::tree::{Entry, StoredTree, Tree};

/// A file or a directory, and where it is in the directory of an element.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    /// What is read.
    pub path: PathBuf,
    /// Its place; empty for the element's directory itself.
    pub to: String,
}

/// The uploads of all elements, whose files are still where they were found.
#[derive(Debug)]
pub struct Gathered {
    /// The tree, in which each element's directory is named after its index.
    pub stored: StoredTree,
    /// The tree with its times and modes.
    pub attributes: StoredTree,
    /// The first part of which something stays behind, and what that is.
    pub ignored: Option<(PathBuf, String)>,
    /// The files, as they were read.
    pub originals: Vec<Original>,
    /// A file that has each chunk, and where.
    places: HashMap<Hash, (PathBuf, u64)>,
    /// The chunks that are in no file.
    held: BTreeMap<Hash, Bytes>,
}

impl Gathered {
    /// Scans the part of each element, by its index. One that several elements have is read once. `dirs` are empty
    /// directories that the elements get too.
    pub fn scan(elements: &[(u32, Part)], dirs: &[(u32, String)]) -> Result<Gathered, Error> {
        let parts = Vec::from_iter(BTreeSet::from_iter(elements.iter().map(|(_, part)| part)));
        let scanned = parallel::map(&parts, |part| {
            // A scan holds its directory open, so only what it has found is kept.
            let scan = Scan::upload(&part.path, &part.to)?;
            Ok((scan.places_of_upload(&part.path)?, scan.ignored.summary(), scan.stored.tree))
        })?;

        let mut places = HashMap::new();
        let mut ignored = None;
        let mut originals = Vec::new();
        let mut trees = BTreeMap::new();
        for (part, (own_places, own_ignored, tree)) in parts.into_iter().zip(scanned) {
            places.extend(own_places);
            ignored = ignored.or(own_ignored.map(|summary| (part.path.clone(), summary)));
            originals.extend(tree.originals(&part.path, &part.to));
            trees.insert(part, tree);
        }

        let mut all = Tree::default();
        for (index, part) in elements {
            all.graft(index.to_string().as_bytes(), &trees[part], b"")?;
        }
        for (index, dir) in dirs {
            all.insert(format!("{index}/{dir}").as_bytes(), Entry::Dir)?;
        }
        let stored = all.store()?;
        let (attributes, held) = stored.store_attributes()?;
        Ok(Gathered { stored, attributes, ignored, originals, places, held })
    }

    /// Reads a chunk of either tree. Its receiver notices if the file has changed since.
    pub fn read(&self, hash: &Hash, bytes: usize) -> Result<Bytes, Error> {
        let in_memory = [&self.stored.own_chunks, &self.attributes.own_chunks, &self.held];
        if let Some(chunk) = in_memory.iter().find_map(|chunks| chunks.get(hash)) {
            return Ok(chunk.clone());
        }
        let (path, offset) = self.places.get(hash).ok_or(Error::Missing)?;
        let mut chunk = vec![0; bytes];
        let read = File::open(path).and_then(|file| file.read_exact_at(&mut chunk, *offset));
        read.map_err(|error| Error::io("read", path.as_os_str().as_bytes(), error))?;
        Ok(chunk.into())
    }
}
