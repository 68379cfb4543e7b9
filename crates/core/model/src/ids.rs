//! Identities: short numbers for people, UUIDs for programs, and fences for external systems.
//!
//! Run numbers are assigned when they are committed, so they are dense and easy to type. Ids are
//! newtypes, so that a run cannot be passed in place of an index. An id is never an address.

use std::fmt;
use std::str::FromStr;

use uuid::{Builder, Uuid};

/// The position of a task in its job, from 0.
pub type TaskPosition = u32;
/// The index of an element in its array, as users count; 0 if the task is not an array.
pub type TaskIndex = u32;
/// The number of an attempt of one element, from 1.
pub type AttemptNumber = u32;

/// The number of a run, from 1. It has at most 48 bits, so that it fits into an element's UUID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(pub u64);

impl RunId {
    /// The highest run number.
    pub const MAX: RunId = RunId((1 << 48) - 1);
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The unit of execution: a task of a run, or one index of an array task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Element {
    /// The run it belongs to.
    pub run: RunId,
    /// The position of its task in the job, below [`Element::TASKS_MAX`].
    pub task: TaskPosition,
    /// Its index in the array; 0 if the task is not an array.
    pub index: TaskIndex,
}

impl Element {
    /// The limit on tasks per job: the UUID has 24 bits for the position.
    pub const TASKS_MAX: u32 = 1 << 24;

    /// The element's UUID: version 8, derived only from run, task and index.
    ///
    /// Layout of the 122 free bits, most significant first: run 48, task 24, index 32, zero 18.
    pub fn uuid(self) -> Uuid {
        debug_assert!(self.run <= RunId::MAX && self.task < Self::TASKS_MAX);
        let mut bytes = [0; 16];
        bytes[..6].copy_from_slice(&self.run.0.to_be_bytes()[2..]);
        // The version occupies the upper half of byte 6 and the variant the upper two bits of byte
        // 8, so the task's 24 bits are split into 4 + 8 + 6 + 6 bits.
        let task = self.task;
        bytes[6] = (task >> 20) as u8;
        bytes[7] = (task >> 12) as u8;
        bytes[8] = (task >> 6) as u8 & 0x3f;
        bytes[9] = ((task as u8) & 0x3f) << 2;
        bytes[10..14].copy_from_slice(&self.index.to_be_bytes());
        Builder::from_custom_bytes(bytes).into_uuid()
    }

    /// The inverse of [`Element::uuid`]; `None` for any other UUID.
    pub fn from_uuid(uuid: Uuid) -> Option<Element> {
        let bytes = uuid.as_bytes();
        let mut run = [0; 8];
        run[2..].copy_from_slice(&bytes[..6]);
        let task = (u32::from(bytes[6]) & 0x0f) << 20
            | u32::from(bytes[7]) << 12
            | (u32::from(bytes[8]) & 0x3f) << 6
            | u32::from(bytes[9]) >> 2;
        let index = u32::from_be_bytes([bytes[10], bytes[11], bytes[12], bytes[13]]);
        let element = Element { run: RunId(u64::from_be_bytes(run)), task, index };
        (element.uuid() == uuid).then_some(element)
    }
}

/// One execution of an element on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attempt {
    /// The element.
    pub element: Element,
    /// The number of the attempt, from 1.
    pub number: AttemptNumber,
}

impl fmt::Display for Attempt {
    /// Shows the task by its position, because its name is not known here: `812/0[37]#2`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Element { run, task, index } = self.element;
        write!(f, "{run}/{task}[{index}]#{}", self.number)
    }
}

/// A number that grows with every attempt of an element, so that external systems can reject stale
/// ones.
///
/// The upper 16 bits are the cluster's incarnation, the lower 48 the journal index of the
/// placement. A single integer can be compared with `<` in a shell script or a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fence(pub u64);

impl Fence {
    /// The fence of a placement at `index` in `incarnation`.
    pub fn new(incarnation: u16, index: u64) -> Fence {
        debug_assert!(index < 1 << 48);
        Fence(u64::from(incarnation) << 48 | index)
    }

    /// The incarnation in which the placement was committed.
    pub fn incarnation(self) -> u16 {
        (self.0 >> 48) as u16
    }

    /// The journal index of the placement.
    pub fn index(self) -> u64 {
        self.0 & ((1 << 48) - 1)
    }
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

macro_rules! uuid_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub Uuid);

        impl $name {
            /// The 16 bytes of the id, as used on the wire.
            pub fn to_bytes(self) -> Vec<u8> {
                self.0.as_bytes().to_vec()
            }

            /// The id with these 16 bytes; `None` for any other length.
            pub fn from_bytes(bytes: &[u8]) -> Option<$name> {
                Uuid::from_slice(bytes).ok().map($name)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = uuid::Error;

            fn from_str(text: &str) -> Result<$name, uuid::Error> {
                text.parse().map($name)
            }
        }
    };
}

uuid_id! {
    /// Identifies a node; stored in its data directory.
    NodeId
}
uuid_id! {
    /// Identifies a cluster; created by its first node.
    ClusterId
}
uuid_id! {
    /// Identifies a supervisor process; every new process has a new id.
    SupervisorId
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(run: u64, task: u32, index: u32) {
        let element = Element { run: RunId(run), task, index };
        let uuid = element.uuid();
        assert_eq!(uuid.get_version_num(), 8);
        assert_eq!(Element::from_uuid(uuid), Some(element), "{uuid}");
    }

    #[test]
    fn element_uuids_round_trip() {
        check(1, 0, 0);
        check(812, 3, 37);
        check(RunId::MAX.0, Element::TASKS_MAX - 1, u32::MAX);
        check(0x1234_5678_9abc, 0x00ab_cdef, 0xdead_beef);
    }

    #[test]
    fn other_uuids_are_not_elements() {
        let uuid = "67e55044-10b1-426f-9247-bb680e5fe0c8".parse().unwrap();
        assert_eq!(Element::from_uuid(uuid), None);
    }

    #[test]
    fn fences_grow_with_the_index_and_the_incarnation() {
        assert!(Fence::new(1, 8) > Fence::new(1, 7));
        assert!(Fence::new(2, 1) > Fence::new(1, 1 << 40));
        assert_eq!(Fence::new(3, 99).incarnation(), 3);
        assert_eq!(Fence::new(3, 99).index(), 99);
    }
}
