//! Uploads in snapshots: each chunk once, and the names of the runs for which some are missing.

use std::collections::BTreeMap;

use bytes::Bytes;
use files::{CHUNK_BYTES, Entry, Hash, Source, Tree};
use model::TaskSpec;
use model::job::Upload;

use super::{head, state_with, written};
use crate::snapshot::{Fault, Sources, check};

#[derive(Default)]
struct Chunks(BTreeMap<Hash, Bytes>);

impl Source for Chunks {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, files::Error> {
        hashes.iter().map(|hash| self.0.get(hash).cloned().ok_or(files::Error::Missing)).collect()
    }
}

impl Chunks {
    /// A task that has uploaded files with these contents.
    fn task(&mut self, contents: &[&[u8]]) -> TaskSpec {
        let mut tree = Tree::default();
        for (at, content) in contents.iter().enumerate() {
            let parts = content.chunks(CHUNK_BYTES).map(Bytes::copy_from_slice);
            self.0.extend(parts.map(|chunk| (files::hash(&chunk), chunk)));
            let chunks = content.chunks(CHUNK_BYTES).map(files::hash).collect();
            let file = Entry::File { is_executable: false, bytes: content.len() as u64, chunks };
            tree.insert(at.to_string().as_bytes(), file).unwrap();
        }
        let stored = tree.store().unwrap();
        self.0.extend(stored.own_chunks);
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.files.has_directory = true;
        task.files.uploads =
            vec![Upload { path: ".".into(), tree: Some(stored.id), attributes: None }];
        task
    }
}

fn snapshot(tasks: &[TaskSpec], chunks: Option<&Chunks>) -> Vec<u8> {
    let state = state_with(tasks.to_vec());
    let sources = Sources {
        unsuccessful: &|_, _| None,
        history: &mut std::iter::empty(),
        lists: &|_| Err(::files::lists::Fault::Missing),
        chunks: chunks.map(|chunks| chunks as &dyn Source),
    };
    written(&head(&state), &state, sources)
}

/// The size of the files in a snapshot, and the runs that lack some.
fn content(tasks: &[TaskSpec], chunks: Option<&Chunks>) -> (u64, Vec<u64>) {
    let checked = check(&snapshot(tasks, chunks)[..]).unwrap();
    (checked.file_bytes, checked.incomplete.runs.iter().map(|(run, _)| run.0).collect())
}

#[test]
fn equal_content_is_stored_once() {
    let mut chunks = Chunks::default();
    let large = vec![7; CHUNK_BYTES + 1];
    let tasks =
        [chunks.task(&[&large, b"", &large]), chunks.task(&[b"ab", &large]), chunks.task(&[])];
    assert_eq!(content(&tasks, Some(&chunks)), (large.len() as u64 + 2, vec![]));
}

#[test]
fn the_runs_whose_files_are_missing_are_named() {
    let mut chunks = Chunks::default();
    let plain = TaskSpec::new(vec!["true".into()]);
    let tasks = [chunks.task(&[b"a", b"b"]), plain, chunks.task(&[b"a"]), chunks.task(&[b"c"])];
    assert_eq!(content(&tasks, None), (0, vec![1, 3, 4]));
    chunks.0.remove(&files::hash(b"b"));
    chunks.0.remove(&tasks[3].files.uploads[0].tree.unwrap());
    assert_eq!(content(&tasks, Some(&chunks)), (1, vec![1, 4]));
}

#[test]
fn a_warning_names_the_first_runs() {
    let tasks = vec![Chunks::default().task(&[b"a"]); 23];
    let warning = check(&snapshot(&tasks, None)[..]).unwrap().incomplete.to_string();
    assert!(warning.ends_with("run 19, run 20 and 3 more"), "{warning}");
}

#[test]
fn damage_among_the_files_is_detected() {
    let mut chunks = Chunks::default();
    let tasks = [chunks.task(&[b"one", b"two"])];
    let bytes = snapshot(&tasks, Some(&chunks));
    for at in 8..bytes.len() {
        assert!(matches!(check(&bytes[..at]), Err(Fault::Truncated { .. })), "cut at {at}");
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;
        assert!(check(&flipped[..]).is_err(), "flipped at {at}");
    }
}
