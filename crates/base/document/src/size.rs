//! The limits of a document, which are checked before what would exceed them is built.

use crate::fault::{Fault, Position};

/// How many values a map counts for. It takes as much memory as ten scalars, here or as JSON.
pub const MAP_VALUES: usize = 10;
/// How many lists and maps may be within each other.
pub(crate) const DEPTH_MAX: usize = 64;
/// A key becomes a part of the path of every fault below it.
pub(crate) const KEY_BYTES_MAX: usize = 4_096;
/// What all anchors may stand for. It is kept until the document ends.
const ANCHORED_MAX: Size = Size { values: 1_000_000, bytes: 32 << 20 };
/// What all aliases may stand for. Each is a copy, so this limits the time.
const ALIASED_MAX: Size = Size { values: 30_000_000, bytes: 64 << 20 };

/// The size of a value with all that is in it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Size {
    pub(crate) values: usize,
    /// The length of its keys and scalars.
    pub(crate) bytes: usize,
}

impl Size {
    /// Adds to it, and says whether it is still within a limit.
    fn grow(&mut self, more: Size, limit: Size) -> bool {
        self.values += more.values;
        self.bytes += more.bytes;
        self.values <= limit.values && self.bytes <= limit.bytes
    }

    /// What has been added since it was `before`.
    pub(crate) fn since(self, before: Size) -> Size {
        Size { values: self.values - before.values, bytes: self.bytes - before.bytes }
    }
}

/// Counts what has been read.
#[derive(Default)]
pub(crate) struct Budget {
    pub(crate) values_max: usize,
    /// The present item of the long list, or the rest of the document.
    pub(crate) part: Size,
    anchored: Size,
    aliased: Size,
}

impl Budget {
    pub(crate) fn new(values_max: usize) -> Budget {
        Budget { values_max, ..Budget::default() }
    }

    /// Counts a value that is written out.
    pub(crate) fn add(&mut self, size: Size, position: Position) -> Result<(), Fault> {
        if self.add_to_part(size) {
            return Ok(());
        }
        let most = grouped(self.values_max);
        let problem = format!("too many values: at most {most} are read at once");
        Err(Fault::at(position, problem)
            .hint(format!("keys count, and a map counts as {MAP_VALUES}")))
    }

    pub(crate) fn add_anchor(&mut self, size: Size, position: Position) -> Result<(), Fault> {
        let problem = "the anchors exceed the size limit: more than 1,000,000 values or 32 MiB";
        let fits = self.anchored.grow(size, ANCHORED_MAX);
        if fits { Ok(()) } else { Err(Fault::at(position, problem)) }
    }

    pub(crate) fn add_alias(&mut self, size: Size, position: Position) -> Result<(), Fault> {
        let limit = if !self.add_to_part(size) {
            format!("{} values", grouped(self.values_max))
        } else if !self.aliased.grow(size, ALIASED_MAX) {
            "30,000,000 values or 64 MiB in all".to_owned()
        } else {
            return Ok(());
        };
        Err(Fault::at(position, format!("the aliases exceed the size limit: more than {limit}")))
    }

    fn add_to_part(&mut self, size: Size) -> bool {
        self.part.grow(size, Size { values: self.values_max, bytes: usize::MAX })
    }
}

pub(crate) fn too_deep(position: Position) -> Fault {
    Fault::at(position, format!("lists and maps are nested more than {DEPTH_MAX} deep"))
}

/// `250,000`.
fn grouped(number: usize) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}
