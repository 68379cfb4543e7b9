//! A full disk: writes wait for space, and an existing log can be opened without any.

use std::fs::File;
use std::io::Write as _;
use std::process::Command;
use std::time::{Duration, Instant};

use super::*;

/// A log that waits for space when the disk is full.
fn patient() -> (Env, Log) {
    let env = Env::new();
    env.disk.disruptions.room_comes.store(true, SeqCst);
    let log = env.open().unwrap();
    append(&log, [entry(0)]).unwrap();
    (env, log)
}

/// Runs `work` while the disk is full, and frees space after it has been rejected for a while.
fn without_room(env: &Env, work: impl FnOnce() -> Result<(), Arc<str>> + Send) {
    let disruptions = &env.disk.disruptions;
    disruptions.no_room.store(true, SeqCst);
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        until_refused(env);
        assert!(!work.is_finished(), "no answer before the write is on disk");
        disruptions.no_room.store(false, SeqCst);
        work.join().unwrap().unwrap();
    });
}

fn until_refused(env: &Env) {
    let refused = || env.disk.disruptions.refused.load(SeqCst);
    let (before, deadline) = (refused(), Instant::now() + Duration::from_secs(60));
    while refused() < before + 2 {
        assert!(Instant::now() < deadline, "the disk is not used again");
        std::thread::yield_now();
    }
}

#[test]
fn requests_wait_for_free_space() {
    let (env, log) = patient();
    without_room(&env, || append(&log, (1..3).map(entry)));
    // This spans several segments.
    without_room(&env, || append(&log, (3..23).map(entry)));
    without_room(&env, || truncate(&log, 17));
    without_room(&env, || vote(&log, 4));
    without_room(&env, || append(&log, [entry(17)]));
    assert_eq!(*log.failure().borrow(), None);
    assert_eq!(indices(&log), Vec::from_iter(0..18));
    log.close();
    let log = env.open().unwrap();
    assert_eq!(indices(&log), Vec::from_iter(0..18));
    assert_eq!(log.positions().vote, Some(ballot(4)));
}

#[test]
fn log_waiting_for_free_space_can_be_closed() {
    let (env, log) = patient();
    env.disk.disruptions.no_room.store(true, SeqCst);
    let (sender, receiver) = mpsc::channel();
    log.append(vec![entry(1)], Box::new(move |done| sender.send(done).unwrap()));
    until_refused(&env);
    log.close();
    let reason = receiver.recv().unwrap().unwrap_err();
    assert!(reason.contains("the disk is full"), "{reason}");
    env.disk.disruptions.no_room.store(false, SeqCst);
    assert_eq!(indices(&env.open().unwrap()), [0]);
}

#[test]
fn log_opens_without_space_for_another_segment() {
    let env = Env::new();
    let log = env.open().unwrap();
    append(&log, (0..3).map(entry)).unwrap();
    log.close();
    std::fs::remove_file(env.path().join("spare.segment")).unwrap();
    env.disk.disruptions.allocate.store(true, SeqCst);
    let log = env.open().unwrap();
    append(&log, [entry(3)]).unwrap();
    assert_eq!(indices(&log), [0, 1, 2, 3]);
    log.close();
}

#[test]
fn new_log_without_free_space_is_refused() {
    let env = Env::new();
    env.disk.disruptions.allocate.store(true, SeqCst);
    let error = env.open().map(|_| ()).unwrap_err();
    assert!(matches!(error, OpenError::Full { bytes: SEGMENT, .. }), "{error}");
    assert!(error.to_string().contains("free space on the file system of"), "{error}");
}

/// A copy-on-write file system in an image file; unmounted on drop.
struct Btrfs {
    at: TempDir,
    _image: TempDir,
}

impl Btrfs {
    /// Returns `None` if the tools or the permissions for it are missing.
    fn new() -> Option<Btrfs> {
        let [at, image_dir] = [(); 2].map(|()| TempDir::new().unwrap());
        let image = image_dir.path().join("image");
        File::create(&image).unwrap().set_len(128 << 20).unwrap();
        let done = |command: &mut Command| command.output().is_ok_and(|done| done.status.success());
        let made = done(Command::new("mkfs.btrfs").arg("-q").arg(&image))
            && done(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(at.path()));
        made.then_some(Btrfs { at, _image: image_dir })
    }
}

impl Drop for Btrfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.at.path()).status();
    }
}

#[test]
fn allocated_space_survives_copy_on_write() {
    let Some(btrfs) = Btrfs::new() else {
        return testkit::skip("needs `mkfs.btrfs`, and root to mount btrfs from a loop device");
    };
    let env = Env::new();
    let dir = btrfs.at.path().join("journal");
    let log = Log::open(Options { dir, ..env.options() }).unwrap();
    append(&log, [entry(0)]).unwrap();
    let mut filler = File::create(btrfs.at.path().join("filler")).unwrap();
    while filler.write_all(&[7; 64 << 10]).is_ok() {}
    let _ = filler.sync_all();
    // This fills the current segment and a second one, without waiting for space.
    for index in 1..9 {
        append(&log, [entry(index)]).unwrap();
    }
    assert_eq!(indices(&log), Vec::from_iter(0..9));
    log.close();
}
