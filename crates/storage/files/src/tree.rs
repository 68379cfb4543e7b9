//! A tree: the directories, files and links of an upload or of artifacts.
//!
//! ```text
//! root    "windlass tree" 1 | the hash of each chunk of the list
//! list    entry | entry | …, ordered by path
//! entry   kind 1 | length 2 | path | for a file: size 8, hashes | for a link: length 2, target
//! ```
//!
//! Integers are little-endian. It has no owners and times, and of a mode only whether it may be
//! executed, so equal directories have the same hash everywhere; those travel beside it. Every tree is safe to unpack: each
//! entry lies in a directory of the tree, and each link leads to a place within it.

use std::collections::{BTreeMap, HashSet};

use bytes::{Buf, Bytes};

use crate::beneath::{join, split};
use crate::chunk::{self, CHUNK_BYTES, Hash};
use crate::error::Error;
use crate::left_out::LeftOut;

const MAGIC: &[u8] = b"windlass tree\x01";
/// The maximum number of entries.
pub(crate) const ENTRIES_MAX: usize = 200_000;
/// The maximum size of all files together.
pub(crate) const BYTES_MAX: u64 = 100 << 30;
/// The maximum size of the list, in chunks.
const LIST_CHUNKS_MAX: usize = 32;
/// The limits of Linux for a path and a name, in bytes.
const PATH_BYTES_MAX: usize = 4095;
const NAME_BYTES_MAX: usize = 255;

/// What a path is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A directory.
    Dir,
    /// A regular file.
    File {
        /// Whether it may be executed.
        is_executable: bool,
        /// Its size.
        bytes: u64,
        /// Its content.
        chunks: Vec<Hash>,
    },
    /// A symbolic link to this path.
    Link(Vec<u8>),
}

/// The time and the mode of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Attributes {
    /// Who may read, write and execute it. Never the bits that would give a program other rights.
    pub(crate) mode: u16,
    /// When it was last modified, in seconds and nanoseconds.
    pub(crate) modified: (i64, u32),
    /// Whether a task is known to have written it. It may have kept the content and the time of an upload.
    pub(crate) is_written: bool,
}

impl Attributes {
    pub(crate) fn new(mode: u32, seconds: i64, nanoseconds: u32) -> Attributes {
        // Greater numbers have a meaning of their own to the kernel.
        let modified = (seconds, nanoseconds.min(999_999_999));
        Attributes { mode: mode as u16 & 0o777, modified, is_written: false }
    }
}

/// Entries by their relative paths, which need not be UTF-8.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    entries: BTreeMap<Vec<u8>, (Entry, Option<Attributes>)>,
    bytes: u64,
}

/// A tree with the chunks in which it is stored.
#[derive(Clone, Debug)]
pub struct StoredTree {
    /// The hash that names it: that of its root.
    pub id: Hash,
    /// Its entries.
    pub tree: Tree,
    /// The root and the list.
    pub own_chunks: BTreeMap<Hash, Bytes>,
}

