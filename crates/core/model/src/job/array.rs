//! The indices of an array task.

use std::num::IntErrorKind;
use std::ops::RangeInclusive;

use crate::text;

/// The indices `first..=last` by `step`. At most `parallel_max` elements may be placed at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArraySpec {
    /// The first index.
    pub first: u32,
    /// The upper bound of the indices, inclusive.
    pub last: u32,
    /// The distance between indices, at least 1.
    pub step: u32,
    /// The maximum number of elements placed at once; 0 means no limit.
    pub parallel_max: u32,
}

impl ArraySpec {
    /// The indices of a task that is not an array: only index 0.
    pub const SINGLE: ArraySpec = ArraySpec { first: 0, last: 0, step: 1, parallel_max: 0 };

    /// The number of elements. It saturates for an array with 2^32 elements, which
    /// [`JobSpec::faults`] refuses anyway.
    pub fn count(&self) -> u32 {
        ((self.last - self.first) / self.step.max(1)).saturating_add(1)
    }

    /// The index of the element with this ordinal. Ordinals count from 0 without gaps.
    pub fn index(&self, ordinal: u32) -> u32 {
        self.first + ordinal * self.step
    }

    /// The ordinal of `index`; `None` if the array does not contain it.
    pub fn ordinal(&self, index: u32) -> Option<u32> {
        let inside = (self.first..=self.last).contains(&index);
        (inside && (index - self.first).is_multiple_of(self.step))
            .then(|| (index - self.first) / self.step)
    }

    /// The ordinals of the array's indices within `range`; `None` if there are none.
    pub fn ordinals(&self, range: RangeInclusive<u32>) -> Option<RangeInclusive<u32>> {
        let step = self.step.max(1);
        let last = (*range.end()).min(self.last).checked_sub(self.first)? / step;
        let first = (*range.start()).saturating_sub(self.first).div_ceil(step);
        (first <= last).then_some(first..=last)
    }

    /// Parses `1-1000`, `1-1000:2`, `1-1000%50` or `7`.
    pub fn parse(text: &str) -> Result<ArraySpec, text::InvalidAmount> {
        let fault = || text::InvalidAmount {
            text: text.to_owned(),
            expected: "an array such as `1-1000`, `1,3,5-7`, `0-98:2` (step) or `1-1000%50` (at most 50 at once)",
        };
        let too_large = || text::InvalidAmount {
            text: text.to_owned(),
            expected: "within the limits of an array: 10,000,000 elements, with indices up to 4,294,967,294",
        };
        let number = |text: &str| match text.parse::<u32>() {
            Ok(number) => Ok(number),
            Err(error) if *error.kind() == IntErrorKind::PosOverflow => Err(too_large()),
            Err(_) => Err(fault()),
        };

        let (rest, parallel_max) = match text.split_once('%') {
            Some((rest, most)) => (rest, number(most)?.max(1)),
            None => (text, 0),
        };
        let (rest, step) = match rest.split_once(':') {
            Some((rest, step)) => (rest, number(step)?),
            None => (rest, 1),
        };
        let (first, last) = match rest.split_once('-') {
            Some((first, last)) => (number(first)?, number(last)?),
            None => (number(rest)?, number(rest)?),
        };
        if first > last || step == 0 {
            return Err(fault());
        }
        if last == u32::MAX {
            return Err(too_large());
        }
        Ok(ArraySpec { first, last, step, parallel_max })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_step_of_an_array_is_respected() {
        let array = ArraySpec::parse("1-10:3%2").unwrap();
        assert_eq!(array, ArraySpec { first: 1, last: 10, step: 3, parallel_max: 2 });
        assert_eq!(array.count(), 4);
        assert_eq!((0..4).map(|o| array.index(o)).collect::<Vec<_>>(), [1, 4, 7, 10]);
        assert_eq!((array.ordinal(7), array.ordinal(8), array.ordinal(13)), (Some(2), None, None));
        for bad in ["", "5-1", "1-9:0", "a-b", "1-", "-3"] {
            assert!(ArraySpec::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_huge_array_is_told_the_limits() {
        for huge in ["1-10000000000000", "4294967295"] {
            let error = ArraySpec::parse(huge).unwrap_err().to_string().replace(',', "");
            assert!(
                error.contains(&format!(" {} elements", crate::job::limits::ELEMENTS_MAX)),
                "{error}"
            );
        }
    }

    #[test]
    fn ranges_of_indices_are_converted_to_ordinals() {
        let check = |array: ArraySpec, range: RangeInclusive<u32>| {
            let expected: Vec<u32> = range.clone().filter_map(|i| array.ordinal(i)).collect();
            let found: Vec<u32> = array.ordinals(range).into_iter().flatten().collect();
            assert_eq!(found, expected);
        };
        for step in 1..4 {
            let array = ArraySpec { first: 3, last: 11, step, parallel_max: 0 };
            for first in 0..15 {
                (first..15).for_each(|last| check(array, first..=last));
            }
        }
    }
}
