//! Reads files from a disk into a tree: those to upload, or the artifacts of an attempt.

use std::collections::{BTreeMap, HashMap, hash_map};
use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use globset::{GlobBuilder, GlobMatcher};
use model::TaskFiles;
use rustix::fs::{AtFlags, Dir, FileType, Stat, readlinkat, statat};
use rustix::io::Errno;

use crate::beneath::Opener;
use crate::changes::{Change, Stamps};
use crate::chunk::{self, CHUNK_BYTES, Hash};
use crate::error::Error;
use crate::hash_cache::HashCache;
use crate::ignored::Ignored;
use crate::left_out::LeftOut;
use crate::links::{self, Targets};
use crate::select::{Selection, select};
use crate::tree::{self, Attributes, Entry, StoredTree, Tree};
use crate::{beneath, parallel};

/// How many entries a pattern may have to look at.
const VISITED_MAX: usize = 10 * tree::ENTRIES_MAX;

/// The most bytes and entries that are kept because they have changed, without being named.
const CHANGED_BYTES_MAX: u64 = 1 << 30;
const CHANGED_ENTRIES_MAX: usize = 10_000;

/// From this size on, several threads hash one file.
const PARALLEL_BYTES_MIN: u64 = 16 << 20;

const NOT_A_FILE: &str = "is neither a regular file nor a directory";

/// A tree whose files are still where they were found.
#[derive(Debug)]
pub struct Scan {
    /// The tree.
    pub stored: StoredTree,
    /// The artifacts that are not in it.
    pub left_out: LeftOut,
    /// The files of an upload that are not in it.
    pub ignored: Ignored,
    top: Arc<Top>,
    /// A file that has each chunk, and where.
    places: HashMap<Hash, (Vec<u8>, u64)>,
    /// The chunks that are in no file.
    held: BTreeMap<Hash, Bytes>,
    /// The scans of other directories whose files are in the tree too.
    grafted: Vec<Scan>,
}

/// The artifacts of an attempt.
#[derive(Debug)]
pub struct Artifacts<'a> {
    /// What can be kept.
    pub scan: Scan,
    /// The first path or pattern that names nothing of it.
    pub missing: Option<&'a str>,
    /// Says so if more has changed than is kept.
    pub excess: Option<String>,
}

/// The directory in which the files lie.
#[derive(Debug)]
struct Top {
    dir: OwnedFd,
    /// The user who must own the files, if they are read with other rights than that user's.
    owner: Option<u32>,
}

/// What a thread keeps from one file to the next.
#[derive(Default)]
struct Reader {
    opener: Opener,
    buffer: Vec<u8>,
}

/// Paths below the top, and what they are; unknown if they may not be read.
type Found = BTreeMap<Vec<u8>, FileType>;

impl Scan {
    /// Scans a file or a directory, which is at `to` in the tree. Of a directory, `.git` and what
    /// git or `.windlassignore` ignores stay behind.
    pub fn upload(path: &Path, to: &str) -> Result<Scan, Error> {
        Scan::upload_cached(path, to, None)
    }

    /// The same, without reading the files whose hashes `cache` has.
    pub fn upload_cached(path: &Path, to: &str, cache: Option<&HashCache>) -> Result<Scan, Error> {
        let failed = |error| Error::io("read", path.as_os_str().as_bytes(), error);
        let real = path.canonicalize().map_err(failed)?;
        if !real.is_dir() {
            let top = Top { dir: beneath::top(real.parent().unwrap_or(&real))?, owner: None };
            let name = real.file_name().unwrap_or_default().as_bytes().to_vec();
            return Scan::new(
                top,
                Found::from([(name, FileType::RegularFile)]),
                cache,
                |_| to.into(),
                Err,
            );
        }
        let mut names = path.as_os_str().as_bytes().rsplit(|byte| *byte == b'/');
        let is_named = !matches!(names.find(|name| !name.is_empty()), Some(b"." | b".."));
        let Selection { found, ignored } = select(&real, is_named)?;
        let top = Top { dir: beneath::top(&real)?, owner: None };
        let scan = Scan::new(top, found, cache, |path| beneath::join(to.as_bytes(), path), Err)?;
        Ok(Scan { ignored, ..scan })
    }