impl Tree {
    /// Its entries, each directory before what is in it.
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &Entry)> {
        self.entries_with_attributes().map(|(path, entry, _)| (path, entry))
    }

    pub(crate) fn entries_with_attributes(
        &self,
    ) -> impl Iterator<Item = (&[u8], &Entry, Option<Attributes>)> {
        self.entries.iter().map(|(path, (entry, attributes))| (&path[..], entry, *attributes))
    }

    /// Sets those of all entries, in their order.
    pub(crate) fn set_attributes(&mut self, all: impl Iterator<Item = Option<Attributes>>) {
        self.entries.values_mut().zip(all).for_each(|((_, old), new)| *old = new);
    }

    /// The entry with this path.
    pub fn get(&self, path: &[u8]) -> Option<&Entry> {
        self.entries.get(path).map(|(entry, _)| entry)
    }

    /// When the entry with this path was last modified, in seconds and nanoseconds, if that is known.
    pub fn modified(&self, path: &[u8]) -> Option<(i64, u32)> {
        self.attributes(path).map(|attributes| attributes.modified)
    }

    /// Whether the task that has left the file or link with this path is known to have written it.
    pub fn is_written(&self, path: &[u8]) -> bool {
        self.attributes(path).is_some_and(|attributes| attributes.is_written)
    }

    /// Notes for each file and link whether a task has written it.
    pub(crate) fn set_written(&mut self, is_written: impl Fn(&[u8]) -> bool) {
        for (path, (entry, attributes)) in &mut self.entries {
            if let Some(attributes) = attributes {
                attributes.is_written = *entry != Entry::Dir && is_written(path);
            }
        }
    }

    pub(crate) fn attributes(&self, path: &[u8]) -> Option<Attributes> {
        self.entries.get(path)?.1
    }

    pub(crate) fn entry_count(&self) -> usize {
        self.entries.len()
    }

    /// The number of its files and links, and the size of the files.
    pub fn size(&self) -> (u64, u64) {
        (self.entries().filter(|(_, entry)| **entry != Entry::Dir).count() as u64, self.bytes)
    }

    /// Adds an entry and the directories above it. A file replaces one with the same path.
    pub fn insert(&mut self, path: &[u8], entry: Entry) -> Result<(), Error> {
        self.insert_with(path, entry, None)
    }

    pub(crate) fn insert_with(
        &mut self,
        path: &[u8],
        mut entry: Entry,
        mut attributes: Option<Attributes>,
    ) -> Result<(), Error> {
        check(path, &entry)?;
        let mut at = path;
        while !at.is_empty() {
            let size =
                |entry: &Entry| if let Entry::File { bytes, .. } = entry { *bytes } else { 0 };
            match self.get(at) {
                Some(Entry::Dir) if entry == Entry::Dir && attributes.is_none() => break,
                Some(Entry::Dir) if entry == Entry::Dir => {}
                Some(old) if *old == Entry::Dir || entry == Entry::Dir => {
                    return Err(Error::invalid(at, "would be both a directory and a file"));
                }
                old => self.bytes = (self.bytes - old.map_or(0, size)).saturating_add(size(&entry)),
            }
            let entry = std::mem::replace(&mut entry, Entry::Dir);
            self.entries.insert(at.to_vec(), (entry, attributes.take()));
            at = split(at).0;
        }
        check_size(self.entries.len(), self.bytes)
    }

    /// Adds what `other` has at `from` and below it, so that it is at `to`. Both may be empty.
    pub fn graft(&mut self, to: &[u8], other: &Tree, from: &[u8]) -> Result<(), Error> {
        self.graft_or(to, other, from, Err)
    }

    /// What it has at `from` and below it, at `to`. A link that would lead out from there is left out.
    pub fn extract(&self, from: &[u8], to: &[u8]) -> Result<(Tree, LeftOut), Error> {
        let mut tree = Tree::default();
        let mut left_out = LeftOut::default();
        tree.graft_or(to, self, from, |why| {
            left_out.add(&why);
            Ok(())
        })?;
        Ok((tree, left_out))
    }

    fn graft_or(
        &mut self,
        to: &[u8],
        other: &Tree,
        from: &[u8],
        mut refuse: impl FnMut(Error) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for (path, entry, attributes) in other.entries_with_attributes() {
            let below = match path.strip_prefix(from) {
                Some(rest) if from.is_empty() || rest.is_empty() => rest,
                Some([b'/', rest @ ..]) => rest,
                _ => continue,
            };
            let path = join(to, below);
            match check(&path, entry) {
                _ if path.is_empty() && *entry == Entry::Dir => {}
                Ok(()) => self.insert_with(&path, entry.clone(), attributes)?,
                Err(why) => refuse(why)?,
            }
        }
        Ok(())
    }

    /// What it has in this directory. Unlike [`Tree::extract`], this takes no longer in a large tree.
    pub fn below(&self, dir: &[u8]) -> Result<Tree, Error> {
        let prefix = [dir, b"/"].concat();
        let mut tree = Tree::default();
        for (path, (entry, attributes)) in self.entries.range(prefix.clone()..) {
            let Some(path) = path.strip_prefix(&prefix[..]) else { break };
            tree.insert_with(path, entry.clone(), *attributes)?;
        }
        Ok(tree)
    }

    /// The entries whose paths are wanted, and the directories above them.
    pub fn filter(&self, is_wanted: impl Fn(&[u8]) -> bool) -> Result<Tree, Error> {
        let mut tree = Tree::default();
        for (path, entry, attributes) in self.entries_with_attributes() {
            if is_wanted(path) {
                tree.insert_with(path, entry.clone(), attributes)?;
            }
        }
        Ok(tree)
    }

    /// The chunks of all files with their sizes, in order. One that occurs twice is there twice.
    pub fn chunks(&self) -> impl Iterator<Item = (Hash, usize)> {
        self.entries().flat_map(|(_, entry)| {
            let (bytes, chunks) = match entry {
                Entry::File { bytes, chunks, .. } => (*bytes, &chunks[..]),
                Entry::Dir | Entry::Link(_) => (0, &[][..]),
            };
            chunks.iter().copied().zip(chunk::sizes(bytes))
        })
    }

    /// Encodes the tree as chunks: the list of its entries, and a root with their hashes.
    pub fn store(self) -> Result<StoredTree, Error> {
        let list = self.encode_entries();
        if list.len() > LIST_CHUNKS_MAX * CHUNK_BYTES {
            return Err(Error::Invalid("the list of the files has more than 64 MiB".to_owned()));
        }

        let parts: Vec<_> = list
            .chunks(CHUNK_BYTES)
            .map(|part| (chunk::hash(part), Bytes::copy_from_slice(part)))
            .collect();
        let root: Bytes =
            MAGIC.iter().chain(parts.iter().flat_map(|(hash, _)| hash)).copied().collect();
        let id = chunk::hash(&root);
        Ok(StoredTree {
            id,
            tree: self,
            own_chunks: parts.into_iter().chain([(id, root)]).collect(),
        })
    }

    fn encode_entries(&self) -> Vec<u8> {
        let mut list = Vec::new();
        let text = |list: &mut Vec<u8>, text: &[u8]| {
            list.extend((text.len() as u16).to_le_bytes());
            list.extend(text);
        };
        for (path, entry) in self.entries() {
            list.push(match entry {
                Entry::Dir => b'd',
                Entry::File { is_executable: false, .. } => b'f',
                Entry::File { .. } => b'x',
                Entry::Link(_) => b'l',
            });
            text(&mut list, path);
            match entry {
                Entry::Dir => {}
                Entry::File { bytes, chunks, .. } => {
                    list.extend(bytes.to_le_bytes().iter().chain(chunks.as_flattened()))
                }
                Entry::Link(target) => text(&mut list, target),
            }
        }
        list
    }
}

