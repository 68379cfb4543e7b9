//! Snapshot files: complete ones are read, and truncated or damaged ones are detected.

use std::io;
use std::sync::Arc;

use ::files::lists::{Lists, Upload};
use bytes::Bytes;
use model::{ArraySpec, Items, ItemsKind, JobSpec, TaskSpec, level};
use proto::record::command::Kind;
use proto::record::{self, Batch, Command, Header};

use super::*;

mod files;

/// A cluster with two runs, one of which has an item list.
fn state(items: Items) -> state_machine::State {
    let task = |items| {
        let array = Some(ArraySpec { first: 1, last: 3, step: 1, parallel_max: 0 });
        TaskSpec { array, items, ..TaskSpec::new(vec!["true".into()]) }
    };
    state_with([task(None), task(Some(items))])
}

/// A cluster with a run for each task.
fn state_with(tasks: impl IntoIterator<Item = TaskSpec>) -> state_machine::State {
    let mut state = state_machine::State::new();
    let mut apply = |kind| {
        let incarnation = state.cluster().map_or(0, |cluster| cluster.incarnation.into());
        let header =
            Some(Header { level: level::HIGHEST, incarnation, time_ms: 5, ..Default::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        state.apply(state.applied() + 1, (0, 0), &batch);
    };
    apply(Kind::CreateCluster(record::CreateCluster { cluster_id: vec![1; 16], incarnation: 3 }));
    for task in tasks {
        let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
        apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    }
    state
}

fn head(state: &state_machine::State) -> Head {
    let cluster = state.cluster().unwrap();
    Head {
        cluster_id: cluster.id.0,
        incarnation: cluster.incarnation,
        index: state.applied(),
        taken_ms: 7,
        version: "0.1.0".to_owned(),
        level: level::HIGHEST,
        journal: None,
    }
}

fn stored_lists() -> (tempfile::TempDir, Arc<Lists>, Items) {
    let dir = tempfile::tempdir().unwrap();
    let stored_lists = Arc::new(Lists::open(dir.path()).unwrap());
    let mut upload = Upload::begin(stored_lists.clone(), ItemsKind::Lines).unwrap().unwrap();
    upload.write(b"one\ntwo\nthree\n").unwrap();
    let items = upload.finish().unwrap().items;
    (dir, stored_lists, items)
}

fn bytes(head: &Head, state: &state_machine::State, stored_lists: &Lists) -> Vec<u8> {
    let sources = Sources {
        unsuccessful: &|_, _| None,
        history: &mut std::iter::empty(),
        lists: &|items| stored_lists.open_verified(items),
        chunks: None,
    };
    written(head, state, sources)
}

fn written(head: &Head, state: &state_machine::State, sources: Sources<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(head, state, sources, &mut |piece| {
        bytes.extend(piece);
        Ok(())
    })
    .unwrap();
    bytes
}

/// Collects lists as strings.
#[derive(Default)]
struct Texts(Vec<String>);

impl ContentSink for Texts {
    fn begin(&mut self, kind: ItemsKind) -> io::Result<()> {
        self.0.push(format!("{kind:?}: "));
        Ok(())
    }

    fn take(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.last_mut().unwrap().push_str(std::str::from_utf8(bytes).unwrap());
        Ok(())
    }

    fn end(&mut self) -> io::Result<()> {
        self.0.last_mut().unwrap().push('.');
        Ok(())
    }

    fn chunk(&mut self, _: Bytes) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_snapshot_survives_a_round_trip() {
    let (_dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let bytes = bytes(&head(&state), &state, &stored_lists);
    let mut lists = Texts::default();
    let SnapshotContents { checked, state: read, .. } = read(&bytes[..], &mut lists).unwrap();
    assert_eq!(checked.head, head(&state));
    assert_eq!((checked.runs, checked.lists, checked.bytes), (2, 1, bytes.len() as u64));
    assert_eq!(format!("{read:?}"), format!("{state:?}"));
    assert_eq!(lists.0, ["Lines: one\ntwo\nthree\n."]);
    assert_eq!(check(&bytes[..]).unwrap(), checked);
}

#[test]
fn truncation_and_trailing_bytes_are_detected() {
    let (_dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let bytes = bytes(&head(&state), &state, &stored_lists);
    for length in 0..bytes.len() {
        match check(&bytes[..length]) {
            Err(Fault::Truncated { at }) => assert_eq!(at, length as u64),
            Err(Fault::Other { .. }) if length < 8 => {}
            other => panic!("cut at {length}: {other:?}"),
        }
    }
    for behind in [&b"x"[..], &bytes] {
        let error = check(&[&bytes, behind].concat()[..]).unwrap_err().to_string();
        assert!(error.contains("after its end") && error.contains("hint: "), "{error}");
    }
}

#[test]
fn every_flipped_bit_is_detected() {
    let (_dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let bytes = bytes(&head(&state), &state, &stored_lists);
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << bit;
            let fault = check(&flipped[..]).expect_err("the snapshot is damaged");
            let text = fault.to_string();
            assert!(text.contains("\nhint: "), "{at} bit {bit}: {text}");
        }
    }
}

#[test]
fn a_part_of_another_snapshot_is_detected() {
    let (_dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let one = bytes(&head(&state), &state, &stored_lists);
    let later = Head { taken_ms: 8, ..head(&state) };
    let other = bytes(&later, &state, &stored_lists);
    assert_eq!(one.len(), other.len());
    let middle = one.len() / 2;
    let mixed = [&one[..middle], &other[middle..]].concat();
    assert!(matches!(check(&mixed[..]), Err(Fault::Damaged { .. })));
}

#[test]
fn a_head_that_does_not_match_the_state_is_detected() {
    let (_dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let sound = head(&state);
    for head in [
        Head { index: sound.index + 1, ..sound.clone() },
        Head { incarnation: sound.incarnation + 1, ..sound.clone() },
        Head { cluster_id: uuid::Uuid::new_v4(), ..sound.clone() },
    ] {
        let error = check(&bytes(&head, &state, &stored_lists)[..]).unwrap_err().to_string();
        assert!(error.contains("does not match its state"), "{error}");
    }
}

#[test]
fn the_error_names_a_newer_version() {
    let (_dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let version = "9.8.7".to_owned();
    let head = Head { level: level::HIGHEST + 1, version, ..head(&state) };
    let error = check(&bytes(&head, &state, &stored_lists)[..]).unwrap_err().to_string();
    assert!(error.contains("9.8.7") && error.contains("hint: use that version"), "{error}");
}

#[test]
fn the_checksums_of_a_newer_version_are_verified_whatever_its_parts_are() {
    use super::format::{Kind, MAGIC, part};
    let (_dir, _, items) = stored_lists();
    let head = Head { level: level::HIGHEST + 1, ..head(&state(items)) };
    let (first, seed) = part(Kind::Head, 0, &serde_json::to_vec(&head).unwrap(), 0);
    let new = part(Kind::Unknown, 1, b"new", seed).0;
    let end = part(Kind::End, 2, b"?", seed).0;
    let mut whole = [&MAGIC[..], &first, &new, &end].concat();
    assert!(matches!(check(&whole[..]), Err(Fault::TooNew { is_whole: true, .. })));
    let before_end = whole.len() - end.len();
    assert!(matches!(check(&whole[..before_end]), Err(Fault::Truncated { .. })));
    whole[before_end - 1] ^= 1;
    assert!(matches!(check(&whole[..]), Err(Fault::Damaged { .. })));
}

#[test]
fn missing_and_damaged_lists_are_reported() {
    let (dir, stored_lists, items) = stored_lists();
    let state = state(items);
    let name = hex::encode(items.blob_sha256);
    let path = dir.path().join(&name);
    std::fs::write(&path, "one\nTWO\nthree\n").unwrap();
    let damaged = check(&bytes(&head(&state), &state, &stored_lists)[..]).unwrap();
    std::fs::remove_file(&path).unwrap();
    let gone = check(&bytes(&head(&state), &state, &stored_lists)[..]).unwrap();
    for checked in [damaged, gone] {
        assert_eq!((checked.runs, checked.lists), (2, 0));
        assert_eq!(checked.lists_missing, std::slice::from_ref(&name));
        assert_eq!(checked.incomplete.to_string(), "the snapshot lacks the files of run 2");
    }
}

#[test]
fn other_files_are_refused() {
    for (bytes, found) in [
        (&b""[..], "it is empty"),
        (b"{\"json\": 1}", "other bytes"),
        (b"WLCLUS99 and more", "another version"),
        (b"WLSNAP01 is the journal's own", "other bytes"),
    ] {
        let error = check(bytes).unwrap_err().to_string();
        assert!(error.contains(found) && error.contains("snapshot save"), "{error}");
    }
}