    /// Scans what these paths and patterns name in a directory, and leaves out each entry that cannot
    /// travel. [`TaskFiles::CHANGED`] names what differs from `stamps`.
    pub fn artifacts<'a>(
        dir: &Path,
        texts: &'a [String],
        stamps: &Stamps,
        owner: Option<u32>,
    ) -> Result<Artifacts<'a>, Error> {
        Scan::named(Top { dir: beneath::top(dir)?, owner }, texts, stamps, false)
    }

    /// The same for a directory that is about to be removed. A link to what would be lost becomes a copy of that.
    pub fn final_artifacts<'a>(
        dir: &Path,
        texts: &'a [String],
        stamps: &Stamps,
        owner: Option<u32>,
    ) -> Result<Artifacts<'a>, Error> {
        Scan::named(Top { dir: beneath::top(dir)?, owner }, texts, stamps, true)
    }

    fn named<'a>(
        top: Top,
        texts: &'a [String],
        stamps: &Stamps,
        is_final: bool,
    ) -> Result<Artifacts<'a>, Error> {
        let (changed, named): (Vec<_>, Vec<_>) =
            texts.iter().partition(|text| *text == TaskFiles::CHANGED);
        let wanted = named.iter().map(|text| Wanted::new(text)).collect::<Result<Vec<_>, _>>()?;
        let mut found = Found::new();
        wanted.iter().try_for_each(|one| top.find(one, &mut found))?;
        let mut excess = None;
        if !changed.is_empty() {
            excess = add_changes(stamps.changes(top.dir.as_fd())?, &mut found);
        }

        let targets = if is_final && excess.is_none() {
            top.lost_targets(&found, stamps)?
        } else {
            Targets::new()
        };
        let mut copied = Found::new();
        for target in targets.values() {
            top.find(&Wanted::exactly(target), &mut copied)?;
        }
        copied.retain(|path, _| !found.contains_key(path));
        found.extend(copied.clone());

        let mut left_out = LeftOut::default();
        let mut scan = Scan::new(top, found, None, <[u8]>::to_vec, |why| {
            left_out.add(&why);
            Ok(())
        })?;
        if !targets.is_empty() {
            let is_named = |path: &[u8]| !copied.contains_key(path);
            let tree = links::with_copies(&scan.stored.tree, is_named, &targets, &mut left_out)?;
            scan.stored = tree.store()?;
        }
        let missing = wanted.iter().position(|one| !one.is_in(&scan.stored.tree));
        Ok(Artifacts {
            scan: Scan { left_out, ..scan },
            missing: missing.map(|at| named[at].as_str()),
            excess,
        })
    }

    /// Where the chunks of the upload of this path are, by paths that need no open directory.
    pub(crate) fn places_of_upload(
        &self,
        path: &Path,
    ) -> Result<HashMap<Hash, (PathBuf, u64)>, Error> {
        let real = path.canonicalize();
        let mut top =
            real.map_err(|error| Error::io("read", path.as_os_str().as_bytes(), error))?;
        if !top.is_dir() {
            top.pop();
        }
        let places = self.places.iter();
        Ok(places
            .map(|(hash, (below, at))| (*hash, (top.join(OsStr::from_bytes(below)), *at)))
            .collect())
    }

    /// `place` gives the path in the tree, and `refuse` gets each entry that cannot be there.
    fn new(
        top: Top,
        found: Found,
        cache: Option<&HashCache>,
        place: impl Fn(&[u8]) -> Vec<u8> + Sync,
        mut refuse: impl FnMut(Error) -> Result<(), Error>,
    ) -> Result<Scan, Error> {
        let found = found.into_iter().collect::<Vec<_>>();
        let total = AtomicU64::new(0);
        let entries = parallel::map_with(&found, |(path, kind), reader| {
            let entry = top.entry(path, *kind, &place(path), &total, cache, reader);
            tree::check_size(0, total.load(Ordering::Relaxed))?;
            match entry {
                Ok(_) | Err(Error::Invalid(_)) => Ok(entry),
                Err(error) => Err(error),
            }
        })?;

        let mut tree = Tree::default();
        let mut places = HashMap::new();
        for ((path, _), entry) in found.into_iter().zip(entries) {
            let (entry, attributes) = match entry {
                Ok(entry) => entry,
                Err(why) => {
                    refuse(why)?;
                    continue;
                }
            };

            if let Entry::File { chunks, .. } = &entry {
                let offsets = (0..).step_by(CHUNK_BYTES);
                places.extend(
                    chunks.iter().zip(offsets).map(|(hash, at)| (*hash, (path.clone(), at))),
                );
            }
            let path = place(&path);
            if !path.is_empty() || entry != Entry::Dir {
                tree.insert_with(&path, entry, attributes)?;
            }
        }

        Ok(Scan {
            stored: tree.store()?,
            left_out: LeftOut::default(),
            ignored: Ignored::default(),
            top: Arc::new(top),
            places,
            held: BTreeMap::new(),
            grafted: Vec::new(),
        })
    }

    /// Adds the files of another scan, so that they are below `to`.
    pub fn graft(mut self, to: &[u8], other: Scan) -> Result<Scan, Error> {
        let mut tree = std::mem::take(&mut self.stored.tree);
        tree.graft(to, &other.stored.tree, b"")?;
        self.stored = tree.store()?;
        self.grafted.push(other);
        Ok(self)
    }

    /// The tree that has the times and modes of this one.
    pub fn attributes(&self) -> Result<Scan, Error> {
        let (stored, held) = self.stored.store_attributes()?;
        Ok(Scan {
            stored,
            left_out: LeftOut::default(),
            ignored: Ignored::default(),
            top: self.top.clone(),
            places: HashMap::new(),
            held,
            grafted: Vec::new(),
        })
    }

    /// Reads a chunk again. Its receiver notices if the file has changed since.
    pub fn read(&self, hash: &Hash, bytes: usize) -> Result<Bytes, Error> {
        if let Some(own) = self.stored.own_chunks.get(hash).or(self.held.get(hash)) {
            return Ok(own.clone());
        }
        if let Some(other) = self.grafted.iter().find(|other| other.places.contains_key(hash)) {
            return other.read(hash, bytes);
        }
        let (path, offset) = self.places.get(hash).ok_or(Error::Missing)?;
        let mut chunk = vec![0; bytes];
        let (file, _) = self.top.open(path, &mut Opener::default())?;
        let read = file.read_exact_at(&mut chunk, *offset);
        read.map(|()| chunk.into()).map_err(|error| Error::io("read", path, error))
    }
}

