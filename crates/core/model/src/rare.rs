//! Values that nearly always have their default, and then take the space of one pointer.
//!
//! A job may have a hundred thousand tasks, few of which use any given feature.

use std::fmt;
use std::ops::{Deref, DerefMut};

/// A type whose default can be borrowed.
pub trait SharedDefault: Clone + PartialEq + 'static {
    /// The default.
    fn shared() -> &'static Self;
}

/// Implements [`SharedDefault`] with [`Default`].
macro_rules! shared_default {
    ($type:ty) => {
        impl $crate::rare::SharedDefault for $type {
            fn shared() -> &'static $type {
                static DEFAULT: std::sync::LazyLock<$type> =
                    std::sync::LazyLock::new(<$type>::default);
                &DEFAULT
            }
        }
    };
}

pub(crate) use shared_default;

/// A value that is only allocated if it differs from its default.
#[derive(Clone)]
pub struct Rare<T>(Option<Box<T>>);

impl<T: SharedDefault> Rare<T> {
    /// The value, unless it is the default.
    pub fn get(&self) -> Option<&T> {
        self.0.as_deref().filter(|value| *value != T::shared())
    }
}

impl<T> Default for Rare<T> {
    fn default() -> Rare<T> {
        Rare(None)
    }
}

impl<T: SharedDefault> From<T> for Rare<T> {
    fn from(value: T) -> Rare<T> {
        Rare((value != *T::shared()).then(|| Box::new(value)))
    }
}

impl<T: SharedDefault> From<Option<T>> for Rare<T> {
    fn from(value: Option<T>) -> Rare<T> {
        value.map(Rare::from).unwrap_or_default()
    }
}

impl<T: SharedDefault> Deref for Rare<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::shared())
    }
}

impl<T: SharedDefault> DerefMut for Rare<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(|| Box::new(T::shared().clone()))
    }
}

impl<T: SharedDefault> PartialEq for Rare<T> {
    fn eq(&self, other: &Rare<T>) -> bool {
        **self == **other
    }
}

impl<T: SharedDefault> Eq for Rare<T> {}

impl<T: SharedDefault> PartialEq<T> for Rare<T> {
    fn eq(&self, other: &T) -> bool {
        **self == *other
    }
}

impl<T: SharedDefault + fmt::Debug> fmt::Debug for Rare<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    shared_default!(u32);

    #[test]
    fn a_value_that_returns_to_its_default_equals_it() {
        let mut rare = Rare::from(7_u32);
        assert_eq!(rare.get(), Some(&7));
        *rare = 0;
        assert_eq!((rare.get(), &rare), (None, &Rare::default()));
    }
}
