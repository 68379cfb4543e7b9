//! Directories on a real disk: scanned, stored, sent and unpacked.

// Clippy does not recognise test helpers as tests.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicIsize, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use files::{
    CHUNK_BYTES, ChunkReader, Entry, Error, Hash, Held, Modes, Scan, Sink, Store, StoreLimits,
    StoredTree, Tree, pull, push, unpack,
};
use tempfile::TempDir;

const DAY: Duration = Duration::from_secs(86_400);

fn dir(files: &[(&str, &str)]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match text.strip_prefix("-> ") {
            Some(target) => symlink(target, path).unwrap(),
            None => fs::write(path, text).unwrap(),
        }
    }
    dir
}

fn store(dir: &TempDir, bytes_max: u64) -> Store {
    Store::open(
        dir.path(),
        StoreLimits { bytes_max, reserve_bytes: 0, keep: 7 * DAY, is_durable: true },
    )
    .unwrap()
}

fn send(scan: &Scan, sink: &dyn Sink) -> Result<u64, Error> {
    push(&scan.stored, |hash, size| scan.read(hash, size), sink)
}

fn paths(scan: &Scan) -> String {
    let names = scan.stored.tree.entries().map(|(path, _)| String::from_utf8_lossy(path));
    names.collect::<Vec<_>>().join(" ")
}

/// A file of several chunks that differ.
fn large(path: &Path, chunks: usize) {
    fs::write(
        path,
        (0..chunks * CHUNK_BYTES - 7)
            .map(|at| (at / CHUNK_BYTES + at % 251) as u8)
            .collect::<Vec<_>>(),
    )
    .unwrap();
}

#[test]
fn a_directory_arrives_as_it_was_and_only_changes_travel_again() {
    let from = dir(&[
        ("a/b/run.sh", "echo"),
        ("a/empty", ""),
        ("a/link", "-> b/run.sh"),
        ("same", "echo"),
    ]);
    fs::set_permissions(from.path().join("a/b/run.sh"), fs::Permissions::from_mode(0o4755))
        .unwrap();
    large(&from.path().join("large"), 3);
    let [first, second, to] = [(); 3].map(|()| dir(&[]));
    let (first, second) = (store(&first, u64::MAX), store(&second, u64::MAX));
    let scan = Scan::upload(from.path(), "").unwrap();
    assert!(send(&scan, &first).unwrap() > 5 << 20);
    let tree = pull(scan.stored.id, &first, &second).unwrap().tree;
    let mut reader = ChunkReader::new(&tree, &second);
    unpack(&tree, to.path(), None, Modes::Exact, |hash| reader.read(hash)).unwrap();
    assert_eq!(Scan::upload(to.path(), "").unwrap().stored.id, scan.stored.id);
    assert_eq!(
        fs::metadata(to.path().join("a/b/run.sh")).unwrap().permissions().mode() & 0o7100,
        0o100
    );
    assert_eq!(send(&scan, &first), Ok(0));
    fs::write(from.path().join("same"), "other").unwrap();
    assert!(send(&Scan::upload(from.path(), "").unwrap(), &first).unwrap() < 1000);
}

#[test]
fn ignored_files_stay_at_home() {
    let from = dir(&[
        (".gitignore", "*.o\n/target\n"),
        (".windlassignore", "\u{feff}secret\r\n!keep.o\r\n"),
        (".git/HEAD", ""),
        (".env", ""),
        ("secret", ""),
        ("target/x", ""),
        ("src/a.c", ""),
        ("src/a.o", ""),
        ("src/keep.o", ""),
    ]);
    let upload = |path: &str, to| paths(&Scan::upload(&from.path().join(path), to).unwrap());
    assert_eq!(upload(".", ""), ".env .gitignore .windlassignore src src/a.c src/keep.o");
    assert_eq!(upload("src", "to/here"), "to to/here to/here/a.c to/here/keep.o");
    assert_eq!(
        [upload("target", ""), upload("src/a.o", "b")],
        ["x", "b"],
        "what is named is taken"
    );
}

