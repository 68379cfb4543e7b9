//! Allocator tuning that keeps the daemon's memory small after a burst of work.
//!
//! This is an optimization only: with other allocators than glibc's it does nothing.

/// Maximum number of malloc arenas. By default glibc creates eight per CPU, and each of them
/// retains what a burst needed: after a million elements 45 MiB remained, with two arenas 15 MiB,
/// at the same speed.
#[cfg(target_env = "gnu")]
const ARENAS_MAX: i32 = 2;

/// Blocks of this size are mapped individually, and an arena keeps twice as much free at its end.
/// Unless they are set, glibc raises both limits with every large block that is freed, and
/// `malloc_trim` does not shorten the arenas of threads: 12 MiB more remained after a burst.
#[cfg(target_env = "gnu")]
const MAPPED_BYTES_MIN: i32 = 2 << 20;

/// Limits the malloc arenas and what they keep. Call it once, before many threads are started.
pub fn limit_arenas() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `mallopt` takes two integers and only affects later allocations.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, ARENAS_MAX);
        libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 2 * MAPPED_BYTES_MIN);
        // No "fast bins": each larger allocation would merge all their blocks first, which slows down lists of runs.
        libc::mallopt(libc::M_MXFAST, 0);
    }
}

/// Bytes allocated, and bytes that the allocator holds free. Both are zero if unknown.
pub(crate) fn heap_usage() -> (u64, u64) {
    #[cfg(target_env = "gnu")]
    {
        // SAFETY: `mallinfo2` takes no arguments and returns ordinary integers.
        let info = unsafe { libc::mallinfo2() };
        ((info.uordblks + info.hblkhd) as u64, info.fordblks as u64)
    }
    #[cfg(not(target_env = "gnu"))]
    (0, 0)
}

/// Returns free memory to the operating system. Call it when the node is idle.
pub fn trim() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `malloc_trim` takes no pointers and only releases pages that are free.
    unsafe {
        libc::malloc_trim(0);
    }
}
