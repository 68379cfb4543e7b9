//! Root file systems that were unpacked: once for each user, and kept until they have been unused for long.
//!
//! Each has a lock file, which shims share while they use it, and whose time is that of the last use.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use model::Rootfs;
use rustix::fs::{Mode, OFlags};

use super::oci::{self, Config};
use super::unpack;
use crate::state::{self, StateDir};

const UNPACKED: &str = "unpacked";
/// Raised when the same file is unpacked to something else, so that what an older version has left is not used.
const EDITION: u32 = 2;
/// How long an unpacked image is kept after its last use.
const KEPT: Duration = Duration::from_secs(7 * 86_400);
const KEPT_ON_LOW_DISK: Duration = Duration::from_secs(3600);

/// The files of a container, ready for use.
pub(super) struct Image {
    pub(super) dir: PathBuf,
    pub(super) config: Config,
    _lock: Option<File>,
}

/// Opens what a task names as its `rootfs`. The current directory is that of the task's user.
pub(super) fn open(rootfs: &str) -> io::Result<Image> {
    let has_whiteouts = matches!(Rootfs::parse(rootfs), Rootfs::Oci { .. });
    let (key, layers, config) = match Rootfs::parse(rootfs) {
        Rootfs::Oci { dir, tag } => {
            let manifest = oci::read(Path::new(dir), tag)?;
            (manifest.digest, manifest.layers, manifest.config)
        }
        Rootfs::Path(path) => {
            let file = fs::metadata(path)?;
            if file.is_dir() {
                return Ok(Image { dir: path.into(), config: Config::default(), _lock: None });
            }
            let key = format!(
                "{}-{}-{}-{}-{}",
                file.dev(),
                file.ino(),
                file.size(),
                file.ctime(),
                file.ctime_nsec()
            );
            (key, vec![path.into()], Config::default())
        }
    };

    state::make_dir(Path::new(UNPACKED))?;
    let dir = Path::new(UNPACKED).join(format!("{EDITION}-{key}"));
    let lock = File::create(dir.with_extension("lock"))?;
    lock.lock_shared()?;
    lock.set_modified(SystemTime::now())?;

    if !dir.exists() {
        // Only one shim unpacks. That takes a second lock, since all that wait hold the first.
        let turn = File::create(dir.with_extension("turn"))?;
        turn.lock()?;
        if !dir.exists() {
            let partial = dir.with_extension("partial");
            state::remove_tree(&partial);
            unpack::layers(&layers, has_whiteouts, &partial)
                .inspect_err(|_| state::remove_tree(&partial))?;
            rustix::fs::syncfs(&turn)?;
            fs::rename(partial, &dir)?;
        }
    }
    Ok(Image { dir, config, _lock: Some(lock) })
}

/// Removes what has been unused for a week, or for an hour if the disk is low; returns how many.
pub fn remove_unused_rootfs(state: &StateDir, now: SystemTime) -> usize {
    let mut removed = 0;
    for home in state.list("users") {
        // Other users own these directories, so no link in them is followed.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let open = |path: &Path| rustix::fs::open(path, flags, Mode::empty()).map(File::from);
        let Ok(dir) = open(&home.path().join(UNPACKED)) else { continue };
        let entries = fs::read_dir(format!("/proc/self/fd/{}", dir.as_raw_fd()))
            .into_iter()
            .flatten()
            .flatten();
        let paths = entries.map(|entry| entry.path());

        for path in paths.filter(|path| path.extension() == Some("lock".as_ref())) {
            let kept = if state::is_disk_low(state.path()) { KEPT_ON_LOW_DISK } else { KEPT };
            let Ok(lock) = open(&path) else { continue };
            let used = lock.metadata().and_then(|lock| lock.modified());
            let is_expired =
                used.is_ok_and(|used| now.duration_since(used).is_ok_and(|unused| unused > kept));
            if !is_expired || lock.try_lock().is_err() {
                continue;
            }

            // Rename the image first, so that no shim finds it half removed. The lock file stays,
            // since a shim may be waiting for it.
            let partial = path.with_extension("partial");
            state::remove_tree(&partial);
            removed += usize::from(fs::rename(path.with_extension(""), &partial).is_ok());
            state::remove_tree(&partial);
        }
    }
    removed
}
