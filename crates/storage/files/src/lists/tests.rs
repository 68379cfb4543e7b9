//! Lists on a real disk: stored, read, damaged, limited and removed.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use model::ItemsKind;
use model::job::limits::STDIN_BYTES_MAX;

use super::store::UNUSED_AGE_MAX;
use super::upload::UPLOADS_MAX;
use super::*;

fn store(lists: &Arc<Lists>, kind: ItemsKind, list: &[u8]) -> Result<StoredList, Fault> {
    let mut upload =
        Upload::begin(lists.clone(), kind)?.expect("the limit on uploads is not reached");
    list.chunks(1_000).try_for_each(|piece| upload.write(piece))?;
    upload.finish()
}

fn files(dir: &Path) -> usize {
    fs::read_dir(dir).unwrap().count()
}

#[test]
fn any_item_of_a_long_list_can_be_read_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let lines: String = (1..=10_000).map(|n| format!("{}{n}\n", "é".repeat(n % 50))).collect();
    let json: Vec<String> = (1..=10_000).map(|n| format!("x {n}\n")).collect();
    let json = serde_json::to_vec_pretty(&json).unwrap();
    for (kind, list) in [(ItemsKind::Lines, lines.as_bytes()), (ItemsKind::Json, &json)] {
        let lists = Arc::new(Lists::open(dir.path()).unwrap());
        let stored = store(&lists, kind, list).unwrap();
        assert_eq!((stored.count, stored.bytes), (10_000, list.len() as u64));
        let lists = Lists::open(dir.path()).unwrap();
        assert_eq!(lists.count(stored.items).unwrap(), 10_000);
        let list = lists.list(stored.items).unwrap();
        let numbers = [9_999, 1, 2, 3, 65, 64, 10_000, 128, 129, 5_000, 5_063, 5_064, 5_200];
        let expected = numbers.map(|n: u32| match kind {
            ItemsKind::Json => format!("x {n}\n"),
            _ => format!("{}{n}", "é".repeat(n as usize % 50)),
        });
        assert_eq!(list.items(&numbers).unwrap(), expected.map(String::into_bytes));
        assert!(list.items(&[0]).is_err() && list.items(&[10_001]).is_err());
    }
}

#[test]
fn a_file_is_stored_as_a_whole() {
    let dir = tempfile::tempdir().unwrap();
    let lists = Arc::new(Lists::open(dir.path()).unwrap());
    for content in [&b""[..], b"a\n\0\xff", &vec![7; 200_000]] {
        let stored = store(&lists, ItemsKind::File, content).unwrap();
        assert_eq!(stored.count, 1);
        assert_eq!(lists.file(stored.items.blob_sha256).unwrap(), content);
    }
    let large = vec![0; STDIN_BYTES_MAX as usize + 1];
    assert!(matches!(store(&lists, ItemsKind::File, &large), Err(Fault::Invalid(_))));
}

#[test]
fn damaged_and_missing_lists_are_errors() {
    let dir = tempfile::tempdir().unwrap();
    let lists = Arc::new(Lists::open(dir.path()).unwrap());
    let stored = store(&lists, ItemsKind::Lines, b"a\nb\nc\n").unwrap();
    let path = lists.store.path_of(&stored.items.blob_sha256);
    for bytes in [&b"a\nx\nc\n"[..], b"a\nb\n", b"", b"a\nb\nc\n\n"] {
        fs::write(&path, bytes).unwrap();
        let again = Lists::open(dir.path()).unwrap();
        assert!(matches!(again.count(stored.items), Err(Fault::Changed)), "{bytes:?}");
    }
    fs::remove_file(&path).unwrap();
    let again = Arc::new(Lists::open(dir.path()).unwrap());
    assert!(matches!(again.count(stored.items), Err(Fault::Missing)));
    assert_eq!(
        store(&again, ItemsKind::Lines, b"a\nb\nc\n").unwrap(),
        stored,
        "the upload replaces the damaged file"
    );
    assert_eq!(again.count(stored.items).unwrap(), 3);
}

#[test]
fn an_interrupted_upload_leaves_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let lists = Arc::new(Lists::open(dir.path()).unwrap());
    let mut upload = Upload::begin(lists.clone(), ItemsKind::Lines).unwrap().unwrap();
    upload.write(b"a\n").unwrap();
    assert_eq!(files(dir.path()), 1);
    drop(upload);
    assert_eq!(files(dir.path()), 0);
    assert!(matches!(store(&lists, ItemsKind::Json, b"[1"), Err(Fault::Invalid(_))));
    assert_eq!(files(dir.path()), 0);
    // A crash leaves the file; the next start removes it.
    fs::write(dir.path().join("x.new"), "a").unwrap();
    Lists::open(dir.path()).unwrap();
    assert_eq!(files(dir.path()), 0);
}

#[test]
fn sizes_and_uploads_are_limited() {
    let dir = tempfile::tempdir().unwrap();
    let lists = Arc::new(Lists::with_limits(dir.path(), 5_000, 2 * 4096).unwrap());
    let long = "x\n".repeat(2_501);
    assert!(matches!(store(&lists, ItemsKind::Lines, long.as_bytes()), Err(Fault::Invalid(_))));
    store(&lists, ItemsKind::Lines, &long.as_bytes()[..5_000]).unwrap();
    let other = "y\n".repeat(1_501);
    assert!(matches!(store(&lists, ItemsKind::Lines, other.as_bytes()), Err(Fault::NoSpace(_))));
    let open = || Upload::begin(lists.clone(), ItemsKind::Lines).unwrap();
    let uploads: Vec<_> = (0..UPLOADS_MAX).map(|_| open().unwrap()).collect();
    assert!(open().is_none(), "the limit is reached");
    drop(uploads);
    assert!(open().is_some());
}

#[test]
fn unused_lists_are_removed_after_a_week() {
    let dir = tempfile::tempdir().unwrap();
    let lists = Arc::new(Lists::open(dir.path()).unwrap());
    let live = store(&lists, ItemsKind::Lines, b"a\n").unwrap().items;
    let idle = store(&lists, ItemsKind::Lines, b"b\n").unwrap().items;
    let set_back = |items: model::Items, by: Duration| {
        let file = fs::File::open(lists.store.path_of(&items.blob_sha256)).unwrap();
        file.set_modified(SystemTime::now() - by).unwrap();
    };
    set_back(idle, UNUSED_AGE_MAX - Duration::from_secs(60));
    lists.store.prune(SystemTime::now(), Duration::ZERO).unwrap();
    assert_eq!(files(dir.path()), 2);
    set_back(idle, UNUSED_AGE_MAX + Duration::from_secs(60));
    set_back(live, UNUSED_AGE_MAX + Duration::from_secs(60));
    lists.count(live).unwrap();
    lists.store.prune(SystemTime::now(), Duration::ZERO).unwrap();
    assert!(lists.count(live).is_ok() && matches!(lists.count(idle), Err(Fault::Missing)));
}