/// Python writes these beside each module that it imports.
fn is_cache(path: &[u8]) -> bool {
    path.split(|byte| *byte == b'/').any(|name| name == b"__pycache__")
}

/// Adds the changes that are within the limits, small files first. Returns what remains, for people.
fn add_changes(mut changes: Vec<Change>, found: &mut Found) -> Option<String> {
    changes.retain(|change| !found.contains_key(&change.path) && !is_cache(&change.path));
    changes.sort_by(|a, b| (a.bytes, &a.path).cmp(&(b.bytes, &b.path)));

    let mut bytes = 0;
    let fit = changes.iter().take(CHANGED_ENTRIES_MAX).take_while(|change| {
        bytes += change.bytes;
        bytes <= CHANGED_BYTES_MAX
    });
    let rest = changes.split_off(fit.count());
    found.extend(changes.into_iter().map(|change| (change.path, change.kind)));

    let largest = crate::error::quoted(&rest.last()?.path);
    let more = if rest.len() > 1 { format!(" and {} more", rest.len() - 1) } else { String::new() };
    Some(format!(
        "{largest}{more} could not be kept: only 1 GiB and 10,000 changed files are, unless `--get` or `artifacts` names them"
    ))
}

fn hash_file(
    file: &File,
    path: &[u8],
    bytes: u64,
    buffer: &mut Vec<u8>,
) -> Result<Vec<Hash>, Error> {
    let hash_chunk = |&(offset, size): &(u64, usize), buffer: &mut Vec<u8>| {
        buffer.resize(buffer.len().max(size), 0);
        let read = file.read_exact_at(&mut buffer[..size], offset);
        read.map_err(|error| Error::io("read", path, error))?;
        Ok(chunk::hash(&buffer[..size]))
    };

    let chunks = Vec::from_iter((0..).step_by(CHUNK_BYTES).zip(chunk::sizes(bytes)));
    if bytes >= PARALLEL_BYTES_MIN {
        return parallel::map_with(&chunks, hash_chunk);
    }
    chunks.iter().map(|chunk| hash_chunk(chunk, buffer)).collect()
}

/// Whether a path matches a text with `*`, `?` or `[`; `None` for a path without them.
pub fn pattern(text: &str) -> Result<Option<GlobMatcher>, Error> {
    let build = || GlobBuilder::new(text).literal_separator(true).build();
    let built = model::job::sweep::is_pattern(text).then(build).transpose();
    let built = built.map_err(|error| {
        Error::invalid(text.as_bytes(), &format!("is not a pattern: {}", error.kind()))
    })?;
    Ok(built.map(|glob| glob.compile_matcher()))
}