impl StoredTree {
    /// Reads the tree with this id. `read` returns a chunk whose hash it has checked.
    pub fn load(
        id: Hash,
        mut read: impl FnMut(&Hash) -> Result<Bytes, Error>,
    ) -> Result<StoredTree, Error> {
        let not_a_tree = || Error::Invalid("it is not a list of files".to_owned());
        let root = read(&id)?;
        let (hashes, rest) = root.strip_prefix(MAGIC).ok_or_else(not_a_tree)?.as_chunks();
        if !rest.is_empty() || hashes.len() > LIST_CHUNKS_MAX {
            return Err(not_a_tree());
        }
        let mut own_chunks = BTreeMap::from([(id, root.clone())]);
        let mut list = Vec::new();
        for hash in hashes {
            let part = read(hash)?;
            list.extend_from_slice(&part);
            own_chunks.insert(*hash, part);
        }
        let mut tree = Tree::default();
        let mut rest = &list[..];
        while !rest.is_empty() {
            let (path, entry) = read_entry(&mut rest).ok_or_else(not_a_tree)?;
            tree.insert(path, entry)?;
        }
        Ok(StoredTree { id, tree, own_chunks })
    }

    /// Each chunk that it needs once, with its size. The root is the last.
    pub fn all_chunks(&self) -> Vec<(Hash, usize)> {
        let mut own: Vec<_> =
            self.own_chunks.iter().map(|(hash, chunk)| (*hash, chunk.len())).collect();
        own.sort_by_key(|(hash, _)| *hash == self.id);
        let mut seen = HashSet::new();
        self.tree.chunks().chain(own).filter(|(hash, _)| seen.insert(*hash)).collect()
    }
}

fn read_entry<'a>(rest: &mut &'a [u8]) -> Option<(&'a [u8], Entry)> {
    let text = |rest: &mut &'a [u8]| {
        let length = rest.try_get_u16_le().ok()?;
        rest.split_off(..usize::from(length))
    };
    let kind = rest.try_get_u8().ok()?;
    let path = text(rest)?;
    let entry = match kind {
        b'd' => Entry::Dir,
        b'l' => Entry::Link(text(rest)?.to_vec()),
        b'f' | b'x' => {
            let bytes = rest.try_get_u64_le().ok().filter(|bytes| *bytes <= BYTES_MAX)?;
            let hashes = rest.split_off(..bytes.div_ceil(CHUNK_BYTES as u64) as usize * 32)?;
            Entry::File {
                is_executable: kind == b'x',
                bytes,
                chunks: hashes.as_chunks().0.to_vec(),
            }
        }
        _ => return None,
    };
    Some((path, entry))
}

pub(crate) fn check_size(entries: usize, bytes: u64) -> Result<(), Error> {
    match (entries > ENTRIES_MAX, bytes > BYTES_MAX) {
        (true, _) => Err(Error::Invalid("there are more than 200,000 files".to_owned())),
        (_, true) => Err(Error::Invalid("the files have more than 100 GiB".to_owned())),
        _ => Ok(()),
    }
}

fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/')
}

/// Whether an entry is safe to unpack at this path.
pub(crate) fn check(path: &[u8], entry: &Entry) -> Result<(), Error> {
    let is_name = |name: &[u8]| {
        !matches!(name, b"" | b"." | b"..") && name.len() <= NAME_BYTES_MAX && !name.contains(&0)
    };
    if path.len() > PATH_BYTES_MAX {
        return Err(Error::invalid(path, "has a path of more than 4,095 bytes"));
    }
    if !names(path).all(is_name) {
        return Err(Error::invalid(path, "is not a path within the directory"));
    }
    let Entry::Link(target) = entry else { return Ok(()) };
    if target.starts_with(b"/") {
        return Err(Error::invalid(path, "is a link to an absolute path"));
    }
    // After a name, which may be a link itself, nobody could tell where `..` leads.
    let steps = || names(target).filter(|name| !matches!(*name, b"" | b"."));
    let ups = steps().take_while(|name| *name == b"..").count();
    let stays = ups < names(path).count() && steps().skip(ups).all(is_name);
    if stays && (1..=PATH_BYTES_MAX).contains(&target.len()) {
        Ok(())
    } else {
        Err(Error::invalid(path, "is a link that leads out of the directory"))
    }
}
