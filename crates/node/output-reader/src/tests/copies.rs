//! Tests of restoring tails: from the list of another control node, and from the node's own output.

use proto::peer::Entry;

use super::*;

const DAY: Duration = Duration::from_secs(86_400);

/// Lets attempts write a line each, at a time that is their index.
fn run(worker: &mut Worker, indices: std::ops::Range<u32>) {
    for index in indices {
        worker.write(attempt(index), index.into(), format!("line {index}\n").as_bytes());
        worker.end(attempt(index));
    }
}

fn collect(tails: &Tails, worker: &Worker) {
    tails.collect_own(node(2), &worker.local.store, |_| true).unwrap();
}

fn list(tails: &Tails, from: u64) -> Vec<Entry> {
    let mut entries = Vec::new();
    let add = |entry| {
        entries.push(entry);
        Ok(())
    };
    tails.list(from, add).unwrap();
    entries
}

/// Copies what is missing, and returns how many tails that were.
fn copy(from: &Tails, position: u64, to: &Tails) -> usize {
    let mut entries = list(from, position);
    to.retain_wanted(&mut entries);
    from.send(&entries, |entry, bytes| to.receive(entry, bytes.to_vec())).unwrap();
    entries.len()
}

fn line(tails: &Tails, index: u32) -> Option<Vec<u8>> {
    let found = tails.find(node(2), attempt(index).element.run, &[attempt(index)].into());
    Some(tails.load(*found.values().next()?)?.chunks.remove(0).data)
}

#[test]
fn own_output_gets_each_tail_once_unless_its_run_is_gone() {
    let dir = TempDir::new().unwrap();
    let mut worker = Worker::new();
    let tails = Tails::open(dir.path());
    run(&mut worker, 1..2);
    tails.collect_own(node(2), &worker.local.store, |_| false).unwrap();
    run(&mut worker, 2..4);
    worker.end(attempt(4));
    worker.write(attempt(5), 5, b"it still runs");
    collect(&tails, &worker);
    assert_eq!((list(&tails, 0).len(), line(&tails, 3)), (2, Some(b"line 3\n".to_vec())));

    worker.end(attempt(5));
    collect(&Tails::open(dir.path()), &worker);
    assert_eq!(list(&tails, 0).len(), 3, "it goes on after a restart");
    std::fs::write(dir.path().join("own"), "damaged").unwrap();
    collect(&tails, &worker);
    assert_eq!(list(&tails, 0).len(), 4, "only the first one was missing");
}

#[test]
fn only_missing_tails_are_copied_and_only_new_ones_are_listed() {
    let dir = TempDir::new().unwrap();
    let mut worker = Worker::new();
    let [theirs, ours] = ["theirs", "ours"].map(|name| Tails::open(dir.path().join(name)));
    run(&mut worker, 1..4);
    collect(&theirs, &worker);
    assert_eq!(
        (copy(&theirs, 0, &ours), copy(&theirs, 0, &ours), copy(&ours, 0, &theirs)),
        (3, 0, 0)
    );
    let position = theirs.position();
    run(&mut worker, 4..6);
    collect(&theirs, &worker);
    assert_eq!(list(&theirs, position).len(), 2);
    assert!(list(&theirs, theirs.position()).is_empty());
    ours.receive(&list(&theirs, position)[0], b"damaged".to_vec()).unwrap();
    assert_eq!(copy(&theirs, position, &ours), 2);
    assert_eq!(line(&ours, 5), Some(b"line 5\n".to_vec()));
}

#[test]
fn tails_that_were_removed_for_room_do_not_come_back() {
    let dir = TempDir::new().unwrap();
    let mut worker = Worker::new();
    let open = |name| Tails::open(dir.path().join(name));
    // Each start begins a new file.
    for indices in [1..6, 6..7] {
        run(&mut worker, indices);
        collect(&open("theirs"), &worker);
        copy(&open("theirs"), 0, &open("ours"));
    }
    let theirs = open("theirs");
    let ours = open("ours");
    ours.prune(200, DAY).unwrap();
    assert_eq!(list(&ours, 0).len(), 1);
    run(&mut worker, 7..8);
    collect(&theirs, &worker);
    assert_eq!((copy(&theirs, 0, &ours), line(&ours, 7).is_some()), (1, true));
}
