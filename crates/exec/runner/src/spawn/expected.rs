//! Finds out whether a file that a command names is a stale copy of the submitter's.
//!
//! The new process does this itself: it has the rights of the task's user, and may wait for a file server. So the rules
//! of `child` hold for [`RawExpected::is_stale`].

use std::ffi::{CString, NulError};
use std::mem::MaybeUninit;

use model::job::ExpectedFile;

use super::syscall::call;

/// How much is read at once. It lies on the small stack of the new process.
const PIECE_BYTES: usize = 4096;

/// An [`ExpectedFile`] as the kernel takes it.
#[derive(Debug)]
pub(super) struct RawExpected {
    path: CString,
    digest: u64,
    since_ms: u64,
}

impl RawExpected {
    pub(super) fn all(files: &[ExpectedFile]) -> Result<Vec<RawExpected>, NulError> {
        let raw = |file: &ExpectedFile| {
            let path = CString::new(file.path.as_str())?;
            Ok(RawExpected { path, digest: file.digest, since_ms: file.since_ms })
        };
        files.iter().take(ExpectedFile::COUNT_MAX).map(raw).collect()
    }

    /// Whether the file in the current directory has another content, and has had it since before the submission. One that
    /// cannot be read is left to the command.
    pub(super) fn is_stale(&self) -> bool {
        let here = libc::AT_FDCWD as isize as usize;
        let flags = (libc::O_RDONLY | libc::O_NONBLOCK | libc::O_NOCTTY) as usize;
        let args = [here, self.path.as_ptr() as usize, flags, 0, 0];
        // SAFETY: the path ends with a NUL.
        let opened = unsafe { call(libc::SYS_openat, args) };
        let Ok(file) = usize::try_from(opened) else { return false };

        // It may be edited while it is read.
        let is_stale = self.is_old(file) && self.differs(file) && self.is_old(file);
        // SAFETY: the descriptor was opened above.
        unsafe { call(libc::SYS_close, [file, 0, 0, 0, 0]) };
        is_stale
    }

    /// Whether it is a regular file that has not been changed since the submission.
    fn is_old(&self, file: usize) -> bool {
        let mut found = MaybeUninit::<libc::stat>::zeroed();
        // SAFETY: the kernel only writes to `found`, for which zeros are valid too.
        let found = unsafe {
            call(libc::SYS_fstat, [file, found.as_mut_ptr() as usize, 0, 0, 0]);
            found.assume_init()
        };
        let changed_ms =
            found.st_ctime.saturating_mul(1000).saturating_add(found.st_ctime_nsec / 1_000_000);
        found.st_mode & libc::S_IFMT == libc::S_IFREG && changed_ms < self.since_ms as i64
    }

    fn differs(&self, file: usize) -> bool {
        let mut piece = [0_u8; PIECE_BYTES];
        let mut digest = ExpectedFile::EMPTY;
        let mut total = 0;
        while total <= ExpectedFile::BYTES_MAX {
            let args = [file, piece.as_mut_ptr() as usize, PIECE_BYTES, 0, 0];
            // SAFETY: the kernel writes at most `PIECE_BYTES`.
            let count = unsafe { call(libc::SYS_read, args) };
            let Some(read) = usize::try_from(count).ok().and_then(|count| piece.get(..count))
            else {
                return false;
            };
            if read.is_empty() {
                return digest != self.digest;
            }
            digest = ExpectedFile::digest_with(digest, read);
            total += read.len();
        }
        true
    }
}