/// A lack of rights concerns a single entry, unlike a failure of the disk.
fn unreadable(path: &[u8], error: Errno) -> Error {
    match error {
        Errno::ACCESS | Errno::PERM => Error::invalid(path, "cannot be read: permission denied"),
        error => Error::io("read", path, error),
    }
}

/// A path or a pattern that a task names.
struct Wanted {
    path: String,
    pattern: Option<GlobMatcher>,
}

impl Wanted {
    fn new(text: &str) -> Result<Wanted, Error> {
        let path = model::job::normal_path(text)
            .ok_or_else(|| Error::invalid(text.as_bytes(), "leaves the directory"))?;
        Ok(Wanted { pattern: pattern(&path)?, path })
    }

    fn exactly(path: &[u8]) -> Wanted {
        Wanted { path: String::from_utf8_lossy(path).into_owned(), pattern: None }
    }

    /// The path at or below which all its matches are.
    fn start(&self) -> String {
        let is_fixed =
            |name: &&str| self.pattern.is_none() || !name.contains(['*', '?', '[', '{', '\\']);
        self.path.split('/').take_while(is_fixed).collect::<Vec<_>>().join("/")
    }

    fn matches(&self, path: &[u8]) -> bool {
        match &self.pattern {
            Some(pattern) => !path.is_empty() && pattern.is_match(OsStr::from_bytes(path)),
            None => path == self.path.as_bytes(),
        }
    }

    fn may_match_below(&self, dir: &[u8]) -> bool {
        let depth = |path: &[u8]| path.iter().filter(|byte| **byte == b'/').count();
        dir.is_empty() || self.path.contains("**") || depth(dir) < depth(self.path.as_bytes())
    }

    fn is_in(&self, tree: &Tree) -> bool {
        match self.pattern {
            Some(_) => tree.entries().any(|(path, _)| self.matches(path)),
            None => self.path.is_empty() || tree.get(self.path.as_bytes()).is_some(),
        }
    }
}

impl Top {
    /// Reads an entry, unless it cannot be at `to` in a tree. `total` adds up the sizes of files.
    fn entry(
        &self,
        path: &[u8],
        kind: FileType,
        to: &[u8],
        total: &AtomicU64,
        cache: Option<&HashCache>,
        reader: &mut Reader,
    ) -> Result<(Entry, Option<Attributes>), Error> {
        let (entry, attributes) = match kind {
            FileType::Directory => (Entry::Dir, self.attributes(path)?),
            FileType::Symlink => (self.link(path)?, self.attributes(path)?),
            FileType::RegularFile => {
                // On NFS only opening a file makes sure that its times are the current ones.
                let (file, meta) = self.open(path, &mut reader.opener)?;
                if meta.len() > tree::BYTES_MAX {
                    return Err(Error::invalid(path, "has more than 100 GiB"));
                }
                tree::check_size(0, total.fetch_add(meta.len(), Ordering::Relaxed) + meta.len())?;
                let mut hash = || hash_file(&file, path, meta.len(), &mut reader.buffer);
                let chunks = match cache {
                    Some(cache) => cache.chunks(path, &meta, hash)?,
                    None => hash()?,
                };
                let is_executable = meta.mode() & 0o100 != 0;
                let attributes =
                    Attributes::new(meta.mode(), meta.mtime(), meta.mtime_nsec() as u32);
                (Entry::File { is_executable, bytes: meta.len(), chunks }, Some(attributes))
            }
            FileType::Unknown => return Err(unreadable(path, Errno::ACCESS)),
            _ => return Err(Error::invalid(path, NOT_A_FILE)),
        };

        if !to.is_empty() || entry != Entry::Dir {
            tree::check(to, &entry)?;
        }
        Ok((entry, attributes))
    }

    fn open(&self, path: &[u8], opener: &mut Opener) -> Result<(File, std::fs::Metadata), Error> {
        let opened = opener.file(self.dir.as_fd(), path);
        let file = File::from(opened.map_err(|error| unreadable(path, error))?);
        let meta = file.metadata().map_err(|error| Error::io("read", path, error))?;
        match (meta.is_file(), self.owner.is_none_or(|owner| owner == meta.uid())) {
            (false, _) => Err(Error::invalid(path, NOT_A_FILE)),
            // It may be a hard link to a file that this user must not read.
            (_, false) => Err(Error::invalid(path, "belongs to another user")),
            _ => Ok((file, meta)),
        }
    }

    fn link(&self, path: &[u8]) -> Result<Entry, Error> {
        let (parent, name) = beneath::split(path);
        let target = beneath::dir(self.dir.as_fd(), parent)
            .and_then(|dir| readlinkat(dir, name, Vec::new()));
        target
            .map(|target| Entry::Link(target.into_bytes()))
            .map_err(|error| unreadable(path, error))
    }