#[test]
fn no_tree_has_a_path_or_a_link_that_leaves_it() {
    let link = |target: &str| Entry::Link(target.into());
    for path in ["", "/etc/x", "../x", "a/../../x", "a//b", "./a", "a/", "a\0"] {
        assert!(Tree::default().insert(path.as_bytes(), Entry::Dir).is_err(), "{path}");
    }
    for (target, stays) in [
        ("../x", true),
        ("./b//c", true),
        ("..", true),
        ("../..", false),
        ("/a", false),
        ("b/..", false),
        ("", false),
    ] {
        assert_eq!(Tree::default().insert(b"a/link", link(target)).is_ok(), stays, "{target}");
    }
    let mut tree = Tree::default();
    tree.insert(b"a/link", link("..")).unwrap();
    assert!(Tree::default().graft(b"", &tree, b"a").is_err(), "one level higher it would leave");
    assert!(tree.insert(b"a/link/x", Entry::Dir).is_err(), "nothing is written through a link");

    let list = Bytes::from_static(b"d\x04\x00../x");
    let root = Bytes::from([b"windlass tree\x01", &files::hash(&list)[..]].concat());
    let forged = StoredTree::load(files::hash(&root), |hash| {
        Ok(if *hash == files::hash(&root) { root.clone() } else { list.clone() })
    });
    assert_eq!(forged.unwrap_err().to_string(), "`../x` is not a path within the directory");
}

#[test]
fn links_on_the_disk_are_never_followed() {
    let outside = dir(&[("secret", "s")]);
    let to_outside = format!("-> {}", outside.path().display());
    let work = dir(&[("out", &to_outside), ("file", &format!("{to_outside}/secret"))]);
    let wanted = ["out/secret".to_owned()];
    let files::Artifacts { scan, missing, .. } =
        Scan::artifacts(work.path(), &wanted, &files::Stamps::default(), None).unwrap();
    assert_eq!((paths(&scan).as_str(), missing), ("", Some("out/secret")));
    let refused = |dir: &TempDir, path: &str, owner| {
        let wanted = [path.to_owned()];
        let files::Artifacts { scan, missing, .. } =
            Scan::artifacts(dir.path(), &wanted, &files::Stamps::default(), owner).unwrap();
        assert_eq!((paths(&scan).as_str(), missing), ("", Some(path)));
        scan.left_out.to_string()
    };
    assert_eq!(refused(&work, "file", None), "`file` is a link to an absolute path");
    assert_eq!(refused(&outside, "secret", Some(u32::MAX - 7)), "`secret` belongs to another user");

    let from = dir(&[("file", "new"), ("out/secret", "new")]);
    let scan = Scan::upload(from.path(), "").unwrap();
    let refused =
        unpack(&scan.stored.tree, work.path(), None, Modes::Exact, |hash| scan.read(hash, 3))
            .unwrap_err();
    assert_eq!(refused.to_string(), "`out` already exists, and is not a directory");
    assert_eq!(fs::read_to_string(outside.path().join("secret")).unwrap(), "s");
}

#[test]
fn artifacts_are_named_by_path_or_pattern() {
    let work = dir(&[
        ("a.png", ""),
        ("b.txt", ""),
        ("out/c.png", ""),
        ("out/deep/d.png", ""),
        (".gitignore", "*"),
    ]);
    let found = |wanted: &str| {
        let wanted: Vec<String> = wanted.split(' ').map(str::to_owned).collect();
        let files::Artifacts { scan, missing, .. } =
            Scan::artifacts(work.path(), &wanted, &files::Stamps::default(), None).unwrap();
        format!("{}|{}", paths(&scan), missing.unwrap_or_default())
    };
    assert_eq!(found("*.png ./b.txt"), "a.png b.txt|");
    assert_eq!(found("out/**/*.png"), "out out/c.png out/deep out/deep/d.png|");
    assert_eq!(found("out/deep/ *.jpg"), "out out/deep out/deep/d.png|*.jpg");
    assert_eq!(found(".").split(' ').count(), 7);
}

