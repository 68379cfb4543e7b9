//! What the user has decided where a file leaves something to its scheduler.
//!
//! A refusal that a flag can settle names that flag, and a flag that settles nothing gets a warning.

use std::cell::Cell;
use std::collections::BTreeMap;

use crate::outcome::{Outcome, decision, warn};

/// A flag of `windlass import` that settles something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flag {
    /// The value of a variable.
    Set,
    /// The path on the nodes, or the volume of the engine, that stands for a volume.
    Volume,
    /// The names of the variables that a secret has, separated by commas.
    SecretKeys,
    /// The file that is read in the place of a template or of another file.
    File,
    /// A field that is left out. It has no value.
    Ignore,
}

/// The flags that were given.
#[derive(Clone, Debug, Default)]
pub struct Choices {
    /// The value of each, and whether an importer has asked for it.
    given: BTreeMap<(Flag, String), (String, Cell<bool>)>,
}

impl Flag {
    /// How the flag is written for this name.
    pub(crate) fn with(self, name: &str) -> String {
        match self {
            Flag::Set => format!("--set {name}=VALUE"),
            Flag::Volume => format!("--volume {name}=PATH"),
            Flag::SecretKeys => format!("--secret-keys {name}=KEY,KEY"),
            Flag::File => format!("--file {name}=FILE"),
            Flag::Ignore => format!("--ignore {name}"),
        }
    }
}

impl Choices {
    /// Adds a flag, which replaces an earlier one for the same name.
    pub fn add(&mut self, flag: Flag, name: &str, value: &str) {
        self.given.insert((flag, name.to_owned()), (value.to_owned(), Cell::new(false)));
    }

    pub(crate) fn get(&self, flag: Flag, name: &str) -> Option<&str> {
        let (value, is_used) = self.given.get(&(flag, name.to_owned()))?;
        is_used.set(true);
        Some(value)
    }

    /// The value of a flag, or else a refusal that says `why` it is needed.
    pub(crate) fn need(&self, flag: Flag, name: &str, why: impl Into<String>) -> Outcome<&str> {
        self.get(flag, name).ok_or_else(|| decision(why, flag.with(name)))
    }

    /// A refusal of something that cannot be translated, or a warning if it shall be left out.
    pub(crate) fn unless_ignored(&self, name: &str, why: impl Into<String>) -> Outcome {
        self.need(Flag::Ignore, name, why)?;
        warn(format!("is imported without `{name}`, as `--ignore` says"))
    }

    /// The flags that nothing has asked for, without their values.
    pub(crate) fn unused(&self) -> impl Iterator<Item = String> {
        let unused = self.given.iter().filter(|(_, (_, is_used))| !is_used.get());
        unused.map(|((flag, name), _)| {
            let whole = flag.with(name);
            whole.rsplit_once('=').map_or(whole.as_str(), |(start, _)| start).to_owned()
        })
    }
}