    fn attributes(&self, path: &[u8]) -> Result<Option<Attributes>, Error> {
        let of =
            |stat: Stat| Attributes::new(stat.st_mode, stat.st_mtime, stat.st_mtime_nsec as u32);
        Ok(self.stat(path)?.map(of))
    }

    fn kind(&self, path: &[u8]) -> Result<Option<FileType>, Error> {
        match self.stat(path) {
            Err(Error::Invalid(_)) => Ok(Some(FileType::Unknown)),
            stat => Ok(stat?.map(|stat| FileType::from_raw_mode(stat.st_mode))),
        }
    }

    /// `None` if a path does not exist, or can only be reached through a link.
    fn stat(&self, path: &[u8]) -> Result<Option<Stat>, Error> {
        let (parent, name) = beneath::split(path);
        let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::EMPTY_PATH;
        match beneath::dir(self.dir.as_fd(), parent).and_then(|dir| statat(dir, name, flags)) {
            Ok(stat) => Ok(Some(stat)),
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
            Err(error) => Err(unreadable(path, error)),
        }
    }

    /// What the links among `found` lead to, unless all on the way and all in it is found too, or is as in `stamps`.
    fn lost_targets(&self, found: &Found, stamps: &Stamps) -> Result<Targets, Error> {
        let read = |path: &[u8]| match self.link(path) {
            Ok(Entry::Link(text)) => Some(text),
            _ => None,
        };
        let is_lost = |path: &[u8]| {
            !found.contains_key(path) && !stamps.is_untouched_below(self.dir.as_fd(), path)
        };

        let mut targets = Targets::new();
        // Many links may lead to one large directory.
        let mut has_lost: HashMap<Vec<u8>, bool> = HashMap::new();
        for (link, _) in found.iter().filter(|(_, kind)| **kind == FileType::Symlink) {
            let Some((way, target)) = links::resolve(link, read) else { continue };
            let is_above = target.is_empty() || link.starts_with(&[&target[..], b"/"].concat());
            let has_content =
                matches!(self.kind(&target), Ok(Some(FileType::RegularFile | FileType::Directory)));
            if !has_content || is_above {
                continue;
            }

            if let hash_map::Entry::Vacant(unknown) = has_lost.entry(target.clone()) {
                let mut within = Found::new();
                self.find(&Wanted::exactly(&target), &mut within)?;
                let is_any_lost = within.keys().any(|path| !is_cache(path) && is_lost(path));
                unknown.insert(is_any_lost || is_lost(&target));
            }
            if has_lost[&target] || way.iter().any(|step| is_lost(step)) {
                targets.insert(link.clone(), target);
            }
        }
        Ok(targets)
    }

    /// Adds everything that a path or a pattern names, with what lies below it.
    fn find(&self, wanted: &Wanted, found: &mut Found) -> Result<(), Error> {
        let start = wanted.start().into_bytes();
        let mut waiting = Vec::from_iter(self.kind(&start)?.map(|kind| (start, kind, false)));
        let mut visited = 0;
        while let Some((path, mut kind, is_below_match)) = waiting.pop() {
            let is_match = is_below_match || wanted.matches(&path);
            if !is_match && !wanted.may_match_below(&path) {
                continue;
            }

            let open = || beneath::dir(self.dir.as_fd(), &path).and_then(Dir::new);
            let failed = |error| Error::io("read", &path, error);
            let entries = match (kind == FileType::Directory).then(open).transpose() {
                Err(Errno::ACCESS | Errno::PERM) => {
                    kind = FileType::Unknown;
                    None
                }
                entries => entries.map_err(failed)?,
            };

            for entry in entries.into_iter().flatten() {
                let entry = entry.map_err(failed)?;
                let name = entry.file_name().to_bytes();
                visited += 1;
                tree::check_size(visited / (VISITED_MAX / tree::ENTRIES_MAX), 0)?;
                if name != b"." && name != b".." {
                    let below = beneath::join(&path, name);
                    let kind = match entry.file_type() {
                        FileType::Unknown => self.kind(&below)?,
                        known => Some(known),
                    };
                    waiting.extend(kind.map(|kind| (below, kind, is_match)));
                }
            }

            if is_match || kind == FileType::Unknown {
                found.insert(path, kind);
                tree::check_size(found.len(), 0)?;
            }
        }
        Ok(())
    }
}