/// A connection that breaks after some batches.
struct Breaks<'a>(&'a Store, AtomicIsize);

impl Sink for Breaks<'_> {
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error> {
        self.0.missing(hashes)
    }

    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error> {
        match self.1.fetch_sub(1, Ordering::Relaxed) {
            1.. => self.0.put(chunks),
            _ => Err(Error::Unavailable("cut".into())),
        }
    }
}

#[test]
fn an_interrupted_upload_goes_on_where_it_stopped() {
    let (from, stored) = (dir(&[]), dir(&[]));
    large(&from.path().join("large"), 8);
    let scan = Scan::upload(from.path(), "").unwrap();
    assert!(send(&scan, &Breaks(&store(&stored, u64::MAX), 2.into())).is_err());
    fs::write(stored.path().join("7.new"), "torn").unwrap();
    let again = store(&stored, u64::MAX);
    assert!((1..13 << 20).contains(&send(&scan, &again).unwrap()));
    assert!(!stored.path().join("7.new").exists());
}

#[test]
fn the_chunks_of_a_file_that_several_threads_hash_stay_in_order() {
    let from = dir(&[("a/same", "one"), ("a/b/same", "two"), ("same", "three")]);
    let file = fs::File::create(from.path().join("large")).unwrap();
    for chunk in 0..10 {
        file.write_all_at(&[chunk as u8 + 1], chunk * CHUNK_BYTES as u64).unwrap();
    }

    let scan = Scan::upload(from.path(), "").unwrap();
    for path in ["a/b/same", "a/same", "large", "same"] {
        let content = fs::read(from.path().join(path)).unwrap();
        let Some(Entry::File { chunks, .. }) = scan.stored.tree.get(path.as_bytes()) else {
            panic!("{path}")
        };
        assert_eq!(*chunks, Vec::from_iter(content.chunks(CHUNK_BYTES).map(files::hash)), "{path}");
    }
}

#[test]
fn changed_and_damaged_files_are_noticed() {
    let (from, stored) = (dir(&[("a", "one")]), dir(&[]));
    let (scan, store) = (Scan::upload(from.path(), "").unwrap(), store(&stored, u64::MAX));
    fs::write(from.path().join("a"), "two").unwrap();
    assert_eq!(
        send(&scan, &store).unwrap_err().to_string(),
        "a file has changed while it was read"
    );
    for file in fs::read_dir(stored.path()).unwrap() {
        fs::write(file.unwrap().path(), "bad").unwrap();
    }
    assert_eq!(store.read(&scan.stored.id), Err(Error::Missing));
    assert_eq!(store.missing(&[scan.stored.id]).unwrap().len(), 1, "so it is fetched again");
}

#[test]
fn the_oldest_chunks_make_room_but_never_those_in_use() {
    let stored = dir(&[]);
    let store = store(&stored, 3 * 4096);
    let put = |text: &'static str| store.put(vec![Bytes::from(text)]);
    let has = |text: &str| store.read(&files::hash(text.as_bytes())).is_ok();
    for text in ["a", "b", "c"] {
        put(text).unwrap();
        for file in fs::read_dir(stored.path())
            .unwrap()
            .map(|file| fs::File::open(file.unwrap().path()).unwrap())
        {
            file.set_modified(file.metadata().unwrap().modified().unwrap() - DAY).unwrap();
        }
    }
    assert!(matches!(put("d"), Err(Error::NoSpace(_))), "it is not known yet what is needed");
    store.touch(&files::hash(b"a"));
    store.prune(SystemTime::now(), Duration::ZERO).unwrap();
    put("d").unwrap();
    assert_eq!([has("a"), has("b"), has("d")], [true, false, true]);
    put("e").unwrap();
    assert!(put("f").unwrap_err().to_string().contains("--files-disk"));
    store.prune(SystemTime::now() + 8 * DAY, Duration::ZERO).unwrap();
    assert_eq!((store.bytes(), has("a")), (0, false));
}

