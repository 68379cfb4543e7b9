//! The file mode creation mask of this process, which its tasks get.

use rustix::fs::Mode;

/// The umask of this process.
pub fn own_umask() -> u32 {
    // It can only be read by setting it. A file that another thread creates meanwhile is private.
    let mask = rustix::process::umask(Mode::from_raw_mode(0o077));
    rustix::process::umask(mask);
    mask.bits()
}
