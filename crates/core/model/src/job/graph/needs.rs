//! The names of the parents of a task.

use std::fmt;

/// Ends each name.
const END: char = '\0';

/// A list of names in one allocation: a job may have two million of them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Needs(Box<str>);

impl Needs {
    /// The names, in the order in which they were given.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator([END])
    }

    /// The number of names.
    pub fn len(&self) -> usize {
        self.0.bytes().filter(|byte| char::from(*byte) == END).count()
    }

    /// Whether there is no name.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A copy of each name.
    pub fn to_vec(&self) -> Vec<String> {
        self.iter().map(str::to_owned).collect()
    }
}

/// A NUL in a name becomes U+FFFD. Neither is valid in a name, so the job is still refused.
impl<T: AsRef<str>> From<Vec<T>> for Needs {
    fn from(names: Vec<T>) -> Needs {
        let mut all = String::with_capacity(names.iter().map(|name| name.as_ref().len() + 1).sum());
        for name in names.iter().map(AsRef::as_ref) {
            if name.bytes().any(|byte| char::from(byte) == END) {
                all.push_str(&name.replace(END, "\u{fffd}"))
            } else {
                all.push_str(name)
            }
            all.push(END);
        }
        Needs(all.into())
    }
}

impl fmt::Debug for Needs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_is_split_or_lost() {
        let needs = Needs::from(vec!["a", "", "b\0c", "ä[*]", ""]);
        assert_eq!(needs.to_vec(), ["a", "", "b\u{fffd}c", "ä[*]", ""]);
        assert_eq!((needs.len(), Needs::default().iter().count()), (5, 0));
    }
}