#[test]
fn an_interrupted_download_leaves_the_old_file_whole() {
    let (from, to) = (dir(&[]), dir(&[("model", "old")]));
    large(&from.path().join("model"), 3);
    let scan = Scan::upload(from.path(), "").unwrap();
    let tree = &scan.stored.tree;
    let download = |chunks: usize| {
        let mut sizes = tree.chunks().take(chunks);
        unpack(tree, to.path(), None, Modes::Exact, |hash| {
            scan.read(hash, sizes.next().ok_or(Error::Missing)?.1)
        })
    };
    assert!(download(2).is_err());
    assert_eq!(fs::read_dir(to.path()).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(to.path().join("model")).unwrap(), "old");
    download(3).unwrap();
    assert!(
        fs::read(to.path().join("model")).unwrap() == fs::read(from.path().join("model")).unwrap()
    );
}

#[test]
fn a_store_lists_everything_or_what_is_new() {
    let stored = dir(&[]);
    let listed = |store: &Store, position| {
        let mut sizes: Vec<u64> = store.list(position).unwrap().map(|held| held.bytes).collect();
        sizes.sort_unstable();
        sizes
    };
    store(&stored, u64::MAX).put(vec!["a".into()]).unwrap();
    let store = store(&stored, u64::MAX);
    let first = store.position();
    store.put(vec!["a".into(), "bb".into()]).unwrap();
    let _unfinished = store.begin().unwrap();
    assert_eq!(listed(&store, 0), [1, 2]);
    assert_eq!(listed(&store, first), [2]);
    assert!(listed(&store, store.position()).is_empty());
    assert_eq!(listed(&store, store.position() + 1), [1, 2], "a position of an earlier start");
}

#[test]
fn a_copy_expires_with_its_original_and_what_had_to_go_is_not_wanted_back() {
    let (stored, now) = (dir(&[]), SystemTime::now());
    let store = store(&stored, 2 * 4096);
    let held = |text: &str, days| Held {
        hash: files::hash(text.as_bytes()),
        bytes: 1,
        age: DAY * days,
        owner: String::new(),
    };
    let copy = |text: &str, days| {
        let mut incoming = store.begin().unwrap();
        store.append(&mut incoming, text.as_bytes()).unwrap();
        let mut written = incoming.end();
        written.needed = Some(now - DAY * days);
        store.commit(vec![written]).unwrap();
    };
    store.prune(now, Duration::ZERO).unwrap();
    assert!(store.wants(&held("a", 5), now) && !store.wants(&held("a", 8), now));
    copy("a", 5);
    copy("b", 3);
    assert!(!store.wants(&held("a", 5), now), "it is there");
    store.prune(now + 3 * DAY, Duration::ZERO).unwrap();
    assert!(!store.has(&held("a", 5).hash) && store.has(&held("b", 3).hash));
    copy("c", 2);
    copy("d", 0);
    assert!(!store.has(&held("b", 3).hash), "it made room");
    assert!(!store.wants(&held("b", 3), now));
    assert!(store.wants(&held("b", 1), now), "it was needed there since");
}

#[test]
fn a_wrong_clock_neither_expires_content_nor_lets_it_escape_the_limit() {
    let (stored, now) = (dir(&[]), SystemTime::now());
    let store = store(&stored, 2 * 4096);
    let put = |text: &str, needed| {
        let mut incoming = store.begin().unwrap();
        store.append(&mut incoming, text.as_bytes()).unwrap();
        let mut written = incoming.end();
        written.needed = Some(needed);
        store.commit(vec![written]).unwrap();
    };
    let has = |text: &str| store.has(&files::hash(text.as_bytes()));

    put("now", now);
    store.prune(now + 365 * DAY, 365 * DAY).unwrap();
    assert!(has("now"));

    put("ahead", now + 365 * DAY);
    put("new", now);
    assert_eq!(["now", "ahead", "new"].map(has), [true, false, true]);
}

