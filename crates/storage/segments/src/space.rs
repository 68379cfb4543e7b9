//! How much space a disk has, and how much of it output may use.
//!
//! Output shares its disk with what the node itself needs: journal, history and snapshots. A
//! reserve is kept for running work, and new work is refused once the reserve is in use. Attempts
//! with much output are stopped slightly above the reserve, so that no task can keep its node from
//! accepting work. Attempts with little output may use nearly all of the reserve, so that short
//! messages get through, and a task can still run that frees the disk.
//!
//! Existing output is not removed for space that something else takes: such a disk is full for a
//! while, but removed output is gone for good.

use std::path::Path;

/// One part in so many is reserved for running work, within the bounds below.
const RESERVE_DIVISOR: u64 = 20;
const RESERVE_BYTES: (u64, u64) = (16 << 20, 1 << 30);
/// With less free space not even a few small files can be written.
const FREE_BYTES_MIN: u64 = 4 << 20;
/// Output never takes this much, or a quarter of the reserve if that is less.
const FLOOR_BYTES_MAX: u64 = 16 << 20;
/// On a disk too small for these bounds, output leaves one part in so many free.
const SMALL_DISK_DIVISOR: u64 = 8;

/// The space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Free space.
    pub free: u64,
    /// Total space.
    pub size: u64,
}

/// What a shortage of space asks of old output. The most recent output always stays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SpaceShortage {
    /// There is enough space.
    #[default]
    None,
    /// Remove old output as new output arrives, until this many more bytes are free.
    Low(u64),
    /// The node can no longer write: remove old output until this many more bytes are free.
    Critical(u64),
}

impl DiskSpace {
    /// The space of the file system that holds `dir`. `None` if it does not report any, or has no
    /// limit, as a tmpfs may.
    pub fn of(dir: &Path) -> Option<DiskSpace> {
        let stat = rustix::fs::statvfs(dir).ok().filter(|stat| stat.f_blocks > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Some(DiskSpace { free: bytes(stat.f_bavail), size: bytes(stat.f_blocks) })
    }

    /// The space that is reserved for running work.
    pub fn reserve(&self) -> u64 {
        let (least, most) = RESERVE_BYTES;
        (self.size / RESERVE_DIVISOR).clamp(least, most)
    }

    /// The space that output leaves free.
    fn output_reserve(&self) -> u64 {
        self.reserve().min(self.size / SMALL_DISK_DIVISOR)
    }

    /// Whether half of the reserve is used. Only tasks that cannot run elsewhere may start then.
    pub fn is_nearly_full(&self) -> bool {
        self.free < self.output_reserve() / 2
    }

    /// Whether all new output is dropped for lack of space.
    pub fn is_full(&self) -> bool {
        self.free < self.output_floor()
    }

    /// With less free space, no more output is written.
    pub(super) fn output_floor(&self) -> u64 {
        (self.output_reserve() / 4).min(FLOOR_BYTES_MAX)
    }

    /// With less free space, only attempts with little output may write.
    pub(super) fn own_floor(&self) -> u64 {
        self.output_reserve() + self.output_reserve() / 4
    }

    /// How much old output has to be removed.
    pub fn shortage(&self) -> SpaceShortage {
        let least = FREE_BYTES_MIN.min(self.output_reserve() / 4);
        match self.free {
            free if free < least => SpaceShortage::Critical(2 * least - free),
            free if free < 2 * self.output_reserve() => {
                SpaceShortage::Low(2 * self.output_reserve() - free)
            }
            _ => SpaceShortage::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_outputs_stop_above_the_reserve() {
        for size in [200 << 20, 1 << 30, 1 << 40] {
            let space = DiskSpace { free: size, size };
            assert_eq!(space.shortage(), SpaceShortage::None);
            let full = DiskSpace { free: space.own_floor(), size };
            assert!(full.free > full.reserve() && full.free < size / 4, "{full:?}");
            assert_eq!(full.shortage(), SpaceShortage::Low(2 * full.output_reserve() - full.free));
            assert_eq!(
                DiskSpace { free: 1 << 20, size }.shortage(),
                SpaceShortage::Critical(7 << 20)
            );
        }
    }

    #[test]
    fn a_disk_is_nearly_full_long_before_it_is_full() {
        let of = |free_mib: u64| DiskSpace { free: free_mib << 20, size: 16 << 30 };
        let both = |space: DiskSpace| (space.is_nearly_full(), space.is_full());
        assert_eq!(
            [500, 399, 16, 15].map(of).map(both),
            [(false, false), (true, false), (true, false), (true, true)]
        );
    }

    #[test]
    fn a_file_system_without_blocks_has_no_limit() {
        assert_eq!(DiskSpace::of(Path::new("/proc")), None);
        assert!(DiskSpace::of(Path::new("/")).is_some_and(|space| space.free <= space.size));
    }
}
