//! The item of an element, or where it is.

use model::{Items, TaskSpec};

/// Longer items are shortened.
const BYTES_MAX: usize = 4 << 10;

/// The item of an element. Lists are large, so each is read once for all elements of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// The item itself.
    Text(String),
    /// It is in this uploaded list.
    Uploaded(Items),
    /// It is in the list that the task with this name has written.
    Written(String),
}

impl Item {
    pub(crate) fn of(task: &TaskSpec, ordinal: u32) -> Option<Item> {
        task.array?;
        let written = || Some(Item::Written(task.graph.each.as_ref()?.task.clone()));
        let own = || Some(Item::text(task.sweep.get()?.item(ordinal)?.as_bytes()));
        task.items.map(Item::Uploaded).or_else(written).or_else(own)
    }

    /// An item as it is shown.
    pub fn text(bytes: &[u8]) -> Item {
        let start = String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]);
        Item::Text(if bytes.len() > BYTES_MAX { format!("{start}…") } else { start.into_owned() })
    }

    /// Its text, if that has been read.
    pub fn into_text(self) -> Option<String> {
        if let Item::Text(text) = self { Some(text) } else { None }
    }
}