/// Gives a file or a directory a mode, and a time with nanoseconds.
fn stamp(path: &Path, mode: u32, seconds: u64) {
    let time = SystemTime::UNIX_EPOCH + Duration::new(seconds, 7);
    fs::File::open(path).unwrap().set_modified(time).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

#[test]
fn times_and_modes_travel_beside_a_tree_and_leave_its_hash_alone() {
    let from = dir(&[("ssh/key", "k"), ("run", "r"), ("shared", "s"), ("link", "-> run")]);
    fs::set_permissions(from.path().join("run"), fs::Permissions::from_mode(0o755)).unwrap();
    let before = Scan::upload(from.path(), "in/here").unwrap();
    let stamps =
        [("ssh/key", 0o600, 1), ("ssh", 0o500, 2), ("run", 0o4750, 3), ("shared", 0o666, 4)];
    for (path, mode, seconds) in stamps.iter() {
        stamp(&from.path().join(path), *mode, *seconds);
    }
    let scan = Scan::upload(from.path(), "in/here").unwrap();
    let (attributes, [stored, to]) = (scan.attributes().unwrap(), [(); 2].map(|()| dir(&[])));
    assert_eq!(scan.stored.id, before.stored.id);
    assert_ne!(attributes.stored.id, before.attributes().unwrap().stored.id);

    let store = store(&stored, u64::MAX);
    send(&scan, &store).and_then(|_| send(&attributes, &store)).unwrap();
    let mut loaded = StoredTree::load(scan.stored.id, |hash| store.read(hash)).unwrap();
    loaded.load_attributes(attributes.stored.id, |hash| store.read(hash)).unwrap();
    let mut moved = Tree::default();
    moved.graft(b"", &loaded.tree.filter(|_| true).unwrap(), b"in/here").unwrap();
    unpack(&moved, to.path(), None, Modes::Exact, |hash| store.read(hash)).unwrap();
    let seen = |dir: &TempDir, path: &str| {
        let meta = fs::symlink_metadata(dir.path().join(path)).unwrap();
        format!("{:o} {}.{}", meta.mode() & 0o7777, meta.mtime(), meta.mtime_nsec())
    };
    assert_eq!(
        stamps.map(|(path, ..)| seen(&to, path)),
        ["600 1.7", "700 2.7", "750 3.7", "666 4.7"]
    );
    assert_eq!(seen(&to, "link"), seen(&from, "link"));
    stamp(&from.path().join("ssh"), 0o700, 0);

    let mut other = Scan::upload(from.path(), "in/there").unwrap().stored;
    for id in [attributes.stored.id, scan.stored.id] {
        let refused = other.load_attributes(id, |hash| store.read(hash)).unwrap_err();
        assert_eq!(refused.to_string(), "its `attributes` are not those of its `tree`");
    }
}

#[test]
fn a_tree_has_the_hash_that_released_versions_give_it() {
    let from = dir(&[("a/b", "text"), ("link", "-> a")]);
    let list = [
        &b"d\x01\0af\x03\0a/b\x04\0\0\0\0\0\0\0"[..],
        &files::hash(b"text"),
        b"l\x04\0link\x01\0a",
    ];
    let root = [&b"windlass tree\x01"[..], &files::hash(&list.concat())].concat();
    assert_eq!(Scan::upload(from.path(), "").unwrap().stored.id, files::hash(&root));
}

#[test]
fn an_artifact_that_cannot_travel_does_not_cost_the_others() {
    let work = dir(&[
        ("model", "m"),
        ("out/a", "-> /etc"),
        ("out/b", "-> ../.."),
        ("out/z", "-> ../model"),
    ]);
    let kept = || {
        let wanted = ["model", "out", "out/*"].map(str::to_owned);
        let files::Artifacts { scan, missing, .. } =
            Scan::artifacts(work.path(), &wanted, &files::Stamps::default(), None).unwrap();
        assert_eq!((paths(&scan).as_str(), missing), ("model out out/z", None));
        scan
    };
    let links =
        "`out/a` is a link to an absolute path; `out/b` is a link that leads out of the directory";
    assert_eq!(kept().left_out.to_string(), links);
    std::os::unix::net::UnixListener::bind(work.path().join("out/c")).unwrap();
    fs::File::create(work.path().join("out/d")).unwrap().set_len(101 << 30).unwrap();
    let all = format!("{links}; `out/c` is neither a regular file nor a directory; and 1 more");
    assert_eq!(kept().left_out.to_string(), all);

    let (moved, left_out) = kept().stored.tree.extract(b"out", b"").unwrap();
    assert_eq!(moved, Tree::default());
    assert_eq!(left_out.to_string(), "`z` is a link that leads out of the directory");
}

#[test]
fn an_artifact_that_may_not_be_read_does_not_cost_the_others() {
    let work = dir(&[("closed/a", ""), ("locked", ""), ("open", "")]);
    let modes = [(".", 0o755), ("closed", 0), ("locked", 0), ("open", 0o644)];
    for (path, mode) in modes.iter() {
        stamp(&work.path().join(path), *mode, 0);
    }
    let scanned = || {
        // Root may read everything. This concerns only this thread and those that it starts.
        if rustix::process::geteuid().is_root() {
            rustix::thread::set_thread_uid(rustix::fs::Uid::from_raw(65_534)).unwrap();
        }
        Scan::artifacts(work.path(), &[".".to_owned()], &files::Stamps::default(), None)
            .unwrap()
            .scan
    };
    let scan = std::thread::scope(|scope| scope.spawn(scanned).join().unwrap());
    fs::set_permissions(work.path().join("closed"), fs::Permissions::from_mode(0o700)).unwrap();
    assert_eq!(paths(&scan), "open");
    let denied = "cannot be read: permission denied";
    assert_eq!(scan.left_out.to_string(), format!("`closed` {denied}; `locked` {denied}"));
}

#[test]
fn too_many_changes_keep_the_small_files_and_name_the_largest() {
    let work = tempfile::tempdir().unwrap();
    fs::write(work.path().join("uploaded"), "a").unwrap();
    let stamps = files::Stamps::take(work.path()).unwrap();
    fs::write(work.path().join("metrics"), "b").unwrap();
    fs::create_dir(work.path().join("__pycache__")).unwrap();
    fs::File::create(work.path().join("model")).unwrap().set_len((1 << 30) + 1).unwrap();

    let wanted = ["@changed".to_owned()];
    let found = Scan::artifacts(work.path(), &wanted, &stamps, None).unwrap();
    let kept = Vec::from_iter(found.scan.stored.tree.entries().map(|(path, _)| path));
    assert_eq!((kept, found.missing), (vec![&b"metrics"[..]], None));
    assert!(found.excess.unwrap().starts_with("`model` could not be kept"));
}

#[test]
fn a_link_to_an_uploaded_directory_becomes_a_copy_if_a_change_in_it_would_be_lost() {
    for (written, wanted, is_copy) in [
        ("out/latest/new", "out", true),
        ("out/latest/deep/old", "out", true),
        ("out/latest/new", "out data/new", false),
        ("out/latest/new", "@changed", false),
        ("out/latest/__pycache__/new", "out", false),
        ("data2", "out", false),
    ] {
        let work = dir(&[("data/deep/old", "old"), ("data/__pycache__/old", "old")]);
        let stamps = files::Stamps::take(work.path()).unwrap();
        fs::create_dir(work.path().join("out")).unwrap();
        symlink("../data", work.path().join("out/latest")).unwrap();
        fs::write(work.path().join(written), "made").unwrap();

        let wanted = Vec::from_iter(wanted.split(' ').map(str::to_owned));
        let found = Scan::final_artifacts(work.path(), &wanted, &stamps, None).unwrap();
        let tree = &found.scan.stored.tree;
        let is_kept = matches!(tree.get(written.as_bytes()), Some(Entry::File { bytes: 4, .. }));
        let is_link = matches!(tree.get(b"out/latest"), Some(Entry::Link(_)));
        assert_eq!((is_kept, is_link), (is_copy, !is_copy), "{written} with {wanted:?}");
    }
}
