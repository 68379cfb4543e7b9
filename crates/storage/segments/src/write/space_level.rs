//! How much space the disk has left for output.

use crate::space::DiskSpace;

/// The levels, from most to least space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SpaceLevel {
    /// Enough for everything.
    #[default]
    Plenty,
    /// Attempts with much output delete their oldest file early.
    Low,
    /// Attempts with much output write nothing more.
    VeryLow,
    /// Only marks and ends are written.
    Full,
}

impl SpaceLevel {
    /// `next_bytes`: how much may be written before an attempt deletes a file.
    pub(super) fn of(space: Option<DiskSpace>, next_bytes: u64) -> SpaceLevel {
        let Some(space) = space else { return SpaceLevel::Plenty };
        match space.free {
            free if free < space.output_floor() => SpaceLevel::Full,
            free if free < space.own_floor() => SpaceLevel::VeryLow,
            free if free < space.own_floor() + next_bytes => SpaceLevel::Low,
            _ => SpaceLevel::Plenty,
        }
    }
}
